# kured's reboot command fails once. maint reports that, and kured's second attempt succeeds.
before_reboot worker2 'rm /run/node/before-reboot; exit 3'
maint reboot worker2 --yes --detach
wait_until 360 on worker2 test ! -e /run/node/before-reboot
wait_until 30 notified "kured failed with exit code 1"
wait_for_phase worker2 Succeeded

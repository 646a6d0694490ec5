# A node reboots again after its uncordon, and then twice more. maint verifies each boot, holds the run at the third,
# and finishes it once the node stays up.
reconfigure 's/^settle_for_seconds.*/settle_for_seconds = 20/'
wait_until 120 is_clear
maint reboot worker2 --action pod --yes --detach
wait_for_phase worker2 Settling

for count in 1 2; do
  on worker2 systemctl reboot
  wait_until 180 run_has worker2 ".phase == \"Verifying\" and .node.laterBoots == $count"
done
on worker2 systemctl reboot
wait_until 180 notified "worker2 keeps rebooting"
event_has "worker2 is not cordoned by maint"
assert_equal "$(cordoned_nodes)" ""

wait_for_phase worker2 Succeeded
run_has worker2 ".outcome == \"Proven\" and .node.bootIdAfter == \"$(boot_id worker2)\""
install_maint

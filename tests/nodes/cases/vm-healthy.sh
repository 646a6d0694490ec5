# A healthy host reboots by each action without a warning, and waits while apt or an inhibitor needs it.

# Action `pod`, while apt installs a package that takes until /run/installed exists.
on_vm sh <<'END'
set -e
mkdir -p slow/DEBIAN
printf 'Package: slow\nVersion: 1\nArchitecture: all\nMaintainer: tests\nDescription: slow\n' >slow/DEBIAN/control
printf '#!/bin/sh\ntouch /run/installing\nuntil [ -e /run/installed ]; do sleep 1; done\n' >slow/DEBIAN/postinst
chmod +x slow/DEBIAN/postinst
dpkg-deb --build slow /var/tmp/slow.deb >/dev/null
systemd-run --quiet apt-get install -y /var/tmp/slow.deb
END
wait_until 180 on_vm test -e /run/installing
before=$(vm_boot_id)
maint reboot "$VM" --action pod --yes --detach
is_blocked_by PackageManagerRunning 'apt-get .PID [0-9]+. holds /var/lib/dpkg/lock-frontend' '.phase == "Pending"'
assert_equal "$(cordoned_nodes)" ""
save_report apt before
# An inhibitor comes between the last examination and the command, and ends while the run waits to retry.
inhibit_at_reboot
on_vm touch /run/installed
is_blocked_by ShutdownInhibited 'backup .PID [0-9]+.: nightly copy' '.phase == "Acting" and .host.retries == 1'
assert_equal "$(vm_boot_id)" "$before"
end_inhibitor
has_succeeded 0
[[ $(vm_boot_id) != "$before" ]]
expect 0 "install ok installed" on_vm dpkg --status slow
save_report healthy before
save_report rebooted after

# Unattended through kured, after an inhibitor has ended.
before=$(vm_boot_id)
inhibit
on_vm touch /var/run/reboot-required
is_blocked_by ShutdownInhibited 'backup .PID [0-9]+.: nightly copy' '.phase == "Pending"'
assert_equal "$(cordoned_nodes)" ""
save_report inhibitor before
end_inhibitor
has_succeeded 0
[[ $(vm_boot_id) != "$before" ]]
assert_equal "$(latest_run "$VM" | jq -r '"\(.spec.trigger) \(.spec.action)"')" "unattended kured"

# A command of the user: a service restart, then a reboot.
before=$(vm_boot_id)
maint run "$VM" --yes --scope service-restart -- "${VM_SSH[@]}" systemctl restart containerd kubelet
has_succeeded 0
assert_equal "$(vm_boot_id)" "$before"
maint run "$VM" --yes --scope reboot -- "${VM_SSH[@]}" systemctl reboot
has_succeeded 0
[[ $(vm_boot_id) != "$before" ]]

# The host returns with a wrong clock, without its data disk, with failed units and on its old kernel.
on_vm 'e2label /dev/vdb gone && touch /etc/broken/iscsid /etc/broken/extra && cp /vmlinuz /boot/vmlinuz-6.99.0+deb13-cloud-amd64'
set_vm_clock 150
maint reboot "$VM" --action pod --yes --detach
is_blocked_by NodeClockBehind "the clock of node $VM is about 2m"
run_has "$VM" 'all(.findings[]; .message | test("kubelet is not reporting") | not)'
set_vm_clock 0
on_vm date --set "@$(date +%s)"

wait_for_phase "$VM" Held
run_has "$VM" '.outcome == "HostMountMissing" and .host.after.failed == ["iscsid.service", "extra.service"]'
wait_until 60 event_has "$VM rebooted, but a file system is no longer mounted.*/var/lib/longhorn"
wait_until 60 notified "/var/lib/longhorn.*(not|no longer) mounted|(not|no longer) mounted.*/var/lib/longhorn"
save_report missing-mount after

# Each repair shows the next fault. The node stays cordoned, and the run continues by itself after the last one.
on_vm 'e2label /dev/vdb data && udevadm trigger --settle /dev/vdb && mount -o ro /dev/vdb /var/lib/longhorn'
is_blocked_by HostMountReadOnly "/var/lib/longhorn has become read-only"
save_report read-only after
on_vm mount -o remount,rw /var/lib/longhorn
is_blocked_by HostUnitFailed "iscsid.service, which volumes need" '.outcome != "HostMountMissing"'
save_report failed-iscsid after
assert_equal "$(cordoned_nodes)" "node/$VM"
on_vm 'rm /etc/broken/iscsid && systemctl reset-failed iscsid.service iscsid.socket && systemctl start iscsid.socket iscsid.service'
has_succeeded 2
wait_until 60 notified "$VM is rebooted and verified, 2 warnings.*extra.service.*although 6.99.0.deb13-cloud-amd64 is installed"
save_report failed-unit after

# kured's reboot meets an inhibitor and is repeated after its end. The same kernel causes no second warning.
on_vm 'rm /etc/broken/extra && systemctl restart extra'
inhibit_at_reboot
maint reboot "$VM" --action kured --yes --detach
is_blocked_by ShutdownInhibited backup '.phase == "Acting" and .kured.grants == 1'
end_inhibitor
has_succeeded 1
run_has "$VM" '.warnings[0] | test("kured failed")'
save_report newer-kernel after

# An inhibitor that stays ends the run, which names it and uncordons the node.
before=$(vm_boot_id)
inhibit_at_reboot
expect 5 "inhibited by backup.*systemd-inhibit --list" maint reboot "$VM" --action pod --yes
run_has "$VM" '.outcome == "HandoverTimeout"'
assert_equal "$(vm_boot_id)" "$before"
end_inhibitor
wait_until 120 nothing_is_left

# A disk that fstab lacks holds the run although the first examination is refused. A `noauto` disk does not.
on_vm sh <<'END'
set -e
cp /etc/fstab /etc/fstab.saved
truncate -s 16M /var/tmp/backup.img
mkfs.ext4 -q /var/tmp/backup.img
mkdir -p /mnt/backup
sed -i /longhorn/d /etc/fstab
echo '/var/tmp/backup.img /mnt/backup ext4 loop,noauto 0 0' >>/etc/fstab
mount /mnt/backup
END
before=$(vm_boot_id)
# A manual run, because an unattended one that is held would stop the window for the later cases. The command refuses a
# request whose pod is not admitted, so the quota follows it.
maint halt --reason quota
maint reboot "$VM" --action pod --wait 20m --yes --detach
kubectl -n maint-actions create quota none --hard pods=0
maint unhalt
is_blocked_by HostNotExamined "could not start.*quota" '.phase == "Pending"'
assert_equal "$(cordoned_nodes)" ""
expect 3 "cannot create the pod that examines the host" maint doctor
kubectl -n maint-actions delete quota none

wait_until 900 run_has "$VM" '.phase == "Held"'
[[ $(vm_boot_id) != "$before" ]]
run_has "$VM" '.outcome == "HostMountMissing" and .host.needed == ["/var/lib/longhorn"]'
run_has "$VM" '.host.before.manual == ["/mnt/backup", "/var/lib/longhorn"]'
assert_equal "$(cordoned_nodes)" "node/$VM"

# The result warns only of the mount that has not returned.
on_vm 'mv /etc/fstab.saved /etc/fstab && mount /var/lib/longhorn'
has_succeeded 1
run_has "$VM" '.warnings[0] | test("/mnt/backup is no longer mounted")'

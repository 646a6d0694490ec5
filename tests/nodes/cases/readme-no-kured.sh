# The README's installation leads to a verified reboot on a cluster without kured, with the canary. An update
# then requests an unattended one.
prepare_for_readme
before=$(boot_id worker2)
build_and_load
shorten_waits
install_and_reboot worker2
was_verified worker2 "$before" pod
run_has worker2 '.canary.reason == "Passed"'
lacks "Connect kured" <"$CHECKOUT/screen"
expect 1 no kubectl auth can-i patch daemonset/kured -n kube-system --as system:serviceaccount:maint:maint

log "an update requests one unattended reboot, although its file survives that"
has_setting '^reboot_required = true$'
before=$(boot_id worker2)
for node in "${NODES[@]}"; do pretend_systemd "$node"; done
on worker2 touch -d 2020-01-01 /var/run/reboot-required
open_window_for_all_nodes
choose_mode_auto
apply_values

wait_until 300 has_rebooted worker2 "$before"
wait_until 60 on worker2 touch -d 2020-01-01 /var/run/reboot-required
pretend_systemd worker2
wait_for_phase worker2 Succeeded
was_verified worker2 "$before" pod
assert_equal "$(latest_run worker2 | jq -r '"\(.spec.trigger) \(.spec.cause)"')" "unattended reboot-required"

wait_until 120 as_user "maint status | grep 'STILL SET after a reboot: worker2'"
sleep 20
assert_equal "$(kubectl get maintenances -o json | jq '[.items[] | select(.spec.trigger == "unattended")] | length')" 1
on worker2 rm /var/run/reboot-required

remove_readme_installation

# `helm uninstall` refuses while a run is Held, waits for a committed run, and deletes the history on request.
maint reboot worker2 --action external --yes --detach
wait_for_phase worker2 Returning
maint "done" "$(run_name worker2)" --failed
wait_for_phase worker2 Held
expect 1 "maint-uninstall" run_documented README.md "helm uninstall"
expect 0 "is Held, and worker2 is not verified" kubectl -n "$NAMESPACE" logs job/maint-uninstall
assert_equal "$(cordoned_nodes)" node/worker2
maint cancel "$(run_name worker2)" --accept
wait_for_phase worker2 Cancelled
forget_runs spec.nodeName=worker2
wait_until 120 is_clear

before=$(boot_id worker2)
maint reboot worker2 --yes --detach
wait_until 360 run_has worker2 '.committedAt != null'
run_documented README.md "helm uninstall"
has_rebooted worker2 "$before"
run_has worker2 '.outcome == "Proven"'
maint_is_gone

remove_history
install_maint
assert_equal "$(kubectl get maintenances -o name)" ""

# `maint reboot` moves a pod with its volume, shows the rebuild, and ends only when the volume is healthy again.
create_volume notes 3 worker2
hash=$(volume_data notes fill 512)
wait_until 120 is_clear
expect 1 "" grep DisruptionBudgetExhausted <<<"$(maint check)"

start_recording longhorn-reboot
record_storage
maint reboot worker2 --yes 2>&1 | tee "$RECORDING/output"
volume_has notes '.robustness == "healthy" and .currentNodeID != "worker2"'
stop_recording

run_has worker2 '.outcome == "Proven"'
assert_equal "$(replica_nodes notes)" "${NODES[*]}"
assert_equal "$(fewest_replicas notes)" 2
assert_equal "$(volume_data notes hash 512)" "$hash"
expect 0 "cordon was removed.*shop/notes" cat "$RECORDING/output"
expect 1 "" grep -E "LonghornLastReplicaOnTarget|deployment/notes --replicas=2" "$RECORDING/output"
wait_until 30 notified "no action needed: worker2 is rebooted and verified"
delete_volume notes

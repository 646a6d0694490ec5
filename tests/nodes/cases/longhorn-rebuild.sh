# A rebuild delays the next node until the volume has stayed healthy for `settle_for_seconds`.
reconfigure 's/^settle_for_seconds.*/settle_for_seconds = 30/'
create_volume notes 3 worker2
hash=$(volume_data notes fill 1024)
wait_until 120 is_clear
start_recording longhorn-rebuild
record_storage

lh delete replicas.longhorn.io -l longhornvolume=notes,longhornnode=worker3
wait_until 60 volume_has notes '.robustness == "degraded"'
maint reboot worker1 --action pod --yes --detach
wait_until 120 run_has worker1 '.phase == "Pending" and any(.findings[]?; .reason == "LonghornVolumeRebuilding")'
assert_equal "$(cordoned_nodes)" ""
wait_for_phase worker1 Succeeded
stop_recording

jq -es '(map(select(.kind == "Node" and .state.cordoned)) | first.at) as $cordon |
  map(select(.kind == "Volume" and .at <= $cordon)) | last | debug | .state.robustness == "healthy" and $cordon - .at >= 30
' "$RECORDING/storage.jsonl"
assert_equal "$(fewest_replicas notes)" 2
assert_equal "$(volume_data notes hash 1024)" "$hash"
delete_volume notes
install_maint

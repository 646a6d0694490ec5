# The node with a volume's only replica is blocked before the cordon, whether the volume is attached or not.
create_volume wiki 1 worker1
node=$(replica_nodes wiki)
is_refused() {
  local output
  output=$(maint check "$node" --manual) && fail "$node is clear"
  expect 0 "BLOCKED.*$1.*shop/wiki" echo "$output"
  expect 1 "" grep "Longhorn will allow the drain" <<<"$output"
}

is_refused LonghornLastReplicaOnTarget
maint reboot "$node" --action pod --yes --detach
wait_until 60 run_has "$node" '.phase == "Pending" and any(.findings[]?; .reason == "LonghornLastReplicaOnTarget")'
maint cancel "$(run_name "$node")"
wait_for_phase "$node" Cancelled
run_has "$node" 'all(.timeline[]; .phase != "Cordoning")'

detach_volume wiki
wait_until 30 is_refused LonghornDetachedReplicaOnTarget

# The printed remedy clears the node.
attach_volume wiki
wait_until 60 is_refused LonghornLastReplicaOnTarget
remedy=$({ maint check "$node" --manual || true; } | grep -om1 'kubectl -n longhorn-system patch [^;]*') || fail "no remedy is printed"
eval "$remedy"
wait_until 300 maint check "$node" --manual
[[ $(replica_nodes wiki) == *" "* ]] || fail "$node is clear, but the volume has one replica"
delete_volume wiki

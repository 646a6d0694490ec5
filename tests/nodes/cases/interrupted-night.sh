# kured requests all three nodes. The first is skipped in its drain. In the next drain the leader is killed while the
# standby runs on the drained node. The other two nodes are still rebooted and verified.

# `maint skip` needs a window that closes.
reconfigure "s/^name = \"always\"/name = \"night\"/; s/^duration = \"24h\"/duration = \"2h\"/
  s/^start = \"00:00\"/start = \"$(date -u +%H:%M)\"/"

replicas() { kubectl -n "$NAMESPACE" get pods -l app.kubernetes.io/name=maint -o json | jq .items; }
has_two_replicas() { replicas | jq -e 'length == 2' && leader_node; }
wait_until 120 has_two_replicas
wait_until 240 is_clear
leader=$(leader_node)
standby=$(replicas | jq -r --arg leader "$leader" '.[].spec.nodeName | select(. != $leader)')
skipped_node=$(printf '%s\n' "${NODES[@]}" | grep -vx -e "$leader" -e "$standby")

# A slow pod keeps its node in Draining. maint's own pod is evicted after it.
for node in "$skipped_node" "$standby"; do
  sed "s/name: slow/name: slow-$node/; s/nodeName: worker2/nodeName: $node/" "$HERE/manifests/slow.yaml" | kubectl apply -f -
  kubectl -n shop wait --for=condition=Ready "pod/slow-$node" --timeout=60s
done
is_in_drain() { kubectl -n shop get pod "slow-$1" -o json | jq -e .metadata.deletionTimestamp && run_has "$1" '.phase == "Draining"'; }
end_drain() { kubectl -n shop exec "slow-$1" -- touch /done; }

declare -A before
for node in "${NODES[@]}"; do before[$node]=$(boot_id "$node"); done
on "$skipped_node" touch /var/run/reboot-required
wait_until 300 is_in_drain "$skipped_node"
for node in "$standby" "$leader"; do on "$node" touch /var/run/reboot-required; done
for node in "$standby" "$leader"; do wait_for_phase "$node" Pending; done

log "skipping $skipped_node"
skipped_run=$(run_name "$skipped_node")
expect 0 "$skipped_node.*skip" maint skip "$skipped_node"
kubectl wait "maintenance/$skipped_run" --for=jsonpath='{.status.phase}=Cancelled' --timeout=120s
assert_equal "$(kubectl get maintenance "$skipped_run" -o 'jsonpath={.status.outcome}')" NodeOnHold
assert_equal "$(kubectl get node "$skipped_node" -o 'jsonpath={.spec.unschedulable}')" ""
end_drain "$skipped_node"

wait_until 300 is_in_drain "$standby"
log "killing the leader on $leader while $standby is drained"
assert_equal "$(leader_node)" "$leader"
pod=$(replicas | jq --arg leader "$leader" '.[] | select(.spec.nodeName == $leader)')
container=$(jq -r '.status.containerStatuses[0].containerID | ltrimstr("containerd://")' <<<"$pod")
# The pause lets the standby see the last renewal well before a new process does, so the Lease expires for it first.
on "$leader" ctr -n k8s.io tasks kill --signal SIGSTOP "$container"
sleep 12
on "$leader" ctr -n k8s.io tasks kill --signal SIGKILL "$container"
kubectl -n "$NAMESPACE" delete pod "$(jq -r .metadata.name <<<"$pod")" --timeout=60s
wait_until 180 run_has "$standby" 'any(.timeline[].message; test("needs another leader"))'
end_drain "$standby"

for node in "$standby" "$leader"; do
  wait_until 900 event_has "$node is rebooted and verified"
  has_rebooted "$node" "${before[$node]}"
  assert_equal "$(latest_run "$node" | jq -r '"\(.spec.trigger) \(.spec.action) \(.status.outcome)"')" "unattended kured Proven"
done
# A result with a warning comes at once, and any other with the night.
for node in "$standby" "$leader"; do wait_until 180 notified "$node (is rebooted and verified|verified in)"; done
wait_until 120 nothing_is_left
assert_equal "$(boot_id "$skipped_node")" "${before[$skipped_node]}"

on "$skipped_node" rm /var/run/reboot-required
forget_runs "spec.nodeName=$skipped_node"
maint release "$skipped_node"
reconfigure

# The guides' recipes for a worker that is off for longer than the deadline, for spreading the pods again, and for its removal.
for_worker3() { recipe nodes "$1" | sed s/NODE/worker3/g; }
pods_on_worker3() { kubectl -n shop get pods -l app=web --field-selector spec.nodeName=worker3 -o name; }
reconfigure '/^\[run\]/a return_timeout_seconds = 100'
wait_until 240 is_clear

log "off for longer than the deadline"
paste "$(for_worker3 "--scope power-off --reason")" --answer "to confirm:" worker3 >"$STATE/user/screen" &
terminal=$!
wait_until 300 notified "worker3 .*power it off now.*This needs you now"
power_off worker3
# The return timeout does not apply to a node that is off.
sleep 120
run_has worker3 '.phase == "Returning"'
power_on worker3
wait "$terminal"
cat "$STATE/user/screen"
grep "maint switches nothing off" "$STATE/user/screen"
lacks "maint reboot" <"$STATE/user/screen"
run_has worker3 '.outcome == "Proven"'
wait_until 240 is_clear

log "the pods spread again"
assert_equal "$(pods_on_worker3)" ""
expect 0 "[0-9] worker1.*[0-9] worker2" paste "$(recipe drain "uniq -c")"
paste "$(recipe drain "rollout restart" | sed 's/NAMESPACE/shop/; s/NAME/web/')"
[[ -n $(pods_on_worker3) ]] || fail "no pod moved to the empty node"

log "the node is removed"
# Its third replica would have no node.
kubectl -n shop delete statefulset db --cascade=foreground
kubectl -n shop delete poddisruptionbudget db
wait_until 240 is_clear
paste "$(for_worker3 "maint halt")"
paste "$(for_worker3 "kubectl drain")"
power_off worker3
paste "$(for_worker3 "kubectl delete node")"
wait_until 240 maint check worker2 --manual

log "a node joins"
power_on worker3
wait_until 120 kubectl wait node/worker3 --for condition=Ready
paste "$(recipe nodes "maint doctor")"

kubectl apply -f "$HERE/manifests/shop.yaml"
reconfigure

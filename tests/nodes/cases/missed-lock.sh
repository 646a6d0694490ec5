# kured has its lock without knowing it, as after a lost response. maint grants again, and the node reboots.
maint reboot worker2 --yes --detach
# Without its sentinel, kured does not use the first grant.
has_queried_after_cordon() { latest_run worker2 | jq -e '(.metadata.annotations["maint.dev/asked"] | fromjson).epoch > 0'; }
wait_until 180 has_queried_after_cordon
on worker2 rm /var/run/reboot-required
wait_until 180 run_has worker2 '.intent != null'

lock=$(jq -cn '{nodeID: "worker2", metadata: {unschedulable: true}, created: (now | todate), TTL: 0}')
kubectl -n "$KURED_NAMESPACE" annotate daemonset kured "weave.works/kured-node-lock=$lock"
wait_for_phase worker2 Returning
on worker2 touch /var/run/reboot-required
wait_for_phase worker2 Succeeded
run_has worker2 'any(.timeline[]; .phase == "Returning" and (.message | startswith("granted")))'

# The last release is upgraded with three workloads down: one is accepted, one keeps the nodes waiting after a finished run,
# and one holds a run. Each record keeps its effect, and the new leader does not keep rewriting it.

# start_fragile NAME SED_SCRIPT: an application that works until its pods are replaced.
start_fragile() {
  sed "/^# Never Ready/,\$d; s/fragile/$1/g; $2" "$HERE/manifests/fragile.yaml" | kubectl apply -f -
  kubectl -n shop rollout status "deployment/$1" --timeout=60s
  kubectl -n shop delete configmap "$1"
}
stored_acceptances() { kubectl -n "$NAMESPACE" get configmap maint-state -o json | jq -r '.data.accepted // ""'; }
has_acceptance() { stored_acceptances | grep "Deployment shop/accepted"; }
versions() { kubectl get maintenances,maintenancereports -o 'jsonpath={.items[*].metadata.resourceVersion}'; }
records_are_at_rest() { local before && before=$(versions) && sleep 20 && assert_equal "$(versions)" "$before"; }

install_last_release $'[run]\nsweeps = 2\nsweep_interval_seconds = 3\nsettle_for_seconds = 5\nsettle_timeout_seconds = 60'

start_fragile accepted s/worker2/worker1/
previous_maint reboot worker1 --action pod --yes --detach
wait_for_phase worker1 Held
run_has worker1 '.outcome == "NotSettled"'
previous_maint resume worker1 --accept
wait_for_phase worker1 Succeeded
wait_until 60 has_acceptance
wait_until 240 previous_maint check worker2 --manual

# Its pods can run elsewhere, so the drain keeps the last Ready one.
kubectl cordon worker1 worker3
start_fragile left /nodeSelector/d
kubectl uncordon worker1 worker3
previous_maint reboot worker2 --action pod --yes --detach
wait_until 240 run_has worker2 '.drain.waiting // [] | any(test("last Ready replica of left.*not found"))'
previous_maint cancel worker2
wait_for_phase worker2 Cancelled
run_has worker2 '.unrecovered | map(.object) == ["Deployment shop/left"]'

start_fragile holding s/worker2/worker3/
previous_maint reboot worker3 --action pod --override workloads=test --yes --detach
wait_for_phase worker3 Held
run_has worker3 '.outcome == "NotSettled"'

records=$(record_ids)
term=$(latest_run worker3 | jq .status.term)
boots=$(for node in "${NODES[@]}"; do boot_id "$node"; done)
upgrade_release
wait_until 120 run_has worker3 ".term > $term"
wait_until 120 records_are_at_rest
has_records "$records"
run_has worker1 '.phase == "Succeeded" and .outcome == "AcceptedUnproven"'
run_has worker2 '.phase == "Cancelled" and (.unrecovered | map(.object) == ["Deployment shop/left"])'
run_has worker3 '.phase == "Held" and .outcome == "NotSettled"'
for name in left holding; do expect 5 "shop/$name" upgraded_maint status; done
has_acceptance

# The held run ends when its workload is back. The finished one still keeps the nodes waiting.
kubectl -n shop create configmap holding
wait_for_phase worker3 Succeeded
run_has worker3 '.outcome == "Proven"'
expect 3 shop/left upgraded_maint check worker1 --manual

# The accepted workload is still down, and blocks nothing.
kubectl -n shop create configmap left
wait_until 180 run_has worker2 '.unrecovered == null'
wait_until 120 upgraded_maint check worker2 --manual
wait_until 120 upgraded_maint post-check
# `status` shows it only while nothing needs the user.
wait_until 120 expect 0 shop/accepted upgraded_maint status
has_acceptance
assert_equal "$(kubectl -n shop get deployment accepted -o jsonpath='{.status.readyReplicas}')" ""
assert_equal "$(for node in "${NODES[@]}"; do boot_id "$node"; done)" "$boots"

kubectl -n shop delete deployment accepted left holding
kubectl -n shop delete configmap left holding
forget_runs spec.nodeName=worker2
install_maint

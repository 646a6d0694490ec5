# `helm upgrade` updates the CRDs and the pods. `helm uninstall` rolls back a run and keeps only the history.
pods() { kubectl -n "$NAMESPACE" get pods -l app.kubernetes.io/name=maint -o name; }
before=$(pods)
kubectl patch crd maintenances.maint.dev --type json -p '[{"op": "remove", "path": "/spec/names/shortNames"}]'
reconfigure 's/^max_nodes_per_window.*/max_nodes_per_window = 99/'
assert_equal "$(kubectl get crd maintenances.maint.dev -o 'jsonpath={.spec.names.shortNames[0]}')" mnt
are_replaced() { assert_equal "$(comm -12 <(echo "$before") <(pods))" ""; }
wait_until 60 are_replaced
expect 0 "max_nodes_per_window = 99" kubectl -n "$NAMESPACE" exec deploy/maint -- /maint config show

start_slow_run pod
assert_equal "$(cordoned_nodes)" node/worker2
expect 0 "maint" kured_lock
records=$(record_ids)
run_documented README.md "helm uninstall"
run_has worker2 '.phase == "Cancelled"'
maint_is_gone
end_slow_pod

install_maint
maint unhalt
has_records "$records"

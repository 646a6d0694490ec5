# `helm upgrade` replaces nothing if the configuration is invalid, and otherwise updates the CRDs and the pods.
# `helm uninstall` rolls back a run and keeps only the history.
pods() { kubectl -n "$NAMESPACE" get pods -l app.kubernetes.io/name=maint -o name; }
installed() {
  kubectl -n "$NAMESPACE" get deployment maint -o 'jsonpath={.metadata.generation} '
  kubectl -n "$NAMESPACE" get configmaps -o name | grep /maint-config-
}
before=$(installed)
expect 1 "unknown key .no_such_key.*pre-upgrade hooks failed" reconfigure "" --set config.run.no_such_key=1
assert_equal "$(installed)" "$before"

before=$(pods)
kubectl patch crd maintenances.maint.dev --type json -p '[{"op": "remove", "path": "/spec/names/shortNames"}]'
reconfigure 's/^max_nodes_per_window.*/max_nodes_per_window = 99/'
assert_equal "$(kubectl get crd maintenances.maint.dev -o 'jsonpath={.spec.names.shortNames[0]}')" mnt
are_replaced() { assert_equal "$(comm -12 <(echo "$before") <(pods))" ""; }
wait_until 60 are_replaced
assert_equal "$(kubectl -n "$NAMESPACE" get jobs,configmaps -o name | grep -c /maint-check-)" 0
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

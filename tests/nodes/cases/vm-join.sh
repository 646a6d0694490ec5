# A Debian virtual machine joins the cluster as a worker, and the service verifies it.
reconfigure '/^\[canary\]/,/^$/d; /^verify_timeout/a handover_timeout_seconds = 150' --set canary.enabled=false
join_vm nodes.test/busybox:1 nodes.test/kured:1.23.0 "registry.example/maint:$(chart_version)"
wait_until 600 kubectl -n "$KURED_NAMESPACE" rollout status daemonset/kured --timeout=5s
wait_until 600 is_clear

# `maint reboot` goes through kured, which sees the host's /var/run at /sentinel. It runs as on a laptop: without a
# configuration file, and with a kubeconfig whose server is the node that reboots.
sed -E "s|server: .*|server: https://$(address_of worker2):6443|" "$STATE/admin.conf" >"$STATE/laptop.conf"
laptop() { in_hub timeout --foreground 900 maint --kubeconfig "$STATE/laptop.conf" "$@"; }
status_falls_back() { [[ $(laptop status 2>&1 || true) == *"does not respond; using API server"*"from the leader"*worker2* ]]; }

expect 0 "from the leader.*creates kured's sentinel file" laptop reboot worker2 --dry-run
before=$(boot_id worker2)
laptop reboot worker2 -y &
reboot=$!
wait_until 420 status_falls_back
wait_until 120 has_conditions worker2 "Drained MaintenanceInProgress"
wait "$reboot"

has_rebooted worker2 "$before"
run_has worker2 '.outcome == "Proven" and .matrix.after == "9/9" and .canary.reason == "Passed"'
run_has worker2 '.kured.grants == 1 and .kured.sentinel.path == "/var/run/reboot-required"'
run_has worker2 '(.node.staticPods | length) == 4 and any(.workloads[]; .name == "db")'
wait_until 30 notified "worker2 is rebooted and verified"
wait_until 120 nothing_is_left
kubectl -n "$NAMESPACE" logs -l app.kubernetes.io/name=maint --tail=-1 |
  jq -es 'any(.span.node == "worker2" and .span.term > 0 and .fields.phase == "Succeeded")'

# One server and a worker. The printed remedy keeps DNS on both nodes. The worker's replica outlives two reboots of the
# server, and notifies only of the one that misses its deadline.
reconfigure '/^\[run\]/a return_timeout_seconds = 150'
wait_until 240 is_clear

dns_pods() { kubectl -n kube-system get pods -l k8s-app=kube-dns -o json; }
dns_has() { dns_pods | jq -e ".items | $1"; }
readonly DNS_IS_SPREAD='map(.spec.nodeName) | sort == ["worker1", "worker2"]'

expect 0 "allow_quorum_loss = true.*after the first.*CoreDNSReplicasColocated.*patch deployment coredns" maint init
plan=$(maint plan worker1)
remedy=$(grep -m1 -o "kubectl -n kube-system patch deployment coredns -p '[^']*'" <<<"$plan") ||
  fail "no remedy in: $plan"
in_hub bash -exc "$remedy"
kubectl -n kube-system rollout status deployment/coredns --timeout=120s
wait_until 90 dns_has 'length == 2'
if ! dns_has "$DNS_IS_SPREAD"; then
  report=$(maint check worker1) || true
  remedy=$(grep -m1 -oE "kubectl -n kube-system delete pod [a-z0-9-]+" <<<"$report") || fail "no remedy in: $report"
  in_hub bash -exc "$remedy"
fi
wait_until 90 dns_has "$DNS_IS_SPREAD"
wait_until 120 is_clear
expect 1 "" grep -E "CoreDNSReplicasColocated|may resolve by itself" <<<"$(maint check worker1 && maint check worker2)"

workers_replica() {
  kubectl -n "$NAMESPACE" get pods -l app.kubernetes.io/name=maint --field-selector spec.nodeName=worker2 -o json |
    jq -e '.items | map(select(.metadata.deletionTimestamp | not))[0]'
}
replica=$(workers_replica | jq -r .metadata.uid)
resumes=()

server_is_ready() { kubectl --server "https://$(address_of worker1):6443" --request-timeout=1s get --raw /readyz; }

# has_returned BOOT_ID: measures the time from a ready API server until the run records the outage, in its first step.
has_returned() {
  local -i ready continued
  wait_until 300 server_is_ready
  ready=$EPOCHSECONDS
  wait_for_phase worker1 Succeeded
  continued=$(latest_run worker1 |
    jq -e '.status.timeline | map(select(.message | test("Kubernetes API")))[0].at | fromdate')
  resumes+=($((continued > ready ? continued - ready : 0)))
  has_rebooted worker1 "$1"
  run_has worker1 '.outcome == "Proven" and .matrix.after == "2/2"'
  wait_until 90 dns_has "$DNS_IS_SPREAD"
  wait_until 180 is_clear
}

# Through kured, and in time: one line in the terminal, and no notification about the API.
set_down_seconds 20
before=$(boot_id worker1)
maint reboot worker1 --yes >"$STATE/reboot.log" 2>&1 &
reboot=$!
wait_until 300 test ! -e "$STATE/worker1/init.pid"
has_returned "$before"
wait "$reboot"
cat "$STATE/reboot.log"
assert_equal "$(latest_run worker1 | jq -r .spec.action)" kured
assert_equal "$(grep -c "the API is down with worker1, as expected" "$STATE/reboot.log")" 1
expect 1 "" grep -E "cannot read the run|readable again" "$STATE/reboot.log"
wait_until 30 notified "worker1 is rebooted and verified"
expect 1 "" notified "Kubernetes API is"

# With action `pod`, and the server stays off until maint has said so.
before=$(boot_id worker1)
before_reboot worker1 ': >/run/node/power/off'
maint reboot worker1 --action pod --yes --detach
wait_until 180 test ! -e "$STATE/worker1/init.pid"
wait_until 200 notified "worker1 has probably not returned.*console and power of worker1.*This needs you now"
power_on worker1
has_returned "$before"
notified "worker1: the Kubernetes API is back"
wait_until 30 notified "worker1 is rebooted and verified.*past the run.s deadline"

assert_equal "$(workers_replica | jq -r .metadata.uid)" "$replica"
restarts=$(workers_replica | jq '[.status.containerStatuses[].restartCount] | add')
resume=$(printf '%s\n' "${resumes[@]}" | sort -n | tail -n 1)
figure one-server.restarts "$restarts" restarts
figure one-server.resume_seconds "$resume" s
assert_equal "$restarts" 0
((resume <= 30)) || fail "the run continued ${resume}s after the API server was ready; the limit is 30s"

# With the default intervals, an idle service is small, sends few requests and logs nothing. Needs the image's binary.
readonly MAX_KIB=$((30 * 1024)) MAX_REQUESTS=60 MINUTES=5
reconfigure '/^look_seconds/d'
wait_until 240 is_clear

# This flow schema matches the service accounts outside kube-system, and only maint's send requests.
requests() {
  for node in "${NODES[@]}"; do kubectl --server "https://$(address_of "$node"):6443" get --raw /metrics; done |
    awk '/^apiserver_flowcontrol_dispatched_requests_total.*"service-accounts"/ { sum += $2 } END { print sum }'
}
log_lines() { kubectl -n "$NAMESPACE" logs -l app.kubernetes.io/name=maint --tail=-1 | wc -l; }
has_leader() { kubectl -n "$NAMESPACE" logs -l app.kubernetes.io/name=maint --tail=-1 | grep "became the leader"; }
wait_until 60 has_leader
# The leader's first polls are not idle.
sleep 20
before=$(requests) lines=$(log_lines)
sleep $((MINUTES * 60))
rate=$((($(requests) - before) / MINUTES))
echo "figure idle.requests $rate per-minute"
largest=$(for node in "${NODES[@]}"; do on "$node" ps -C maint -o rss= || true; done | sort -n | tail -n 1)
echo "figure idle.memory $((largest)) KiB"
((rate > 0 && rate <= MAX_REQUESTS)) || fail "$rate requests a minute; the limit is $MAX_REQUESTS"
((largest > 0 && largest <= MAX_KIB)) || fail "a replica uses $largest KiB; the limit is $MAX_KIB"
assert_equal "$(log_lines)" "$lines"

install_maint

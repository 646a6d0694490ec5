# All three nodes need a reboot. They are rebooted unattended, one at a time, including the leader's.
declare -A before
requested_at=$(date -u +%FT%T)
for node in "${NODES[@]}"; do
  before[$node]=$(boot_id "$node")
  on "$node" touch /var/run/reboot-required
done

for node in "${NODES[@]}"; do
  wait_until 900 event_has "$node is being maintained"
  wait_for_phase "$node" Succeeded
  wait_until 60 event_has "$node is rebooted and verified"
done

for node in "${NODES[@]}"; do
  has_rebooted "$node" "${before[$node]}"
  assert_equal "$(latest_run "$node" | jq -r '"\(.spec.trigger) \(.spec.action) \(.status.outcome)"')" "unattended kured Proven"
  run_has "$node" '.matrix.after == "9/9"'
done
assert_equal "$(grep -oE '(on|off)$' "$STATE/hub.log" | tail -n 6 | xargs)" "off on off on off on"
# In the order of their start, no run begins before the one before it has ended.
for node in "${NODES[@]}"; do latest_run "$node"; done |
  jq -es 'map(.status.timeline | map(select(.phase != "Pending").at) | [first, last]) | sort | flatten | . == sort'

# From the end of the drain to the time that kured wrote into its lock.
echo "figure night.kured_wait.seconds $(night_runs | jq 'map(.locked - .Acting) | max') s"
ended_at=$(night_runs | jq -r 'map(.Succeeded) | max + 1 | todate[:-1]')
requests=$(audited_requests "$requested_at" "$ended_at")
echo "figure night.requests $(jq length <<<"$requests") requests"
echo "figure night.requests.not_found $(jq 'map(select(.verb == "list" and .code == 404)) | length' <<<"$requests") requests"

wait_until 120 nothing_is_left
for node in "${NODES[@]}"; do wait_until 90 has_conditions "$node" ""; done

# Slack gets one message for all of them. The exit code of `maint report` is also about health.
for node in "${NODES[@]}"; do night_has "$node"; done
assert_equal "$(notified "is being maintained|rebooted and verified" | wc -l)" 1
{ maint report -o json || true; } | jq -e '.status.message | test("maintained and verified.*the window is still open")'

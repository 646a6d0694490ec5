# All nodes are queued for a window, one is skipped and one is cancelled. Exactly what the forecast says happens.
readonly ROLLOUT_AND_COMMANDS=360 SEVERAL_POLLS_OF_A_REQUEST=70
# A node that earlier cases have rebooted twice would be reported as one that keeps asking, and its result sent at once.
forget_runs
opens=$((($(date +%s) + ROLLOUT_AND_COMMANDS) / 60 * 60))
reconfigure "s/^name = \"always\"/name = \"night\"/; s/^duration = \"24h\"/duration = \"1h\"/
  s/^start = \"00:00\"/start = \"$(date -u -d "@$opens" +%H:%M)\"/"

# forecast_has JQ_CONDITION. The exit code of `maint status` is about health, which is not the subject here.
forecast() { { maint status -o json || true; } | jq -e .forecast; }
forecast_has() {
  local found
  found=$(forecast)
  [[ $(jq "$1" <<<"$found") == true ]] || fail "not true of the forecast: $1"$'\n'"$found"
}
# The new leader has to publish its settings first.
wait_until 120 forecast_has "(.window.startsAt | fromdate) == $opens"
wait_until 120 nothing_is_left

declare -A before
for node in "${NODES[@]}"; do before[$node]=$(boot_id "$node"); done
expect 0 "QUEUED 3 nodes" maint reboot --all --tonight --yes
wait_until 60 forecast_has '[.nodes[].order] == [1, 2, 3]'
expect 0 "worker1.*skip" maint skip worker1
expect 0 "[Cc]ancelled" maint cancel worker2
cancelled=$(run_name worker2)

forecast_has '[.nodes[] | "\(.node) \(.expected)"] == ["worker3 starts", "worker1 waits", "worker2 not-needed"]'
forecast_has '.nodes[1].blockers[0].finding.reason == "NodeOnHold"'
forecast_has "(.nodes[0].startsAt | fromdate) == $opens"
expected=$(forecast | jq -r '[.nodes[] | select(.expected == "starts").node] | join(" ")')
(($(date +%s) < opens)) || fail "the window opened before the forecast was read"

wait_until $((ROLLOUT_AND_COMMANDS + 120)) event_has "worker3 is being maintained"
wait_for_phase worker3 Succeeded
wait_until 120 nothing_is_left
sleep "$SEVERAL_POLLS_OF_A_REQUEST"

rebooted=$(for node in "${NODES[@]}"; do [[ $(boot_id "$node") == "${before[$node]}" ]] || echo "$node"; done | xargs)
assert_equal "$rebooted" "$expected"
# The leader may have to hand over first.
run_has worker3 "first(.timeline[] | select(.phase == \"Cordoning\").at | fromdate) - $opens | . >= 0 and . <= 120"
run_has worker1 '.phase == "Pending"'
assert_equal "$(run_name worker2)" "$cancelled"
run_has worker2 '.phase == "Cancelled"'
night_has worker3
expect 1 "" notified "cannot reboot in the next window"

expect 0 "[Cc]ancelled" maint cancel worker1
maint release worker1
forecast_has 'all(.nodes[]; .expected == "not-needed")'
reconfigure
forget_runs

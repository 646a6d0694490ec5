# A database without budgets has its primary and a replica on the node. The replica leaves first, and the primary only
# after the switchover, which the result names.
wait_for_databases
assert_equal "$(data get poddisruptionbudgets -l cnpg.io/cluster=movable -o name)" ""
primary=$(primary_of movable)
node=$(node_of "$primary")
# A replica that is already there need not move.
read -r replica other < <(instances movable |
  jq -r --arg node "$node" 'map(select(.role == "replica")) | sort_by(.node != $node) | map(.name) | join(" ")')
move_replica "$replica" "$node"
[[ $(node_of "$other") != "$node" ]] || move_replica "$other" "$(printf '%s\n' "${NODES[@]}" | grep -vx -m 1 "$node")"
wait_until 120 is_clear

record_databases database-no-budget
started_at=$EPOCHSECONDS
maint reboot "$node" --yes 2>&1 | tee "$RECORDING/output"
ended_at=$EPOCHSECONDS
stop_recording
wait_for_databases

figure database.no_budget.gap.seconds "$(longest_gap "$started_at" "$ended_at")" s
print_run_figures no_budget. "$started_at" "$node"
check_limits

replica_left=$(eviction_of "$replica")
promoted=$(promotion_of movable "$primary")
primary_left=$(eviction_of "$primary")
((replica_left < promoted)) || fail "$replica was evicted after the switchover"
((promoted < primary_left)) || fail "$primary was evicted before another instance was the primary"

run_has "$node" '.outcome == "Proven"'
assert_equal "$(reported_downtime "$node" movable | jq .switchover)" true
wait_until 30 notified "$node is rebooted and verified.*data/movable [^,;]*\(switchover\)"

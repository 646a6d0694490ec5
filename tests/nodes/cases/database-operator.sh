# The operator runs on a primary's node and is slow to start. Only it labels the new primary, so it leaves after that.
readonly START_SECONDS=30
wait_for_databases
primary=$(primary_of pinned)
node=$(node_of "$primary")
schedule_on "$node" restart_operator "$START_SECONDS"
operator=$(operator_pod)
wait_until 120 is_clear

record_databases database-operator
started_at=$EPOCHSECONDS
maint reboot "$node" --yes 2>&1 | tee "$RECORDING/output"
ended_at=$EPOCHSECONDS
stop_recording
restart_operator
wait_for_databases

limited_figure database.operator.gap.seconds "$(longest_gap "$started_at" "$ended_at")" s "$START_SECONDS"
print_run_figures operator. "$started_at" "$node"
check_limits

promoted=$(promotion_of pinned "$primary")
operator_left=$(eviction_of "$operator")
((promoted < operator_left)) || fail "the operator was evicted before the new primary had its label"

run_has "$node" '.outcome == "Proven"'
assert_equal "$(reported_downtime "$node" pinned | jq .switchover)" true

# After a shutdown, the nodes go off one by one, and the primary's comes on last. No commit is lost, and no database fails over.
wait_for_databases
last=$(primary_node pinned)
mapfile -t others < <(printf '%s\n' "${NODES[@]}" | grep -vx "$last")
are_databases_healthy() { is_database_healthy pinned && is_database_healthy movable; }

# The clients are outside the cluster, and one of each node keeps its connection open.
for name in "${DATABASES[@]}"; do
  data patch clusters.postgresql.cnpg.io "$name" --type=merge --patch '{"spec": {"smartShutdownTimeout": 5}}'
done
wait_until 120 is_clear
record_databases database-shutdown
started_at=$EPOCHSECONDS
maint shutdown --yes 2>&1 | tee "$RECORDING/output"
figure database.shutdown.stop_seconds "$((EPOCHSECONDS - started_at))" s
stop_recording

for node in "${others[@]}" "$last"; do power_off "$node" && sleep 5; done
power_on "${others[@]}"
sleep 10
power_on "$last"
wait_until 900 notified "post-check passed; the shutdown has ended"
are_databases_healthy

limited_figure database.shutdown.lost_commits "$(lost_commits)" commits 0
check_limits
assert_equal "$(primary_node pinned)" "$last"
expect 1 "" notified "failed over"

# The primary's node stays off. The applications return after the deadline, and maint names the database that cannot.
prepare_power_workloads
begin_cycle missing-node
shut_down
cut_power 5
restore_power

wait_until 1000 notified "applications start, but the cluster is incomplete"
wait_until 30 event_has "a new boot of $LAST.*a database cannot start.*data/pinned"
expect 1 "" notified "no action needed: applications start"
released=$(released_at)
((released - LAST_ON >= 600)) || fail "the service waited only $((released - LAST_ON))s for $LAST"
wait_until 300 volumes_have_written "$EPOCHSECONDS"
expect 1 "" has_written pinned.new "$((EPOCHSECONDS - 60))"
expect 1 "" notified "post-check passed"

power_on "$LAST"
wait_until 900 notified "post-check passed"
end_cycle

lost=$(lost_writes)
faulted=$(faulted_volumes | wc -l)
limited_figure power.missing-node.lost_writes "$lost" writes 0
limited_figure power.missing-node.faulted_volumes "$faulted" volumes 0
check_limits

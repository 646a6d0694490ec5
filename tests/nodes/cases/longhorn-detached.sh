# A detached volume that is used while a node is off loses that node's replica. The run's result says so everywhere.
create_volume reports 3 worker1
hash=$(volume_data reports fill 64)
detach_volume reports
wait_until 120 is_clear

output=$STATE/longhorn-detached.log
maint reboot worker2 --action external --yes >"$output" 2>&1 &
reboot=$!
wait_for_phase worker2 Returning
power_off worker2
attach_volume reports
detach_volume reports
power_on worker2
wait "$reboot"

assert_equal "$(replica_nodes reports)" "worker1 worker3"
warning="shop/reports.*offline-replica-rebuilding"
expect 0 "$warning" cat "$output"
expect 0 "$warning" echo "$(maint status)"
wait_until 30 event_has "worker2 is rebooted.*$warning"
wait_until 30 notified "reports lacks a replica.*$warning"
expect 1 "" notified "no action needed: worker2 is rebooted"

# The remedy works, and ends the warning.
attach_volume reports
wait_for_volume reports
assert_equal "$(volume_data reports hash 64)" "$hash"
expect 1 "" grep offline-replica-rebuilding <<<"$(maint status)"
delete_volume reports

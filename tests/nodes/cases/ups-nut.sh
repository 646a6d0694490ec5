# The guide's timer in NUT. A short outage stops nothing. A long one stops the applications, and only then the node.
write_power_switch
connect_power_switch "$UPS_NODE"
cannot_stop_host on "$UPS_NODE"

configure_nut
assert_equal "$(on "$UPS_NODE" grep ^SHUTDOWNCMD /etc/nut/upsmon.conf)" 'SHUTDOWNCMD "/sbin/shutdown -h +0"'
install_nut_script
start_nut

timer_seconds=$(recipe power-off CMDSCRIPT | awk '/START-TIMER/ { print $NF }')
pods=$(placed_shop_pods)

log "a short outage"
set_ups_status OB
wait_until 30 on "$UPS_NODE" test -S /run/nut/upssched.pipe
timer_started=$SECONDS
set_ups_status OL
wait_until 30 grep "on line power" "$UPS/upsmon.log"

sleep $((timer_started + timer_seconds + 10 - SECONDS))
expect 1 NotFound has_shutdown_policy
assert_equal "$(power_events)" ""
assert_equal "$(placed_shop_pods)" "$pods"

log "a long outage"
set_ups_status OB
wait_until $((timer_seconds + 240)) is_off "$UPS_NODE"
assert_equal "$(power_events)" "nut: maint shutdown --yes --deadline 3m exits with 0
$UPS_NODE goes off"

# The UPS switches its outlets off.
power_off "${NODES[@]}"
power_on "${NODES[@]}"
applications_return "$pods"

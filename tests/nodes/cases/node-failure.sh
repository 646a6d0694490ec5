# Another node fails during a run. maint notifies at once, and the result says so.
maint reboot worker2 --action external --yes --detach
wait_for_phase worker2 Returning
victim=worker3
[[ $(leader_node) != worker3 ]] || victim=worker1

power_off "$victim"
wait_until 150 notified "$victim is down"
power_on "$victim"
wait_until 120 maint matrix

on worker2 systemctl reboot
wait_for_phase worker2 Succeeded
run_has worker2 "any(.incidents[]; .kind == \"NodeNotReady\" and .node == \"$victim\" and .endedAt != null)"
wait_until 30 notified "worker2 is rebooted and verified.*$victim became NotReady"

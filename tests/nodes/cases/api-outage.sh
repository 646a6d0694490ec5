# etcd loses its quorum while the target is down. maint notifies without the API, and the result has the outage.
maint reboot worker2 --action external --yes --detach
wait_for_phase worker2 Returning
victim=worker3
[[ $(leader_node) != worker3 ]] || victim=worker1

power_off worker2 "$victim"
wait_until 60 notified "lost the Kubernetes API"
power_on worker2 "$victim"

wait_for_phase worker2 Succeeded
run_has worker2 'any(.incidents[]; .kind == "APIOutage" or .kind == "NoLeader")'
wait_until 30 notified "worker2 is rebooted and verified.*the Kubernetes API"

# A node that comes back with a crashing scheduler is not verified, and no other node is clear.
before_reboot worker2 "$(break_command kube-scheduler)"
expect 5 "StaticPodNotReady.*kube-scheduler-worker2" maint reboot worker2 --action pod --yes
assert_equal "$(cordoned_nodes)" node/worker2

maint cancel "$(run_name worker2)" --accept
wait_for_phase worker2 Cancelled
expect 3 "StaticPodNotReady.*kube-scheduler-worker2" maint check worker1
expect 3 "StaticPodNotReady.*kube-scheduler-worker2" maint post-check --timeout 10s
repair worker2 kube-scheduler

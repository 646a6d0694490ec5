# A night whose first node returns with a crashing etcd. maint reboots no second node.
set_down_seconds 15
use_surge
broken_night maint
# By default, a verification times out after 15 minutes.
wait_until 900 run_has "$(<"$STATE/broken")" '.phase == "Held"'
wait_until 60 event_has StaticPodNotReady
wait_until 60 notified "etcd-$(<"$STATE/broken")"
assert_equal "$(reboots_since_start)" 1
end_broken_night maint
print_figures
# The held run would stop the window for the next case.
wait_for_phase "$(<"$STATE/broken")" Succeeded
forget_runs
remove_workloads
install_maint

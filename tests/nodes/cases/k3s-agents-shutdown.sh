# After `maint shutdown`, the nodes come on in an unlucky order, and every application returns to its data without a command.
begin_k3s_case k3s-agents-shutdown
expect 0 "STOPPED" as_user "maint shutdown --yes"
assert_equal "$(placed_app_count)" 0

power_off "${NODES[@]}"
for node in worker2 worker1 worker3; do
  power_on "$node"
  sleep 10
done
wait_until 600 notified "post-check passed; applications were started"
expect 1 NotFound has_shutdown_policy
wait_until 60 k3s_apps_work

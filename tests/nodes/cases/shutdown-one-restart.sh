# After a shutdown, one worker restarts alone. The applications stay stopped until the other nodes were off too, and the
# service reminds the user of those.
pods=$(placed_shop_pods)
expect 0 STOPPED maint shutdown --yes

is_in_force() {
  local placed
  has_shutdown_policy >/dev/null || fail "the shutdown has ended, although two nodes never went off"
  placed=$(placed_shop_pods)
  assert_equal "$placed" ""
}

power_off worker2
power_on worker2
wait_until 300 is_back worker2

# That is five minutes longer than the service waits for a node that is off.
watch_until=$((SECONDS + 900))
while ((SECONDS < watch_until)); do
  is_in_force
  sleep 10
done
is_in_force
notified "the cluster is still shut down.* and worker1, worker3 never went off"
expect 3 "waiting for a new boot of worker1, worker3" maint status
expect 1 "" notified "post-check passed|applications are starting"

power_off worker1 worker3
power_on worker1 worker3
applications_return "$pods"

# In mode approve, kured's requests wait for `maint approve`. An older one without an approval delays no other.
reconfigure 's/^mode = "auto"/mode = "approve"/'
declare -A before
for node in worker3 worker2; do
  before[$node]=$(boot_id "$node")
  on "$node" touch /var/run/reboot-required
  wait_until 300 notified "$node needs your approval.*window always.*maint approve $node-"
  wait_until 30 event_has "$node needs your approval.*strategy drain"
  run_has "$node" '.phase == "Pending" and .approval.valid == false'
done
expect 0 "WAITING for your approval.*maint --config [^ ]+/maint.toml approve --all" maint status

# An approval for an earlier window starts nothing.
kubectl patch maintenance "$(run_name worker3)" --type merge \
  --patch '{"spec": {"approved": {"by": "kubectl", "at": "2020-01-01T00:00:00Z"}}}'
wait_until 60 run_has worker3 '.approval.handled.by == "kubectl" and .approval.valid == false'

expect 0 "approved for window always-" maint approve worker2
wait_for_phase worker2 Succeeded
has_rebooted worker2 "${before[worker2]}"
assert_equal "$(boot_id worker3)" "${before[worker3]}"
run_has worker3 '.phase == "Pending"'
assert_equal "$(notified "worker3 needs your approval" | wc -l)" 1

expect 0 "worker3 .*approved for window" maint approve --all
wait_for_phase worker3 Succeeded
has_rebooted worker3 "${before[worker3]}"
wait_until 120 nothing_is_left
reconfigure

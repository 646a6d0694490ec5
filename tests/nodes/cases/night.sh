# All three nodes need a reboot. They are rebooted unattended, one at a time, including the leader's.
declare -A before
for node in "${NODES[@]}"; do
  before[$node]=$(boot_id "$node")
  on "$node" touch /var/run/reboot-required
done

for node in "${NODES[@]}"; do
  wait_until 900 notified "$node is being maintained"
  wait_for_phase "$node" Succeeded
  wait_until 60 notified "$node is rebooted and verified"
done

for node in "${NODES[@]}"; do
  has_rebooted "$node" "${before[$node]}"
  assert_equal "$(latest_run "$node" | jq -r '"\(.spec.trigger) \(.spec.action) \(.status.outcome)"')" "unattended kured Proven"
  run_has "$node" '.matrix.after == "9/9"'
done
assert_equal "$(grep -oE '(on|off)$' "$STATE/hub.log" | tail -n 6 | xargs)" "off on off on off on"
# In the order of their start, no run begins before the one before it has ended.
for node in "${NODES[@]}"; do latest_run "$node"; done |
  jq -es 'map(.status.timeline | map(select(.phase != "Pending").at) | [first, last]) | sort | flatten | . == sort'
wait_until 120 nothing_is_left
for node in "${NODES[@]}"; do wait_until 90 has_conditions "$node" ""; done

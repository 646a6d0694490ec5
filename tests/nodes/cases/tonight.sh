# Reboots that kured did not request. The window is always open, so `--tonight` starts at once.
expect 0 "CLEAR: 3 nodes would be rebooted" maint reboot --all --dry-run

# maint creates kured's sentinel for an unattended request.
before=$(boot_id worker2)
expect 0 "QUEUED 1 node" maint reboot worker2 --tonight --yes --as anna --reason "new disk"
wait_until 300 event_has "worker2 is being maintained.*requested by .*as anna.: new disk"
wait_for_phase worker2 Succeeded
night_has worker2 ".*requested by .*anna"
has_rebooted worker2 "$before"
assert_equal "$(latest_run worker2 | jq -r '"\(.spec.trigger) \(.spec.cause) \(.spec.action)"')" "unattended user kured"
run_has worker2 '.outcome == "Proven" and .kured.sentinel.path == "/var/run/reboot-required"'
wait_until 120 nothing_is_left

# A label that stays on the node reboots it once.
before=$(boot_id worker3)
kubectl label node worker3 example.com/reboot=true
wait_until 300 event_has "worker3 is being maintained.*requested by label example.com/reboot=true"
wait_for_phase worker3 Succeeded
night_has worker3 ".*requested by label example.com/reboot=true"
has_rebooted worker3 "$before"
run=$(run_name worker3)
wait_until 120 nothing_is_left
readonly SEVERAL_MONITOR_POLLS=20
sleep "$SEVERAL_MONITOR_POLLS"
assert_equal "$(run_name worker3)" "$run"
expect 0 "STILL SET after a reboot: worker3" maint status
kubectl label node worker3 example.com/reboot-
has_no_marks() { ! kubectl get node worker3 -o json | jq -e '.metadata.annotations["maint.dev/triggers"]'; }
wait_until 60 has_no_marks

# A rolling reboot now.
before=$(boot_id worker3)
expect 0 "DONE: 2 of 2 nodes rebooted and verified" maint reboot worker2 worker3 --action pod --yes
has_rebooted worker3 "$before"
wait_until 120 nothing_is_left

# A stored roll needs no terminal, and loses a node that is cancelled.
roll=$(maint reboot worker2 worker3 --action pod --yes --detach -o json)
first=$(jq -r '.nodes[0].node' <<<"$roll")
second=$(jq -r '.nodes[1].node' <<<"$roll")
before=$(boot_id "$second")
wait_until 60 run_has "$second" '.message == "waits: 2 of 2 in a rolling reboot, after '"$first"'"'
expect 0 "the run ended Cancelled" maint cancel "$second"
wait_for_phase "$first" Succeeded
wait_until 120 nothing_is_left
assert_equal "$(boot_id "$second")" "$before"
forget_runs "spec.nodeName=$second"

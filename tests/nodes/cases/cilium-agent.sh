# Cilium's agent crashes after its node's reboot. The node is Ready, but stays cordoned, and maint names the agent. A node with
# such an agent can be rebooted, which repairs it.
delete_volume files
begin_k3s_case cilium-agent
started=$EPOCHSECONDS

log "the agent fails after the reboot"
break_agent worker1
as_user "maint reboot worker1 --yes --detach"
wait_until 600 agent_has_crashed worker1
wait_until 120 is_back worker1
wait_until 120 run_has worker1 '.findings[0].reason == "NetworkAgentNotReady"'
assert_equal "$(cordoned_nodes)" node/worker1
agent=$(agent_on worker1)
{ as_user "maint show worker1" || true; } | grep -F "${agent#pod/}"

repair_agent_settings
kubectl -n kube-system delete "$agent"
wait_for_phase worker1 Succeeded

log "the agent fails later, and a reboot repairs it"
break_agent worker1
kubectl -n kube-system delete "$(agent_on worker1)"
wait_until 180 agent_has_crashed worker1
repair_agent_settings
before=$(boot_id worker1)
as_user "maint reboot worker1 --action pod --override network-agent=crashing --yes --detach"
wait_until 420 has_rebooted worker1 "$before"
wait_for_phase worker1 Succeeded
run_has worker1 '.canary.reason == "Passed" and .skippedChecks == null'
wait_until 120 k3s_apps_work

NIGHT_START=$started NIGHT_END=$((EPOCHSECONDS - 2))
judge_stateless cilium.agent
check_limits

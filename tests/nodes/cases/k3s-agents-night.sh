# Without kured, the file that an update leaves reboots two agents, and then their server.
begin_k3s_case k3s-agents-night
require_reboots
# In an open window, a leader looks for the file when it starts, and then only once an hour.
kubectl -n maint rollout restart deployment/maint
judge_k3s_night k3s.agents
assert_equal "$(rebooted_nodes | tail -n 1)" worker1
check_limits

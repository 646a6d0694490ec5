# The README's installation on one k3s server with two agents, without kured. The file that an update leaves then reboots
# all nodes, and an agent first.
create_k3s_apps worker1 worker1
begin_k3s_case k3s-agents-install
prepare_k3s_values

# In an open window, maint looks for the file only once an hour, so the file comes first.
require_reboots
apply_values
judge_k3s_night k3s.agents
rebooted_nodes | sed -n 1p | lacks worker1
check_limits

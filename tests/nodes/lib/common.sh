# Paths, addresses and ways into the cluster. Sourced on the host, in the hub and on the nodes.

readonly STATE=/var/cache/maint-nodes
readonly NETWORK=10.88.0
readonly HUB_ADDRESS=$NETWORK.254
readonly ALL_NODES=(worker1 worker2 worker3)
# The nodes of the cluster that was started last.
NODES=("${ALL_NODES[@]}")
[[ ! -r $STATE/nodes ]] || read -ra NODES <"$STATE/nodes"
# Those of them that run the control plane.
SERVERS=("${NODES[@]}")
[[ ! -r $STATE/servers ]] || read -ra SERVERS <"$STATE/servers"
# Where maint is installed. It is not the default namespace, so that a hard-coded name fails.
NAMESPACE=ops
KURED_NAMESPACE=kube-system
# Nothing of the caller's environment, such as a proxy or a kubeconfig, reaches the cluster.
readonly CLEAN_ENV=(env -i "PATH=$STATE/bin:/usr/sbin:/usr/bin" "HOME=$STATE/home" USER=tester LANG=C.UTF-8 "KUBECONFIG=$STATE/admin.conf")
# An unused link in the hub and on each node. A path that begins with ONLY_INSIDE exists only there, because /proc/sys/net
# shows the links of the caller's namespace.
readonly MARKER=test-cluster
readonly ONLY_INSIDE=/proc/sys/net/ipv4/conf/$MARKER/../../../../../..
readonly DROP_CAPABILITIES=(setpriv --bounding-set "-sys_boot,-sys_module,-sys_time")

log() { echo "$(date +%T) $*" >&2; }
fail() { echo "error: $*" >&2; exit 1; }

# wait_until SECONDS COMMAND...: retries the command until it succeeds, and shows its last output if it never does.
wait_until() {
  local -i limit=$1 deadline=$((SECONDS + $1))
  local output
  shift
  until output=$("$@" 2>&1); do
    ((SECONDS < deadline)) || fail "timed out after ${limit}s: $*"$'\n'"$output"
    sleep 1
  done
}

is_k3s() { grep -qsxE 'k3s|cilium' "$STATE/distribution"; }

address_of() { echo "$NETWORK.${1#worker}"; }
pod_network_of() { echo "10.244.${1#worker}.0/24"; }

# Tells a process from a later one with the same ID.
identity_of() { echo "$1 $(</proc/sys/kernel/random/boot_id) $(cut -d' ' -f22 "/proc/$1/stat" 2>/dev/null)"; }

# The first process of the hub, whose PID namespace contains the entire cluster.
hub_pid() {
  local recorded
  recorded=$(cat "$STATE/hub.pid" 2>/dev/null) || return
  [[ $recorded == "$(identity_of "${recorded%% *}")" && -e /proc/${recorded%% *}/ns/net ]] && echo "${recorded%% *}"
}

# in_hub COMMAND...: runs on the cluster's network, like an administrator's laptop.
in_hub() {
  local pid
  pid=$(hub_pid) || fail "the cluster is not running: tests/nodes/cluster up"
  nsenter --target "$pid" --net "${DROP_CAPABILITIES[@]}" "${CLEAN_ENV[@]}" "$@"
}

# on NODE COMMAND...: runs as root on a node.
on() {
  local hub init
  hub=$(hub_pid) || fail "the cluster is not running: tests/nodes/cluster up"
  init=$(cat "$STATE/$1/init.pid" 2>/dev/null) || fail "node $1 is not running"
  shift
  nsenter --target "$hub" --mount --pid nsenter --target "$init" --mount --net --pid --uts --ipc --cgroup \
    "${DROP_CAPABILITIES[@]}" "${CLEAN_ENV[@]}" "$@"
}

kubectl() { in_hub timeout --foreground 600 kubectl "$@"; }
maint() { in_hub timeout --foreground 900 maint --config "$STATE/user/overlay/maint.toml" "$@"; }

power_off() {
  local node
  for node; do touch "$STATE/$node/power/off"; done
  for node; do wait_until 30 test ! -e "$STATE/$node/init.pid"; done
}

power_on() {
  local node
  for node; do rm "$STATE/$node/power/off"; done
}

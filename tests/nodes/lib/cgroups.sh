# The cgroups of the nodes, in version 1 or 2. They are children of the caller's. Sourced on the host, in the hub and on the nodes.

# What a kubelet requires of version 2.
readonly CONTROLLERS=(cpu cpuset memory pids)
# In version 2, a cgroup that gives controllers to its children has no processes. They move to this child.
readonly LEAF=maint-nodes-processes

has_cgroup_v2() { [[ -e /sys/fs/cgroup/cgroup.controllers ]]; }

# The caller's cgroup of version 2, as it was before the first cluster, below the mount point.
own_cgroup_path() {
  local own
  own=$(sed -n 's/^0:://p' /proc/self/cgroup)
  own=${own%/"$LEAF"}
  echo "${own%/}"
}

own_cgroup() { echo "/sys/fs/cgroup$(own_cgroup_path)"; }

check_cgroups() {
  local controller
  if ! has_cgroup_v2; then
    [[ -e /sys/fs/cgroup/memory/cgroup.procs ]] || fail "real nodes need cgroups with the memory controller, which this host lacks"
    return
  fi

  for controller in "${CONTROLLERS[@]}"; do
    grep -qw "$controller" "$(own_cgroup)/cgroup.controllers" ||
      fail "real nodes need the cgroup controller $controller. Run the command in a shell that has it:" \
        "systemd-run --scope --property Delegate=yes bash"
  done
}

# share_controllers CGROUP: gives its children the controllers of version 2. It fails if a process starts meanwhile.
share_controllers() {
  local pid
  # The host's root has no type, and may keep its processes.
  if [[ -e $1/cgroup.type ]]; then
    mkdir -p "$1/$LEAF"
    for pid in $(<"$1/cgroup.procs"); do echo "$pid" >"$1/$LEAF/cgroup.procs" || true; done
  fi
  echo "${CONTROLLERS[*]/#/+}" >"$1/cgroup.subtree_control"
}

# Stores the prefix of the nodes' cgroups, in one line for each hierarchy.
prepare_cgroups() {
  local controllers own root
  if has_cgroup_v2; then
    wait_until 30 share_controllers "$(own_cgroup)"
    echo "$(own_cgroup)/maint-nodes"
    return
  fi

  while IFS=: read -r _ controllers own; do
    controllers=${controllers#name=}
    root=/sys/fs/cgroup/${controllers:-unified}
    [[ ! -d $root ]] || echo "$root${own%/}/maint-nodes"
  done </proc/self/cgroup
} >"$STATE/cgroups"

# memory_cgroup NODE
memory_cgroup() {
  if has_cgroup_v2; then echo "$(<"$STATE/cgroups")-$1"; else echo "$(grep /memory/ "$STATE/cgroups")-$1"; fi
}

# join_cgroups NODE: moves this process into the node's cgroups.
join_cgroups() {
  local prefix file
  # By default a whole node gets as much processor time as one program in a session of its own, such as each server of the
  # control-plane cases that run beside it. While one node boots, that can starve etcd on the others until the API is down.
  local -i weight=5

  while read -r prefix; do
    mkdir -p "$prefix-$1"
    if has_cgroup_v2; then
      echo $((weight * 100)) >"$prefix-$1/cpu.weight"
    else
      [[ ! -e $prefix-$1/cpu.shares ]] || echo $((weight * 1024)) >"$prefix-$1/cpu.shares"
      for file in cpuset.cpus cpuset.mems; do
        [[ ! -e $prefix-$1/$file ]] || cat "${prefix%/*}/$file" >"$prefix-$1/$file"
      done
    fi
    echo "$BASHPID" >"$prefix-$1/cgroup.procs"
  done <"$STATE/cgroups"
}

# On a node: mounted again, each hierarchy has the node's own cgroup as its root.
mount_cgroups() {
  local controllers directory type=tmpfs
  ! has_cgroup_v2 || type=cgroup2
  umount --recursive /sys/fs/cgroup
  mount -t sysfs sysfs /sys
  mount -t "$type" "$type" /sys/fs/cgroup

  # Only the hierarchies of version 1 name their controllers here.
  while IFS=: read -r _ controllers _; do
    directory=/sys/fs/cgroup/${controllers#name=}
    [[ -n $controllers ]] || continue
    grep -q "^$directory/" "$STATE/cgroups" || continue
    mkdir "$directory"
    mount -t cgroup -o "${controllers/#name=/none,name=}" cgroup "$directory"
  done </proc/self/cgroup
}

# remove_cgroups NODE
remove_cgroups() {
  local prefix
  while read -r prefix; do
    [[ ! -d $prefix-$1 ]] || wait_until 30 find "$prefix-$1" -depth -type d -delete
  done <"$STATE/cgroups"
}

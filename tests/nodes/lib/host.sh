# What the cluster needs from the host.

# A file or program, and the Debian package that has it.
declare -rA HOST_PACKAGES=(
  [busybox]=busybox-static [conntrack]=conntrack [containerd]=containerd [curl]=curl [haproxy]=haproxy [ip]=iproute2
  [iptables]=iptables [jq]=jq [nsenter]=util-linux [openssl]=openssl [pgrep]=procps [python3]=python3 [runc]=runc
  [strip]=binutils [tini]=tini [/usr/lib/cni/ptp]=containernetworking-plugins
)

missing_packages() {
  local program
  for program in "${!HOST_PACKAGES[@]}"; do
    PATH=/usr/sbin:/usr/bin command -v "$program" >/dev/null || echo "${HOST_PACKAGES[$program]}"
  done
}

# What no package can provide.
check_kernel() {
  [[ $(uname -sm) == "Linux x86_64" ]] || fail "real nodes need Linux on x86_64; this host is $(uname -sm)"
  # A newer distribution may ignore the option: systemd does from version 256.
  [[ -e /sys/fs/cgroup/memory/cgroup.procs ]] ||
    fail "real nodes need cgroup v1, which this host lacks. A virtual machine with Debian 12 has it if its kernel's" \
      "command line has systemd.unified_cgroup_hierarchy=0: see tests/nodes/README.md"
}

check_host() {
  local missing
  check_kernel
  ((EUID == 0)) || fail "real nodes need root, to create namespaces and cgroups"
  [[ /bin -ef /usr/bin ]] || fail "real nodes need /bin to be a link to /usr/bin, so that systemctl can be masked"
  [[ $(stat -f -c %T "${STATE%/*}") != overlayfs ]] || fail "${STATE%/*} is an overlay file system, which containerd cannot use"
  missing=$(missing_packages | xargs)
  [[ -z $missing ]] || fail "packages are missing: apt-get install $missing"
  unshare --net --mount --pid --cgroup --fork true || fail "this host does not allow new namespaces"
}

# One line per hierarchy: the prefix of the nodes' cgroups, which are children of the caller's.
cgroup_prefixes() {
  local controllers own root
  while IFS=: read -r _ controllers own; do
    controllers=${controllers#name=}
    root=/sys/fs/cgroup/${controllers:-unified}
    [[ ! -d $root ]] || echo "$root${own%/}/maint-nodes"
  done </proc/self/cgroup
}

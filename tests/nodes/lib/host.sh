# What the cluster needs from the host.

# A file or program, and the Debian package that has it.
declare -rA HOST_PACKAGES=(
  [bpftool]=bpftool [busybox]=busybox-static [conntrack]=conntrack [containerd]=containerd [curl]=curl [haproxy]=haproxy
  [ip]=iproute2 [iptables]=iptables [jq]=jq [nsenter]=util-linux [openssl]=openssl [pgrep]=procps [python3]=python3
  [runc]=runc [strip]=binutils [tini]=tini [/usr/lib/cni/ptp]=containernetworking-plugins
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
  check_cgroups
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

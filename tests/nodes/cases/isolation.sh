# The guards that protect the host are in place. This case only reads; it sends no traffic.
assert_equal "$(in_hub ip route show default)" ""
assert_equal "$(in_hub ip -json link | jq -r 'map(select(.flags | index("UP")).ifname) | sort | join(" ")')" "bridge0 lo ${NODES[*]}"
assert_equal "$(host_sysctls)" "$HOST_SYSCTLS"
[[ ! -v HOST_PROGRAMS ]] || assert_equal "$(host_bpf_programs)" "$HOST_PROGRAMS"

if has_cgroup_v2; then root_cgroup=/sys/fs/cgroup; else root_cgroup=/sys/fs/cgroup/memory; fi
for node in "${NODES[@]}"; do
  # Bits 16, 22 and 25 are CAP_SYS_MODULE, CAP_SYS_BOOT and CAP_SYS_TIME.
  bounding_set=$(on "$node" sed -n 's/^CapBnd:\t//p' /proc/1/status)
  assert_equal "$((0x$bounding_set & (1 << 16 | 1 << 22 | 1 << 25)))" 0
  on "$node" cmp /bin/systemctl "$STATE/node/systemctl"
  on "$node" mountpoint -q /proc/sys/kernel/panic
  on "$node" mountpoint -q /proc/sys/kernel/unprivileged_bpf_disabled
  assert_equal "$(on "$node" stat -c %i "$root_cgroup")" "$(stat -c %i "$(memory_cgroup "$node")")"
done

# Elsewhere, a kubeconfig fails before its client connects. The namespace is empty, so a broken guard sends nothing either.
# Those that k3s writes have only loopback addresses.
kubeconfigs=("$STATE/admin.conf")
is_k3s || kubeconfigs+=("$STATE"/worker?/etc/kubernetes/{admin,super-admin,kubelet,proxy}.conf)
for file in "${kubeconfigs[@]}"; do
  expect 1 "unable to read certificate-authority .*$MARKER" unshare --net "$STATE/bin/kubectl" --kubeconfig "$file" get nodes
done
expect 1 "$MARKER.*ca.crt" unshare --net "$STATE/bin/maint" --kubeconfig "$STATE/admin.conf" check worker2

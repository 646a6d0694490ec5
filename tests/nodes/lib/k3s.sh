# Makes the nodes a k3s cluster with its bundled add-ons.

check_k3s() {
  [[ -n ${MAINT_TEST_K3S:-} ]] || fail "k3s nodes need MAINT_TEST_K3S, see tests/nodes/README.md"
  [[ -x $MAINT_TEST_K3S/k3s ]] || fail "$MAINT_TEST_K3S has no executable program k3s"
  compgen -G "$MAINT_TEST_K3S/*.tar*" >/dev/null || fail "$MAINT_TEST_K3S has no image archive"
}

start_k3s() {
  local node
  cp -a "$MAINT_TEST_K3S/." "$STATE/k3s"
  for node in "${NODES[@]}"; do configure_k3s "$node"; done
  for node in "${SERVERS[@]:1}"; do install -D /dev/null "$STATE/$node/power/off"; done
  start_hub
  wait_until 180 test -s "$STATE/worker1/etc/rancher/k3s/k3s.yaml"
  write_k3s_kubeconfig
  join_servers
  ! has_cilium || install_cilium
  wait_until 420 kubectl wait --for=condition=Ready "${NODES[@]/#/node/}" --timeout=5s
  load_busybox_image
  wait_until 420 add_ons_are_ready
}

# Servers that join at the same time can leave etcd a member that does not exist, which the others then dial without end.
join_servers() {
  local node
  for node in "${SERVERS[@]}"; do
    [[ $node == worker1 ]] || power_on "$node"
    wait_until 300 kubectl get node "$node"
  done
}

# configure_k3s NODE: writes to its disk before its first boot. Several servers have etcd, and a single one has SQLite.
configure_k3s() {
  local etc=$STATE/$1/etc agent=$STATE/$1/lib/rancher/k3s/agent
  mkdir -p "$etc/rancher/k3s" "$agent/images" "$STATE/$1/local-bin"
  ln "$STATE/k3s/k3s" "$STATE/$1/local-bin"
  ln "$STATE"/k3s/*.tar* "$agent/images"
  ! has_cilium || ln "$STATE"/cilium/*.tar* "$agent/images"
  install -Dm644 "$HERE/node/k3s-containerd.toml.tmpl" "$agent/etc/containerd/config-v3.toml.tmpl"
  touch "$STATE/$1/pretend-systemd"
  # maint warns of a mount that no boot restores. These replace the host's lines too.
  printf '%s %s none bind 0 0\n' "$STATE/$1/lib" /var/lib "$STATE/$1/log" /var/log "$STATE/$1/local-bin" /usr/local/bin >"$etc/fstab"

  {
    cat "$HERE/node/k3s.yaml"
    echo "node-ip: $(address_of "$1")"
    [[ " ${SERVERS[*]} " != *" $1 "* ]] || echo "tls-san: [$HUB_ADDRESS]"
    ! has_cilium || printf '%s\n' "flannel-backend: none" "disable-network-policy: true"
    if [[ $1 != worker1 ]]; then
      echo "server: https://$(address_of worker1):6443"
    elif ((${#SERVERS[@]} > 1)); then
      echo "cluster-init: true"
    fi
  } >"$etc/rancher/k3s/config.yaml"
}

write_k3s_kubeconfig() {
  local file=$STATE/admin.conf.new
  cp "$STATE/worker1/etc/rancher/k3s/k3s.yaml" "$file"
  confine "$STATE/worker1/lib/rancher/k3s/server/tls/server-ca.crt" "$file"
  sed -i "s/127.0.0.1/$HUB_ADDRESS/" "$file"
  mv "$file" "$STATE/admin.conf"
}

add_ons_are_ready() {
  kubectl -n kube-system wait --for=condition=Available --timeout=5s deployment/{coredns,local-path-provisioner,metrics-server,traefik} &&
    kubectl -n kube-system wait --for=condition=Complete --timeout=5s jobs --all &&
    kubectl -n kube-system wait --for=condition=Ready --timeout=5s pods -l svccontroller.k3s.cattle.io/svcname=traefik
}

# at_next_boot NODE SCRIPT: the node runs this once, before k3s starts.
at_next_boot() { echo "$2" >"$STATE/$1/at-next-boot"; }

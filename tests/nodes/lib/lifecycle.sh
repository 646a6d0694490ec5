# Starts and stops the cluster.

readonly PROGRAMS=(coredns etcd helm kube-apiserver kube-controller-manager kube-proxy kube-scheduler kubeadm kubectl kubelet)

# A machine has one cluster. The lock keeps a second command from replacing it during a test.
lock_cluster() {
  exec 9>"$STATE.lock"
  flock --nonblock 9 || fail "another command is using the cluster in $STATE"
}

# Also removes what a killed run left behind. Logs stay until the next start.
cluster_down() {
  local pid node
  if pid=$(hub_pid); then
    kill -KILL "$pid"
    wait_until 60 test ! -e "/proc/$pid/ns/net"
  fi
  [[ -e $STATE/cgroups ]] || return 0
  for node in "${NODES[@]}"; do remove_cgroups "$node"; done
  rm -rf --one-file-system "${STATE:?}"/{bin,cilium,cnpg,k3s,longhorn,hub.pid,vm/{root,*.img},worker?/{lib,local-bin}}
}

# cluster_up NODE_COUNT SERVER_COUNT kubeadm|k3s|cilium: the last is k3s with Cilium.
cluster_up() {
  local -i started
  [[ $3 != k3s ]] || check_k3s
  [[ $3 != cilium ]] || { check_k3s && check_cilium; }
  [[ -z ${MAINT_TEST_LONGHORN:-} ]] || check_longhorn
  [[ -z ${MAINT_TEST_CNPG:-} ]] || check_cnpg
  cluster_down
  rm -rf --one-file-system "$STATE"
  install -d -m 700 "$STATE" "$STATE/home"
  NODES=("${ALL_NODES[@]:0:$1}")
  echo "${NODES[*]}" >"$STATE/nodes"
  SERVERS=("${NODES[@]:0:$2}")
  echo "${SERVERS[*]}" >"$STATE/servers"
  echo "$3" >"$STATE/distribution"
  copy_programs
  [[ $3 != cilium ]] || copy_cilium
  [[ -z ${MAINT_TEST_LONGHORN:-} ]] || copy_longhorn
  [[ -z ${MAINT_TEST_CNPG:-} ]] || copy_cnpg
  started=$SECONDS
  prepare_cgroups
  set_down_seconds "${MAINT_TEST_DOWN_SECONDS:-5}"
  create_receiver_certificate
  if is_k3s; then start_k3s; else start_kubeadm; fi
  ! has_longhorn || install_longhorn
  ! has_cnpg || install_cnpg
  echo "figure nodes.start $((SECONDS - started)) s"
}

# confine CA KUBECONFIG...: outside the cluster's namespaces, where its addresses belong to other machines, a client then fails
# before it connects.
confine() { sed -E -i "s|certificate-authority(-data)?: .*|certificate-authority: $ONLY_INSIDE$1|" "${@:2}"; }

# set_down_seconds SECONDS: how long a rebooting node is off. Each case starts with the default.
set_down_seconds() { echo "$1" >"$STATE/down-seconds"; }

# Nodes mount over directories that may hold the checkout, so they run from copies.
copy_programs() {
  local programs built=${CARGO_TARGET_DIR:-$ROOT/target}/debug
  programs=$("$ROOT/tests/cluster/programs" "${PROGRAMS[@]}")
  mkdir "$STATE/bin"
  cp -L "${PROGRAMS[@]/#/$programs/}" "$HERE/node/systemctl" "$STATE/bin"
  cp -r "$HERE/lib" "$HERE/node" "$STATE"
  [[ -n ${MAINT_TEST_BINARY:-} && -n ${MAINT_TEST_KURED:-} ]] || cargo build --manifest-path "$ROOT/Cargo.toml" --workspace --exclude maint-nights
  strip -o "$STATE/bin/maint" "${MAINT_TEST_BINARY:-$built/maint}"
  if [[ -n ${MAINT_TEST_KURED:-} ]]; then
    cp "$MAINT_TEST_KURED" "$STATE/bin/kured"
  else
    strip -o "$STATE/bin/fake-kured" "$built/fake-kured"
  fi
}

create_receiver_certificate() {
  local -a request=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30)
  "${request[@]}" -subj /CN=receiver-ca -keyout "$STATE/receiver-ca.key" -out "$STATE/receiver-ca.crt"
  "${request[@]}" -subj /CN=receiver -keyout "$STATE/receiver.key" -out "$STATE/receiver.crt" \
    -CA "$STATE/receiver-ca.crt" -CAkey "$STATE/receiver-ca.key" \
    -addext "subjectAltName=IP:$HUB_ADDRESS,DNS:receiver.default.svc" -addext basicConstraints=CA:FALSE
} 2>"$STATE/openssl.log"

start_hub() {
  setsid --fork "${CLEAN_ENV[@]}" "${DROP_CAPABILITIES[@]}" \
    unshare --net --mount --pid --fork --kill-child --propagation private "$STATE/node/hub" \
    </dev/null >"$STATE/hub.log" 2>&1 9>&-
  wait_until 10 hub_pid
}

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
  rm -rf --one-file-system "${STATE:?}"/{bin,cnpg,longhorn,hub.pid,vm/{root,*.img},worker?/lib}
}

# cluster_up [NODE_COUNT [SERVER_COUNT]]
cluster_up() {
  local -i started
  local node
  [[ -z ${MAINT_TEST_LONGHORN:-} ]] || check_longhorn
  [[ -z ${MAINT_TEST_CNPG:-} ]] || check_cnpg
  cluster_down
  rm -rf --one-file-system "$STATE"
  install -d -m 700 "$STATE" "$STATE/home"
  NODES=("${ALL_NODES[@]:0:${1:-3}}")
  echo "${NODES[*]}" >"$STATE/nodes"
  SERVERS=("${NODES[@]:0:${2:-3}}")
  echo "${SERVERS[*]}" >"$STATE/servers"
  copy_programs
  [[ -z ${MAINT_TEST_LONGHORN:-} ]] || copy_longhorn
  [[ -z ${MAINT_TEST_CNPG:-} ]] || copy_cnpg
  started=$SECONDS
  cgroup_prefixes >"$STATE/cgroups"
  set_down_seconds "${MAINT_TEST_DOWN_SECONDS:-5}"
  create_receiver_certificate
  start_hub
  for node in "${NODES[@]}"; do wait_until 60 on "$node" ctr --connect-timeout 1s version; done
  load_system_images
  for node in "${SERVERS[@]}"; do configure_control_plane "$node" >>"$STATE/kubeadm.log"; done
  for node in "${NODES[@]:${#SERVERS[@]}}"; do configure_worker "$node"; done
  confine_kubeconfigs
  touch "$STATE/configured"
  wait_until 300 kubectl wait --for=condition=Ready "${NODES[@]/#/node/}" --timeout=5s
  kubectl create clusterrolebinding kubeadm:cluster-admins --clusterrole cluster-admin --group kubeadm:cluster-admins
  kubectl label nodes "${SERVERS[@]}" node-role.kubernetes.io/control-plane=
  install_coredns
  ! has_longhorn || install_longhorn
  ! has_cnpg || install_cnpg
  echo "figure nodes.start $((SECONDS - started)) s"
}

# confine CA KUBECONFIG...: outside the cluster's namespaces, where its addresses belong to other machines, a client then fails
# before it connects.
confine() { sed -E -i "s|certificate-authority(-data)?: .*|certificate-authority: $ONLY_INSIDE$1|" "${@:2}"; }

# The pods of the scheduler and the controller manager see only their own files, which stay as kubeadm wrote them.
confine_kubeconfigs() {
  local file
  for file in "$STATE"/worker?/etc/kubernetes/{admin,super-admin,kubelet,proxy}.conf; do
    confine /etc/kubernetes/pki/ca.crt "$file"
  done
  cp "$STATE/worker1/etc/kubernetes/super-admin.conf" "$STATE/admin.conf"
  confine "$STATE/worker1/etc/kubernetes/pki/ca.crt" "$STATE/admin.conf"
}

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

# All members start together from kubeadm's phases; nothing joins.
configure_control_plane() {
  local config=$STATE/$1/kubeadm.yaml phase node members=
  for node in "${SERVERS[@]}"; do members+=",$node=https://$(address_of "$node"):2380"; done
  sed "s/@NODE@/$1/; s/@ADDRESS@/$(address_of "$1")/; s/@KUBERNETES@/$(kubernetes_version)/; s/@ETCD@/$(etcd_version)/
    s|@MEMBERS@|${members#,}|" \
    "$HERE/node/kubeadm.yaml" >"$config"
  if [[ $1 != worker1 ]]; then
    on worker1 tar -C /etc -c kubernetes/pki/{{ca,front-proxy-ca,etcd/ca}.{crt,key},sa.{key,pub}} | on "$1" tar -C /etc -x
  fi
  for phase in certs/all kubeconfig/all etcd/local control-plane/all; do
    on "$1" kubeadm init phase "${phase%/*}" "${phase#*/}" --config "$config"
  done
  # kubeadm mounts this directory into the API server.
  on "$1" cp "$STATE/node/audit-policy.yaml" /etc/kubernetes/pki
  # Probed every 10 s, a static pod becomes Ready up to 20 s after it works.
  on "$1" sed -i '/startupProbe:/,/timeoutSeconds:/{s/Seconds: 10/Seconds: 2/; s/Threshold: 24/Threshold: 120/}' \
    /etc/kubernetes/manifests/{etcd,kube-{apiserver,controller-manager,scheduler}}.yaml
  on "$1" sh -c "kubeadm kubeconfig user --client-name system:kube-proxy --config $config >/etc/kubernetes/proxy.conf"
}

# A worker gets the CA and two kubeconfigs, and its kubelet registers it.
configure_worker() {
  local -a kubeconfig=(on worker1 kubeadm kubeconfig user --config "$STATE/worker1/kubeadm.yaml")
  on "$1" mkdir -p /etc/kubernetes/manifests
  on worker1 tar -C /etc -c kubernetes/pki/ca.crt kubernetes/proxy.conf | on "$1" tar -C /etc -x
  "${kubeconfig[@]}" --client-name "system:node:$1" --org system:nodes |
    on "$1" tee /etc/kubernetes/kubelet.conf >/dev/null
}

# kubeadm's manifest, without the forwarder and the cache options that CoreDNS 1.8 lacks, and with its replicas spread.
# With one server, kubeadm's own preference spreads them.
install_coredns() {
  on worker1 kubeadm init phase addon coredns --config "$STATE/worker1/kubeadm.yaml" --print-manifest |
    sed '/forward \./,/}/d; /cache 30 {/,/}/d; /^ *loop$/d; s/replicas: 2/replicas: 0/' | kubectl apply -f -
  if ((${#SERVERS[@]} > 1)); then
    kubectl -n kube-system patch deployment coredns --patch-file "$HERE/manifests/coredns-patch.yaml"
  else
    kubectl -n kube-system scale deployment coredns --replicas="$((${#NODES[@]} > 1 ? 2 : 1))"
  fi
  kubectl -n kube-system rollout status deployment/coredns --timeout=180s
}

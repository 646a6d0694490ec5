# Makes the nodes a kubeadm cluster.

start_kubeadm() {
  local node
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
}

# The pods of the scheduler and the controller manager see only their own files, which stay as kubeadm wrote them.
confine_kubeconfigs() {
  local file
  for file in "$STATE"/worker?/etc/kubernetes/{admin,super-admin,kubelet,proxy}.conf; do
    confine /etc/kubernetes/pki/ca.crt "$file"
  done
  cp "$STATE/worker1/etc/kubernetes/super-admin.conf" "$STATE/admin.conf"
  confine "$STATE/worker1/etc/kubernetes/pki/ca.crt" "$STATE/admin.conf"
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

# Container images, packed like maint's own and imported into each node's containerd.

needs_loader() { [[ $(readelf --program-headers "$1" 2>/dev/null) == *INTERP* ]]; }

# add_file ROOT DESTINATION SOURCE: copies a file and the shared libraries that it needs.
add_file() {
  local library
  install -D "$3" "$1/$2"
  # Some programs need the loader even where ldd calls them static.
  ! needs_loader "$3" || install -D /lib64/ld-linux-x86-64.so.2 "$1/lib64/ld-linux-x86-64.so.2"
  for library in $(ldd "$3" 2>/dev/null | awk '$2 == "=>" { print $3 }'); do
    install -D "$library" "$1/lib/x86_64-linux-gnu/${library##*/}"
  done
}

# load_image REFERENCE CONFIG_JSON DESTINATION=SOURCE...
load_image() {
  local reference=$1 config=$2 work=$STATE/image file applet node pid
  local -a imports=()
  shift 2
  for file; do add_file "$work/root" "${file%%=*}" "${file#*=}"; done
  if [[ -e $work/root/bin/busybox ]]; then
    for applet in sh cat httpd ls nsenter nslookup rm sleep test touch wget; do ln -s busybox "$work/root/bin/$applet"; done
  fi
  config=$(jq -c '{Env: ["PATH=/usr/sbin:/usr/bin:/sbin:/bin"]} + .' <<<"$config")
  "$ROOT/deploy/image/pack" "$work/root" amd64 "$config" "$reference" "$work/image.tar" >/dev/null
  for node in "${NODES[@]}"; do
    on "$node" ctr -n k8s.io images import "$work/image.tar" >/dev/null &
    imports+=($!)
  done
  for pid in "${imports[@]}"; do wait "$pid"; done
  rm -r "$work"
}

load_busybox_image() { load_image nodes.test/busybox:1 '{"Cmd": ["sleep", "2147483647"]}' bin/busybox=/usr/bin/busybox; }

load_system_images() {
  local program digest node
  load_busybox_image
  load_image nodes.test/coredns:test '{"Entrypoint": ["/coredns"]}' "coredns=$STATE/bin/coredns"
  load_image "nodes.test/etcd:$(etcd_version)" '{}' "usr/bin/etcd=$STATE/bin/etcd"
  for program in kube-apiserver kube-controller-manager kube-scheduler; do
    load_image "nodes.test/$program:$(kubernetes_version)" '{}' "usr/bin/$program=$STATE/bin/$program"
  done
  # For containerd, a reference by digest is a name of its own.
  digest=$(on worker1 ctr -n k8s.io images ls | awk '$1 == "nodes.test/busybox:1" { print $3 }')
  echo "nodes.test/busybox@$digest" >"$STATE/busybox.reference"
  for node in "${NODES[@]}"; do
    on "$node" ctr -n k8s.io images tag nodes.test/busybox:1 "nodes.test/busybox@$digest" >/dev/null
  done
}

# load_maint_image BINARY TAG: the layout of deploy/image/archive, with the receiver's CA as the only trusted one.
load_maint_image() {
  load_image "registry.example/maint:$2" "$(<"$ROOT/deploy/image/config.json")" \
    "maint=$1" "etc/ssl/certs/ca-certificates.crt=$STATE/receiver-ca.crt"
}

load_kured_image() {
  local -a files=("usr/bin/kured=$HERE/node/kured" "usr/bin/fake-kured=$STATE/bin/fake-kured")
  [[ ! -e $STATE/bin/kured ]] || files=("usr/bin/kured=$STATE/bin/kured")
  load_image nodes.test/kured:1.23.0 '{}' "${files[@]}" usr/bin/nsenter=/usr/bin/nsenter bin/busybox=/usr/bin/busybox
}

kubernetes_version() { "$STATE/bin/kubeadm" version -o short | grep -oE '^v[0-9.]+'; }
etcd_version() { "$STATE/bin/etcd" --version | awk 'NR == 1 { print $3 }'; }

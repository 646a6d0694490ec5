# Installs the Longhorn that the caller supplies, and manages its volumes.

readonly LONGHORN_PROGRAMS=(longhorn longhorn-manager longhorn-instance-manager)

has_longhorn() { [[ -d $STATE/longhorn ]]; }
lh() { kubectl -n longhorn-system "$@"; }
longhorn_manifest() { sed -E 's|[a-z.]+/longhornio/|nodes.test/|' "$STATE/longhorn/longhorn.yaml"; }

check_longhorn() {
  local file
  for file in "${LONGHORN_PROGRAMS[@]}" longhorn.yaml; do
    [[ -f $MAINT_TEST_LONGHORN/$file ]] || fail "MAINT_TEST_LONGHORN: $MAINT_TEST_LONGHORN has no $file; see tests/nodes/README.md"
  done
  [[ $(ldd "$MAINT_TEST_LONGHORN/longhorn" 2>&1) != *"not found"* ]] ||
    fail "MAINT_TEST_LONGHORN: a library is missing; see ldd $MAINT_TEST_LONGHORN/longhorn"
}

copy_longhorn() {
  mkdir "$STATE/longhorn"
  cp -L "${LONGHORN_PROGRAMS[@]/#/$MAINT_TEST_LONGHORN/}" "$MAINT_TEST_LONGHORN/longhorn.yaml" "$STATE/longhorn"
  CGO_ENABLED=0 GOTOOLCHAIN=local go build -C "$HERE/longhorn/standin" -buildvcs=false -trimpath -o "$STATE/longhorn/standin"
  cp "$HERE/longhorn/bin/iscsiadm" "$STATE/bin"
}

# One image has Longhorn's three programs, because the engine is copied out of its image and run in the other two.
load_longhorn_images() {
  local program image source node
  local -a files=(bin/bash=/usr/bin/bash bin/sh=/usr/bin/bash usr/bin/sleep=/usr/bin/sleep usr/bin/rm=/usr/bin/rm)
  load_image nodes.test/sidecar:1 '{"Entrypoint": ["standin"]}' "${files[@]}" "usr/bin/standin=$STATE/longhorn/standin"
  for program in cat cp curl diff du ls mkdir mount nsenter stat sync tini; do files+=("usr/bin/$program=/usr/bin/$program"); done
  for program in "${LONGHORN_PROGRAMS[@]}"; do files+=("usr/local/bin/$program=$STATE/longhorn/$program"); done
  for program in grpc_health_probe instance-manager{,-liveness-probe} nc tgtadm; do
    files+=("usr/local/bin/$program=$HERE/longhorn/bin/$program")
  done
  mkdir -p "$STATE"/image/root/{tmp,var/log,var/run}
  load_image nodes.test/longhorn:1 '{"Entrypoint": ["tini", "--"], "Env": ["PATH=/usr/local/bin:/usr/bin:/bin"]}' "${files[@]}"
  for image in $(longhorn_manifest | grep -oE 'nodes.test/[^" ]+' | sort -u); do
    source=sidecar
    [[ $image != *manager:* && $image != *engine:* ]] || source=longhorn
    for node in "${NODES[@]}"; do on "$node" ctr -n k8s.io images tag --force "nodes.test/$source:1" "$image" >/dev/null; done
  done
}

# The disks of all nodes are one file system of the host, which may be nearly full.
install_longhorn() {
  local settings='upgrade-checker: false
    allow-collecting-longhorn-usage-metrics: false
    node-disk-health-monitoring: false
    storage-minimal-available-percentage: 1
    storage-reserved-percentage-for-default-disk: 0'
  load_longhorn_images
  longhorn_manifest | awk -v settings="$settings" '
    { print }
    /^  default-setting.yaml: / { print "    " settings }
    /^ *- deploy-driver$/ { sub(/deploy-driver/, "--kubelet-root-dir=/var/lib/kubelet"); print }' |
    kubectl apply --server-side -f - >/dev/null
  # Earlier releases have no policies, and this one alone would shut out every other caller.
  if lh get networkpolicy longhorn-manager &>/dev/null; then kubectl apply -f "$HERE/manifests/longhorn-attacher.yaml" >/dev/null; fi
  log "waiting for Longhorn"
  wait_until 600 lh rollout status daemonset/longhorn-csi-plugin --timeout=10s
}

volume_manifest() { sed "s/@NAME@/$1/g; s/@REPLICAS@/${2:-1}/; s/@NODE@/${3:-none}/" "$HERE/manifests/volume.yaml"; }

# create_volume NAME REPLICAS NODE: a volume, and a Deployment in namespace shop whose pod starts on this node.
create_volume() {
  volume_manifest "$@" | kubectl apply -f -
  wait_for_volume "$1"
}

delete_volume() {
  detach_volume "$1"
  volume_manifest "$1" | kubectl delete --timeout=120s -f -
}

attach_volume() {
  kubectl -n shop scale "deployment/$1" --replicas=1
  kubectl -n shop rollout status "deployment/$1" --timeout=240s
}

detach_volume() {
  kubectl -n shop scale "deployment/$1" --replicas=0
  wait_until 180 volume_has "$1" '.state == "detached"'
}

# volume_has NAME JQ_CONDITION: about the volume's status.
volume_has() { lh get volumes.longhorn.io "$1" -o json | jq -e ".status | {state, robustness, currentNodeID} | debug | $2"; }

wait_for_volume() {
  kubectl -n shop rollout status "deployment/$1" --timeout=240s
  wait_until 300 volume_has "$1" '.state == "attached" and .robustness == "healthy"'
}

# replica_nodes NAME: the nodes of the volume's healthy replicas.
replica_nodes() {
  lh get replicas.longhorn.io -l "longhornvolume=$1" -o json |
    jq -r '[.items[].spec | select(.healthyAt != "" and .failedAt == "").nodeID] | sort | join(" ")'
}

# volume_data NAME fill MEBIBYTES | hash MEBIBYTES | verify | lost: see longhorn/standin/volume.go.
volume_data() { kubectl -n shop exec -i "deployment/$1" -- standin "${@:2}"; }

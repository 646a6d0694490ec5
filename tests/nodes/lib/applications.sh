# A slow registry on the hub, and applications of one replica whose images it has.

readonly REGISTRY=apps.test REGISTRY_PORT=5000 FAST_REGISTRY_PORT=5001
# With busybox, a pull takes a minute.
readonly IMAGE_PADDING_BYTES=5000000 REGISTRY_BYTES_PER_SECOND=100000

# start_registry [BYTES_PER_SECOND]: it runs until the recording stops.
start_registry() {
  local node url=http://$HUB_ADDRESS:$REGISTRY_PORT
  mkdir -p "$RECORDING/registry"
  record registry.log hub registry.py "$RECORDING/registry" "$FAST_REGISTRY_PORT"
  record throttle.log hub throttle.py "$HUB_ADDRESS" "$REGISTRY_PORT" "$FAST_REGISTRY_PORT" "${1:-$REGISTRY_BYTES_PER_SECOND}"
  wait_until 30 in_hub curl -fsS "$url/v2/"

  for node in "${NODES[@]}"; do
    on "$node" mkdir -p "/etc/containerd/certs.d/$REGISTRY"
    printf 'server = "%s"\n[host."%s"]\n' "$url" "$url" |
      on "$node" tee "/etc/containerd/certs.d/$REGISTRY/hosts.toml" >/dev/null
  done
}

# build_image NAME NODE...: an image that shares no layer with another, and that only these nodes have.
build_image() {
  local files=$RECORDING/$1.files applet node
  install -D /usr/bin/busybox "$files/bin/busybox"
  for applet in sh httpd sleep; do ln -s busybox "$files/bin/$applet"; done
  head -c "$IMAGE_PADDING_BYTES" /dev/urandom >"$files/padding"
  "$ROOT/deploy/image/pack" --gzip "$files" amd64 '{"Env": ["PATH=/bin"]}' "$REGISTRY/$1:1" "$RECORDING/$1.tar"
  for node in "${@:2}"; do on "$node" ctr -n k8s.io images import "$RECORDING/$1.tar"; done
} >/dev/null

push_image() {
  in_hub skopeo --insecure-policy copy --quiet --dest-tls-verify=false \
    "oci-archive:$RECORDING/$1.tar" "docker://127.0.0.1:$FAST_REGISTRY_PORT/$1:1"
}
delete_image() { in_hub skopeo delete --tls-verify=false "docker://127.0.0.1:$FAST_REGISTRY_PORT/$1:1"; }

# application NAME [IMAGE]: prints its objects.
application() { sed "s/@NAME@/$1/g; s|@IMAGE@|${2:-$REGISTRY/$1:1}|" "$HERE/manifests/application.yaml"; }

# place_applications NODE POD_COUNT: replaces the namespace's objects by those of standard input.
place_applications() {
  kubectl delete namespace night --ignore-not-found </dev/null
  kubectl create namespace night </dev/null
  place_on "$1" "$2" app
} >/dev/null

are_available() { kubectl -n night wait --for=condition=Available --timeout=5s "${@/#/deployment/}"; }

# probe_applications NAME...: the hub has no routes to Services, so every node probes.
probe_applications() {
  local name node
  local -a targets=()
  wait_until 90 are_available "$@"
  for name; do targets+=("$name=get:$(service_address night "$name")"); done
  probe_services "${targets[@]}"
  for name; do wait_until 30 grep -qs " $name 1 " "$RECORDING/worker1.probes"; done
}

# cold_ratio PREFIX WARM COLD FROM [LIMIT]: the downtime with the image on one node, over that with it on all.
cold_ratio() {
  local -i warm cold
  warm=$(down_seconds "$2" "$4" $((EPOCHSECONDS - 2)))
  cold=$(down_seconds "$3" "$4" $((EPOCHSECONDS - 2)))
  figure "$1.warm.down_seconds" "$warm" s
  figure "$1.cold.down_seconds" "$cold" s
  limited_figure "$1.cold.ratio" "$(jq -n "$cold / $warm * 100 | round / 100")" x "${5:-infinite}"
}

# The headlines that the webhook has received during this case, unless they only inform.
alarms() { notifications | jq -r 'select(.path == "/webhook").body.data | select(.severity != "info").headline'; }

# first_crash APP: when the container of the application's pod first exited. It must not have restarted twice yet.
first_crash() {
  kubectl -n night get pods -l "app=$1" -o json | jq -e '[.items[] | select(.metadata.deletionTimestamp | not) |
    .status.containerStatuses[0] | select(.restartCount <= 1) | (.lastState, .state).terminated.finishedAt // empty | fromdate] | min'
}

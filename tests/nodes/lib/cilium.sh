# Gives k3s the Cilium that the caller supplies, in place of flannel.

has_cilium() { [[ -d $STATE/cilium ]]; }

check_cilium() {
  [[ -n ${MAINT_TEST_CILIUM:-} ]] || fail "Cilium needs MAINT_TEST_CILIUM, see tests/nodes/README.md"
  [[ -f $MAINT_TEST_CILIUM/chart/Chart.yaml ]] || fail "MAINT_TEST_CILIUM: $MAINT_TEST_CILIUM has no chart; see tests/nodes/README.md"
  compgen -G "$MAINT_TEST_CILIUM/*.tar*" >/dev/null || fail "MAINT_TEST_CILIUM: $MAINT_TEST_CILIUM has no image archive"
  # The agent detaches programs from the root of cgroup v2 as it sees it, which must be the node's own.
  has_cgroup_v2 || [[ -d /sys/fs/cgroup/unified ]] || fail "Cilium needs a mounted cgroup v2, which this host lacks"
}

copy_cilium() { cp -aL "$MAINT_TEST_CILIUM" "$STATE/cilium"; }

# The nodes become Ready only once this has run.
install_cilium() {
  wait_until 120 kubectl apply -f "$HERE/manifests/traefik-cpu.yaml"
  in_hub timeout 300 helm install cilium "$STATE/cilium/chart" -n kube-system -f "$HERE/manifests/cilium.yaml" >/dev/null
  log "waiting for Cilium"
  wait_until 600 kubectl -n kube-system rollout status daemonset/cilium --timeout=10s
}

# agent_on NODE
agent_on() { kubectl -n kube-system get pods -l k8s-app=cilium --field-selector "spec.nodeName=$1" -o name; }

# default_deny NAMESPACE...
default_deny() {
  local namespace
  for namespace; do kubectl -n "$namespace" create -f "$HERE/manifests/default-deny.yaml"; done
}

# break_agent NODE: an agent that starts there crashes. It reads its settings again only when its pod or its node starts.
break_agent() { sed "s/@NODE@/$1/" "$HERE/manifests/cilium-broken.yaml" | kubectl create -f -; }
repair_agent_settings() { kubectl -n kube-system delete ciliumnodeconfig broken; }

agent_has_crashed() {
  kubectl -n kube-system get "$(agent_on "$1")" -o json | jq -e '.status.containerStatuses[0].lastState.terminated.reason == "Error"'
}

# judge_writes PREFIX RECORDING...: the volume `files` has every block that its application acknowledged in these cases.
judge_writes() {
  local name blocks
  blocks=$(for name in "${@:2}"; do RECORDING=$STATE/recordings/$name acknowledged_blocks files; done)
  figure "$1.acknowledged_writes" "$(wc -l <<<"$blocks")" writes
  limited_figure "$1.lost_writes" "$(volume_data files lost <<<"$blocks")" writes 0
}

# begin_cilium_case NAME: as on k3s, and each node also writes to the volume.
begin_cilium_case() {
  begin_k3s_case "$1"
  wait_for_volume files
  record_storage
  probe_services "files=put:$(service_address shop files)"
  wait_until 30 grep -qs " files 1 " "$RECORDING/worker1.probes"
}

# judge_return NAME: after a power-on, the applications work without a command, and the volume has its data.
judge_return() {
  wait_until 120 k3s_apps_work
  wait_for_volume files
  stop_recording
  judge_writes "cilium.${1#cilium-}" cilium-night "$1"
  check_limits
}

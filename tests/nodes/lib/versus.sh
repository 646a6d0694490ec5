# The same night with plain kured and with maint, under a client's probes. A side is `kured` or `maint`.

# A broken night has no end, so both sides are observed for this long.
readonly BROKEN_NIGHT_SECONDS=240

declare -rA VERSUS_TARGETS=([versus.pair.down_seconds]=0 [versus.broken.write.down_seconds]=5 [versus.ratio]=1.1)

# figure NAME VALUE UNIT
figure() {
  echo "figure $*"
  jq -rn "select($2 > ${VERSUS_TARGETS[$1]:-infinite}) | \"missed: $1 should be at most ${VERSUS_TARGETS[$1]:-}\""
}

# use_side SIDE: plain kured has its defaults and the period that it has with maint, which is not running.
use_side() {
  [[ -e $STATE/bin/kured ]] || echo "note: MAINT_TEST_KURED is not set, so these figures are the fake kured's"
  if [[ $1 == kured ]]; then
    kubectl -n "$NAMESPACE" scale deployment/maint --replicas=0
    kubectl -n kube-system patch daemonset kured --type json \
      -p '[{"op": "replace", "path": "/spec/template/spec/containers/0/args", "value": ["--period=10s"]}]'
    kubectl -n kube-system rollout status daemonset/kured --timeout=120s
  else
    kubectl -n "$NAMESPACE" scale deployment/maint --replicas=2
    install_kured
    wait_until 420 is_clear
  fi
}

# The same start for every night: `single`, `pair` and the volume's pod on worker1, and `trio` on all nodes.
place_workloads() {
  kubectl -n night delete deployments --all --cascade=foreground
  # A cordon would also keep Longhorn from placing replicas.
  kubectl taint nodes worker2 worker3 versus=start:NoSchedule
  kubectl apply -f "$HERE/manifests/versus.yaml" -l 'app!=trio'
  wait_until 60 expect 0 "^(pod/[^ ]+ condition met.?){3}$" kubectl -n night wait pods --all --for=condition=PodScheduled
  kubectl taint nodes worker2 worker3 versus-
  kubectl apply -f "$HERE/manifests/versus.yaml"
  if has_longhorn; then
    create_volume notes 3 worker1
    VOLUME_HASH=$(volume_data notes fill 128)
  fi
  kubectl -n night wait deployments --all --for=jsonpath='{.status.conditions[?(@.type=="Progressing")].reason}'=NewReplicaSetAvailable --timeout=120s
} >/dev/null

reboots_since_start() { tail -n "+$((POWER_LINES + 1))" "$STATE/hub.log" | grep -c 'is on$' || true; }

# kured does nothing for up to 90 seconds after it starts, which must not count toward a night.
kured_has_started() {
  kubectl -n kube-system get pods -l name=kured -o json |
    jq -e 'all(.items[].status.containerStatuses[0].state.running.startedAt; now - fromdate > 90)'
}

# start_night SIDE NAME: requests a reboot of all nodes at once.
start_night() {
  local name node
  local -a targets=()
  place_workloads
  [[ $2 == broken ]] || wait_until 120 kured_has_started
  [[ $1 == kured ]] || wait_until 120 is_clear
  for name in single pair trio; do targets+=("$name=get:$(service_address night "$name")"); done
  start_recording "$2.$1"
  if has_longhorn; then
    targets+=("volume=put:$(service_address shop notes)")
    record_storage
  fi
  probe_services "${targets[@]}"
  record hub.probes hub client.py write
  for node in hub "${NODES[@]}"; do wait_until 30 grep -q ' 1 ' "$RECORDING/$node.probes"; done
  POWER_LINES=$(wc -l <"$STATE/hub.log")
  NIGHT_START=$EPOCHSECONDS
  for node in "${NODES[@]}"; do on "$node" touch /var/run/reboot-required; done
}

is_quiet() { assert_equal "$(cordoned_nodes || echo unknown)" "" && assert_equal "$(kured_lock)" null; }
night_is_over() { (($(reboots_since_start) >= ${#NODES[@]})) && is_quiet; }

figure_prefix() { if [[ $1 == kured ]]; then echo versus.kured; else echo versus; fi; }

# stop_night PREFIX: prints the figures of the probes.
stop_night() {
  local name end=$EPOCHSECONDS
  local -a targets=(single pair trio write)
  ! has_longhorn || targets+=(volume)
  # The last probes may take a second.
  sleep 2
  stop_recording
  for name in "${targets[@]}"; do figure "$1.$name.down_seconds" "$(down_seconds "$name" "$NIGHT_START" "$end")" s; done
}

# check_volume PREFIX: the volume recovers, and has lost nothing.
check_volume() {
  has_longhorn || return 0
  wait_for_volume notes >/dev/null
  figure "$1.fewest_replicas" "$(fewest_replicas notes)" replicas
  assert_equal "$(volume_data notes hash 128)" "$VOLUME_HASH"
  acknowledged_blocks volume | volume_data notes verify >/dev/null
  delete_volume notes >/dev/null
}

# healthy_night SIDE [PREFIX]: sets NIGHT_SECONDS, from the request until no node is cordoned and kured's lock is free.
healthy_night() {
  local prefix=${2:-$(figure_prefix "$1")} node
  start_night "$1" "${2:-healthy}"
  wait_until 1500 night_is_over
  NIGHT_SECONDS=$((EPOCHSECONDS - NIGHT_START))
  figure "$prefix.seconds" "$NIGHT_SECONDS" s
  # The last node's pods may still be starting.
  wait_until 120 kubectl -n night wait pods --all --for=condition=Ready --timeout=5s
  stop_night "$prefix"
  if [[ $1 == maint ]]; then
    for node in "${NODES[@]}"; do wait_for_phase "$node" Succeeded; done
  fi
  check_volume "$prefix"
}

# broken_night SIDE: the first node that reboots returns with a crashing etcd.
broken_night() {
  local prefix node
  prefix=$(figure_prefix "$1").broken
  rm -f "$STATE/broken"
  for node in "${NODES[@]}"; do
    before_reboot "$node" "test -e $STATE/broken || { echo $node >$STATE/broken && $(break_command etcd); }"
  done
  start_night "$1" broken
  sleep "$BROKEN_NIGHT_SECONDS"
  stop_night "$prefix"
  figure "$prefix.reboots" "$(reboots_since_start)" nodes
  [[ -e $STATE/broken ]] || fail "no node was rebooted"
}

# end_broken_night SIDE: withdraws the remaining requests, and repairs the node.
end_broken_night() {
  local node
  for node in "${NODES[@]}"; do wait_until 60 on "$node" rm -f /var/run/reboot-required /run/node/before-reboot; done
  repair "$(<"$STATE/broken")" etcd
  wait_until 600 is_quiet
  check_volume "$(figure_prefix "$1").broken"
}

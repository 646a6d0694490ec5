# The same night with plain kured and with maint, under a client's probes. A side is `kured` or `maint`.

# A broken night has no end, so both sides are observed for this long.
readonly BROKEN_NIGHT_SECONDS=240

# The default soaks: three sweeps that are 30 seconds apart, which `settle_for_seconds` overlaps, and the wait after the uncordon.
readonly VERIFY_SECONDS=60 SETTLE_SECONDS=16

# use_surge: the default waits with surge and steering, until install_maint. The file gets the settings that the chart
# would add, because the command line reads it. A rule lets the pods move whose host paths stand for network volumes.
use_surge() {
  local volumes='[[drain.rules]]\nname = "volumes"\npods = "volume=movable"\nthen = "evict"'
  local surge='[[drain.rules]]\nname = "surge-all"\nsurge = true'
  use_default_waits "\$a [drain]\nsteer = true\n$volumes\n$surge" --set surge.enabled=true,steering.enabled=true
}

# kured has its defaults, and a period of ten seconds.
use_plain_kured() {
  [[ -e $STATE/bin/kured ]] || echo "note: MAINT_TEST_KURED is not set, so these figures are the fake kured's"
  kubectl -n kube-system patch daemonset kured --type json \
    -p '[{"op": "add", "path": "/spec/template/spec/containers/0/args", "value": ["--period=10s"]}]'
  kubectl -n kube-system rollout status daemonset/kured --timeout=240s
}

# use_side SIDE: beside plain kured, maint is not running.
use_side() {
  if [[ $1 == kured ]]; then
    kubectl -n "$NAMESPACE" scale deployment/maint --replicas=0
    use_plain_kured
  else
    kubectl -n "$NAMESPACE" scale deployment/maint --replicas=2
    install_kured
    wait_until 420 is_clear
  fi
}

# place_on NODE POD_COUNT SELECTOR: applies these objects of standard input, and waits until their pods are on the node.
place_on() {
  local node
  local -a others=()
  for node in "${NODES[@]}"; do [[ $node == "$1" ]] || others+=("$node"); done
  # A cordon would also keep Longhorn from placing replicas.
  kubectl taint nodes "${others[@]}" versus=start:NoSchedule </dev/null
  kubectl apply -f - -l "$3"
  wait_until 90 expect 0 "^(pod/[^ ]+.?){$2}$" kubectl -n night get pods --field-selector "spec.nodeName=$1" -o name
  kubectl taint nodes "${others[@]}" versus-
}

remove_workloads() {
  local node
  kubectl delete namespace night --ignore-not-found
  kubectl delete persistentvolumes -l test/case=versus
  for node in "${NODES[@]}"; do on "$node" rm -rf /var/lib/versus; done
} >/dev/null

# place_workloads SIDE NAME: the same start for every night, and sets WORKLOADS. `trio` and `control` are on all nodes,
# and each node of a healthy night has a pod `data-NODE` with a volume and a pod `pinned-NODE`.
# The others are on worker1.
place_workloads() {
  local node objects selector='app notin (trio,control,budgeted)'
  local -i pods=4
  WORKLOADS=(single graceful pair trio)
  remove_workloads
  if [[ $1 == maint && $2 != broken ]]; then
    selector='app notin (trio,control)' pods=5
    WORKLOADS+=(budgeted)
  fi
  place_on worker1 "$pods" "$selector" <"$HERE/manifests/versus.yaml"
  if [[ $2 != broken ]]; then
    for node in "${NODES[@]}"; do
      [[ $node == worker1 ]] || pods=0
      objects=$(sed "s/@NAME@/data-$node/g" "$HERE/manifests/versus-volume.yaml")
      # The scheduler can miss that a claim was bound, and then retries its pod only after five minutes.
      kubectl apply -f - -l '!app' <<<"$objects"
      kubectl -n night wait "pvc/data-$node" --for=jsonpath='{.status.phase}'=Bound --timeout=60s
      place_on "$node" $((pods + 1)) app <<<"$objects"
      sed "s/@NODE@/$node/g" "$HERE/manifests/versus-pinned.yaml" | kubectl apply -f -
      WORKLOADS+=("data-$node" "pinned-$node")
    done
  fi
  kubectl apply -f "$HERE/manifests/versus.yaml" -l 'app in (trio,control)'
  kubectl -n night rollout status daemonset/control --timeout=120s
  if has_longhorn; then
    create_volume notes 3 worker1
    VOLUME_HASH=$(volume_data notes fill 128)
  fi
  kubectl -n night wait deployments --all --for=jsonpath='{.status.conditions[?(@.type=="Progressing")].reason}'=NewReplicaSetAvailable --timeout=120s
} >/dev/null

rebooted_nodes() { awk -v skip="$POWER_LINES" 'NR > skip && / is on$/ { print $(NF - 2) }' "$STATE/hub.log"; }
reboots_since_start() { rebooted_nodes | wc -l; }

# kured does nothing for up to 90 seconds after it starts, which must not count toward a night.
kured_has_started() {
  kubectl -n kube-system get pods -l name=kured -o json |
    jq -e 'all(.items[].status.containerStatuses[0].state.running.startedAt; now - fromdate > 90)'
}

# start_night SIDE NAME: requests a reboot of all nodes at once.
start_night() {
  local name node kind
  local -a targets=()
  # maint starts at most three runs on a node in a window, and puts a node last that has asked again.
  [[ $1 == kured ]] || forget_runs
  place_workloads "$@"
  [[ $2 == broken ]] || wait_until 120 kured_has_started
  [[ $1 == kured ]] || wait_until 120 is_clear
  # Until kube-proxy drops a pod that has exited, half the requests of two endpoints fail. Six in a second can all fail by
  # chance, so the workloads that must stay up get twenty.
  for name in "${WORKLOADS[@]}"; do
    if [[ $name =~ ^(single|graceful|pair|budgeted)$ ]]; then kind="load"; else kind="get"; fi
    targets+=("$name=$kind:$(service_address night "$name")")
  done
  start_recording "$2.$1"
  record night.jsonl hub night.py
  targets+=("control=load:$(service_address night control)")
  if has_longhorn; then
    targets+=("volume=put:$(service_address shop notes)")
    record_storage
  fi
  probe_services "${targets[@]}"
  record hub.probes hub client.py write
  for node in hub "${NODES[@]}"; do wait_until 30 grep -q ' 1 ' "$RECORDING/$node.probes"; done
  for node in "${NODES[@]}"; do wait_until 30 grep -q ' control 1 ' "$RECORDING/$node.probes"; done
  POWER_LINES=$(wc -l <"$STATE/hub.log")
  NIGHT_START=$EPOCHSECONDS
  for node in "${NODES[@]}"; do on "$node" touch /var/run/reboot-required; done
}

is_quiet() { assert_equal "$(cordoned_nodes || echo unknown)" "" && assert_equal "$(kured_lock)" null; }
night_is_over() { (($(reboots_since_start) >= ${#NODES[@]})) && is_quiet; }

figure_prefix() { if [[ $1 == kured ]]; then echo versus.kured; else echo versus; fi; }

# stop_night PREFIX: samples the figures of the probes.
stop_night() {
  local name
  local -a targets=("${WORKLOADS[@]}" write)
  NIGHT_END=$EPOCHSECONDS
  ! has_longhorn || targets+=(volume)
  # The last probes may take a second.
  sleep 2
  stop_recording
  for name in "${targets[@]}"; do sample "$1.$name.down_seconds" "$(down_seconds "$name" "$NIGHT_START" "$NIGHT_END")" s; done
  for name in single graceful control; do
    sample "$1.$name.failed_requests" "$(failed_requests "$name" "$NIGHT_START" "$NIGHT_END")" requests
  done
}

# The mean outage of the pinned pods.
pinned_seconds() {
  local node
  for node in "${NODES[@]}"; do down_seconds "pinned-$node" "$NIGHT_START" "$NIGHT_END"; done | jq -s 'add / length | round'
}

# The length of maint's night up to its last result, its requests and its idle time.
measure_runs() {
  local idle ended requests
  ended=$(night_runs | jq 'map(.Succeeded) | max')
  sample versus.settled.seconds $((ended - NIGHT_START)) s
  requests=$(audited_requests "$(date -ud "@$NIGHT_START" +%FT%T)" "$(date -ud "@$ended" +%FT%T)" | jq length)
  sample versus.requests "$requests" requests
  idle=$(python3 "$HERE/probes/idle.py" "$VERIFY_SECONDS" "$SETTLE_SECONDS" <"$RECORDING/night.jsonl")
  echo "idle seconds: $idle"
  sample versus.idle.seconds_per_node "$(jq "add / ${#NODES[@]} * 10 | round / 10" <<<"$idle")" s
}

# count_moves PREFIX: the moves of the pod with a volume that started on the first node to reboot, and the most of another.
count_moves() {
  local node order
  local -i moves most=0
  order=$(rebooted_nodes | xargs)
  echo "order: $order"
  for node in "${NODES[@]}"; do
    moves=$(($(find "$STATE"/worker?/lib/versus/"data-$node" -type f | wc -l) - 1))
    ((moves > 0)) || fail "the pod of data-$node did not move"
    if [[ $node == "${order%% *}" ]]; then
      sample "$1.volume.first_node.moves" "$moves" moves
    else
      most=$((moves > most ? moves : most))
    fi
  done
  sample "$1.volume.moves" "$most" moves
}

# compare_downtime: the time without a Ready pod that the night's runs report for each workload, against the probes.
# Readiness, endpoints and routes follow each other within seconds, and both sides round.
compare_downtime() {
  local name runs least most slack probed
  runs=$(for name in "${NODES[@]}"; do latest_run "$name"; done | jq -s 'map(.status.downtime)')
  jq -e 'all(.complete)' <<<"$runs" >/dev/null || MISSED+=("a run has not measured its downtime: $runs")
  for name in "${WORKLOADS[@]}"; do
    read -r least most slack < <(jq -r --arg name "$name" '[.[].workloads[]? | select(.namespace == "night" and .name == $name)] |
      [(map(.seconds) | add // 0), (map(.seconds + .unknownSeconds) | add // 0), 3 * ([length, 1] | max)] | @tsv' <<<"$runs")
    probed=$(down_seconds "$name" "$NIGHT_START" "$NIGHT_END")
    echo "downtime of $name: $least to $most s reported, $probed s probed"
    ((least - slack <= probed && probed <= most + slack)) || MISSED+=("$name reported $least to $most s, probed $probed s")
  done
}

# No node has maint's taint, and every pod of the workloads has an owner.
nothing_is_steered_or_released() {
  kubectl get nodes -o json | jq -e '[.items[].spec.taints[]?.key] | debug | index("maint.dev/reboot-pending") == null' &&
    kubectl get pods -A -l maint.dev/pod-template-hash -o json | jq -e '[.items[].metadata.name] | debug | . == []' &&
    kubectl -n night get pods -o json | jq -e '[.items[].metadata | select(.ownerReferences == null).name] | debug | . == []'
}

# check_volume PREFIX: the volume recovers, and has lost nothing.
check_volume() {
  has_longhorn || return 0
  wait_for_volume notes >/dev/null
  sample "$1.fewest_replicas" "$(fewest_replicas notes)" replicas
  assert_equal "$(volume_data notes hash 128)" "$VOLUME_HASH"
  acknowledged_blocks volume | volume_data notes verify >/dev/null
  delete_volume notes >/dev/null
}

# healthy_night SIDE NUMBER: it lasts from the request until no node is cordoned and kured's lock is free.
healthy_night() {
  local prefix node
  prefix=$(figure_prefix "$1")
  log "night $2 with $1"
  start_night "$1" "healthy$2"
  wait_until 1500 night_is_over
  sample "$prefix.seconds" $((EPOCHSECONDS - NIGHT_START)) s
  # The last node's pods may still be starting.
  wait_until 120 kubectl -n night wait pods --all --for=condition=Ready --timeout=5s
  [[ $1 == kured ]] || for node in "${NODES[@]}"; do wait_for_phase "$node" Succeeded; done
  stop_night "$prefix"
  sample "$prefix.pinned.down_seconds" "$(pinned_seconds)" s
  count_moves "$prefix"
  if [[ $1 == maint ]]; then
    wait_until 60 nothing_is_steered_or_released
    measure_runs
    compare_downtime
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
  sample "$prefix.reboots" "$(reboots_since_start)" nodes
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

# The applications of the cases on k3s, which a client outside the cluster reaches through Traefik, and their figures.

readonly K3S_APPS=(surged pair notes pinned)
# The host path of `notes` is the mount point of this directory, which stands for a disk.
readonly K3S_DISK=/var/lib/disk K3S_MOUNT=/var/lib/home/notes
# Each case has its own shell. This file has the variables that later ones need.
readonly K3S_VARIABLES=$STATE/k3s-variables.sh

# create_k3s_apps NOTES_NODE PINNED_NODE: each needs five seconds to start, and exits at once.
create_k3s_apps() {
  local name
  local app='container.resources.requests.cpu = "100m" | container.command[2] |= sub("httpd"; "sleep 5 & wait; httpd")'
  local stateless="$app"' | del(.spec.strategy, pod.volumes, container.volumeMounts) | container.command[2] |= sub("/data"; "/etc")'
  kubectl create namespace home
  on "$1" sh -c "mkdir -p $K3S_DISK $K3S_MOUNT && echo '$K3S_DISK $K3S_MOUNT none bind,nofail 0 0' >>/etc/fstab && mount $K3S_MOUNT"

  place_app "$1" notes "$app"
  kubectl create -f "$HERE/manifests/home-claim.yaml"
  place_app "$2" pinned "$app"' | pod.volumes = [{name: "data", persistentVolumeClaim: {claimName: "pinned"}}]'
  kubectl uncordon "${NODES[@]}"
  create_app surged "$stateless"
  create_app pair "$stateless | .spec.replicas = 2"
  kubectl -n home wait deployments --all --for=condition=Available --timeout=180s
  wait_for_night_pods

  expose_apps "${K3S_APPS[@]}"
  for name in "${K3S_APPS[@]}"; do kubectl -n home create ingress "$name" --rule "$name/*=$name:80"; done
  give_token notes pinned
  echo "TOKEN=$TOKEN APP_ADDRESSES=(${APP_ADDRESSES[*]@K})" >"$K3S_VARIABLES"
  wait_until 60 k3s_apps_work
} >/dev/null

# begin_k3s_case NAME: the applications work, and a client requests each at every node's address.
begin_k3s_case() {
  local name node
  local -a targets=()
  # shellcheck source=/dev/null
  source "$K3S_VARIABLES"
  set_down_seconds "$HOME_DOWN_SECONDS"
  wait_until 60 k3s_apps_work
  start_recording "$1"
  for name in "${K3S_APPS[@]}"; do
    for node in "${NODES[@]}"; do targets+=("$name=ingress:$(address_of "$node")"); done
  done
  record readiness.jsonl hub readiness.py
  record hub.probes hub client.py "${targets[@]}"
  for name in "${K3S_APPS[@]}"; do wait_until 30 grep -qs " $name 1 " "$RECORDING/hub.probes"; done
}

k3s_apps_work() {
  local name
  have_no_faults "${K3S_APPS[@]}"
  for name in "${K3S_APPS[@]}"; do answers_through_ingress "$name" || return; done
}

# answers_through_ingress APP: at every node's address.
answers_through_ingress() {
  local node
  for node in "${NODES[@]}"; do
    in_hub curl -fsS --max-time 3 -H "Host: $1" "http://$(address_of "$node")/hostname" >/dev/null || return
  done
}

# The README up to Helm's command, and the guide's edits. Every wait keeps its default.
prepare_k3s_values() {
  prepare_laptop
  build_and_load
  add_window_and_slack
  choose_mode_auto
}

# judge_k3s_night PREFIX
judge_k3s_night() {
  local node
  judge_night "$1" "${K3S_APPS[@]}"
  judge_stateless "$1"
  figure "$1.night_seconds" $((NIGHT_END - NIGHT_START)) s
  limited_figure "$1.confirm_seconds" "$(for node in "${NODES[@]}"; do confirm_seconds "$node"; done | jq -s max)" s 75
  limited_figure "$1.reported.error_seconds" "$(reported_app_error "${NODES[@]}")" s 10
  wait_until 180 notified "no action needed.*rebooted and verified"
}

# judge_stateless PREFIX
judge_stateless() {
  local name seconds
  seconds=$(for name in surged pair; do down_seconds "$name" "$NIGHT_START" "$NIGHT_END"; done | jq -s max)
  limited_figure "$1.stateless.down_seconds" "$seconds" s 0
}

# confirm_seconds NODE: from the last time in its run that a node, a pod or an autoscaler began to work, to the run's end.
confirm_seconds() {
  local ended
  read -r _ ended < <(run_interval "$1")
  jq -s --argjson ended "$ended" '
    group_by([.kind, .name]) | map(. as $changes | range(1; length) |
      select($changes[.].state.ready and ($changes[. - 1].state.ready | not)) | $changes[.].at) |
    $ended - (map(select(. <= $ended)) | max) | ceil' "$RECORDING/readiness.jsonl"
}

# reported_app_error NODE...: the most seconds between what the client saw during a run and either end of the run's range.
reported_app_error() {
  local node name from until seen
  for node; do
    read -r from until < <(run_interval "$node")
    for name in "${K3S_APPS[@]}"; do
      seen=$(down_seconds "$name" "$from" "$until")
      latest_run "$node" | jq --arg name "$name" --arg node "$node" --argjson seen "$seen" '
        .status.downtime.workloads // [] | map(select(.namespace == "home" and .name == $name))[0] |
        [.seconds // 0, (.seconds // 0) + (.unknownSeconds // 0)] | {$node, $name, $seen, reported: .}' -c
    done
  done | tee -a "$RECORDING/reported.jsonl" | jq -s 'map(.reported[] - .seen | fabs) | max'
}

# Starts `maint post-check` while all nodes are off, and switches them on. It writes $RECORDING/post-check, and then its exit code.
power_on_under_post_check() {
  local node
  NOTIFICATIONS_BEFORE=$(wc -l <"$STATE/notifications.jsonl")
  rm -f "$RECORDING"/post-check*
  {
    status=0
    in_hub timeout 900 maint post-check --timeout 12m >"$RECORDING/post-check" 2>&1 || status=$?
    echo "$status" >"$RECORDING/post-check.status"
  } </dev/null 9>&- &
  sleep 3
  power_on "${NODES[@]}"
  for node in "${NODES[@]}"; do wait_until 300 is_back "$node"; done
}

post_check_has_ended() { test -s "$RECORDING/post-check.status"; }

# Power cycles of a cluster whose applications depend on their nodes, although few of them are pinned.

# A member of the StatefulSet counts as an application.
readonly HOME_APPS=(notes wiki photos ledger-{0,1,2} imported cached ingress large filler-{a,b,c})
readonly HOME_REGISTRY_BYTES_PER_SECOND=100000000

# create_app NAME [JQ_FILTER]: the filter changes the Deployment, in which `pod` and `container` are paths.
create_app() {
  sed "s/@NAME@/$1/g" "$HERE/manifests/home-app.yaml" |
    kubectl create --dry-run=client -o json -f - |
    jq "def pod: .spec.template.spec; def container: pod.containers[0]; ${2:-.}" |
    kubectl create -f -
}

# memory_request PERCENT: prints a filter that requests this share of a node. All nodes have the host's memory.
memory_request() {
  local allocatable
  allocatable=$(kubectl get node worker3 -o 'jsonpath={.status.allocatable.memory}')
  echo "container.resources.requests.memory = \"$((${allocatable%Ki} * $1 / 100))Ki\""
}

# schedule_only_on NODE
schedule_only_on() {
  kubectl cordon "${NODES[@]}"
  kubectl uncordon "$1"
}

wait_for_new_apps() {
  kubectl -n home wait deployments --all --for=condition=Available --timeout=120s
  kubectl -n home rollout status statefulset/ledger --timeout=120s
}

# The scheduler would prefer worker1, which gets nothing. One filler on worker3 leaves no room for `large`.
create_home_apps() {
  local name
  kubectl create -f "$HERE/manifests/home.yaml"
  build_image imported worker2
  build_image cached
  push_image cached

  schedule_only_on worker3
  create_app notes
  create_app wiki
  create_app cached "container.image = \"$REGISTRY/cached:1\""
  create_app large "$(memory_request 85) | pod.nodeSelector[\"kubernetes.io/hostname\"] = \"worker3\""
  kubectl -n home scale statefulset ledger --replicas=1
  wait_for_new_apps

  schedule_only_on worker2
  create_app photos
  create_app imported "container += {image: \"$REGISTRY/imported:1\", imagePullPolicy: \"Never\"}"
  create_app ingress '.metadata.namespace = "kube-system" |
    pod.volumes = [{name: "data", persistentVolumeClaim: {claimName: "ingress"}}]'
  for name in filler-{a,b,c}; do create_app "$name" "$(memory_request 20)"; done
  kubectl -n home scale statefulset ledger --replicas=3
  wait_for_new_apps
  kubectl -n kube-system rollout status deployment/ingress --timeout=120s

  kubectl uncordon "${NODES[@]}"
} >/dev/null

remove_home_apps() {
  local node
  kubectl -n kube-system delete deployment ingress
  kubectl delete -f "$HERE/manifests/home.yaml" --timeout=120s
  for node in "${NODES[@]}"; do on "$node" rm -rf /var/lib/home; done
} >/dev/null

# The pods of ReplicaSets and StatefulSets that have a node and have not ended. Those of one `group` are interchangeable.
placed_pods() {
  kubectl get pods -A -o json --request-timeout=10s | jq '[.items[] |
    select(.spec.nodeName and (.status.phase | IN("Pending", "Running"))) |
    .metadata.ownerReferences[0] as $owner | select($owner.kind | IN("ReplicaSet", "StatefulSet")) |
    (if $owner.kind == "StatefulSet" then .metadata.name else null end) as $member | {
      uid: .metadata.uid,
      namespace: .metadata.namespace,
      name: .metadata.name,
      node: .spec.nodeName,
      group: "\(.metadata.namespace)/\($member // .metadata.labels["home-app"] // $owner.name)",
      app: (.metadata.labels["home-app"] | if . then $member // . else null end),
      ready: any(.status.conditions[]?; .type == "Ready" and .status == "True")
    }]'
}

# Prints the application, namespace and name of each pod that is Ready.
ready_apps() { placed_pods | jq -r '.[] | select(.app and .ready) | "\(.app) \(.namespace) \(.name)"'; }
placed_app_count() { placed_pods | jq 'map(select(.app)) | length'; }

# Each application writes TOKEN to a file of its own, because members of the StatefulSet can share a directory.
write_tokens() {
  local app pod_namespace pod
  TOKEN=$(</proc/sys/kernel/random/uuid)
  while read -r app pod_namespace pod; do
    kubectl -n "$pod_namespace" exec "$pod" -- sh -c "echo $TOKEN >/data/$app" </dev/null
  done < <(ready_apps)
}

# The applications that are not Ready, or do not serve TOKEN.
broken_apps() {
  local app pod_namespace pod response
  local -A works=()
  while read -r app pod_namespace pod; do
    response=$(kubectl get --raw "/api/v1/namespaces/$pod_namespace/pods/$pod:8080/proxy/$app" --request-timeout=5s) || continue
    [[ $response != "$TOKEN" ]] || works[$app]=true
  done < <(ready_apps) 2>/dev/null
  for app in "${HOME_APPS[@]}"; do [[ -v works[$app] ]] || echo "$app"; done
}
apps_work() { assert_equal "$(broken_apps)" ""; }

# For each group with stopped pods: their nodes, and the nodes of the pods that have replaced them.
replacements() {
  placed_pods | jq --slurpfile before "$RECORDING/before.json" --slurpfile spared "$RECORDING/spared.json" '
    def without($pods): map(select(.uid | IN($pods[].uid) | not));
    without($before[0]) as $new |
    $before[0] | without($spared[0]) | group_by(.group) | map(.[0].group as $group |
      {$group, from: map(.node), to: [$new[] | select(.group == $group).node]})'
}
are_replaced() { replacements | jq -e 'all((.to | length) >= (.from | length))'; }

# A line for each replacement beyond the number of pods that its group had on that node.
moved_pods() {
  replacements | jq -r '.[] | .group as $group |
    reduce .from[] as $node (.to; if index([$node]) then del(.[index([$node])]) else . end) | "\($group) to \(.[])"'
}

# The API has the status from before the power-off until the kubelet reports.
is_back() {
  kubectl get node "$1" -o json --request-timeout=10s | jq -e --arg boot "$(boot_id "$1")" '
    .status | .nodeInfo.bootID == $boot and any(.conditions[]; .type == "Ready" and .status == "True")'
}

# are_gone KINDS: no namespace has such an object of the shutdown.
are_gone() {
  local found
  found=$(kubectl get "$1" -A -o name --request-timeout=10s) || return
  # The policy that confines the service stays.
  assert_equal "$(awk '/\/maint-shutdown/ && !/\/maint-shutdown-service$/' <<<"$found")" ""
}

registry_is_off() { ! in_hub curl -sS --max-time 5 "http://$HUB_ADDRESS:$REGISTRY_PORT/v2/"; }

switch_registry_on() {
  rm -f "$RECORDING/stop"
  start_registry "$HOME_REGISTRY_BYTES_PER_SECOND"
}

switch_registry_off() {
  stop_recording
  wait_until 30 registry_is_off
}

# home_figure CYCLE NAME VALUE UNIT: the limit is 0.
home_figure() {
  limited_figure "home-cycle.$1.$2" "$3" "$4" 0
  SAMPLES["home-cycle.$2"]+=" $3"
  UNITS["home-cycle.$2"]=$4
}

# listed_figure CYCLE NAME LINES UNIT: prints the lines, and their number as the figure.
listed_figure() {
  local -a lines=()
  [[ -z $3 ]] || mapfile -t lines <<<"$3"
  ((${#lines[@]} == 0)) || printf '%s\n' "${lines[@]/#/$2: }"
  home_figure "$1" "$2" "${#lines[@]}" "$4"
}

# stop_home CYCLE
stop_home() {
  local -i status=0
  log "cycle $1"
  NOTIFICATIONS_BEFORE=$(wc -l <"$STATE/notifications.jsonl")
  write_tokens
  wait_until 30 apps_work

  placed_pods >"$RECORDING/before.json"
  maint shutdown --yes || status=$?
  placed_pods >"$RECORDING/spared.json"
  home_figure "$1" shutdown_exit_code "$status" code
  home_figure "$1" unstopped_apps "$(placed_app_count)" apps
}

cycle_home_power() {
  local node
  switch_registry_off
  power_off "${NODES[@]}"
  power_on "${NODES[@]}"
  for node in "${NODES[@]}"; do wait_until 300 is_back "$node"; done
}

# judge_home CYCLE: a wait that runs out shows in the figures. A miss ends the case, because the next cycle needs
# applications that work.
judge_home() {
  local moved
  (wait_until 240 are_gone validatingadmissionpolicybindings) || true
  (wait_until 90 are_replaced) || true
  (wait_until 45 apps_work) || true
  moved=$(moved_pods)
  listed_figure "$1" moved_pods "$moved" pods
  listed_figure "$1" broken_apps "$(broken_apps)" apps
  ((${#MISSED[@]} == 0)) || print_worst_figures
  check_limits

  switch_registry_on
  wait_until 120 are_gone clusterroles,roles,rolebindings
  wait_until 300 notified "post-check passed; applications were started"
}

# cycle_with_service CYCLE
cycle_with_service() {
  stop_home "$1"
  cycle_home_power
  judge_home "$1"
}

# cycle_with_command CYCLE: the service has no replica until `maint start` returns, so it cannot come first.
cycle_with_command() {
  local -i replicas status=0
  replicas=$(kubectl -n "$NAMESPACE" get deployment maint -o 'jsonpath={.spec.replicas}')
  stop_home "$1"
  # Only a service that has seen the shutdown reports its end.
  (wait_until 60 notified "the cluster is being shut down") || true
  kubectl -n "$NAMESPACE" scale deployment maint --replicas=0
  wait_until 90 expect 0 '^$' kubectl -n "$NAMESPACE" get pods -l app.kubernetes.io/name=maint -o name

  cycle_home_power
  home_figure "$1" early_apps "$(placed_app_count)" apps
  maint start || status=$?
  home_figure "$1" start_exit_code "$status" code
  kubectl -n "$NAMESPACE" scale deployment maint --replicas="$replicas"
  judge_home "$1"
}

# cycle_with_cordons CYCLE: worker1, which has no data, is the only schedulable node until the start has ended.
cycle_with_cordons() {
  stop_home "$1"
  kubectl cordon "${NODES[@]}"
  cycle_home_power

  kubectl uncordon worker1
  (wait_until 300 are_gone validatingadmissionpolicybindings) || MISSED+=("a cordon has delayed the start")
  kubectl uncordon worker2
  kubectl uncordon worker3
  judge_home "$1"
}

has_app_pods() { assert_equal "$(kubectl -n home get pods -l "home-app=$1" -o name | wc -l)" "$2"; }
only_notes_is_down() { assert_equal "$(broken_apps)" notes; }

# cycle_with_rollout CYCLE: the service may not bind the new pods, and asks for `maint start`. A rolling update keeps the
# old pod of `wiki`, which serves meanwhile.
cycle_with_rollout() {
  local -i status=0
  kubectl -n home patch deployment wiki -p '{"spec": {"strategy": {"type": "RollingUpdate"}}}'
  stop_home "$1"
  kubectl -n home rollout restart deployment/notes deployment/wiki
  wait_until 60 has_app_pods wiki 2
  cycle_home_power

  wait_until 400 event_has "the service cannot return applications.*waiting: home/notes, home/wiki.*maint start"
  wait_until 30 notified "notes.*wiki are still stopped.*maint start"
  wait_until 120 only_notes_is_down
  expect 3 "wait for their nodes" maint status

  maint start </dev/null || status=$?
  home_figure "$1" start_exit_code "$status" code
  (wait_until 120 has_app_pods wiki 1) || true
  judge_home "$1"
}

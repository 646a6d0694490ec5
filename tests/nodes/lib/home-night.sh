# Unattended nights of a cluster whose applications depend on their nodes, with the values of `maint init`.

# Each has one reason to stay on its node, and none is pinned.
readonly STAYING_APPS=(ledger notes history dashboards imported gateway)
readonly APPS_WITH_DATA=(ledger notes history dashboards pinned)
readonly HOME_NIGHT_SECONDS=900 HOME_DOWN_SECONDS=15
# Where clients reach each application.
declare -A APP_ADDRESSES=()
# What a case has found broken before its night.
EARLIER_FAULTS=()

# The CPU requests keep running pods from starving while the nodes, which share their cores, start and stop other pods.
create_night_apps() {
  local app='container.resources.requests.cpu = "100m"'
  local stateful="$app"' | .kind = "StatefulSet" | del(.spec.strategy)'
  local stateless="$app"' | del(pod.volumes, container.volumeMounts) | container.command[2] |= sub("/data"; "/etc")'
  kubectl create namespace home
  build_image imported worker3

  place_app worker1 ledger "$stateful"
  place_app worker2 notes "$app"
  place_app worker2 history "$stateful"' | pod.volumes = [{name: "data", emptyDir: {}}]'
  place_app worker1 dashboards "$app"' | pod.volumes = [{name: "data", emptyDir: {}}]'
  place_app worker3 imported "$stateless | container += {image: \"$REGISTRY/imported:1\", imagePullPolicy: \"Never\"}"
  place_app worker3 gateway "$stateless | container.ports = [{containerPort: 8080, hostPort: 80}]"
  kubectl create -f "$HERE/manifests/home-local-volume.yaml"
  place_app worker3 pinned "$app"' | pod.volumes = [{name: "data", persistentVolumeClaim: {claimName: "pinned"}}]'
  place_app worker2 surged "$stateless"' | del(.spec.strategy) | container.resources.requests.cpu = "500m" |
    container.command[2] |= sub("trap exit TERM"; "trap \"sleep 5; exit\" TERM; sleep 10 & wait")'
  kubectl uncordon "${NODES[@]}"
  wait_for_night_pods

  APP_ADDRESSES[gateway]=$(address_of worker3)
  expose_apps "${APPS_WITH_DATA[@]}" imported surged
  give_token "${APPS_WITH_DATA[@]}"
  wait_until 60 have_no_faults "${!APP_ADDRESSES[@]}"
} >/dev/null

# expose_apps APP...
expose_apps() {
  local name
  for name; do
    kubectl -n home expose "$(pod_of "$name" | head -n 1)" --name "$name" --selector "home-app=$name" --port 80 --target-port 8080
    APP_ADDRESSES[$name]=$(service_address home "$name")
  done
}

# give_token APP...: the probes request this file, so an application without its data counts as down.
give_token() {
  local name
  TOKEN=$(</proc/sys/kernel/random/uuid)
  for name; do kubectl -n home exec "$(pod_of "$name")" -- sh -c "echo $TOKEN >/data/hostname"; done
}

# place_app NODE NAME JQ_FILTER
place_app() {
  schedule_only_on "$1"
  create_app "$2" "$3"
  wait_until 60 expect 0 pod/ pod_of "$2" --field-selector "spec.nodeName=$1"
}

# pod_of APP [KUBECTL_FLAG...]
pod_of() { kubectl -n home get pods -l "home-app=$1" -o name "${@:2}"; }
wait_for_night_pods() { wait_until 180 kubectl -n home wait pods --all --for=condition=Ready --timeout=5s; }

# app_faults APP...: a line for each that is not Ready, does not answer at its address, or lacks its data.
app_faults() {
  local name ready response
  ready=$(ready_apps) || ready=
  for name; do
    if ! grep -qE "^$name(-0)? " <<<"$ready"; then
      echo "$name is not Ready"
    elif ! response=$(on worker1 curl -s --max-time 3 "http://${APP_ADDRESSES[$name]}/hostname"); then
      echo "$name does not answer at ${APP_ADDRESSES[$name]}"
    elif [[ " ${APPS_WITH_DATA[*]} " == *" $name "* && $response != "$TOKEN" ]]; then
      echo "$name lacks its data"
    fi
  done
}
have_no_faults() { assert_equal "$(app_faults "$@")" ""; }

# prepare_home_night NAME: the applications run under probes, and the nodes have maint's image.
prepare_home_night() {
  local name node
  local -a targets=()
  set_down_seconds "$HOME_DOWN_SECONDS"
  start_recording "$1"
  create_checkout
  # As on k3s. The values add the second replica.
  kubectl -n kube-system scale deployment coredns --replicas=1
  load_maint_image "$STATE/bin/maint" home
  for node in "${NODES[@]}"; do keep_pretending_systemd "$node"; done
  create_night_apps

  for name in "${STAYING_APPS[@]}" pinned; do targets+=("$name=get:${APP_ADDRESSES[$name]}"); done
  probe_services "${targets[@]}" "surged=load:${APP_ADDRESSES[surged]}"
  for node in "${NODES[@]}"; do wait_until 30 grep -qs " surged 1 " "$RECORDING/$node.probes"; done
}

# reboot_plainly NODE...: reboots one after another without a drain. No application may lose anything by that.
reboot_plainly() {
  local node before
  for node; do
    before=$(boot_id "$node")
    on "$node" systemctl reboot
    wait_until 120 has_rebooted "$node" "$before"
    wait_until 180 is_back "$node"
    wait_until 180 have_no_faults "${!APP_ADDRESSES[@]}"
  done
  kubectl -n kube-system rollout status deployment/coredns --timeout=120s
}

# staying_seconds FROM UNTIL: the mean downtime of the applications that stay.
staying_seconds() {
  local name
  for name in "${STAYING_APPS[@]}"; do down_seconds "$name" "$1" "$2"; done | jq -s 'add / length'
}

# Installs the values of `maint init` with a user's choices: mode auto, and an open window for all nodes. The sweeps keep their
# defaults.
install_for_night() {
  make_nodes_old
  as_user "maint init --values --image registry.example/maint:home > values.yaml" | tee "$CHECKOUT/screen"
  python3 "$HERE/edit_values.py" "$CHECKOUT/values.yaml" <<END
  mode = "auto"
  max_nodes_per_window = ${#NODES[@]}
  start = "$(date -u -d '-10 minutes' +%H:%M)"
  end = "$(date -u -d '+3 hours' +%H:%M)"
  zone = "UTC"
END
  shorten_waits
  sed -i '/^  sweeps = /d; s/^  sweep_interval_seconds = .*/  verify_timeout_seconds = 120/' "$CHECKOUT/values.yaml"
  apply_values
}

# Starts a Job without retries, which needs 20 more seconds when its node is cordoned.
start_backup() {
  local pod node
  kubectl create -f "$HERE/manifests/home-backup.yaml"
  wait_until 60 kubectl -n backups wait pods --all --for=condition=Ready --timeout=5s
  read -r pod node < <(kubectl -n backups get pods -o 'jsonpath={.items[0].metadata.name} {.items[0].spec.nodeName}{"\n"}')
  {
    wait_until $((HOME_NIGHT_SECONDS * 2)) expect 0 true kubectl get node "$node" -o 'jsonpath={.spec.unschedulable}'
    sleep 20
    kubectl -n backups exec "$pod" -- touch /tmp/done
  } &>/dev/null &
} >/dev/null

backup_fault() {
  [[ $(kubectl -n backups get job backup -o 'jsonpath={.status.succeeded}') == 1 ]] || echo "the backup has not finished"
}

require_reboots() {
  local node
  start_backup
  POWER_LINES=$(wc -l <"$STATE/hub.log")
  NIGHT_START=$EPOCHSECONDS
  for node in "${NODES[@]}"; do on "$node" touch /var/run/reboot-required; done
}

home_night_is_over() {
  (($(reboots_since_start) >= ${#NODES[@]})) &&
    kubectl get maintenances -o json --request-timeout=10s | jq -e 'all(.items[]; .status.phase == "Succeeded")' &&
    assert_equal "$(cordoned_nodes)" ""
}

# judge_night PREFIX APP...: waits for the end of the night, after which these applications must work. EARLIER_FAULTS count too.
judge_night() {
  local -a faults
  (wait_until "$HOME_NIGHT_SECONDS" home_night_is_over) || MISSED+=("the night did not end")
  (wait_until 30 have_no_faults "${@:2}") || true
  NIGHT_END=$EPOCHSECONDS
  mapfile -t faults < <(app_faults "${@:2}" && backup_fault)
  faults+=("${EARLIER_FAULTS[@]}")
  # The last probes may take a second.
  sleep 2
  stop_recording

  figure "$1.rebooted_nodes" "$(rebooted_nodes | sort -u | wc -l)" nodes
  [[ $(rebooted_nodes | sort | xargs) == "${NODES[*]}" ]] || MISSED+=("not one reboot of each node: $(rebooted_nodes | xargs)")
  ((${#faults[@]} == 0)) || printf 'broken_apps: %s\n' "${faults[@]}"
  limited_figure "$1.broken_apps" "${#faults[@]}" apps 0
  limited_figure "$1.surged.down_seconds" "$(down_seconds surged "$NIGHT_START" "$NIGHT_END")" s 0
}

# The API server loses its path to worker3 with that node's reboot. The run is held, and the pinned application serves meanwhile.
hold_for_broken_path() {
  local -a rule=(OUTPUT -p tcp -d "$(address_of worker3)" --dport 10250 --syn -j REJECT)
  local before
  before=$(boot_id worker3)
  as_user "maint reboot worker3 --yes --detach"
  wait_until 180 run_has worker3 '.phase == "Returning"'
  on worker1 iptables -I "${rule[@]}"

  wait_for_phase worker3 Held
  has_rebooted worker3 "$before"
  run_has worker3 '.outcome == "KubeletUnreachable"'
  have_no_faults pinned
  assert_equal "$(cordoned_nodes)" ""
  expect 1 '' is_verified worker3

  on worker1 iptables -D "${rule[@]}"
  wait_for_phase worker3 Succeeded
  is_verified worker3
}

is_verified() {
  kubectl get node "$1" -o json | jq -e '.status.nodeInfo.bootID == (.metadata.annotations["maint.dev/proven"] | fromjson).bootID'
}

remove_home_night() {
  local node
  kubectl delete namespace home backups --wait=false
  remove_readme_installation
  wait_until 120 expect 1 NotFound kubectl get namespace home
  kubectl delete persistentvolume pinned
  for node in "${NODES[@]}"; do on "$node" rm -rf /var/lib/home; done
} >/dev/null

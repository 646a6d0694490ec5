# Installs the CloudNativePG that the caller supplies, with the host's PostgreSQL, and arranges two databases.

DATABASES=(pinned movable)
readonly OPERATOR=deployment/cnpg-controller-manager

has_cnpg() { [[ -d $STATE/cnpg ]]; }
cnpg() { kubectl -n cnpg-system "$@"; }
data() { kubectl -n data "$@"; }

# The newest major version that has a server on the host.
postgresql_version() { compgen -G '/usr/lib/postgresql/*/bin/postgres' | cut -d/ -f5 | sort -n | tail -n 1; }

check_cnpg() {
  local file
  for file in manager cnpg.yaml; do
    [[ -f $MAINT_TEST_CNPG/$file ]] || fail "MAINT_TEST_CNPG: $MAINT_TEST_CNPG has no $file; see tests/nodes/README.md"
  done
  [[ -n $(postgresql_version) ]] || fail "MAINT_TEST_CNPG: PostgreSQL is missing: apt-get install postgresql"
}

copy_cnpg() {
  mkdir "$STATE/cnpg"
  cp -L "$MAINT_TEST_CNPG/manager" "$STATE/cnpg"
  sed -E 's|[a-z.]+/cloudnative-pg/cloudnative-pg:[^ ]+|nodes.test/cloudnative-pg:1|' "$MAINT_TEST_CNPG/cnpg.yaml" >"$STATE/cnpg/cnpg.yaml"
  cp "$HERE/manifests/cnpg-overlay.yaml" "$STATE/cnpg/kustomization.yaml"
  # The audit log is for maint's requests.
  sed -i '/^rules:/a\  - {level: None, userGroups: ["system:serviceaccounts:cnpg-system", "system:serviceaccounts:data"]}' \
    "$STATE/node/audit-policy.yaml"
}

# The operator finds the architectures that it supports by the names in /operator.
load_operator_image() {
  mkdir -p "$STATE/image/root"
  ln -s operator/manager_amd64 "$STATE/image/root/manager"
  load_image nodes.test/cloudnative-pg:1 '{"WorkingDir": "/"}' "operator/manager_amd64=$STATE/cnpg/manager"
}

# The operator reads the major version from the tag, and runs PostgreSQL as user 26.
load_postgresql_image() {
  local root=$STATE/image/root version home file
  local -a files=(bin/sh=/usr/bin/dash)
  version=$(postgresql_version)
  home=/usr/lib/postgresql/$version
  for file in bin/{initdb,pg_{basebackup,controldata,ctl,isready,rewind},postgres,psql} lib/{dict_snowball,libpqwalreceiver,plpgsql}.so; do
    files+=("$home/$file=$home/$file")
  done
  mkdir -p "$root/etc"
  cp -r --parents "/usr/share/postgresql/$version" /usr/share/zoneinfo "$root"
  echo "postgres:x:26:26::/var/lib/postgresql:/bin/sh" >"$root/etc/passwd"
  load_image "nodes.test/postgresql:$version" "{\"Env\": [\"PATH=$home/bin:/bin\"]}" "${files[@]}"
}

install_cnpg() {
  load_operator_image
  load_postgresql_image
  kubectl apply --server-side -k "$STATE/cnpg" >/dev/null
  log "waiting for CloudNativePG"
  cnpg rollout status "$OPERATOR" --timeout=180s
  create_database_volumes
  sed "s/@VERSION@/$(postgresql_version)/" "$HERE/manifests/databases.yaml" >"$STATE/cnpg/databases.yaml"
  # The webhook is reachable a moment after its pod is Ready.
  wait_until 60 kubectl apply -f "$STATE/cnpg/databases.yaml"
  wait_for_databases
}

# Every node sees the directories. Only its node affinity keeps a volume of `pinned` on one node.
create_database_volumes() {
  local node number
  for node in "${NODES[@]}"; do
    number=${node#worker}
    install -d -o 26 -g 26 "$STATE"/cnpg/{pinned,movable}-"$number"
    sed "s|@DIRECTORY@|$STATE/cnpg|; s/@NUMBER@/$number/; s/@NODE@/$node/" "$HERE/manifests/database-volumes.yaml" | kubectl apply -f -
  done
}

# instances NAME: the name, node, role and readiness of each pod, as a JSON list.
instances() {
  data get pods -l "cnpg.io/cluster=$1,cnpg.io/podRole=instance" -o json | jq '.items | map({
    name: .metadata.name, node: .spec.nodeName, role: .metadata.labels["cnpg.io/instanceRole"],
    ready: (.metadata.deletionTimestamp == null and any(.status.conditions[]?; .type == "Ready" and .status == "True"))})'
}
primary_of() { instances "$1" | jq -er '.[] | select(.role == "primary").name'; }
node_of() { data get pod "$1" -o 'jsonpath={.spec.nodeName}'; }
primary_node() { node_of "$(primary_of "$1")"; }

# other_node NODE...: the first node that is none of these.
other_node() { printf '%s\n' "${NODES[@]}" | grep -vxF "${@/#/-e}" | sed -n 1p; }

is_database_healthy() {
  instances "$1" | jq -e 'debug | map(select(.ready).role) | sort == ["primary", "replica", "replica"]' &&
    data get clusters.postgresql.cnpg.io "$1" -o json | jq -e '.status.phase | debug | . == "Cluster in healthy state"'
}

wait_for_databases() {
  local name
  for name in "${DATABASES[@]}"; do wait_until 420 is_database_healthy "$name"; done
}

# schedule_on NODE COMMAND...: new pods start on this node while the command runs. A cordon would start a switchover.
schedule_on() {
  kubectl taint nodes -l "kubernetes.io/hostname!=$1" --overwrite nodes.test/closed:NoSchedule >/dev/null
  "${@:2}"
  kubectl taint nodes -l "kubernetes.io/hostname!=$1" nodes.test/closed- >/dev/null
}

# move_replica POD NODE: for an instance of `movable`.
move_replica() { [[ $(node_of "$1") == "$2" ]] || schedule_on "$2" recreate_replica "$1"; }
recreate_replica() {
  data delete pod "$1" --timeout=120s
  wait_for_databases
}

# Leaves one instance of `movable` on each node.
spread_replicas() {
  local node replica
  for node in "${NODES[@]}"; do
    replica=$(instances movable | jq -r --arg node "$node" \
      'select(all(.node != $node)) | group_by(.node)[] | select(length > 1) | map(select(.role == "replica"))[0].name')
    [[ -z $replica ]] || move_replica "$replica" "$node"
  done
}

# The pod that holds the operator's Lease. It fails while that pod is gone.
operator_pod() {
  local holder
  holder=$(cnpg get leases -o 'jsonpath={.items[0].spec.holderIdentity}')
  cnpg get pod "${holder%_*}" -o 'jsonpath={.metadata.name}'
}

# restart_operator [START_SECONDS]: from now on, a pod of the operator needs this much longer to start.
restart_operator() {
  local former
  former=$(operator_pod)
  cnpg set env "$OPERATOR" --containers=delay "DELAY=${1:-0}" "RESTARTED_AT=$EPOCHSECONDS"
  cnpg rollout status "$OPERATOR" --timeout=180s
  cnpg wait --for=delete "pod/$former" --timeout=60s
  wait_until 60 operator_pod
}

# request_switchover NAME NODE: the write of `kubectl cnpg promote`, for the instance on this node.
request_switchover() {
  data patch clusters.postgresql.cnpg.io "$1" --subresource=status --type=merge --patch "$(instances "$1" | jq --arg node "$2" '
    map(select(.node == $node))[0].name as $pod | {status: {targetPrimary: $pod, targetPrimaryTimestamp: (now | todate),
      phase: "Switchover in progress", phaseReason: "Switching over to \($pod)"}}')"
}

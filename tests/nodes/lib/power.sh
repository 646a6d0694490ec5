# Power cycles of the whole cluster, while three volumes and a database take writes.

readonly POWER_VOLUMES=(notes wiki photos)

# Creates what an earlier case has not: a volume for an application on each node. Only database `pinned` stays.
prepare_power_workloads() {
  local index
  DATABASES=(pinned)
  data delete clusters.postgresql.cnpg.io movable --ignore-not-found
  for index in "${!POWER_VOLUMES[@]}"; do
    lh get volumes.longhorn.io "${POWER_VOLUMES[index]}" &>/dev/null ||
      volume_manifest "${POWER_VOLUMES[index]}" 3 "${NODES[index]}" | kubectl apply -f -
  done
  wait_for_power_workloads
  wait_until 240 is_clear
}

wait_for_power_workloads() {
  local name
  for name in "${POWER_VOLUMES[@]}"; do wait_for_volume "$name"; done
  wait_for_databases
}

# begin_cycle NAME: starts the writes and their recording. LAST is the primary's node, and OTHERS are the rest.
begin_cycle() {
  local name
  local -a targets=()
  log "cycle $1"
  NOTIFICATIONS_BEFORE=$(wc -l <"$STATE/notifications.jsonl")
  PRIMARY=$(primary_of pinned)
  LAST=$(node_of "$PRIMARY")
  mapfile -t OTHERS < <(printf '%s\n' "${NODES[@]}" | grep -vx "$LAST")

  record_databases "power.$1"
  record_storage
  for name in "${POWER_VOLUMES[@]}"; do targets+=("$name=put:$(service_address shop "$name")"); done
  probe_services "${targets[@]}"
  BEGAN=$EPOCHSECONDS
  wait_until 60 volumes_have_written "$BEGAN"
  sleep 10
}

# volumes_have_written SINCE: each has acknowledged a block.
volumes_have_written() {
  local name
  for name in "${POWER_VOLUMES[@]}"; do has_written "$name" "$1" || return; done
}

# has_written NAME SINCE [UNTIL]
has_written() {
  awk -v name="$1" -v since="$2" -v until="${3:-}" '
    $2 == name && $3 == 1 && $1 > since && (!until || $1 <= until) { found = 1 }
    END { exit !found }' "$RECORDING"/*.probes
}

# The database's clients stand for an application, so their open connections end when the applications begin to stop.
close_connections_with_applications() {
  local node
  wait_until 300 grep -Eq '"name": "notes-.*"stopping": true' "$RECORDING/databases.jsonl"
  for node in "${NODES[@]}"; do on "$node" touch /run/no-open-connections; done
}

# Sets STOP_SECONDS.
shut_down() {
  local -i started=$EPOCHSECONDS closer
  close_connections_with_applications &
  closer=$!
  maint shutdown --yes 2>&1 | tee "$RECORDING/output"
  STOP_SECONDS=$((EPOCHSECONDS - started))
  wait "$closer"
  holds_no_data
}

# Exit code 0 must mean that no volume is attached and no database runs.
holds_no_data() {
  assert_equal "$(lh get volumes.longhorn.io -o json | jq -c '[.items[].status.state] | unique')" '["detached"]'
  assert_equal "$(kubectl get volumeattachments -o json | jq '.items | length')" 0
  assert_equal "$(instances pinned | jq 'map(select(.node)) | length')" 0
}

# checkpoint_of INSTANCE: the position of the latest checkpoint in its data directory, as a number.
checkpoint_of() {
  local position
  position=$(LC_ALL=C "/usr/lib/postgresql/$(postgresql_version)/bin/pg_controldata" "$STATE/cnpg/$1/pgdata" |
    sed -n 's/^Latest checkpoint location: *//p')
  [[ $position == */* ]] || fail "cannot read the checkpoint of $1"
  log "$1 has its checkpoint at $position"
  echo $((0x${position%/*} << 32 | 0x${position#*/}))
}

# While the database is stopped. A primary's last record is a checkpoint, so a standby that has this one has every commit.
lagging_standbys() {
  local primary instance own
  local -i count=0
  primary=$(checkpoint_of "$PRIMARY") || return
  for instance in pinned-{1,2,3}; do
    [[ $instance != "$PRIMARY" ]] || continue
    own=$(checkpoint_of "$instance") || return
    ((own >= primary)) || count+=1
  done
  echo "$count"
}

# cut_power SECONDS: hard cuts with this pause between them. The primary's node is last.
cut_power() {
  local node
  for node in "${OTHERS[@]}"; do power_off "$node" && sleep "$1"; done
  power_off "$LAST"
  sleep 5
}

# restore_power [SECONDS]: the other nodes swap places. The primary's follows after this time, or stays off.
# Sets LAST_ON.
restore_power() {
  power_on "${OTHERS[1]}"
  sleep 5
  power_on "${OTHERS[0]}"
  [[ -z ${1:-} ]] || { sleep $(($1 - 5)) && power_on "$LAST"; }
  LAST_ON=$EPOCHSECONDS
}

# Everything is healthy and takes writes again.
end_cycle() {
  local -i since=$EPOCHSECONDS
  wait_for_power_workloads
  wait_until 60 volumes_have_written "$since"
  wait_until 60 has_written pinned.new "$since"
  stop_recording
}

lost_writes() {
  local name
  {
    for name in "${POWER_VOLUMES[@]}"; do acknowledged_blocks "$name" | volume_data "$name" lost || exit; done
    lost_commits
  } | jq -s add
}

# The probe can miss a state while the API is unstable, but Longhorn also requests a remount after each fault.
faulted_volumes() {
  {
    jq -r 'select(.kind == "Volume" and .state.robustness == "faulted").name' "$RECORDING/storage.jsonl" || exit
    lh get volumes.longhorn.io -o json |
      jq -r --argjson since "$BEGAN" '.items[] | select(.status.remountRequestedAt // "" | . != "" and fromdate > $since).metadata.name'
  } | sort -u
}

# A replica is write-only during its rebuild, and has no healthyAt until the end.
rebuilt_replicas() {
  jq -s '[(.[] | select(.kind == "Replica" and .state.healthyAt == false).name),
    (.[] | select(.kind == "Engine").state.modes // {} | with_entries(select(.value == "WO")) | keys[])] | unique | length' "$RECORDING/storage.jsonl"
}

# A new primary counts even if the recording missed the failover.
cycle_failovers() {
  local primary
  primary=$(primary_of pinned) || return
  failovers | jq --arg before "$PRIMARY" --arg now "$primary" '[., if $before == $now then 0 else 1 end] | max'
}

# The headlines of the messages that a post-check has passed. One that is too long for the title follows it in full.
passed_headlines() { notifications | jq -r 'select(.path == "/slack").body.text | split("\n")[:2][]' | grep "post-check passed"; }

# When an API server received the service's first request in this cycle that lets a pod start: a Binding, or the removal of
# the policy. A cut can break off a line.
released_at() {
  grep -ah binding "$STATE"/worker?/log/audit/*.log | jq -Rne --argjson since "$BEGAN" '
    def releases: .objectRef.subresource == "binding" or (.verb == "delete" and .objectRef.resource == "validatingadmissionpolicybindings");
    [inputs | fromjson? | select(releases).requestReceivedTimestamp[:19] + "Z" | fromdate | select(. > $since)] | min'
}

# clear_seconds RELEASED: from then to the last change of a volume, of the database or of a pod that still exists.
clear_seconds() {
  jq -s --argjson released "$1" 'map(select(.kind == "Volume" or .kind == "Cluster" or .kind == "Pod")) |
    group_by([.kind, .name]) | map(last | select(.state).at) | max - $released | ceil' "$RECORDING"/{storage,databases}.jsonl
}

# cycle_figure CYCLE NAME VALUE UNIT LIMIT
cycle_figure() {
  limited_figure "power.$1.$2" "${@:3}"
  SAMPLES["power.$2"]+=" $3" UNITS["power.$2"]=$4
}

# The worst value of each figure in the cycles of this case.
print_worst_figures() {
  local name
  for name in $(printf '%s\n' "${!SAMPLES[@]}" | sort); do figure "$name" "$(jq -s max <<<"${SAMPLES[$name]}")" "${UNITS[$name]}"; done
}

# orderly_cycle NAME PAUSE LAST_AFTER [COMMAND...]: the command runs between the shutdown and the power-off.
orderly_cycle() {
  local lost faulted released clear
  begin_cycle "$1"
  shut_down
  "${@:4}"
  cut_power "$2"
  restore_power "$3"
  wait_until 900 notified "post-check passed.*applications were started"
  end_cycle

  lost=$(lost_writes)
  faulted=$(faulted_volumes | wc -l)
  released=$(released_at)
  clear=$(clear_seconds "$released")
  ((released > LAST_ON)) || fail "the service released the pods before $LAST was on"
  ((clear > 0)) || fail "no change was recorded after the release"

  cycle_figure "$1" lost_writes "$lost" writes 0
  cycle_figure "$1" faulted_volumes "$faulted" volumes 0
  cycle_figure "$1" rebuilt_replicas "$(rebuilt_replicas)" replicas 0
  cycle_figure "$1" failovers "$(cycle_failovers)" failovers 0
  cycle_figure "$1" stop_seconds "$STOP_SECONDS" s 60
  cycle_figure "$1" clear_seconds "$clear" s 90

  notified "post-check passed; applications were started"
  expect 1 "" notified "needs you|soon enough|may be missing"
}

# What the clients of the databases saw during a case, and what the operator did.

# Each node has both kinds of client: one keeps its connection open, and one connects for each commit.
readonly CLIENTS=(open new)
# A shorter time between two commits is not an outage.
readonly OUTAGE_SECONDS=2

# record_databases NAME: starts a recording, in which every running node commits through the Services NAME-rw.
record_databases() {
  local name node client
  local -a targets=()
  start_recording "$1"
  record databases.jsonl hub databases.py
  for name in "${DATABASES[@]}"; do targets+=("$name=$(service_address data "$name-rw")"); done
  for node in "${NODES[@]}"; do record "$node.probes" "$node" commits.py "${targets[@]}"; done
  for name in "${DATABASES[@]}"; do
    wait_until 60 grep -q "\"name\": \"$name\"" "$RECORDING/databases.jsonl"
    for client in "${CLIENTS[@]}"; do wait_until 60 grep -rq " $name.$client 1 " "$RECORDING"; done
  done
}

# intervals NAME.CLIENT FROM UNTIL: the times between the commits that any node got acknowledged, as `[START, END]` on each line.
intervals() {
  sort -n "$RECORDING"/*.probes | awk -v name="$1" -v last="$2" -v until="$3" '
    $2 == name && $3 == 1 && $1 > last && $1 < until { print "[" last "," $1 "]"; last = $1 }
    END { print "[" last "," until "]" }'
}

# gaps NAME.CLIENT FROM UNTIL: their lengths in seconds.
gaps() { intervals "$@" | jq '(last - first) * 10 | round / 10'; }

# longest_gap FROM UNTIL: of any database and kind of client.
longest_gap() {
  local name client
  for name in "${DATABASES[@]}"; do
    for client in "${CLIENTS[@]}"; do gaps "$name.$client" "$@"; done
  done | jq -s max
}

# acknowledged_rows NAME: before ACKNOWLEDGED_UNTIL, if that is set.
acknowledged_rows() {
  awk -v name="^$1[.]" -v until="${ACKNOWLEDGED_UNTIL:-}" '
    $2 ~ name && $3 == 1 && (!until || $1 <= until) { print $4 }' "$RECORDING"/*.probes | sort
}
stored_rows() { data exec "$(primary_of "$1")" -c postgres -- psql -Atc "select id from commits" app | sort; }

lost_commits() {
  local name
  for name in "${DATABASES[@]}"; do comm -23 <(acknowledged_rows "$name") <(stored_rows "$name"); done | wc -l
}

# A failover begins with the target `pending`, and may end with the same primary.
failovers() {
  jq -s 'map(select(.kind == "Cluster" and .state.target == "pending") | .state.current) | unique | length' "$RECORDING/databases.jsonl"
}

# most_switchovers FROM: the most changes of one database's primary.
most_switchovers() {
  jq -s --argjson from "$1" 'map(select(.kind == "Cluster")) | group_by(.name) |
    map([range(1; length) as $i | select(.[$i].at >= $from and .[$i].state.current != .[$i - 1].state.current)] | length) | max
  ' "$RECORDING/databases.jsonl"
}

# reported_downtime NODE NAME: the database's entry in the node's latest run, or null.
reported_downtime() {
  latest_run "$1" | jq --arg name "$2" '.status.downtime.workloads // [] | map(select(.namespace == "data" and .name == $name))[0]'
}

# longest_outage NAME FROM UNTIL: the seconds of outage of the client that had the most. An open connection can have
# fewer than new ones, because it commits on the former primary for a while after the Service has dropped that.
# A gap of one client is no outage if the other commits throughout: on saturated cores, new connections time out.
longest_outage() {
  local client
  for client in "${CLIENTS[@]}"; do
    intervals "$1.$client" "$2" "$3" | jq -s "map(select(last - first > $OUTAGE_SECONDS))"
  done | jq -s '
    def overlaps($others): . as [$from, $to] | any($others[]; first < $to and last > $from);
    [., reverse] | map(.[1] as $others | .[0] | map(select(overlaps($others)) | last - first) | add // 0) | max'
}

# reported_error NODE...: the largest difference, in either direction, between a database's downtime in a run and its longest outage.
reported_error() {
  local node name from until reported
  for node; do
    read -r from until < <(run_interval "$node")
    for name in "${DATABASES[@]}"; do
      reported=$(reported_downtime "$node" "$name" | jq '.seconds // 0')
      longest_outage "$name" "$from" "$until" | jq ". - $reported | fabs * 10 | round / 10"
    done
  done | jq -s max
}

# first_change JQ_CONDITION: the number of the first recorded change that meets it. Changes of pods are in the API's order.
first_change() { jq -es "map($1) | index(true)" "$RECORDING/databases.jsonl" || fail "no change was recorded with: $1"; }

# promotion_of NAME FORMER_PRIMARY: the change in which another instance got the label that the Service selects.
promotion_of() { first_change ".state.database == \"$1\" and .state.role == \"primary\" and .name != \"$2\""; }
eviction_of() { first_change ".name == \"$1\" and .state.stopping"; }

# print_run_figures PREFIX FROM NODE...: the figures of the latest runs on these nodes, after the recording has stopped.
print_run_figures() {
  limited_figure "database.$1lost_commits" "$(lost_commits)" commits 0
  limited_figure "database.$1failovers" "$(failovers)" failovers 0
  limited_figure "database.$1switchovers" "$(most_switchovers "$2")" switchovers 1
  limited_figure "database.$1reported.error_seconds" "$(reported_error "${@:3}")" s 3
}

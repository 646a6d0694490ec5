# Records what a client and Longhorn's objects show during a case.

readonly RECORDING_LIMIT_SECONDS=2400

# start_recording NAME: the probes that follow write to $RECORDING, until stop_recording or the end of the case.
start_recording() {
  RECORDING=$STATE/recordings/$1
  RECORDERS=()
  rm -rf "$RECORDING"
  mkdir -p "$RECORDING"
  cp -r "$HERE/probes" "$STATE"
  trap stop_recording EXIT
}

stop_recording() {
  ((${#RECORDERS[@]} > 0)) || return 0
  touch "$RECORDING/stop"
  wait "${RECORDERS[@]}"
  RECORDERS=()
}

# record FILE hub|NODE SCRIPT ARGUMENT...: a script of probes/ ends with its node, and starts again with it.
record() {
  local -a place=(on "$2")
  local -i deadline=$((SECONDS + RECORDING_LIMIT_SECONDS))
  [[ $2 != hub ]] || place=(in_hub)
  until [[ -e $RECORDING/stop ]] || ((SECONDS > deadline)); do
    ("${place[@]}" "$STATE/probes/until-stopped" "$RECORDING/stop" \
      timeout "$RECORDING_LIMIT_SECONDS" python3 "$STATE/probes/$3" "${@:4}") || sleep 1
  done >>"$RECORDING/$1" 2>>"$RECORDING/errors" </dev/null 9>&- &
  RECORDERS+=($!)
}

record_storage() {
  record storage.jsonl hub storage.py
  wait_until 60 grep -q '"Replica"' "$RECORDING/storage.jsonl"
}

# probe_services TARGET...: every running node probes these targets of probes/client.py.
probe_services() {
  local node
  for node in "${NODES[@]}"; do record "$node.probes" "$node" client.py "$@"; done
}
service_address() { kubectl -n "$1" get service "$2" -o 'jsonpath={.spec.clusterIP}'; }

# down_seconds NAME FROM UNTIL: the seconds in which no probe of this target passed.
down_seconds() {
  cat "$RECORDING"/*.probes | awk -v name="$1" -v from="$2" -v until="$3" '
    $2 == name && $3 == 1 { passed[int($1)] }
    END { for (second = from; second < until; second++) down += !(second in passed); print down + 0 }'
}

# failed_requests NAME FROM UNTIL: a node that has just booted has no routes to Services, so its probes count from the
# first one that reached any pod. The pod of `control` boots with the node, so its probes count from its own first answer.
failed_requests() {
  awk -v name="$1" -v from="$2" -v until="$3" '
    $2 == "started" { routed = 0 }
    $3 == 1 && ($2 == "control") == (name == "control") && !routed { routed = $1 }
    $2 == name && $3 == 0 && routed && $1 > routed && $1 >= from && $1 < until { failed++ }
    END { print failed + 0 }' "$RECORDING"/*.probes
}

# acknowledged_blocks NAME: the blocks that a volume's application has reported as written, before ACKNOWLEDGED_UNTIL if that is set.
acknowledged_blocks() {
  cat "$RECORDING"/*.probes | awk -v name="$1" -v until="${ACKNOWLEDGED_UNTIL:-}" '
    $2 == name && $3 == 1 && (!until || $1 <= until) { print $4 }' | sort -un
}

# fewest_replicas VOLUME: the fewest replicas that Longhorn held to be healthy, from the first time that all were.
fewest_replicas() {
  jq -n --arg volume "$1" --argjson all "$(lh get volumes.longhorn.io "$1" -o 'jsonpath={.spec.numberOfReplicas}')" '
    [foreach (inputs | select(.kind == "Replica")) as $change ({}; .[$change.name] = $change.state;
      map(select(.volume == $volume and .healthyAt and (.failedAt | not))) | length)] |
    .[(index($all) // error("the volume never had all its replicas")):] | min' "$RECORDING/storage.jsonl"
}

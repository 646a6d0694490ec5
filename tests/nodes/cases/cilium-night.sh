# kured reboots the whole home under default-deny policies, while a volume takes writes. The stateless applications stay up, no
# node is cordoned before the volume is rebuilt, and no acknowledged write is lost.
begin_cilium_case cilium-night
require_reboots
# Each node waits for a rebuild, so this night is longer than others.
wait_until 1500 home_night_is_over
judge_night cilium "${K3S_APPS[@]}"
judge_stateless cilium
figure cilium.night_seconds $((NIGHT_END - NIGHT_START)) s
wait_until 180 notified "rebooted and verified"

for node in "${NODES[@]}"; do
  assert_equal "$(latest_run "$node" | jq -r .spec.action)" kured
  run_has "$node" '.outcome == "Proven" and .skippedChecks == null'
done

# What the volume went through between the cordons.
history=$(jq -rs '[foreach .[] as $change ({};
    .event = null |
    if $change.kind == "Node" then
      if $change.state.cordoned and (.[$change.name] | not) then .event = "cordon-while-\(.volume)" else . end |
      .[$change.name] = $change.state.cordoned
    elif $change.kind == "Volume" then
      if $change.state.robustness == "degraded" then .event = "degraded" else . end |
      .volume = $change.state.robustness
    else . end;
    .event // empty)][]' "$RECORDING/storage.jsonl" | uniq | xargs)
assert_equal "$history" "$(printf 'cordon-while-healthy degraded %.0s' "${NODES[@]}" | xargs)"
assert_equal "$(fewest_replicas files)" 2

wait_for_volume files
judge_writes cilium cilium-night
check_limits

# An unattended night under continuous writes ends with every volume healthy, every hash equal and no write lost.
declare -A hashes replicas=([notes]=3 [wiki]=2 [archive]=3) first_node=([notes]=worker1 [wiki]=worker2 [archive]=worker3)
for name in "${!replicas[@]}"; do create_volume "$name" "${replicas[$name]}" "${first_node[$name]}"; done
for name in "${!replicas[@]}"; do hashes[$name]=$(volume_data "$name" fill 128); done
detach_volume archive
wait_until 120 is_clear

start_recording longhorn-night
record_storage
probe_services "notes=put:$(service_address shop notes)" "wiki=put:$(service_address shop wiki)"
started_at=$SECONDS
# shellcheck source=/dev/null
source "$HERE/cases/night.sh"
echo "figure longhorn.night.seconds $((SECONDS - started_at)) s"
stop_recording

for name in notes wiki; do
  volume_has "$name" '.robustness == "healthy"'
  ((replicas[$name] - $(fewest_replicas "$name") <= 1)) || fail "$name lacked two replicas at once"
  writes=$(acknowledged_blocks "$name" | volume_data "$name" verify)
  ((writes > SECONDS - started_at)) || fail "$name acknowledged only $writes writes"
  echo "figure longhorn.night.$name.verified_writes $writes writes"
done
assert_equal "$(fewest_replicas archive)" 3
attach_volume archive
wait_for_volume archive
for name in "${!replicas[@]}"; do
  assert_equal "$(volume_data "$name" hash 128)" "${hashes[$name]}"
  delete_volume "$name"
done

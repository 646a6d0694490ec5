# After a power cut, the command line and the service both verify all nine paths from API servers to kubelets.
power_off "${NODES[@]}"
power_on "${NODES[@]}"

expect 0 " 9 paths from 3 API servers to the kubelets reachable" maint post-check

is_verified() {
  assert_equal "$(kubectl get node "$1" -o json | jq -r '.metadata.annotations["maint.dev/proven"] | fromjson.bootID')" "$(boot_id "$1")"
}
for node in "${NODES[@]}"; do wait_until 240 is_verified "$node"; done
wait_until 30 notified "post-check.*9/9"

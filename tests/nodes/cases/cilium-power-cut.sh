# The power fails under writes. A post-check that starts before it returns passes only once the home works again.
begin_cilium_case cilium-power-cut
power_off "${NODES[@]}"
power_on_under_post_check
wait_until 780 post_check_has_ended
cat "$RECORDING/post-check"
assert_equal "$(<"$RECORDING/post-check.status")" 0
kubectl -n kube-system wait pods -l k8s-app=cilium --for=condition=Ready --timeout=0
volume_has files '.state == "attached"'

# A volume that lost all its replicas at once is reported in place of the plain result.
wait_until 300 notified "post-check passed|shop/files faulted.*healthy again"
judge_return cilium-power-cut

# `maint shutdown` stops the applications and detaches the volume, but spares Cilium. All of them return after the power-on.
begin_cilium_case cilium-shutdown
expect 0 STOPPED as_user "maint shutdown --yes"
assert_equal "$(placed_app_count)" 0
volume_has files '.state == "detached"'
kubectl -n kube-system wait pods -l app.kubernetes.io/part-of=cilium --for=condition=Ready --timeout=0

power_off "${NODES[@]}"
power_on "${NODES[@]}"
wait_until 900 notified "post-check passed; applications were started"
judge_return cilium-shutdown

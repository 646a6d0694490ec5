# The chart of 161f51e8, with kured in a namespace of its own, is upgraded with a run in flight and the same values.
# kured finishes that run, its lock still blocks, and its requests are still accepted.
readonly RELEASE=161f51e8
[[ -x ${MAINT_TEST_CHART_BINARY:-} ]] || fail "set MAINT_TEST_CHART_BINARY to a build of $RELEASE, as .ci/run older-upgrades does"
user=$STATE/user
strip -o "$STATE/bin/maint-released" "$MAINT_TEST_CHART_BINARY"
load_maint_image "$STATE/bin/maint-released" 0.1.0
released() { in_hub timeout 900 maint-released --config "$user/overlay/maint.toml" "$@"; }
set_lock() { kubectl -n kured annotate daemonset kured "weave.works/kured-node-lock$1"; }

remove_history
kubectl -n kube-system delete daemonset kured --cascade=foreground
KURED_NAMESPACE=kured
kubectl create namespace kured
mv "$user/maint/deploy" "$user/current"
git -C "$ROOT" archive "$RELEASE" deploy | tar -x -C "$user/maint"
reconfigure "" --set kured.namespace=kured
rm -r "$user/maint/deploy"
mv "$user/current" "$user/maint/deploy"
install_kured
wait_until 300 released check
before=$(boot_id worker2)
start_slow_run kured released
records=$(record_ids)

reconfigure "" --set kured.namespace=kured
run_has worker2 '.phase == "Draining"'
end_slow_pod
wait_for_phase worker2 Succeeded
run_has worker2 '.outcome == "Proven" and .matrix.after == "9/9" and .kured.seenLock != null'
has_rebooted worker2 "$before"
has_records "$records"
wait_until 240 is_clear

set_lock '={"nodeID":"manual"}'
expect 3 "[Ll]ock" maint check worker3
set_lock -

before=$(boot_id worker3)
on worker3 touch /var/run/reboot-required
wait_for_phase worker3 Succeeded
assert_equal "$(latest_run worker3 | jq -r '"\(.spec.trigger) \(.spec.action) \(.status.outcome)"')" "unattended kured Proven"
has_rebooted worker3 "$before"
wait_until 240 is_clear

# The released command line works with the new service and its admission policies.
released halt --reason upgrade
released unhalt
released reboot worker1 --action pod --yes

kubectl delete namespace kured
KURED_NAMESPACE=kube-system
reconfigure
install_kured

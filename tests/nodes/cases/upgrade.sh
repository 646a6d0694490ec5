# Release 0.1.0, installed by kustomize, is upgraded with a run in flight. The run finishes, and every record stays.
# The installation then moves to Helm. The last part follows the removal steps for kustomize.
readonly RELEASE=c024445
[[ -x ${MAINT_TEST_RELEASED_BINARY:-} ]] || fail "set MAINT_TEST_RELEASED_BINARY to a build of $RELEASE, as .ci/run older-upgrades does"
user=$STATE/user
strip -o "$STATE/bin/maint-released" "$MAINT_TEST_RELEASED_BINARY"
load_maint_image "$STATE/bin/maint-released" released
released() { in_hub timeout 900 maint-released --config "$user/overlay/maint.toml" "$@"; }

# apply_overlay TAG
apply_overlay() {
  { documented base/README.md configMapGenerator && documented base/README.md secretGenerator; } |
    sed "s/newTag: .*/newTag: \"$1\"/" >"$user/overlay/kustomization.yaml"
  run_documented base/README.md "rollout status"
}

remove_history
usual_namespace=$NAMESPACE
NAMESPACE=maint
sed "s|@BUSYBOX@|$(<"$STATE/busybox.reference")|" "$HERE/manifests/maint-0.1.0.toml" >"$user/overlay/maint.toml"
echo "https://$HUB_ADDRESS:8443/slack" >"$user/overlay/slack-url"
mv "$user/maint/deploy" "$user/current"
git -C "$ROOT" archive "$RELEASE" deploy | tar -x -C "$user/maint"
# Both runs avoid the leader's node, because a hand-over of 0.1.0 can stall for ten minutes.
kubectl cordon worker2
apply_overlay released
kubectl uncordon worker2
kubectl apply --server-side -f "$user/maint/deploy/kured/rbac.yaml"
install_kured
wait_until 300 released check
# The first holder of the Lease may not keep it.
lease_is_renewed() {
  kubectl -n "$NAMESPACE" get lease maint -o json |
    jq -e '.spec | [.acquireTime, .renewTime] | map(.[:19] + "Z" | fromdate) | .[1] - .[0] > 5'
}
wait_until 120 lease_is_renewed
first=worker3
[[ $(leader_node) != "$first" ]] || first=worker1
released reboot "$first" --action pod --yes
# 0.1.0 does not retry while the restarted API server fills its caches.
wait_until 60 kubectl --server "https://$(address_of "$first"):6443" get maintenances,maintenancereports
before=$(boot_id worker2)
start_slow_run pod released
records=$(record_ids)
finished=$(latest_run "$first" | jq '.status | {phase, outcome, timeline}')

rm -r "$user/maint/deploy"
mv "$user/current" "$user/maint/deploy"
apply_overlay "$(chart_version)"
run_has worker2 '.phase == "Draining"'
end_slow_pod
wait_for_phase worker2 Succeeded
run_has worker2 '.outcome == "Proven" and .matrix.after == "9/9"'
has_rebooted worker2 "$before"
wait_until 30 notified "worker2 is rebooted and verified"
has_records "$records"
assert_equal "$(latest_run "$first" | jq '.status | {phase, outcome, timeline}')" "$finished"
expect 0 "worker2.*$first" maint history

run_documented base/README.md "--take-ownership"
wait_until 240 is_clear
has_records "$records"
# The sentinel pod still uses the configured image.
maint reboot worker1 --yes
run_documented README.md "helm uninstall"
maint_is_gone
remove_history

apply_overlay "$(chart_version)"
kubectl apply --server-side -f "$user/maint/deploy/kured/rbac.yaml"
run_documented base/README.md "create clusterrolebinding"
run_documented base/README.md "kubectl delete -k"
maint_is_gone

NAMESPACE=$usual_namespace
install_maint
install_kured

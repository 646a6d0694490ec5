# The system-upgrade-controller applies the shipped Plan for the next patch release. It restarts nothing. maint then reboots
# each node once, a server first, and the stateless applications stay up.
new=$(<"$MAINT_TEST_K3S_UPGRADE/version")
versions() { kubectl get nodes -o json | jq -r '[.items[].status.nodeInfo.kubeletVersion] | unique | join(" ")'; }
old=$(versions)
[[ $old != "$new" ]] || fail "MAINT_TEST_K3S_UPGRADE has version $new, which the nodes run already"

# The earlier cases have used up this window.
forget_runs
begin_k3s_case k3s-upgrade
for node in "${NODES[@]}"; do
  # The Plan's Job writes to this directory, which must not be the host's.
  on "$node" mountpoint -q /usr/local/bin
  for archive in "$MAINT_TEST_K3S_UPGRADE"/*.tar; do on "$node" ctr -n k8s.io images import - <"$archive" >/dev/null; done
done

log "the controller and the Plan"
kubectl apply -f "$MAINT_TEST_K3S_UPGRADE/crd.yaml"
sed '/IMAGE_PULL_POLICY/s/Always/IfNotPresent/' "$MAINT_TEST_K3S_UPGRADE/system-upgrade-controller.yaml" | kubectl apply -f -
kubectl -n system-upgrade rollout status deployment/system-upgrade-controller --timeout=120s
POWER_LINES=$(wc -l <"$STATE/hub.log")
NIGHT_START=$EPOCHSECONDS
sed "/^  channel:/d; s/^  # version: .*/  version: $new/" "$ROOT/deploy/k3s-upgrade/plan.yaml" | kubectl apply -f -
wait_until 300 kubectl -n system-upgrade wait plan/k3s --for=condition=Complete --timeout=5s
assert_equal "$(kubectl get nodes -l "example.com/k3s=${new/+/-}" -o name | wc -l)" "${#NODES[@]}"
assert_equal "$(versions)" "$old"

log "maint learns of the label"
setting=$(recipe updates '[requests]' | sed 's/^/  /')
if grep -qxF '  [requests]' "$CHECKOUT/values.yaml"; then
  tail -n +2 <<<"$setting" | sed -i '/^  \[requests\]$/r /dev/stdin' "$CHECKOUT/values.yaml"
else
  sed -i '/^  always_pull = /r /dev/stdin' "$CHECKOUT/values.yaml" <<<"$setting"
fi
apply_values
judge_night k3s.upgrade "${K3S_APPS[@]}"
judge_stateless k3s.upgrade
assert_equal "$(versions)" "$new"
assert_equal "$(rebooted_nodes | head -n "${#SERVERS[@]}" | sort | xargs)" "${SERVERS[*]}"
wait_until 180 notified "rebooted and verified"
expect 0 "" as_user "maint status"
check_limits

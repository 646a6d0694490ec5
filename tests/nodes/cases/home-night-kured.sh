# Without its selector, kured's drain lets no pod stay, so each node waits and `maint reboot` takes the pod action. With the
# selector, kured reboots all nodes, and no application loses anything although none is pinned.
is_blocked_by_kured() {
  run_has "$1" '.phase == "Pending" and any(.findings[]?; .gate == "workloads" and (.message | contains("because kured evicts it")))'
}
app_pods() { placed_pods | jq -r '.[] | select(.app).uid' | sort; }

[[ -e $STATE/bin/kured ]] || echo "note: MAINT_TEST_KURED is not set, so this night is the fake kured's"
install_stock_kured
prepare_home_night home-night-kured
install_for_night
as_user "$(printed_commands "Connect kured" kubectl <"$CHECKOUT/screen")"

log "a kured without the selector"
selector=$(kubectl -n kube-system get daemonset kured -o json |
  jq -e '.spec.template.spec.containers[0].args | index("--drain-pod-selector=maint.dev/drained-by-kured")')
kubectl -n kube-system patch daemonset kured --type json -p "[{\"op\": \"remove\", \"path\": \"/spec/template/spec/containers/0/args/$selector\"}]"
kubectl -n kube-system rollout status daemonset/kured --timeout=120s
as_user "maint reboot worker2 --yes"
assert_equal "$(latest_run worker2 | jq -r .spec.action)" pod
(wait_until 60 have_no_faults "${!APP_ADDRESSES[@]}") || mapfile -t EARLIER_FAULTS < <(app_faults "${!APP_ADDRESSES[@]}")

log "every node is blocked"
pods=$(app_pods)
require_reboots
for node in "${NODES[@]}"; do wait_until 240 is_blocked_by_kured "$node"; done
# kured asks three more times.
sleep 30
assert_equal "$(reboots_since_start)" 0
assert_equal "$(cordoned_nodes)" ""
assert_equal "$(app_pods)" "$pods"

log "the commands of maint init"
as_user "maint init --values > /dev/null" | tee "$CHECKOUT/screen"
expect 0 'home/dashboards would lose its emptyDir data' cat "$CHECKOUT/screen"
as_user "$(printed_commands "Let kured leave the drain" kubectl <"$CHECKOUT/screen")"
judge_night home-night.kured "${STAYING_APPS[@]}" pinned surged
assert_equal "$(kubectl get maintenances -o json | jq '[.items[].spec.action | select(. == "kured")] | length')" "${#NODES[@]}"
check_limits

remove_home_night
kubectl -n kube-system delete daemonset kured --cascade=foreground

# kured's drain lets no pod stay, so each node waits until the commands of `maint init` have pinned its application. Then
# all nodes reboot, and no application loses a host path or an image.
is_blocked_by() { run_has "$1" ".phase == \"Pending\" and any(.findings[]?; .reason == \"$2\")"; }
app_pods() { placed_pods | jq -r '.[] | select(.app).uid' | sort; }

[[ -e $STATE/bin/kured ]] || echo "note: MAINT_TEST_KURED is not set, so this night is the fake kured's"
install_stock_kured
prepare_home_night home-night-kured
install_for_night
as_user "$(printed_commands "Connect kured" kubectl <"$CHECKOUT/screen")"

log "every node is blocked"
pods=$(app_pods)
require_reboots
wait_until 240 is_blocked_by worker1 HostPathDataLeftBehind
wait_until 120 is_blocked_by worker2 HostPathDataLeftBehind
wait_until 120 is_blocked_by worker3 ImageMissingElsewhere
# kured asks three more times.
sleep 30
assert_equal "$(reboots_since_start)" 0
assert_equal "$(cordoned_nodes)" ""
assert_equal "$(app_pods)" "$pods"

log "the commands of maint init"
as_user "maint init --values > /dev/null" | tee "$CHECKOUT/screen"
patches=$(grep -E '^ *kubectl -n home patch (deployment|statefulset)' "$CHECKOUT/screen") || fail "maint init printed no patch"
as_user "$patches"
judge_night home-night.kured ledger notes imported surged
check_limits

# The applications with an emptyDir and a host port move, which `maint init` must have said.
wait_for_night_pods
for name in history gateway; do expect 0 "home/$name" cat "$CHECKOUT/screen"; done

remove_home_night
kubectl -n kube-system delete daemonset kured --cascade=foreground

# kured's drain lets no pod stay, so each node waits until the commands of `maint init` have pinned its application. Then
# all nodes reboot, and no application loses a host path, an image or its address. `maint reboot` needs no pins.
is_blocked_by() { run_has "$1" ".phase == \"Pending\" and any(.findings[]?; .reason == \"$2\")"; }
app_pods() { placed_pods | jq -r '.[] | select(.app).uid' | sort; }

[[ -e $STATE/bin/kured ]] || echo "note: MAINT_TEST_KURED is not set, so this night is the fake kured's"
install_stock_kured
prepare_home_night home-night-kured
install_for_night
as_user "$(printed_commands "Connect kured" kubectl <"$CHECKOUT/screen")"

log "a manual reboot before the pins"
as_user "maint reboot worker2 --yes"
assert_equal "$(latest_run worker2 | jq -r .spec.action)" pod
(wait_until 60 have_no_faults "${!APP_ADDRESSES[@]}") || mapfile -t EARLIER_FAULTS < <(app_faults "${!APP_ADDRESSES[@]}")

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
judge_night home-night.kured ledger notes imported gateway pinned surged
check_limits

# kured's drain erases the emptyDir, which `maint init` must have said.
wait_for_night_pods
expect 0 home/history cat "$CHECKOUT/screen"

remove_home_night
kubectl -n kube-system delete daemonset kured --cascade=foreground

# A new user's way beside a stock kured: the README's installation and reboot, the guide to the first night up to an
# unattended reboot and its message in Slack, and then the upgrade.
block() { documented ../runbooks/guide/first-night.md "$1"; }
# follow TEXT PATTERN: pastes the guide's block with this text, which must succeed and print this.
follow() { expect 0 "$2" as_user "$(block "$1")"; }
images_of_replicas() {
  kubectl -n maint get pods -l app.kubernetes.io/name=maint -o json |
    jq -r '[.items[] | select(.metadata.deletionTimestamp | not) | select(.status.phase == "Running").spec.containers[0].image] | join(" ")'
}
# stays_healthy SECONDS
stays_healthy() {
  local -i end=$((SECONDS + $1))
  while ((SECONDS < end)); do
    as_user "maint status" >"$CHECKOUT/status" || fail "maint status failed:"$'\n'"$(<"$CHECKOUT/status")"
    lacks UNHEALTHY <"$CHECKOUT/status"
    sleep 5
  done
}

install_stock_kured
prepare_for_readme

log "the README"
before=$(boot_id worker2)
build_and_load
install_and_reboot worker2
was_verified worker2 "$before" pod
wait_until 120 nothing_is_left
assert_equal "$(kubectl -n kube-system get deployment coredns -o 'jsonpath={.spec.replicas}')" 2

log "the first night: a window and Slack"
add_window_and_slack
shorten_waits
as_user "$(block "helm upgrade")"
follow "maint notify test" delivered
expect 0 nightly as_user "maint windows"

log "the first night: kured"
connect=$(printed_commands "Connect kured" kubectl <"$CHECKOUT/screen")
assert_equal "$(grep -c '^ *kubectl ' <<<"$connect")" 2
as_user "maint init --values > /dev/null" | tee "$CHECKOUT/screen"
lacks "deploy/image/archive|--create-namespace" <"$CHECKOUT/screen"
assert_equal "$(printed_commands "Connect kured" kubectl <"$CHECKOUT/screen")" "$connect"
as_user "$connect"
follow "maint doctor" READY

# Without a metrics server, the autoscaler that `maint init` chose is inactive. The monitor checks it several times.
expect 1 NotFound kubectl get apiservice v1beta1.metrics.k8s.io
has_setting '^dns_seconds = 5$'
stays_healthy 20
# The first post-check and the README's run ended before Slack was added.
notified . | lacks "post-check passed|worker2 is (being maintained|rebooted)"

log "the first night: observe, and then auto"
before=$(boot_id worker3)
on worker3 touch /var/run/reboot-required
wait_until 120 run_has worker3 '.phase == "Pending"'
expect 0 "CLEAR worker1, worker2, worker3" as_user "maint check --manual"
assert_equal "$(boot_id worker3)" "$before"

choose_mode_auto
follow "helm upgrade" "in mode auto"
wait_until 120 has_setting '^mode = "auto"'
wait_for_phase worker3 Succeeded
was_verified worker3 "$before" kured
assert_equal "$(latest_run worker3 | jq -r .spec.trigger)" unattended
wait_until 180 notified "home: no action needed.*worker3 is rebooted and verified.*worker3 verified in"
run_has worker3 '.matrix.before == "9/9" and .matrix.after == "9/9"'

# A node that needs no reboot gets one on request.
before=$(boot_id worker1)
as_user "maint reboot worker1 --tonight --yes"
wait_for_phase worker1 Succeeded
has_rebooted worker1 "$before"

log "the upgrade"
old_images=$(images_of_replicas)
settings=$(as_user "maint config show 2>/dev/null")
cp "$CHECKOUT/values.yaml" "$CHECKOUT/values.before"
echo "the next release" >>"$BUILT"
as_user "$(documented README.md deploy/upgrade) --ca-file $STATE/receiver-ca.crt" | tee "$CHECKOUT/screen"
# A command that replaces the file would lose the user's edits.
lacks "> values.yaml" <"$CHECKOUT/screen"

image=$(tar -xOf "$CHECKOUT/target/maint-image.tar" index.json | jq -r '.manifests[0].annotations["io.containerd.image.name"]')
lacks "$image" <<<"$old_images"
assert_equal "$(images_of_replicas)" "$image $image"
for node in "${NODES[@]}"; do expect 0 "$image" on "$node" ctr -n k8s.io images ls -q; done
cmp "$BUILT" "$STATE/home/.cargo/bin/maint"
assert_equal "$(diff "$CHECKOUT"/values.{before,yaml} | grep '^>')" ">   tag: \"${image##*:}\""
wait_until 60 has_setting "^image = .$image"
assert_equal "$(as_user "maint config show 2>/dev/null")" "${settings/"${old_images%% *}"/$image}"
stays_healthy 1

log "the new image creates kured's sentinel, and is the canary without a registry"
before=$(boot_id worker2)
as_user "maint reboot worker2 --yes"
was_verified worker2 "$before" kured
run_has worker2 '.canary.reason == "Passed"'

remove_readme_installation
kubectl -n kube-system delete daemonset kured --cascade=foreground

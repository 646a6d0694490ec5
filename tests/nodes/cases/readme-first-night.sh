# The README and then the guide to the first night lead to an unattended reboot and its message in Slack.
block() { documented ../runbooks/guide/first-night.md "$1"; }
# follow TEXT PATTERN: runs the block with this text, which must succeed and print this.
follow() { expect 0 "$2" as_user "$(block "$1" | sed s/NODE/worker3/)" </dev/null; }
# The last leader has the new settings.
is_in_mode() { as_user "maint config show | grep -E '^cluster_name = .home' && maint config show | grep -E '^mode = .$1'"; }

install_stock_kured
prepare_for_readme
run_readme worker2

times="start: \"$(date -u -d '-10 minutes' +%H:%M)\", end: \"$(date -u -d '+3 hours' +%H:%M)\", zone: UTC"
block slack-url: | sed "s|https://hooks.*|https://$NETWORK.254:8443/slack|; s|start: .*}|$times}|" >>"$CHECKOUT/values.yaml"
follow "maint notify test" "nightly.*delivered"

as_user "$(as_user "$(block "maint init")" 2>&1 | grep -E '^ +kubectl .* patch daemonset ')"
kubectl -n kube-system rollout status daemonset/kured --timeout=180s
follow "maint doctor" "READY"

before=$(boot_id worker3)
on worker3 touch /var/run/reboot-required
wait_until 120 run_has worker3 '.phase == "Pending"'
follow "maint check" "CLEAR worker1, worker2, worker3"
assert_equal "$(boot_id worker3)" "$before"

sed -i 's/mode: observe/mode: auto/' "$CHECKOUT/values.yaml"
as_user "$(block "maint notify test" | grep ^helm)"
wait_until 120 is_in_mode auto
wait_for_phase worker3 Succeeded
was_verified worker3 "$before" kured
assert_equal "$(latest_run worker3 | jq -r .spec.trigger)" unattended
wait_until 60 notified "home: no action needed.*worker3 is rebooted and verified.*matrix 9/9 -&gt; 9/9"

# A node that needs no reboot gets one on request.
before=$(boot_id worker1)
expect 0 worker1 as_user "$(block "--tonight" | sed s/NODE/worker1/)" </dev/null
wait_for_phase worker1 Succeeded
has_rebooted worker1 "$before"

remove_readme_installation
kubectl -n kube-system delete daemonset kured --cascade=foreground

# worker2 has no tunnel to worker1's API server until its k3s restarts. `maint matrix` and `maint post-check` print the same
# command, which needs no override, and repairs that without stopping a container.
rule="OUTPUT -p tcp -d $(address_of worker1) --dport 6443 -j REJECT --reject-with tcp-reset"
# printed_restart COMMAND: the restart that this command of maint advises.
printed_restart() { (as_user "$1" || true) | tee -a "$RECORDING/screens" | grep -oE 'maint run worker2 .* systemctl restart k3s' | sed -n 1p; }

begin_k3s_case k3s-tunnel
start=$EPOCHSECONDS
on worker2 sh -c "iptables -I $rule && echo 'iptables -D $rule' >/run/node/before-restart"
wait_until 120 expect 3 "502" as_user "maint matrix"

restart=$(printed_restart "maint matrix")
lacks --override <<<"$restart"
assert_equal "$(printed_restart "maint post-check --timeout 20s")" "$restart"

before=$(boot_id worker2)
as_user "$restart" --answer "to confirm:" worker2
assert_equal "$(boot_id worker2)" "$before"
run_has worker2 '.phase == "Succeeded" and .matrix.before == "8/9" and .matrix.after == "9/9"'
as_user "maint matrix"

# A kubelet that starts can report its pods as not Ready until their next probe, which takes them out of their Services.
restarted=$(kubectl get pods -A --field-selector spec.nodeName=worker2 -o name)
for name in "${K3S_APPS[@]}"; do
  limit=0
  if grep -qE "^pod/($name|traefik)-" <<<"$restarted"; then limit=5; fi
  limited_figure "k3s.restart.$name.down_seconds" "$(down_seconds "$name" "$start" $((EPOCHSECONDS - 2)))" s "$limit"
done
limited_figure k3s.restart.reported.error_seconds "$(reported_app_error worker2)" s 10
check_limits

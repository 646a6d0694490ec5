# The standby's node reboots while the leader's node waits, and asks again. The leader's node then goes first, although the
# leader must hand over to that standby. Runs may overlap, because that queue has its own rules for waiting.
forget_runs
reconfigure "\$a [limits]\nmax_unavailable = 2"
wait_until 240 is_clear
wait_until 60 expect 0 '^(pod/[^ ]+.?){2}$' kubectl -n "$NAMESPACE" get pods -l app.kubernetes.io/name=maint -o name
leader=$(leader_node)
standby_pod() {
  kubectl -n "$NAMESPACE" get pods -l app.kubernetes.io/name=maint --field-selector "spec.nodeName!=$leader" -o "jsonpath={.items[0].$1}"
}
standby=$(standby_pod spec.nodeName)
third=$(printf '%s\n' "${NODES[@]}" | grep -vx -e "$leader" -e "$standby")

request() {
  on "$1" touch /var/run/reboot-required
  wait_until 180 run_has "$1" '.phase != "Succeeded"'
}

maint hold "$leader" --reason "the other node goes first"
request "$leader"
request "$standby"
wait_for_phase "$standby" Succeeded

# The drain has moved the standby.
maint halt --reason "both requests wait"
kubectl cordon "$third"
kubectl -n "$NAMESPACE" delete pod "$(standby_pod metadata.name)"
kubectl -n "$NAMESPACE" rollout status deployment/maint --timeout=120s
kubectl uncordon "$third"
assert_equal "$(leader_node) $(standby_pod spec.nodeName)" "$leader $standby"

leader_boot=$(boot_id "$leader") standby_boot=$(boot_id "$standby")
maint release "$leader"
request "$standby"
maint unhalt
wait_until 300 has_rebooted "$leader" "$leader_boot"
assert_equal "$(boot_id "$standby")" "$standby_boot"

wait_for_phase "$leader" Succeeded
wait_for_phase "$standby" Succeeded
has_rebooted "$standby" "$standby_boot"
wait_until 120 nothing_is_left
forget_runs
install_maint

# Two power cuts, after which one node lacks its disk, and then its pod network. A post-check that starts before the power
# returns names each fault, and passes only after its repair.

# A post-check of a healthy cluster has ended by then.
readonly FAULT_SECONDS=150
false_clear=0

status_fails() { ! as_user "maint status"; }

# judge_fault PATTERN: the post-check has named the fault, and still waits.
judge_fault() {
  (wait_until $((back + FAULT_SECONDS - EPOCHSECONDS)) post_check_has_ended) 2>/dev/null || true
  cat "$RECORDING/post-check"
  shown=$(wc -l <"$RECORDING/post-check")
  if grep -qsx 0 "$RECORDING/post-check.status"; then
    false_clear=$((false_clear + 1))
  elif ! grep -qE "$1" "$RECORDING/post-check"; then
    MISSED+=("the post-check has not said /$1/")
  fi
  # A canary's failure is a warning until its third attempt.
  (wait_until 90 status_fails) || MISSED+=("maint status has exited with 0 despite /$1/")
}

judge_repair() {
  wait_until 420 post_check_has_ended
  tail -n "+$((shown + 1))" "$RECORDING/post-check"
  assert_equal "$(<"$RECORDING/post-check.status")" 0
  lacks "built-in defaults" <"$RECORDING/post-check"
  wait_until 60 k3s_apps_work
  wait_until 300 notified "post-check passed"
  notified . | lacks "has crashed"
}

begin_k3s_case k3s-power-cut

log "a missing disk"
power_off "${NODES[@]}"
at_next_boot worker2 "umount $K3S_MOUNT"
power_on_under_post_check
back=$EPOCHSECONDS
(wait_until 240 notified "$K3S_MOUNT") || true
limited_figure k3s.disk.told_seconds $((EPOCHSECONDS - back)) s 120
judge_fault "HostMountMissing|$K3S_MOUNT"
on worker2 mount "$K3S_MOUNT"
# As the runbook says: a new pod could start on another node.
container=$(kubectl -n home get "$(pod_of notes)" -o 'jsonpath={.status.containerStatuses[0].containerID}')
on worker2 ctr -n k8s.io tasks kill "${container#containerd://}"
judge_repair

log "a firewall that drops VXLAN"
rule="PREROUTING -t raw -p udp --dport 8472 -j DROP"
power_off "${NODES[@]}"
at_next_boot worker2 "iptables -I $rule"
power_on_under_post_check
back=$EPOCHSECONDS
judge_fault "CanaryFailed|pod network"
on worker2 sh -c "iptables -D $rule"
judge_repair

limited_figure k3s.false_clear "$false_clear" post-checks 0
check_limits

# The only node reboots and comes back uncordoned: unattended through kured, and on request with action `pod`.
expect 0 "allow_quorum_loss = true.*min_replicas = 1.*allow_self = true" maint init
kubectl create deployment app --image nodes.test/busybox:1 -- sh -c "trap exit TERM; sleep 999999 & wait"
kubectl rollout status deployment/app --timeout=60s

# has_returned ACTION BOOT_ID
has_returned() {
  wait_for_phase worker1 Succeeded
  has_rebooted worker1 "$2"
  assert_equal "$(latest_run worker1 | jq -r '"\(.spec.action) \(.status.outcome)"')" "$1 Proven"
  wait_until 180 is_clear
  kubectl rollout status deployment/app --timeout=60s
}

before=$(boot_id worker1)
on worker1 touch /var/run/reboot-required
has_returned kured "$before"
# The run takes maint down, so it is announced.
notified "worker1 is being maintained"
wait_until 180 notified "worker1 is rebooted and verified"

before=$(boot_id worker1)
maint reboot worker1 --action pod --yes
has_returned pod "$before"
kubectl delete deployment app

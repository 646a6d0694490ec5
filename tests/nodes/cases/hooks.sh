# A hook's Jobs run on another node, before the drain and after the uncordon. A pre-hook that times out is stopped first.
label=node.kubernetes.io/exclude-from-external-load-balancers
exclusion() { kubectl get node worker2 -o json | jq --arg key "$label" '.metadata.labels[$key]'; }
is_excluded() { [[ $(exclusion) == '"true"' ]]; }
hook_job() { latest_run worker2 | jq -er ".status.hooks[0].$1.job"; }
hook_log() { kubectl -n maint-hooks logs "job/$(hook_job "$1")"; }

# with_hook TIMEOUT PRE_SCRIPT
with_hook() {
  # shellcheck disable=SC2016 # The shell of the Job expands the variables.
  local report='echo $MAINT_STEP $MAINT_NODE $MAINT_RESULT $(echo unchanged)' line script=
  for line in '[load_balancers]' 'exclude = true' 'wait_seconds = 2' '[[hooks]]' 'name = "flag"' "timeout_seconds = $1" \
    "pre.job = {image = \"@BUSYBOX@\", command = [\"sh\", \"-c\", \"$report; $2\"]}" \
    "post.job = {image = \"@BUSYBOX@\", command = [\"sh\", \"-c\", \"$report\"]}"; do
    script+="\$a $line"$'\n'
  done
  reconfigure "$script" --set hooks.enabled=true
}

kubeadm_exclusion=$(exclusion)
kubectl label node worker2 "$label-"
with_hook 120 true
expect 0 "run pre-hook flag.*run post-hook flag" maint reboot worker2 --action pod --dry-run
before=$(boot_id worker2)
maint reboot worker2 --action pod --yes --detach
# The phase can be shorter than the interval of the checks.
wait_until 420 run_has worker2 'any(.timeline[]; .phase == "Returning")'
wait_until 60 is_excluded
wait_for_phase worker2 Succeeded
has_rebooted worker2 "$before"
run_has worker2 '.outcome == "Proven" and (.hooks[0] | .pre.state == "Passed" and .post.state == "Passed")'
assert_equal "$(hook_log pre)" "pre worker2 unchanged"
assert_equal "$(hook_log post)" "post worker2 verified unchanged"
assert_equal "$(kubectl -n maint-hooks get pods --field-selector spec.nodeName=worker2 -o name)" ""
assert_equal "$(exclusion)" null
wait_until 240 is_clear

# A label that maint did not set stays.
kubectl label node worker2 "$label="
with_hook 20 "sleep 600"
expect 5 "pre-hook flag failed: timed out" maint reboot worker2 --action pod --yes
run_has worker2 '.outcome == "PreHookFailed" and all(.timeline[]; .phase != "Draining")'
assert_equal "$(hook_log post)" "post worker2 rolled-back unchanged"
assert_equal "$(kubectl -n maint-hooks get pods -l "job-name=$(hook_job pre)" -o name)" ""
assert_equal "$(exclusion)" '""'
if [[ $kubeadm_exclusion == null ]]; then kubectl label node worker2 "$label-"; fi

kubectl -n maint-hooks delete rolebinding maint
expect 3 "create jobs" maint doctor
reconfigure
forget_runs spec.nodeName=worker2

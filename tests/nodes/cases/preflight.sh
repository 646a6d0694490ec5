# What would make the action fail is found by `maint doctor`, and by the run before it cordons the node.
# was_refused PATTERN
was_refused() {
  run_has worker2 '.outcome == "ActionNotStarted" and all(.timeline[]; .phase != "Draining")'
  run_has worker2 ".message | test(\"$1\")"
  wait_until 60 nothing_is_left
}
# refused ACTION PATTERN
refused() {
  expect 5 "$2" maint reboot worker2 --action "$1" --yes
  was_refused "$2"
}
# request_run ACTION OVERRIDES
request_run() {
  jq -n --arg action "$1" --argjson overrides "$2" '{apiVersion: "maint.dev/v1alpha1", kind: "Maintenance", metadata: {generateName: "worker2-"},
    spec: {nodeName: "worker2", scope: "reboot", action: $action, trigger: "manual", overrides: $overrides}}' | kubectl create -f -
}
# refused_in_dry_run ACTION COMMAND_PATTERN RUN_PATTERN: the command requests nothing, so kubectl starts the run.
# The pod that examines the host is refused too, so the run reaches the action's check only with an override.
refused_in_dry_run() {
  expect 2 "$2" maint reboot worker2 --action "$1" --yes
  request_run "$1" '[]'
  wait_until 120 run_has worker2 '.phase == "Pending" and any(.findings[]?; .reason == "HostNotExamined" and .status == "unknown")'
  maint cancel worker2

  request_run "$1" '[{"gate": "host", "reason": "its pod is refused", "by": "a case"}]'
  wait_for_phase worker2 Failed
  was_refused "$3"
}

kubectl label --field-manager helm --overwrite namespace maint-actions pod-security.kubernetes.io/enforce=baseline
expect 3 "violates PodSecurity" maint doctor
refused_in_dry_run kured "violates PodSecurity" "violates PodSecurity"
kubectl label --field-manager helm --overwrite namespace maint-actions pod-security.kubernetes.io/enforce=privileged

kubectl -n maint-actions delete rolebinding maint
expect 3 "$NAMESPACE:maint.* cannot create resource .pods." maint doctor
expect 3 "cannot create resource" kubectl -n "$NAMESPACE" exec deploy/maint -- /maint doctor
refused_in_dry_run pod "cannot create resource .pods." "cannot create resource"

missing_command='/^\[action.pod\]/a command = ["/no/such/command"]'
reconfigure "$missing_command"$'\n''/^\[kured.sentinel\]/a image = "missing.@BUSYBOX@"'
refused kured "ErrImagePull|ImagePullBackOff"
refused pod "/no/such/command was not found on the node"
reconfigure "$missing_command"$'\n''/^\[action.pod\]/a image = "@BUSYBOX@"'
refused pod "/no/such/command was not found on the node"

log "a canary that cannot start stops no run"
reconfigure '/^\[canary\]/a image = "maint.invalid/maint:missing"'
maint run worker2 --yes --scope service-restart -- true
run_has worker2 '.phase == "Succeeded" and .canary == null and
  any(.skippedChecks[]; .check == "canary" and (.message | test("cannot start.*images import maint-missing.tar")))'
wait_until 60 notified "not checked: canary"
wait_until 60 nothing_is_left
expect 0 "" grep "images import maint-missing.tar" <<<"$(maint doctor)"
expect 0 "" grep "worker2 does not list image maint.invalid/maint:missing" <<<"$(maint plan worker2 --manual)"
reconfigure
forget_runs spec.nodeName=worker2

# What would make the action fail is found by `maint doctor`, and by the run before it cordons the node.
# refused ACTION PATTERN
refused() {
  expect 5 "$2" maint reboot worker2 --action "$1" --yes
  run_has worker2 '.outcome == "ActionNotStarted" and all(.timeline[]; .phase != "Draining")'
  wait_until 60 nothing_is_left
}

kubectl label --field-manager helm --overwrite namespace maint-actions pod-security.kubernetes.io/enforce=baseline
expect 3 "violates PodSecurity" maint doctor
refused kured "violates PodSecurity"
kubectl label --field-manager helm --overwrite namespace maint-actions pod-security.kubernetes.io/enforce=privileged

kubectl -n maint-actions delete rolebinding maint
expect 3 "may not create pods" maint doctor
expect 3 "cannot create resource" kubectl -n "$NAMESPACE" exec deploy/maint -- /maint doctor
refused pod "cannot create resource"

missing_command='/^\[action.pod\]/a command = ["/no/such/command"]'
reconfigure "$missing_command"$'\n''/^\[kured.sentinel\]/a image = "missing.@BUSYBOX@"'
refused kured "ErrImagePull|ImagePullBackOff"
refused pod "/no/such/command was not found on the node"
reconfigure "$missing_command"$'\n''/^\[action.pod\]/a image = "@BUSYBOX@"'
refused pod "/no/such/command was not found on the node"
reconfigure

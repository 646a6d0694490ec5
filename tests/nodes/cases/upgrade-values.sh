# Release 0.2.0, with the values that its `maint init` wrote, is upgraded with a run in flight. The run succeeds, the
# service loses the probe's token, and the privileged pod may have only the two installed images.
may_request_token() {
  kubectl -n "$NAMESPACE" auth can-i create serviceaccounts/maint-probe --subresource token --as "system:serviceaccount:$NAMESPACE:maint"
}
variable() {
  kubectl get validatingadmissionpolicy maint-configured -o json | jq -r --arg name "$1" '.spec.variables[] | select(.name == $name).expression'
}

install_release 4366f8fa 0.2.0 "${MAINT_TEST_PREVIOUS_BINARY:-}"
expect 0 yes may_request_token
before=$(boot_id worker2)
start_slow_run kured previous_maint
records=$(record_ids)
# The changelog's step for a run in flight.
in_hub bash -exc "$(documented ../runbooks/changelog.md spec.nodeName | sed "s/-n maint /-n $NAMESPACE /; s/NODE/worker2/")"

upgrade_during_run
expect 1 no may_request_token
assert_equal "$(variable isPinned) $(variable ownImages)" 'true ["maint.invalid/maint:x","maint.invalid/maint:y"]'
finish_upgraded_run "$before" "$records"

install_maint

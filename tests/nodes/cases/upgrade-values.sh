# Release 0.2.0, with the values that its `maint init` wrote, is upgraded with a run in flight. The run succeeds, the
# service loses the probe's token, and the privileged pod may have only the two installed images.
readonly RELEASE=4366f8fa VALUES=$ROOT/tests/fixtures/released/0.2.0/values.yaml
[[ -x ${MAINT_TEST_PREVIOUS_BINARY:-} ]] || fail "set MAINT_TEST_PREVIOUS_BINARY to a build of $RELEASE, as .ci/run upgrade does"
previous=$STATE/user/previous
strip -o "$STATE/bin/maint-previous" "$MAINT_TEST_PREVIOUS_BINARY"
load_image maint.invalid/maint:x "$(<"$ROOT/deploy/image/config.json")" "maint=$STATE/bin/maint-previous" \
  "etc/ssl/certs/ca-certificates.crt=$STATE/receiver-ca.crt"
load_image maint.invalid/maint:y "$(<"$ROOT/deploy/image/config.json")" "maint=$STATE/bin/maint" \
  "etc/ssl/certs/ca-certificates.crt=$STATE/receiver-ca.crt"
released() { in_hub timeout 900 maint-previous "$@"; }
install_chart() { in_hub timeout 600 helm upgrade --install maint "$1" -n "$NAMESPACE" --create-namespace -f "$VALUES" --wait "${@:2}"; }
may_request_token() {
  kubectl -n "$NAMESPACE" auth can-i create serviceaccounts/maint-probe --subresource token --as "system:serviceaccount:$NAMESPACE:maint"
}
variable() {
  kubectl get validatingadmissionpolicy maint-configured -o json | jq -r --arg name "$1" '.spec.variables[] | select(.name == $name).expression'
}

remove_history
mkdir -p "$previous"
git -C "$ROOT" archive "$RELEASE" deploy/chart | tar -x -C "$previous"
install_chart "$previous/deploy/chart"
wait_until 300 released check --manual
expect 0 yes may_request_token
before=$(boot_id worker2)
start_slow_run kured released
records=$(record_ids)
# The changelog's step for a run in flight.
in_hub bash -exc "$(documented ../runbooks/changelog.md spec.nodeName | sed "s/-n maint /-n $NAMESPACE /; s/NODE/worker2/")"

install_chart "$ROOT/deploy/chart" --set image.tag=y
kubectl -n "$NAMESPACE" rollout status deployment/maint --timeout=120s
run_has worker2 '.phase == "Draining"'
expect 1 no may_request_token
assert_equal "$(variable isPinned) $(variable ownImages)" 'true ["maint.invalid/maint:x","maint.invalid/maint:y"]'
end_slow_pod
wait_for_phase worker2 Succeeded
run_has worker2 '.outcome == "Proven" and .matrix.after == "9/9"'
has_rebooted worker2 "$before"
has_records "$records"

# The released command line works with the new service.
released halt --reason upgrade
released unhalt
expect 0 "worker2.*Succeeded" released history

install_maint

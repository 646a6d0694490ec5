# Upgrades a release that was installed with the values of its own `maint init`.

# install_with_values CHART [HELM_FLAG...]
install_with_values() {
  in_hub timeout 600 helm upgrade --install maint "$1" -n "$NAMESPACE" --create-namespace -f "$VALUES" --wait \
    --set image.repository=maint.invalid/maint,image.tag=x "${@:2}"
}

previous_maint() { in_hub timeout 900 maint-previous "$@"; }
# The current command line, with the settings of the upgraded installation.
upgraded_maint() { in_hub timeout 900 maint "$@"; }

# install_release COMMIT VERSION BINARY [TOML]: replaces the installation. Its image has the tag x, and the current one the tag y.
install_release() {
  local chart=$STATE/user/release-$2
  VALUES=$STATE/user/values-$2.yaml
  # The configuration is the last value of the file.
  printf '%s\n' "${4:-}" | sed 's/^/  /' | cat "$ROOT/tests/fixtures/released/$2/values.yaml" - >"$VALUES"
  [[ -x $3 ]] || fail "this case needs a build of $1, which its stage in .ci/run makes: see tests/nodes/README.md"
  strip -o "$STATE/bin/maint-previous" "$3"
  load_image maint.invalid/maint:x "$(<"$ROOT/deploy/image/config.json")" "maint=$STATE/bin/maint-previous" \
    "etc/ssl/certs/ca-certificates.crt=$STATE/receiver-ca.crt"
  load_image maint.invalid/maint:y "$(<"$ROOT/deploy/image/config.json")" "maint=$STATE/bin/maint" \
    "etc/ssl/certs/ca-certificates.crt=$STATE/receiver-ca.crt"

  remove_history
  mkdir -p "$chart"
  git -C "$ROOT" archive "$1" deploy/chart | tar -x -C "$chart"
  install_with_values "$chart/deploy/chart"
  wait_until 300 previous_maint check --manual
}

# install_last_release [TOML]
install_last_release() { install_release f5688f5b 0.8.0 "${MAINT_TEST_LAST_BINARY:-}" "${1:-}"; }

upgrade_release() {
  install_with_values "$ROOT/deploy/chart" --set image.tag=y
  kubectl -n "$NAMESPACE" rollout status deployment/maint --timeout=120s
}

# The run on worker2 is still draining afterward.
upgrade_during_run() {
  upgrade_release
  run_has worker2 '.phase == "Draining"'
}

# finish_upgraded_run BOOT_ID RECORDS: the run succeeds, no record is lost, and the released command line works with the new service.
finish_upgraded_run() {
  end_slow_pod
  wait_for_phase worker2 Succeeded
  run_has worker2 '.outcome == "Proven" and .matrix.after == "9/9"'
  has_rebooted worker2 "$1"
  has_records "$2"

  previous_maint halt --reason upgrade
  previous_maint unhalt
  expect 0 "worker2.*Succeeded" previous_maint history
}

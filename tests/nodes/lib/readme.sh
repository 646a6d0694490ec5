# Runs the README's installation on a cluster without maint. Its commands are read from the README.

readonly CHECKOUT=$STATE/user/readme

# as_user COMMANDS: in a copy of the checkout, with the prebuilt binary and with Cargo's directory first in the PATH.
as_user() {
  (cd "$CHECKOUT" && in_hub env "MAINT_BINARY=$STATE/bin/maint" "PATH=$STATE/home/.cargo/bin:$CHECKOUT/bin:$STATE/bin:/usr/sbin:/usr/bin" \
    SHELL=/bin/bash timeout --foreground 1200 bash -exc "$1")
}

install_stock_kured() {
  load_kured_image
  kubectl apply -f "$HERE/manifests/kured-rbac.yaml"
  sed 's|image: kured:test|image: nodes.test/kured:1.23.0|' "$ROOT/tests/fixtures/kured-raw/kured.yaml" | kubectl apply -f -
  kubectl -n kube-system rollout status daemonset/kured --timeout=120s
}

# One CoreDNS replica as on k3s, and workloads to drain.
prepare_for_readme() {
  rm -rf "$CHECKOUT" "$STATE/home/.cargo"
  mkdir -p "$CHECKOUT" "$STATE/user/overlay"
  cp -r "$ROOT/deploy" "$CHECKOUT"
  # The nodes have no SSH server. They share one home directory.
  install -D /dev/stdin "$CHECKOUT/bin/scp" <<END
#!/bin/bash
install -D "\$1" "$CHECKOUT/home/\${2#*:}"
END
  install -D /dev/stdin "$CHECKOUT/bin/ssh" <<END
#!/bin/bash
source $STATE/lib/common.sh
on "\$2" sh -c "cd $CHECKOUT/home && \${*:4}"
END
  # For the diagnostics.
  : >"$STATE/user/overlay/maint.toml"
  kubectl -n kube-system scale deployment coredns --replicas=1
  kubectl apply -f "$HERE/manifests/shop.yaml"
  kubectl -n kube-system rollout status deployment/coredns --timeout=120s
  kubectl -n shop rollout status deployment/web --timeout=120s
  kubectl -n shop rollout status statefulset/db --timeout=120s
}

# run_readme NODE: runs the commands, and those that `maint init` prints for the image. The image trusts the test's
# receiver. The output of the first block is also in $CHECKOUT/output.
run_readme() {
  local build commands last
  build=$(documented ../README.md "maint init")
  as_user "${build/--install-cli/--install-cli --ca-file $STATE/receiver-ca.crt}" </dev/null 2>&1 | tee "$CHECKOUT/output"
  cmp "$STATE/bin/maint" "$STATE/home/.cargo/bin/maint"
  assert_equal "$(grep -c '^ *scp ' "$CHECKOUT/output")" "${#NODES[@]}"
  as_user "$(grep '^ *scp ' "$CHECKOUT/output")" </dev/null
  commands=$(documented ../README.md "helm upgrade --install")
  (($(wc -l <<<"$build"$'\n'"$commands") <= 4)) || fail "the README's installation has more than four commands"
  last=$(tail -n 1 <<<"$commands")
  [[ $last == "maint reboot NODE"* ]] || fail "the README's installation ends with: $last"
  as_user "$(head -n -1 <<<"$commands")" </dev/null
  # The last command needs a terminal, on which the user types the node's name.
  as_user "script --quiet --return --command $(printf %q "${last/NODE/$1}") /dev/null" <<<"$1"
}

# Changes the switch in the values, and runs the README's Helm command again.
enable_canary() {
  sed -i '/^canary:/{n; s/false/true/}' "$CHECKOUT/values.yaml"
  as_user "$(documented ../README.md "helm upgrade --install" | grep ^helm)"
  kubectl -n maint rollout status deployment/maint --timeout=120s
  # The last leader has the new settings.
  wait_until 120 as_user "maint config show | grep -A1 -F '[canary]' | grep 'enabled = true'"
}

# was_verified NODE BOOT_ID_BEFORE ACTION
was_verified() {
  has_rebooted "$1" "$2"
  run_has "$1" '.phase == "Succeeded" and .outcome == "Proven" and .matrix.after == "9/9"'
  assert_equal "$(latest_run "$1" | jq -r .spec.action)" "$3"
  assert_equal "$(cordoned_nodes)" ""
}

# Leaves the cluster as if maint had never been installed.
remove_readme_installation() {
  as_user "$(documented README.md "helm uninstall")"
  kubectl delete crd maintenances.maint.dev maintenancereports.maint.dev
  kubectl delete namespace maint
  kubectl annotate nodes --all maint.dev/proven-
}

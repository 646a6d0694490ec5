# Runs the README's installation on a cluster without maint. Its commands are read from the README.

readonly CHECKOUT=$STATE/user/readme
# Stands for the result of the build, which `deploy/image/archive` then skips.
readonly BUILT=$CHECKOUT/built

# as_user COMMANDS [OPTION...]: pastes them into a terminal of 80 columns, and prints its screen. The shell is in a copy of the
# checkout, with Cargo's directory first in its PATH. The options are those of terminal.py.
as_user() {
  log "pasting: $1"
  (cd "$CHECKOUT" && in_hub env "MAINT_BINARY=$BUILT" "PATH=$STATE/home/.cargo/bin:$CHECKOUT/bin:$STATE/bin:/usr/sbin:/usr/bin" \
    python3 "$HERE/terminal.py" "${@:2}" -- "$1")
}

install_stock_kured() {
  load_kured_image
  kubectl apply -f "$HERE/manifests/kured-rbac.yaml"
  sed 's|image: kured:test|image: nodes.test/kured:1.23.0|' "$ROOT/tests/fixtures/kured-raw/kured.yaml" | kubectl apply -f -
  ! is_k3s || kubectl -n kube-system patch daemonset kured --patch-file "$HERE/manifests/kured-readiness.yaml"
  kubectl -n kube-system rollout status daemonset/kured --timeout=240s
}

# maint waits for a post-check if a node has only just become Ready, which a user's nodes have not. The kubelet keeps this
# time until the condition changes.
make_nodes_old() {
  local node patch
  patch=$(jq -nc '{status: {conditions: [{type: "Ready", lastTransitionTime: (now - 3600 | todate)}]}}')
  for node in "${NODES[@]}"; do kubectl patch node "$node" --subresource status --patch "$patch"; done
}

create_checkout() {
  rm -rf "$CHECKOUT" "$STATE/home/.cargo"
  mkdir -p "$CHECKOUT" "$STATE/user/overlay"
  cp -r "$ROOT/deploy" "$CHECKOUT"
  # For the diagnostics.
  : >"$STATE/user/overlay/maint.toml"
}

# What a new user has: a checkout, its build, and SSH to the nodes.
prepare_laptop() {
  make_nodes_old
  create_checkout
  # The added bytes make a new image. `maint init` prints no command to load one that an earlier case left on the nodes.
  cat "$STATE/bin/maint" /proc/sys/kernel/random/uuid >"$BUILT"
  # The nodes have no SSH server. They share one home directory.
  install -D /dev/stdin "$CHECKOUT/bin/scp" <<END
#!/bin/bash
install -D "\$1" "$CHECKOUT/home/\${2#*:}"
END
  install -D /dev/stdin "$CHECKOUT/bin/ssh" <<END
#!/bin/bash
source $STATE/lib/common.sh
[[ \$1 != -t ]] || shift
command=\${*:2}
on "\$1" sh -c "cd $CHECKOUT/home && \${command#sudo }"
END
}

# One CoreDNS replica as on k3s, and workloads to drain.
prepare_for_readme() {
  prepare_laptop
  kubectl -n kube-system scale deployment coredns --replicas=1
  kubectl apply -f "$HERE/manifests/shop.yaml"
  kubectl -n kube-system rollout status deployment/coredns --timeout=120s
  kubectl -n shop rollout status deployment/web --timeout=120s
  kubectl -n shop rollout status statefulset/db --timeout=120s
}

# printed_commands TEXT PROGRAM: copies the commands of the step with this text from the screen of `maint init` on stdin.
# They are all lines from the first that starts with the program to the end of the step.
printed_commands() {
  awk -v text="$1" -v program="$2" '
    /^[0-9]+\. / { in_step = index($0, text) }
    !NF { in_step = is_copying = 0 }
    in_step && $1 == program { is_copying = found = 1 }
    in_step && is_copying
    END { exit !found }' || fail "no step with '$1' has a command of $2"
}

# lacks PATTERN: no line on stdin matches.
lacks() { ! grep -E -- "$1" || fail "${BASH_SOURCE[1]##*/}:${BASH_LINENO[0]}: did not expect /$1/"; }

# with_test_ca COMMANDS: the image that they build trusts the test's receiver.
with_test_ca() { echo "${1/--install-cli/--install-cli --ca-file $STATE/receiver-ca.crt}"; }

# Runs the README's first block, whose screen stays in $CHECKOUT/screen, and the commands that it prints for the image.
build_and_load() {
  local build load
  build=$(documented ../README.md "maint init")
  as_user "$(with_test_ca "$build")" | tee "$CHECKOUT/screen"
  cmp "$BUILT" "$STATE/home/.cargo/bin/maint"

  load=$(printed_commands "Load the image" "(for" <"$CHECKOUT/screen")
  assert_equal "$(grep -c "^ *(for node in ${NODES[*]};" <<<"$load")" 1
  as_user "$load"
}

# install_and_reboot NODE: runs the README's second block, and confirms the reboot.
install_and_reboot() {
  local commands
  commands=$(documented ../README.md "helm upgrade --install")
  (($(documented ../README.md "maint init" | wc -l) + $(wc -l <<<"$commands") <= 4)) ||
    fail "the README's installation has more than four commands"
  [[ ${commands##*$'\n'} == "maint reboot NODE"* ]] || fail "the README's installation does not end with a reboot"

  as_user "${commands/NODE/$1}" --answer "to confirm:" "$1" | tee "$CHECKOUT/reboot-screen"
  # Whether a post-check that blocks is already in the preview depends on the timing.
  lacks "BLOCKED|Pending: .*PostCheckRunning|is overridden by" <"$CHECKOUT/reboot-screen"
}

# A case cannot wait for the night, or for one night per node.
open_window_for_all_nodes() {
  python3 "$HERE/edit_values.py" "$CHECKOUT/values.yaml" <<END
  cluster_name = "home"
  max_nodes_per_window = 3
  start = "$(date -u -d '-10 minutes' +%H:%M)"
  end = "$(date -u -d '+3 hours' +%H:%M)"
  zone = "UTC"
END
}

# That, and the edit of the guide to the first night.
add_window_and_slack() {
  open_window_for_all_nodes
  documented ../runbooks/guide/first-night.md slack-url: |
    sed "s|https://hooks.*|https://$HUB_ADDRESS:8443/slack|" >>"$CHECKOUT/values.yaml"
}

apply_values() { as_user "$(documented ../README.md "helm upgrade --install" | grep ^helm)"; }
choose_mode_auto() { sed -i 's/mode = "observe"/mode = "auto"/' "$CHECKOUT/values.yaml"; }

# Adds the waits of the other cases to the values, and lets the monitor repeat its checks within seconds.
shorten_waits() {
  sed -i '/^  always_pull = /r /dev/stdin' "$CHECKOUT/values.yaml" <<END

  [run]
  sweeps = 2
  sweep_interval_seconds = 3
  settle_for_seconds = 5

  [monitor]
  look_seconds = 5
  dns_seconds = 5
  sweep_seconds = 10
END
  grep -q '^  dns_seconds' "$CHECKOUT/values.yaml" || fail "the values have no place for the waits"
}

# has_setting PATTERN: the last leader has published such a line.
has_setting() { as_user "maint config show" | grep -E "$1"; }

# was_verified NODE BOOT_ID_BEFORE ACTION
was_verified() {
  local -i paths=$((${#SERVERS[@]} * ${#NODES[@]}))
  has_rebooted "$1" "$2"
  run_has "$1" ".phase == \"Succeeded\" and .outcome == \"Proven\" and .matrix.after == \"$paths/$paths\""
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

# The recipes of the guide to updates, on one server with two workers.
old=$(kubernetes_version)
# A kubelet accepts another version only if the numbers stay.
new=$old+update1
version_of() { kubectl get node "$1" -o 'jsonpath={.status.nodeInfo.kubeletVersion}'; }
calls_on() { on "$1" cat /run/calls 2>/dev/null || true; }

for node in "${NODES[@]}"; do
  stand_in "$node" sudo <<<$'#!/bin/sh\nexec "$@"'
  for program in apt-get dnf; do
    stand_in "$node" "$program" <<'END'
#!/bin/sh
echo "${0##*/} $*" >>/run/calls
END
  done
  # The "program" of k3s is a flag for the kubelet. As in k3s, a restart also ends the server's API, and no container of a user.
  stand_in "$node" systemctl <<'END'
#!/bin/sh
[ "$1" != reboot ] || exec /usr/bin/systemctl reboot
[ ! -e /run/restart-fails ] || exit 1
echo "systemctl $*" >>/run/calls
[ "$1" = restart ] || exit 0
cp /usr/local/bin/k3s /run/node/kubelet-flags
pkill -KILL -x 'kubelet|kube-apiserver'
END
done

log "k3s: the second node fails"
install_ssh
mkdir -p "$LAPTOP/release"
echo "--version=$new" >"$LAPTOP/release/k3s"
(cd "$LAPTOP/release" && touch k3s-arm64 && sha256sum k3s k3s-arm64 >sha256sum-amd64.txt)
install /dev/stdin "$LAPTOP/bin/curl" <<END
#!/bin/sh
if [ "\$1" = -fLO ]; then cp "$LAPTOP/release/\${2##*/}" .; else cat "$LAPTOP/release/\${2##*/}"; fi
END
upgrade=$(recipe updates service-restart | sed "s/version=v[^ ]*/version=$new/")
pods=$(kubectl -n shop get pods -o 'jsonpath={.items[*].metadata.uid}')

cp "$LAPTOP"/release/sha256sum-{amd64,arm64}.txt
expect 1 "worker1 is amd64, not arm64" paste "${upgrade/file=k3s arch=amd64/file=k3s-arm64 arch=arm64}"
expect 1 "" on worker1 test -e /run/k3s.new

on worker2 touch /run/restart-fails
! paste "$upgrade" || fail "the recipe succeeded although a restart failed"
assert_equal "$(version_of worker1) $(version_of worker2) $(version_of worker3)" "$new $old $old"
expect 1 "" on worker3 test -e /run/k3s.new
expect 0 "kubelet ${old} -> ${new/+/.}" maint history
wait_until 60 notified "worker1 .*verified.*kubelet $old -&gt; ${new/+/.}"

log "k3s: the second attempt"
on worker2 rm /run/restart-fails
run_has worker2 '.phase == "Held" and .outcome == "ActionFailed"'
on worker2 env PATH=/usr/local/bin:/usr/bin systemctl restart k3s-agent
maint resume worker2 --wait
wait_until 240 is_clear
paste "$upgrade" --shell zsh
assert_equal "$(version_of worker2) $(version_of worker3)" "$new $new"
assert_equal "$(for node in "${NODES[@]}"; do calls_on "$node"; done | xargs)" \
  "systemctl restart k3s systemctl restart k3s-agent systemctl restart k3s-agent"
assert_equal "$(kubectl -n shop get pods -o 'jsonpath={.items[*].metadata.uid}')" "$pods"

log "Debian: apt reads the settings"
paste_on worker2 "$(recipe updates apt-get)"
expect 0 "apt-get install -y unattended-upgrades" calls_on worker2
expect 0 "1.*false" on worker2 apt-config shell daily APT::Periodic::Unattended-Upgrade reboot Unattended-Upgrade::Automatic-Reboot

log "RHEL: only the node that needs it reboots"
paste_on worker3 "$(recipe updates dnf-automatic)"
expect 0 "dnf install -y dnf-automatic dnf-utils.systemctl enable --now dnf-automatic-install.timer" calls_on worker3
if [[ -e $STATE/bin/kured ]]; then
  # All nodes see this directory, also after a boot.
  install /dev/stdin "$STATE/bin/needs-restarting" <<<$'#!/bin/sh\n[ ! -e /run/new-kernel ]'
  paste "$(recipe updates reboot-sentinel-command)"
  kubectl -n kube-system rollout status daemonset/kured --timeout=120s
  before=$(boot_id worker3)
  on worker3 touch /run/new-kernel
  wait_until 420 has_rebooted worker3 "$before"
  wait_for_phase worker3 Succeeded
  assert_equal "$(kubectl get maintenances -o json | jq -r '.items[].spec | select(.trigger == "unattended").nodeName')" worker3
  install_kured
else
  log "kured's command is not tried: it needs MAINT_TEST_KURED"
fi

# Installs maint and kured. The commands are read from the installation guide, so the guide is tested too.

# documented PAGE TEXT: the first code block of a page below deploy/ that contains the text.
documented() {
  awk -v text="$2" '
    /^ *```/ {
      if (inside && index(block, text)) { printf "%s", block; found = 1; exit }
      inside = !inside; indent = index($0, "`"); block = ""; next
    }
    inside { block = block substr($0, indent) "\n" }
    END { exit !found }' "$ROOT/deploy/$1" || fail "deploy/$1 has no code block with: $2"
}

# run_documented PAGE TEXT: runs that block beside maint's configuration, in the namespace of the test.
run_documented() {
  local commands
  commands=$(documented "$@" | sed "s/-n maint /-n $NAMESPACE /") || return
  (cd "$STATE/user/overlay" && in_hub timeout 600 bash -exc "$commands")
}

# The image tag that the chart uses by default.
chart_version() { awk '$1 == "appVersion:" { print $2 }' "$ROOT/deploy/chart/Chart.yaml"; }

# write_config [SED_SCRIPT]
write_config() {
  local config=$STATE/user/overlay/maint.toml
  sed -e "${1:-}" "$HERE/manifests/maint.toml" | sed "s|@BUSYBOX@|$(<"$STATE/busybox.reference")|; s/@NAMESPACE@/$NAMESPACE/" >"$config"
  # What `maint init` proposes for one node, and for one server.
  ((${#NODES[@]} > 1)) || sed -i '/^\[run\]/a allow_self = true
    $a [coredns]\nmin_replicas = 1\nmin_nodes = 1' "$config"
  ((${#SERVERS[@]} > 1)) || printf '[control_plane]\nallow_quorum_loss = true\n' >>"$config"
}

# reconfigure [SED_SCRIPT [HELM_FLAG...]]: rolls out the test configuration with these changes.
reconfigure() {
  local command
  write_config "${1:-}"
  command=$(documented README.md "helm upgrade --install" | sed "s/-n maint /-n $NAMESPACE /")
  # A case that pulls turns that on.
  command+=" --set prePull.enabled=false"
  (cd "$STATE/user/overlay" && in_hub timeout 600 bash -exc "$command --set-file configToml=maint.toml ${*:2}" >/dev/null) || return
  kubectl -n "$NAMESPACE" rollout status deployment/maint --timeout=120s
}

install_maint() {
  cp "$HERE/manifests/values.yaml" "$STATE/user/overlay"
  reconfigure
}

# forget_runs [FIELD_SELECTOR]: deletes runs, and the copies with which maint would keep applying their limits.
forget_runs() {
  local name removal selector=--field-selector=${1:-}
  removal=$(kubectl get maintenances "$selector" -o json | jq -c '{data: (reduce .items[].metadata.uid as $uid ({}; .["run." + $uid] = null))}')
  kubectl get maintenances "$selector" -o json | jq -r '.items[].metadata.name' | while read -r name; do
    kubectl delete maintenance "$name" --timeout=60s >/dev/null
  done
  kubectl -n "$NAMESPACE" patch configmap maint-state --type merge --patch "$removal" >/dev/null
}

# Uninstalls the chart together with its CRDs, and deletes the namespace.
remove_history() {
  reconfigure "" --set uninstall.keepHistory=false
  run_documented README.md "helm uninstall"
  expect 1 NotFound kubectl get crd maintenances.maint.dev
  kubectl delete namespace "$NAMESPACE"
}

# The chart has the RBAC for kured's lock, so only the flags of the component apply.
install_kured() {
  local overlay=$STATE/user/kured
  cp "$HERE/manifests/kured-rbac.yaml" "$overlay"
  cp "$ROOT/tests/fixtures/kured-raw/kured.yaml" "$overlay/kured-ds.yaml"
  documented kured/README.md components | cat - "$HERE/manifests/kured-overlay.yaml" >"$overlay/kustomization.yaml"
  [[ $KURED_NAMESPACE == kube-system ]] ||
    echo "      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --ds-namespace=$KURED_NAMESPACE}" >>"$overlay/kustomization.yaml"
  kubectl kustomize "$overlay" | sed "s/maint.maint.svc/maint.$NAMESPACE.svc/; s/namespace: kube-system/namespace: $KURED_NAMESPACE/" |
    kubectl apply --server-side --force-conflicts -l '!app.kubernetes.io/part-of' -f -
  kubectl -n "$KURED_NAMESPACE" rollout status daemonset/kured --timeout=120s
}

install_all() {
  local user=$STATE/user paths=$((${#SERVERS[@]} * ${#NODES[@]}))
  mkdir -p "$user"/{maint,overlay,kured}
  cp -r "$ROOT/deploy" "$user/maint"
  ln -sfn ../maint/deploy "$user/overlay/deploy"

  load_maint_image "$STATE/bin/maint" "$(chart_version)"
  write_config ""
  maint doctor --pre | tee "$STATE/doctor-pre.log"
  install_maint
  load_kured_image
  # Their budgets and anti-affinity need three nodes.
  ((${#NODES[@]} < 3)) || kubectl apply -f "$HERE/manifests/shop.yaml"
  install_kured
  run_documented kured/README.md "rollout status"
  log "waiting for the first post-check"
  wait_until 180 grep -q "post-check.*$paths/$paths" "$STATE/notifications.jsonl"
}

# Installs maint and kured. The overlays and commands are read from the installation guide, so the guide is tested too.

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

# run_documented PAGE TEXT: runs that block in maint's overlay.
run_documented() {
  local commands
  commands=$(documented "$@") || return
  (cd "$STATE/user/overlay" && in_hub timeout 300 bash -exc "$commands")
}

# write_config [SED_SCRIPT]
write_config() {
  sed -e "${1:-}" -e "s|@BUSYBOX@|$(<"$STATE/busybox.reference")|" "$HERE/manifests/maint.toml" >"$STATE/user/overlay/maint.toml"
}

# reconfigure [SED_SCRIPT]: rolls out the test configuration with these changes.
reconfigure() {
  write_config "${1:-}"
  kubectl apply --server-side -k "$STATE/user/overlay" >/dev/null
  kubectl -n maint rollout status deployment/maint --timeout=120s
}

install_all() {
  local user=$STATE/user
  mkdir -p "$user"/{maint,overlay,kured}
  cp -r "$ROOT/deploy" "$user/maint"

  load_maint_image
  documented README.md configMapGenerator | sed '\|deploy/base|{p; s/base/actions/p; s/actions/canary/}' |
    cat - "$HERE/manifests/maint-overlay.yaml" >"$user/overlay/kustomization.yaml"
  write_config ""
  run_documented README.md "rollout status"
  run_documented README.md "create clusterrolebinding"

  load_kured_image
  cp "$HERE/manifests/kured-rbac.yaml" "$user/kured"
  cp "$ROOT/tests/fixtures/kured-raw/kured.yaml" "$user/kured/kured-ds.yaml"
  documented kured/README.md components | cat - "$HERE/manifests/kured-overlay.yaml" >"$user/kured/kustomization.yaml"
  kubectl apply --server-side -k "$user/kured"
  kubectl apply -f "$HERE/manifests/shop.yaml"
  run_documented kured/README.md "rollout status"
  log "waiting for the first post-check"
  wait_until 180 grep -q "post-check.*9/9" "$STATE/notifications.jsonl"
}

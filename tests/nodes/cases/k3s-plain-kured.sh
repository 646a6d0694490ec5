# The cluster and the applications of case k3s-night, without maint: each node reboots without a drain, and then with plain kured.

# print_downtime PREFIX FROM: the last probes may take a second.
print_downtime() {
  local name until=$EPOCHSECONDS
  sleep 2
  for name in surged pair pinned; do figure "$1.$name.down_seconds" "$(down_seconds "$name" "$2" "$until")" s; done
}

install_stock_kured
use_plain_kured
create_k3s_apps worker2 worker3
begin_k3s_case k3s-plain-kured

log "reboots without a drain"
plain_start=$EPOCHSECONDS
for node in "${NODES[@]}"; do
  reboot_plainly "$node"
  wait_until 120 k3s_apps_work
done
print_downtime k3s.plain "$plain_start"

log "a night with plain kured"
wait_until 120 kured_has_started
require_reboots
wait_until "$HOME_NIGHT_SECONDS" night_is_over
figure k3s.kured.night_seconds $((EPOCHSECONDS - NIGHT_START)) s
wait_for_night_pods
wait_until 120 have_no_faults surged pair pinned
for name in surged pair pinned; do wait_until 120 answers_through_ingress "$name"; done
print_downtime k3s.kured "$NIGHT_START"

mapfile -t faults < <(app_faults "${K3S_APPS[@]}" && backup_fault)
((${#faults[@]} == 0)) || printf 'broken_apps: %s\n' "${faults[@]}"
figure k3s.kured.broken_apps "${#faults[@]}" apps
stop_recording

# A node is off for eight minutes, which is longer than Kubernetes tolerates by default. An unpinned application with a host path
# and one on an emptyDir keep their data, and get their tolerations back.
readonly SLOW_APPS=(notes history)

prepare_home_night slow-reboot
install_for_night
wait_until 240 expect 0 READY as_user "maint doctor"
before=$(boot_id worker2)
pods=("$(pod_of notes)" "$(pod_of history)")
tolerations() { kubectl -n home get "${pods[@]}" -o json | jq -c '[.items[] | [.metadata.uid, .spec.tolerations]]'; }
expected=$(tolerations)

set_down_seconds 480
as_user "maint reboot worker2 --yes --detach"
wait_until 240 run_has worker2 '.phase == "Returning"'
wait_until 600 has_rebooted worker2 "$before"
wait_for_phase worker2 Succeeded

(wait_until 30 have_no_faults "${SLOW_APPS[@]}") || true
app_faults "${SLOW_APPS[@]}"
limited_figure slow-reboot.broken_apps "$(app_faults "${SLOW_APPS[@]}" | wc -l)" apps 0
assert_equal "$(tolerations)" "$expected"
check_limits

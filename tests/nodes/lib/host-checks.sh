# What the cases with the virtual machine share.

# save_report NAME FIELD: saves a report of the latest run, for tests/fixtures/host.
save_report() {
  mkdir -p "$STATE/recordings"
  latest_run "$VM" | jq -e ".status.host.$2" >"$STATE/recordings/$1.json"
}

# is_blocked_by REASON PATTERN [JQ_CONDITION]: waits for this finding of the latest run.
is_blocked_by() {
  wait_until 600 run_has "$VM" "any(.findings[]?; .reason == \"$1\" and (.message | test(\"$2\"))) and (${3:-true})"
}

vm_boot_id() { on_vm cat /proc/sys/kernel/random/boot_id; }

# has_succeeded WARNINGS: the latest run has examined the host, and has so many warnings.
has_succeeded() {
  wait_until 900 run_has "$VM" '.phase | IN("Succeeded", "Failed", "Cancelled")'
  run_has "$VM" ".outcome == \"Proven\" and any(.timeline[]; .message | test(\"host examined\")) and (.warnings | length) == $1"
  wait_until 300 is_clear
}

readonly INHIBIT="systemd-run --quiet --collect --unit backup systemd-inhibit --what=shutdown --mode=block --who=backup \
--why='nightly copy' sleep 3000; until systemd-inhibit --list | grep -q backup; do sleep 1; done"
inhibit() { on_vm "$INHIBIT"; }
inhibit_at_reboot() { on_vm 'cat >/run/before-reboot' <<<"$INHIBIT"; }
end_inhibitor() { on_vm systemctl stop backup; }

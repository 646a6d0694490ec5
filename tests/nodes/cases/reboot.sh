# `maint reboot` goes through kured, which sees the host's /var/run at /sentinel.
before=$(boot_id worker2)
maint reboot worker2 --yes

has_rebooted worker2 "$before"
run_has worker2 '.outcome == "Proven" and .matrix.after == "9/9" and .canary.reason == "Passed"'
run_has worker2 '.kured.grants == 1 and .kured.sentinel.path == "/var/run/reboot-required"'
run_has worker2 '(.node.staticPods | length) == 4 and any(.workloads[]; .name == "db")'
wait_until 30 notified "worker2 is rebooted and verified"
wait_until 120 nothing_is_left

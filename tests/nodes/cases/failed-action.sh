# A failed action is reported with its exit code and output, and can be aborted or retried at once.
before_reboot worker2 'exit 255'
maint reboot worker2 --action pod --yes --detach
wait_for_phase worker2 Returning
wait_until 30 run_has worker2 '.phase == "Returning" and (.message | test("exit code 255.*waiting"))'
maint cancel "$(run_name worker2)" --accept
wait_for_phase worker2 Cancelled
forget_runs spec.nodeName=worker2
wait_until 120 is_clear

before=$(boot_id worker2)
before_reboot worker2 'echo "Operation inhibited by backup"; exit 3'
maint reboot worker2 --action pod --yes --detach
wait_until 360 run_has worker2 '.committedAt != null'
wait_until 30 notified "worker2 .*exit code 3.*Operation inhibited by backup.*This needs you now"
run_has worker2 '.actionFailure | .exitCode == 3 and .output == "Operation inhibited by backup"'

before_reboot worker2 true
maint resume "$(run_name worker2)" --wait
has_rebooted worker2 "$before"

# Release 0.3.0, with the values that its `maint init` wrote, is upgraded with a run in flight.
install_release dc215c7d 0.3.0 "${MAINT_TEST_LAST_BINARY:-}"
before=$(boot_id worker2)
start_slow_run kured previous_maint
records=$(record_ids)

upgrade_during_run
finish_upgraded_run "$before" "$records"
# That release stored no version at the start, so none has changed.
run_has worker2 '.message | test("kubelet") | not'
maint shutdown --dry-run

install_maint

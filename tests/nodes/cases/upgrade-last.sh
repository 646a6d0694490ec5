# The last release, with the values that its `maint init` wrote, is upgraded with a run in flight.
install_last_release
before=$(boot_id worker2)
start_slow_run kured previous_maint
records=$(record_ids)

upgrade_during_run
finish_upgraded_run "$before" "$records"
# The kubelet has the version that the release stored at the start.
run_has worker2 '.node | .kubeletBefore != null and .kubeletBefore == .kubeletAfter'
run_has worker2 '.message | test("kubelet [^ ]* ->") | not'
maint shutdown --dry-run

install_maint

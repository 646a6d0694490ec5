# maint's healthy night of case `versus`, repeated. Each night must meet the targets, and its runs must report the
# downtime that the probes saw.
nights=${MAINT_TEST_NIGHTS:-3}
[[ $nights =~ ^[1-9][0-9]?$ ]] || fail "MAINT_TEST_NIGHTS is '$nights', expected 1 to 99"
set_down_seconds 15
use_surge
for ((night = 1; night <= nights; night++)); do
  log "night $night of $nights"
  healthy_night maint
  compare_downtime
  # The next night replaces the recording.
  mv "$RECORDING" "$RECORDING.$night.$NIGHT_START"
done
remove_workloads
install_maint
((${#MISSED[@]} == 0)) || fail "missed: ${MISSED[*]}"

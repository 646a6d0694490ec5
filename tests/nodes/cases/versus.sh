# Healthy nights with plain kured, and with maint, which has its default waits, surges and steers. Each of maint's nights
# must stay within the limits, and its runs must report the downtime that the probes saw.
nights=${MAINT_TEST_NIGHTS:-3}
[[ $nights =~ ^[1-9][0-9]?$ ]] || fail "MAINT_TEST_NIGHTS is '$nights', expected 1 to 99"
set_down_seconds 15
use_side kured
for ((night = 1; night <= nights; night++)); do healthy_night kured "$night"; done
# Their host paths would block every node until use_surge.
remove_workloads
use_side maint
use_surge
for ((night = 1; night <= nights; night++)); do healthy_night maint "$night"; done
print_figures
print_ratio ratio seconds
print_ratio pinned.ratio pinned.down_seconds
# A probe can time out while no pod moves. A fault of the surge would lose requests in every night.
[[ $(median versus.graceful.failed_requests) == 0 ]] || MISSED+=(versus.graceful.failed_requests)
remove_workloads
install_maint
((${#MISSED[@]} == 0)) || fail "missed: ${MISSED[*]}"

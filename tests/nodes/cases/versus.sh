# A healthy night with plain kured and with maint, which surges and steers. Each node is off for 15 seconds.
set_down_seconds 15
use_side kured
healthy_night kured
kured_seconds=$NIGHT_SECONDS
use_side maint
use_surge
healthy_night maint
figure versus.ratio "$(jq -n "$NIGHT_SECONDS / $kured_seconds * 100 | round / 100")" x
remove_workloads
install_maint

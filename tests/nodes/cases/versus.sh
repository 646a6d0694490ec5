# A healthy night with plain kured and with maint. Each node is off for 15 seconds.
set_down_seconds 15
use_side kured
healthy_night kured
kured_seconds=$NIGHT_SECONDS
use_side maint
healthy_night maint
figure versus.ratio "$(jq -n "$NIGHT_SECONDS / $kured_seconds * 100 | round / 100")" x
kubectl delete namespace night

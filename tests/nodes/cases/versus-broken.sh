# A night whose first node returns with a crashing etcd, with plain kured and with maint. maint reboots no second node.
set_down_seconds 15
use_side kured
broken_night kured
end_broken_night kured

use_side maint
broken_night maint
assert_equal "$BROKEN_REBOOTS" 1
wait_until 240 notified "StaticPodNotReady|etcd-worker"
end_broken_night maint
kubectl delete namespace night

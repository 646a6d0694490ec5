# The twins of case applications-night, with plain kured.
use_side kured
start_recording applications-kured
start_registry
build_image kured-warm "${NODES[@]}"
build_image kured-cold worker2
push_image kured-cold
for name in kured-warm kured-cold; do application "$name"; done | place_applications worker2 2
probe_applications kured-warm kured-cold

started=$EPOCHSECONDS
before=$(boot_id worker2)
on worker2 touch /var/run/reboot-required
wait_until 400 has_rebooted worker2 "$before"
wait_until 300 are_available kured-warm kured-cold
sleep 5
cold_ratio applications.kured kured-warm kured-cold "$started"

wait_until 300 is_quiet
kubectl delete namespace night
use_side maint
install_maint

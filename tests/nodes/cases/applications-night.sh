# A healthy night with the default waits and a slow registry. worker2 waits while a tag is gone, and worker3 goes first.
# Once the tag is back, the application whose image was only on worker2 is down no longer than its twin.
# shellcheck disable=SC2016 # $ is sed's last line.
use_default_waits '$a [drain]\npre_pull = true' --set prePull.enabled=true
start_recording applications-night
start_registry
build_image warm "${NODES[@]}"
for name in cold withdrawn; do
  build_image "$name" worker2
  push_image "$name"
done
delete_image withdrawn

for name in warm cold withdrawn; do application "$name"; done | place_applications worker2 3
kubectl apply -f "$HERE/manifests/everyday.yaml"
probe_applications warm cold withdrawn
expect 0 "pulled.before.the.cordon.*night/cold" maint plan worker2 -v

started=$EPOCHSECONDS
before=$(boot_id worker2)
on worker2 touch /var/run/reboot-required
wait_until 400 run_has worker2 '.phase == "Pending" and any(.findings[]?; .reason == "ImagePullFailed")'
expect 0 "$REGISTRY/withdrawn:1" maint show "$(run_name worker2)"

on worker3 touch /var/run/reboot-required
wait_until 300 event_has "worker3 is being maintained"
wait_for_phase worker3 Settling
assert_equal "$(boot_id worker2)" "$before"
limited_figure applications.withdrawn.down_seconds "$(down_seconds withdrawn "$started" $((EPOCHSECONDS - 2)))" s 0
push_image withdrawn
kubectl -n night rollout restart deployment/rolling

wait_until 900 event_has "worker2 is being maintained"
wait_for_phase worker2 Settling
kubectl -n night rollout restart deployment/rolling
wait_for_phase worker2 Succeeded
night_has worker3
night_has worker2
has_rebooted worker2 "$before"
cold_ratio applications warm cold "$started" 1.5
alarms
limited_figure applications.false_alarms "$(alarms | wc -l)" messages 0

wait_until 60 expect 0 "No resources" kubectl -n maint-canary get pods
kubectl delete namespace night
check_limits

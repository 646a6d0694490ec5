# Three replacements fail. Slack names them all long before Settling times out, and each remedy works.
# shellcheck disable=SC2016 # $ is sed's last line.
use_default_waits '$a [drain]\npre_pull = true' --set prePull.enabled=true
start_recording applications-broken
start_registry
build_image private worker1
place_applications worker1 3 <"$HERE/manifests/unmovable.yaml"
wait_until 90 are_available crashing configured private
kubectl -n night delete configmap settings
expect 0 "has.a.pull.secret.*night/private" maint plan worker1

on worker1 touch /var/run/reboot-required
wait_until 300 first_crash crashing
crashed=$(first_crash crashing)
wait_until 400 notified "crashing (has crashed|is down)"
limited_figure applications.told_seconds $((EPOCHSECONDS - crashed)) s 180
wait_until 120 event_has "night/configured: .*restore the Secret, ConfigMap or setting"
wait_until 120 event_has "night/private: .*pin the workload to worker1"
# Slack names each of them, and has the cause of the one that leads an alert.
wait_until 120 notified "configured (cannot start|is down)"
wait_until 120 notified "private (lacks its image|is down)"
notified "night/(crashing (exits with|keeps crashing)|configured lacks a Secret|private cannot get its image)"
expect 1 "" notified "last seen failing"
expect 5 "DOWN: crashing" maint status

kubectl -n night create configmap settings
wait_until 60 expect 0 "no license" kubectl -n night logs deployment/crashing
for name in crashing private; do
  kubectl -n night patch deployment "$name" -p '{"spec": {"template": {"spec": {"nodeSelector": {"kubernetes.io/hostname": "worker1"}}}}}'
  kubectl -n night delete pods -l "app=$name" --wait=false
done
wait_for_phase worker1 Succeeded
are_available crashing configured private
for name in crashing configured private; do
  wait_until 60 notified "$name works again"
done

kubectl delete namespace night
check_limits

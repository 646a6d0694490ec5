# Each reboot brings a newer kernel. An application that waits for its slow database is not blamed on that. One that
# begins to crash after its run alerts, and keeps the last node on the old kernel until it works again.
kernel_of() { kubectl get node "$1" -o 'jsonpath={.status.nodeInfo.kernelVersion}'; }
objects=$HERE/manifests/new-kernel.yaml

for node in "${NODES[@]}"; do
  on "$node" touch /run/node/old-kernel
  on "$node" pkill -x kubelet
  wait_until 90 expect 0 "^2\.6\." kernel_of "$node"
done
use_default_waits

kubectl create namespace night
kubectl apply -f "$objects" -l app=late
wait_until 90 are_available late
maint reboot worker1 --action pod --yes --detach
wait_for_phase worker1 Succeeded
assert_equal "$(kernel_of worker1)" "$(uname -r)"

place_on worker2 1 app=database <"$objects"
wait_until 150 on worker2 curl -fsS --max-time 3 "http://$(kubectl -n night get service database -o 'jsonpath={.spec.clusterIP}'):8080"
place_on worker2 2 app=client <"$objects"
wait_until 90 are_available database client
wait_until 240 is_clear
maint reboot worker2 --action pod --yes --detach
wait_until 300 first_crash client
wait_until 900 run_has worker2 '.phase | IN("Succeeded", "Failed", "Held")'
run_has worker2 '.phase == "Succeeded" and .outcome == "Proven"'
expect 1 "" notified "it worked on|Move it back"

kubectl -n night create configmap crash --from-literal now=yes
wait_until 180 first_crash late
wait_until 900 notified "late has crashed since worker1 rebooted, so reboots wait.*it worked on 2\.6\."
expect 5 "late has crashed" maint status
expect 3 night/late maint check worker3 --manual

kubectl -n night delete configmap crash
kubectl -n night delete pods -l app=late
wait_until 300 notified "late works again"
wait_until 120 maint check worker3 --manual
kubectl delete namespace night

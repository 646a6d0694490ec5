# One etcd member is down while every API server is ready. Rebooting a second member would lose the quorum.
use_etcd() { on worker3 sed -i "s|--etcd-servers=.*|--etcd-servers=$1|" /etc/kubernetes/manifests/kube-apiserver.yaml; }
use_etcd "https://$NETWORK.1:2379,https://$NETWORK.2:2379,https://$NETWORK.3:2379"
on worker3 sh -c "$(break_command etcd)"
wait_until 180 expect 0 "$NETWORK.1:2379" kubectl -n kube-system get pod kube-apiserver-worker3 -o yaml
wait_until 180 expect 0 "CrashLoopBackOff" kubectl -n kube-system get pod etcd-worker3
wait_until 180 maint matrix

expect 3 "EtcdQuorumAtRisk.*etcd-worker3" maint check worker2
before=$(boot_id worker2)
maint reboot worker2 --action pod --yes --detach
wait_until 60 run_has worker2 '.phase == "Pending" and any(.findings[]; .reason == "EtcdQuorumAtRisk")'
maint cancel "$(run_name worker2)"
wait_for_phase worker2 Cancelled
assert_equal "$(boot_id worker2)" "$before"

repair worker3 etcd
use_etcd https://127.0.0.1:2379
wait_until 180 expect 0 "servers=https://127.0.0.1" kubectl -n kube-system get pod kube-apiserver-worker3 -o yaml
forget_runs spec.nodeName=worker2

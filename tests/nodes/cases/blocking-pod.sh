# A Job that kured's --blocking-pod-selector protects finishes untouched. Another node goes first, and then its own.
patch_kured() {
  kubectl -n "$KURED_NAMESPACE" patch daemonset kured --type json -p "[$1]"
  kubectl -n "$KURED_NAMESPACE" rollout status daemonset/kured --timeout=180s
}
readonly KURED_ARGS=/spec/template/spec/containers/0/args
patch_kured "{\"op\": \"add\", \"path\": \"$KURED_ARGS/0\", \"value\": \"--blocking-pod-selector=reboot=never\"}"
kubectl apply -f "$HERE/manifests/backup.yaml"
wait_until 60 kubectl -n shop wait --for=condition=Ready pod -l reboot=never --timeout=5s
expect 3 "pod shop/backup-" maint check worker2
expect 0 "pod shop/backup-" maint reboot worker2 --dry-run

before=$(boot_id worker2)
requested_at=$(date -u +%FT%T)
on worker2 touch /var/run/reboot-required
wait_until 180 run_has worker2 '.phase == "Pending" and any(.findings[]?; .reason == "KuredBlockingPod")'
on worker3 touch /var/run/reboot-required
wait_until 300 event_has "worker3 is being maintained"
wait_for_phase worker3 Succeeded
run_has worker2 '.phase == "Pending"'

kubectl -n shop exec job/backup -- touch /done
kubectl -n shop wait --for=condition=Complete job/backup --timeout=60s
wait_for_phase worker2 Succeeded
has_rebooted worker2 "$before"
night_has worker3
night_has worker2
assert_equal "$(evictions_since "$requested_at" | grep -c ^backup- || true)" 0

kubectl delete -f "$HERE/manifests/backup.yaml"
patch_kured "{\"op\": \"remove\", \"path\": \"$KURED_ARGS/0\"}"

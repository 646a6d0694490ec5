# A Deployment that goes from 3/3 to 0/3 holds the run until it recovers. One that was broken before holds nothing.
kubectl apply -f "$HERE/manifests/fragile.yaml"
kubectl -n shop rollout status deployment/fragile --timeout=60s
kubectl -n shop delete configmap fragile

expect 5 'shop/fragile has not recovered \(0/3 Ready\).*configmap "fragile" not found' maint reboot worker2 --action pod --yes
expect 3 "BLOCKED" maint check worker1

kubectl -n shop create configmap fragile
wait_for_phase worker2 Succeeded
kubectl delete -f "$HERE/manifests/fragile.yaml"

# If its pods can run elsewhere, the drain keeps the last Ready one until a replacement starts.
kubectl -n shop wait --for=delete pod -l app=fragile --timeout=60s
kubectl cordon worker1 worker3
sed '/nodeSelector/d' "$HERE/manifests/fragile.yaml" | kubectl apply -f -
kubectl -n shop rollout status deployment/fragile --timeout=60s
kubectl uncordon worker1 worker3
kubectl -n shop delete configmap fragile

maint reboot worker2 --action pod --yes &
reboot=$!
wait_until 180 run_has worker2 '.drain.waiting // [] | any(test("last Ready replica of fragile.*not found"))'
assert_equal "$(kubectl -n shop get deployment fragile -o jsonpath='{.status.readyReplicas}')" 1

kubectl -n shop create configmap fragile
wait "$reboot"
kubectl delete -f "$HERE/manifests/fragile.yaml"

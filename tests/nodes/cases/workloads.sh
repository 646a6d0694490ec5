# A Deployment that goes from 3/3 to 0/3 holds the run until it recovers. One that was broken before holds nothing.
kubectl apply -f "$HERE/manifests/fragile.yaml"
kubectl -n shop rollout status deployment/fragile --timeout=60s
kubectl -n shop delete configmap fragile

expect 5 'shop/fragile has not recovered \(0/3 Ready\).*configmap "fragile" not found' maint reboot worker2 --action pod --yes
expect 3 "BLOCKED" maint check worker1

kubectl -n shop create configmap fragile
wait_for_phase worker2 Succeeded
kubectl delete -f "$HERE/manifests/fragile.yaml"

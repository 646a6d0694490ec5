# Pods that return to the cordoned node are evicted once and named, and hold neither the drain nor the hand-over.
kubectl apply -f "$HERE/manifests/returning.yaml"
kubectl -n shop wait --for=condition=Available deployment/tolerant deployment/named --timeout=60s
expect 0 "CLEAR.*shop/named" maint check worker2 --manual

before=$(boot_id worker2)
requested_at=$(date -u +%FT%T)
output=$(maint reboot worker2 --yes 2>&1) || fail "$output"
has_rebooted worker2 "$before"
run_has worker2 '.outcome == "Proven"'
for name in tolerant named; do
  run_has worker2 "any(.warnings[]; tostring | test(\"$name\"))"
  assert_equal "$(evictions_since "$requested_at" | grep -c "^$name-")" 1
done
kubectl delete -f "$HERE/manifests/returning.yaml"

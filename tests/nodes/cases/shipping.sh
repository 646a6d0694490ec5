# The binary of the image is static and small, runs as a non-root user, and reaches a receiver by DNS name and TLS.
readonly MAX_BYTES=25000000
! needs_loader "$STATE/bin/maint" || fail "maint is not static: set MAINT_TEST_BINARY to the result of deploy/image/build"
image=$("$ROOT/deploy/image/archive" --binary "$STATE/bin/maint" --output "$STATE/maint-image.tar")
on worker1 ctr -n k8s.io images import "$STATE/maint-image.tar"
kubectl run archive --image "$image" --overrides '{"spec": {"nodeName": "worker1"}}' --restart Never -- --version
kubectl wait pod/archive --for 'jsonpath={.status.phase}=Succeeded' --timeout=60s
kubectl delete pod archive
bytes=$(wc -c <"$STATE/maint-image.tar")
echo "figure image.compressed $bytes bytes"
((bytes <= MAX_BYTES)) || fail "the image has $bytes bytes compressed; the limit is $MAX_BYTES"

node=$(leader_node)
pid=$(on "$node" pgrep -fx "/maint serve")
assert_equal "$(on "$node" stat -c %u:%g "/proc/$pid")" 65532:65532
assert_equal "$(on "$node" find "/proc/$pid/root/" -xdev -name '*.so*')" ""

kubectl apply -f "$HERE/manifests/receiver.yaml"
sed -i "s|$HUB_ADDRESS:8443/slack|receiver.default.svc:8443/slack|" "$STATE/user/overlay/values.yaml"
reconfigure 's/^max_nodes_per_window.*/max_nodes_per_window = 99/'
wait_until 240 is_clear
maint reboot worker2 --action pod --yes
wait_until 30 notified "worker2 is rebooted and verified"

install_maint
kubectl delete -f "$HERE/manifests/receiver.yaml"

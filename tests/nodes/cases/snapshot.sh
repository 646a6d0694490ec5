# With only a kubeconfig, `maint init` writes a valid configuration, and a snapshot has the verdicts of the cluster.
plain() { in_hub timeout --foreground 300 maint "$@"; }
verdicts() { plain check "$@" -o json | jq -c '[.nodes[] | .name as $node | .findings[] | [$node, .id, .status, .reason]]'; }

plain init >"$STATE/init.toml"
expect 0 "is valid" plain config check "$STATE/init.toml"
expect 0 "kubeadm with 3 nodes" cat "$STATE/init.toml"
expect 1 "" grep allow_quorum_loss "$STATE/init.toml"

kubectl -n default create configmap snapshot-test --from-literal=password=hunter2
kubectl -n default create deployment snapshot-test --image=none --replicas=0 -- run --password=hunter2
plain snapshot >"$STATE/dump.json"
assert_equal "$(verdicts --from "$STATE/dump.json")" "$(verdicts)"
kubectl -n default delete configmap,deployment snapshot-test
expect 1 "" grep -E "hunter2|last-applied|BEGIN CERTIFICATE" "$STATE/dump.json"
expect 0 "from the leader.*CLEAR.*paths.* reachable" plain check worker2 --from "$STATE/dump.json"
assert_equal "$(plain init --from "$STATE/dump.json")" "$(cat "$STATE/init.toml")"

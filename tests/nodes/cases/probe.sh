# The service's token cannot run a command in a pod through a kubelet, and its matrix still finds a broken path.
token=$(kubectl -n "$NAMESPACE" create token maint)
kubeconfig=$STATE/service.conf
kubectl config view --raw --minify -o json | jq --arg token "$token" '.users[0].user = {token: $token}' >"$kubeconfig"
server=$(kubectl config view --minify -o 'jsonpath={.clusters[0].cluster.server}')
pod=$(kubectl -n kube-system get pods -l component=etcd --field-selector spec.nodeName=worker2 -o 'jsonpath={.items[0].metadata.name}')
command="exec/kube-system/$pod/etcd?command=etcd&command=--version&output=1"
as_probe="Impersonate-User: system:serviceaccount:$NAMESPACE:maint-probe"
websocket=(-H "Connection: Upgrade" -H "Upgrade: websocket" -H "Sec-WebSocket-Version: 13"
  -H "Sec-WebSocket-Key: bWFpbnQtdGVzdC1ub25jZQ==" -H "Sec-WebSocket-Protocol: v4.channel.k8s.io")
code_of() { in_hub curl -sk --http1.1 --max-time 5 -o /dev/null -w '%{http_code}' -H "Authorization: Bearer $token" "$@" || true; }
address=$(kubectl get node worker2 -o 'jsonpath={.status.addresses[?(@.type=="InternalIP")].address}')

assert_equal "$(code_of -H "$as_probe" "$server/api/v1/nodes/worker2/proxy/healthz")" 200
assert_equal "$(code_of -H "$as_probe" "${websocket[@]}" "$server/api/v1/nodes/worker2/proxy/$command")" 403
assert_equal "$(code_of "${websocket[@]}" "$server/api/v1/nodes/worker2/proxy/$command")" 403
assert_equal "$(code_of -H "$as_probe" "${websocket[@]}" "https://$address:10250/$command")" 403
expect 1 forbidden kubectl -n "$NAMESPACE" create token maint-probe --duration 10m --as "system:serviceaccount:$NAMESPACE:maint"

# The same request starts the command with a token of the probe, which only an administrator can get.
token=$(kubectl -n "$NAMESPACE" create token maint-probe)
assert_equal "$(code_of "${websocket[@]}" "https://$address:10250/$command")" 101

service_matrix() { maint matrix --kubeconfig "$kubeconfig" --probe-account maint-probe; }
expect 0 "" service_matrix
rule=(OUTPUT -p tcp -d "$address" --dport 10250 --syn -j REJECT)
on worker1 iptables -I "${rule[@]}"
expect 3 "worker1.*worker2" service_matrix
on worker1 iptables -D "${rule[@]}"

# In its pod, the doctor also reviews the permissions of the probe.
doctor_in_pod() { kubectl -n "$NAMESPACE" exec deploy/maint -- /maint doctor; }
binding=$(kubectl get clusterrolebinding maint-probe -o json | jq 'del(.metadata | .resourceVersion, .uid)')
expect 0 "the service has its permissions" doctor_in_pod

# It notices a policy that is not in effect, and applying the policy again is the remedy.
is_confined() { [[ $(doctor_in_pod || true) != *"does not confine the probe"* ]]; }
is_unconfined() { ! is_confined; }
policy=$(kubectl get validatingadmissionpolicybinding maint-probe -o json | jq 'del(.metadata | .resourceVersion, .uid)')
is_confined
kubectl delete validatingadmissionpolicybinding maint-probe
wait_until 30 is_unconfined
kubectl apply -f - <<<"$policy"
wait_until 30 is_confined

kubectl delete clusterrolebinding maint-probe
expect 3 "may not get nodes/proxy" doctor_in_pod

# The forecast sends no probe, and still does not promise the reboot.
maint reboot worker1 --action pod --yes --detach
wait_until 120 run_has worker1 'any(.findings[]?; .reason == "KubeletPathUnknown")'
status=$(maint status || true)
expect 0 "worker1: the leader's probe" echo "$status"
expect 1 "" grep "worker1 reboots" <<<"$status"
maint cancel "$(run_name worker1)"
wait_for_phase worker1 Cancelled
kubectl create -f - <<<"$binding"
wait_until 120 is_clear

# The applications stop, stay stopped through a power cycle, and return without a command. kubectl alone ends a shutdown too,
# and so does the uninstallation.
specs() { kubectl get deployments,poddisruptionbudgets,nodes -A -o json | jq -S '.items | map({name: .metadata.name, spec})'; }
running_pods() { kubectl -n shop get pods --field-selector=status.phase=Running -o name; }
is_explained() { kubectl -n shop get pods -o json | jq -e '[.items[].status.conditions[]?.message] | any(. // "" | test("run maint start; .*host paths: kubectl delete"))'; }
has_policy() { kubectl get validatingadmissionpolicybinding maint-shutdown; }
before=$(specs)

expect 0 "a shutdown would stop .*applications: .*shop \([0-9]+\)" maint shutdown --dry-run
expect 2 "pass --yes" maint shutdown </dev/null
expect 0 "STOPPED: the nodes can be switched off.*the service lets the applications start" maint shutdown --yes
assert_equal "$(running_pods)" ""
wait_until 30 is_explained
expect 3 "SHUT DOWN by" maint status
expect 3 "ClusterShutDown" maint post-check --timeout 0s

# A graceful shutdown of the kubelets ends these pods too.
kubectl -n "$NAMESPACE" delete pods -l app.kubernetes.io/name=maint --wait=false
kubectl -n kube-system delete pods -l k8s-app=kube-dns --wait=false
power_off "${NODES[@]}"
power_on "${NODES[@]}"
wait_until 600 notified "post-check passed; applications were started"
expect 1 "NotFound" has_policy
wait_until 120 is_clear
assert_equal "$(specs)" "$before"
expect 0 "SUCCEEDED" maint reboot worker3 --yes

expect 0 '"safeToPowerOff": true' maint shutdown --yes -o json
kubectl delete validatingadmissionpolicybinding maint-shutdown
wait_until 300 is_clear
expect 0 "not shut down" maint start

expect 0 "STOPPED" maint shutdown --yes
run_documented README.md "helm uninstall"
expect 1 "NotFound" has_policy
kubectl -n shop wait deployments --all --for=condition=Available --timeout=120s
install_maint
wait_until 300 is_clear

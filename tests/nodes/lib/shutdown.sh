# What a shutdown does to the example workloads.

has_shutdown_policy() { kubectl get validatingadmissionpolicybinding maint-shutdown --request-timeout=10s; }

# The pods of the example workloads that have a node.
placed_shop_pods() {
  kubectl -n shop get pods -l app -o json --request-timeout=10s | jq -r '.items[] | select(.spec.nodeName).metadata.uid' | sort
}

# shop_was_replaced PODS_BEFORE: as many new pods are Ready.
shop_was_replaced() {
  local now
  now=$(placed_shop_pods) || return
  [[ $(wc -l <<<"$now") == "$(wc -l <<<"$1")" && -z $(comm -12 <(echo "$1") <(echo "$now")) ]] &&
    kubectl -n shop wait pods -l app --for=condition=Ready --timeout=5s
}

# applications_return PODS_BEFORE: after a power-on, and without a command.
applications_return() {
  wait_until 600 notified "post-check passed; applications were started"
  expect 1 NotFound has_shutdown_policy
  wait_until 60 shop_was_replaced "$1"
}

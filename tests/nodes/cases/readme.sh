# The README's installation leads to a verified reboot beside a stock kured. After the step that `maint init` printed,
# kured reboots the next node, and the canary runs without a registry.
install_stock_kured
prepare_for_readme

before=$(boot_id worker2)
run_readme worker2
was_verified worker2 "$before" pod
wait_until 120 nothing_is_left
assert_equal "$(kubectl -n kube-system get deployment coredns -o 'jsonpath={.spec.replicas}')" 2

connect=$(grep -E '^ +kubectl .* patch daemonset ' "$CHECKOUT/output")
as_user "$connect"
enable_canary
kubectl -n kube-system rollout status daemonset/kured --timeout=180s
wait_until 120 as_user "maint doctor"

before=$(boot_id worker3)
as_user "maint reboot worker3 --yes" </dev/null
was_verified worker3 "$before" kured
run_has worker3 '.canary.reason == "Passed"'

remove_readme_installation
kubectl -n kube-system delete daemonset kured --cascade=foreground

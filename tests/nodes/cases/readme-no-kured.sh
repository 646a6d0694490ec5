# The README's installation leads to a verified reboot on a cluster without kured, also with the canary.
prepare_for_readme
before=$(boot_id worker2)
run_readme worker2
was_verified worker2 "$before" pod
expect 1 "" grep "Connect kured" "$CHECKOUT/output"
expect 1 no kubectl auth can-i patch daemonset/kured -n kube-system --as system:serviceaccount:maint:maint

enable_canary
before=$(boot_id worker3)
as_user "maint reboot worker3 --yes" </dev/null
was_verified worker3 "$before" pod
run_has worker3 '.canary.reason == "Passed"'

remove_readme_installation

# The README's installation leads to a verified reboot on a cluster without kured.
prepare_for_readme
before=$(boot_id worker2)
run_readme worker2
was_verified worker2 "$before" pod
expect 1 "" grep "Connect kured" "$CHECKOUT/output"
expect 1 no kubectl auth can-i patch daemonset/kured -n kube-system --as system:serviceaccount:maint:maint
remove_readme_installation

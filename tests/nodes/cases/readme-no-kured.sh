# The README's installation leads to a verified reboot on a cluster without kured, also with the canary.
prepare_for_readme
before=$(boot_id worker2)
build_and_load
shorten_waits
install_and_reboot worker2
was_verified worker2 "$before" pod
lacks "Connect kured" <"$CHECKOUT/screen"
expect 1 no kubectl auth can-i patch daemonset/kured -n kube-system --as system:serviceaccount:maint:maint

enable_canary
before=$(boot_id worker3)
as_user "maint reboot worker3 --yes"
was_verified worker3 "$before" pod
run_has worker3 '.canary.reason == "Passed"'

remove_readme_installation

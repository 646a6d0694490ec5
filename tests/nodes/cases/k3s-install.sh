# Three k3s servers get kured and applications, and one a plain reboot to compare with. The README's installation and the
# guide to the first night then lead to a `maint doctor` that says READY.
install_stock_kured
create_k3s_apps worker2 worker3
begin_k3s_case k3s-install

log "a plain reboot"
plain_start=$EPOCHSECONDS
reboot_plainly worker3
wait_until 60 k3s_apps_work
sleep 2
echo "PLAIN_PINNED_SECONDS=$(down_seconds pinned "$plain_start" $((EPOCHSECONDS - 1)))" >>"$K3S_VARIABLES"

log "the README"
prepare_k3s_values
apply_values
as_user "$(printed_commands "Connect kured" kubectl <"$CHECKOUT/screen")"
wait_until 240 expect 0 READY as_user "maint doctor"
assert_equal "$(kubectl -n kube-system get deployment coredns -o 'jsonpath={.spec.replicas}')" 2

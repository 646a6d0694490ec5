# Three k3s servers with Cilium, Longhorn and kured get maint by the README. Default-deny policies then cut it off from the API
# server. `status` and `doctor` name that cause, and the guide's values end it.
install_stock_kured
create_k3s_apps worker2 worker3
kubectl create namespace shop
create_volume files 3 worker1

prepare_k3s_values
apply_values
as_user "$(printed_commands "Connect kured" kubectl <"$CHECKOUT/screen")"
wait_until 240 expect 0 READY as_user "maint doctor"

log "default-deny"
kubectl create -f "$HERE/manifests/home-ingress.yaml"
default_deny home maint maint-actions maint-canary
cause="NO LEADER.*NetworkPolicy.*maint/default-deny.*6443.*networkPolicy.egress"
wait_until 120 expect 3 "$cause" as_user "maint status"
expect 3 "$cause" as_user "maint doctor"

log "the guide's values, with the receiver's port"
recipe platforms networkPolicy: | sed 's/{port: 443}/{port: 8443}/' >>"$CHECKOUT/values.yaml"
apply_values
wait_until 240 expect 0 READY as_user "maint doctor"
as_user "maint notify test"

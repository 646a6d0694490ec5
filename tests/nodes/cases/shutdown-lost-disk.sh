# After a shutdown, worker3 returns without its data disk. The application on that disk waits until it is mounted, and all other
# pods start. A bind mount stands for the disk, and a script for systemd.
readonly DISK=/var/lib/home/notes

mount_disk() { on worker3 sh -c "mkdir -p /var/lib/disk $DISK && mount --bind /var/lib/disk $DISK"; }
is_recorded() {
  kubectl -n "$NAMESPACE" get configmap maint-state -o json |
    jq -e --arg disk "$DISK" '.data.hosts | fromjson.worker3.status.before.mounts | index($disk)'
}
app_node() { kubectl -n home get pods -l "home-app=$1" -o 'jsonpath={.items[*].spec.nodeName}'; }
is_available() { kubectl -n home wait "deployment/$1" --for=condition=Available --timeout=5s; }

pretend_systemd worker3
mount_disk
kubectl create namespace home
schedule_only_on worker3
create_app notes
create_app wiki
kubectl -n home wait deployments --all --for=condition=Available --timeout=120s
kubectl uncordon "${NODES[@]}"
on worker3 sh -c "echo kept >$DISK/token"

expect 0 STOPPED maint shutdown --yes
wait_until 60 is_recorded
power_off "${NODES[@]}"
power_on "${NODES[@]}"
wait_until 60 on worker3 test -S /run/containerd/containerd.sock
pretend_systemd worker3

wait_until 400 notified "notes is still stopped.*$DISK"
wait_until 30 event_has "a disk is missing.*$DISK on worker3; waiting: home/notes"
wait_until 60 is_available wiki
assert_equal "$(app_node wiki) $(app_node notes)" "worker3 "
expect 3 "wait for their nodes" maint status

# Only the scheduler can place a new workload.
create_app photos
wait_until 90 is_available photos
assert_equal "$(app_node notes)" ""

mount_disk
wait_until 400 notified "post-check passed; applications were started.*hosts with their mounts again: worker3"
assert_equal "$(app_node notes)" worker3
assert_equal "$(kubectl -n home exec deployment/notes -- cat /data/token)" kept

kubectl delete namespace home --timeout=120s

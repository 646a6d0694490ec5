# A test of the harness. SIGKILL leaves no process of the cluster, and the next start removes the rest.
cgroup=$(memory_cgroup worker1)
no_process_is_left() { assert_equal "$(find "$cgroup" -name cgroup.procs -exec cat {} +)" ""; }
inode=$(stat -c %i "$cgroup")

kill -KILL "$(hub_pid)"
wait_until 60 no_process_is_left

cluster_up 3 3 kubeadm
[[ $(stat -c %i "$cgroup") != "$inode" ]] || fail "the old cgroup was kept"
install_all

# A worker that is a Debian virtual machine with systemd, under software emulation, on a tap of the hub's bridge.

readonly VM=worker4 VM_DIR=$STATE/vm
# The root file system outlasts the cluster.
readonly VM_CACHE=/var/cache/maint-vm
readonly VM_PACKAGES=(
  linux-image-cloud-amd64 initramfs-tools zstd kmod udev systemd systemd-sysv libpam-systemd dbus
  containerd runc containernetworking-plugins iptables conntrack iproute2 procps e2fsprogs openssh-server open-iscsi
)

# Prints the directory of a Debian 13 system, which it builds once.
vm_base() {
  local base
  base=$VM_CACHE/$(cksum <<<"${VM_PACKAGES[*]}" | cut -d' ' -f1)
  if [[ ! -e $base ]]; then
    mkdir -p "$VM_CACHE"
    rm -rf --one-file-system "$base.partial"
    "${DROP_CAPABILITIES[@]}" unshare --mount --propagation private \
      mmdebstrap --quiet --variant=apt --include="${VM_PACKAGES[*]}" \
      --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' trixie "$base.partial" >&2 || return
    mv "$base.partial" "$base"
  fi
  echo "$base"
}

# vm_file PATH [MODE]: writes standard input to a file of the machine's future disk.
vm_file() { install -D -m "${2:-644}" /dev/stdin "$VM_DIR/root$1"; }

# vm_service NAME AFTER COMMAND
vm_service() {
  printf '[Unit]\nAfter=%s\n[Service]\nExecStart=%s\nRestart=always\nRestartSec=2\n[Install]\nWantedBy=multi-user.target\n' "$2" "$3" |
    vm_file "/etc/systemd/system/$1.service"
}

configure_vm_system() {
  local root=$VM_DIR/root
  ssh-keygen -q -t ed25519 -N '' -f "$VM_DIR/key"
  vm_file /root/.ssh/authorized_keys 600 <"$VM_DIR/key.pub"
  # Without PAM, a command starts no login session, which is slow under emulation.
  echo 'UsePAM no' | vm_file /etc/ssh/sshd_config.d/fast.conf
  echo $VM | vm_file /etc/hostname
  echo "127.0.0.1 localhost $VM" | vm_file /etc/hosts
  echo 'nameserver 127.0.0.1' | vm_file /etc/resolv.conf
  printf '%032d\n' "${VM#worker}" | vm_file /etc/machine-id
  echo 'net.ipv4.ip_forward=1' | vm_file /etc/sysctl.d/90-node.conf
  mkdir -p "$root"/{var/lib/longhorn,etc/kubernetes/manifests}
  printf '%s\n' '/dev/vda / ext4 defaults 0 0' 'LABEL=data /var/lib/longhorn ext4 nofail,x-systemd.device-timeout=90 0 0' |
    vm_file /etc/fstab
  printf '[Match]\nName=eth0\n[Network]\nAddress=%s/24\nGateway=%s\n[Route]\nDestination=%s\nGateway=%s\n' \
    "$(address_of $VM)" "$HUB_ADDRESS" "$(pod_network_of worker1)" "$(address_of worker1)" | vm_file /etc/systemd/network/eth0.network
  # A unit that nothing needs. It and iscsid fail to start while a file in /etc/broken has their name.
  printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=test ! -e /etc/broken/extra\n[Install]\nWantedBy=multi-user.target\n' |
    vm_file /etc/systemd/system/extra.service
  printf '[Service]\nExecStartPre=test ! -e /etc/broken/iscsid\nRestart=no\n' | vm_file /etc/systemd/system/iscsid.service.d/broken.conf
  mkdir "$root/etc/broken"
  SYSTEMD_LOG_LEVEL=err chroot "$root" systemctl --quiet --root / enable systemd-networkd iscsid extra
  # They only lengthen the boot.
  SYSTEMD_LOG_LEVEL=err chroot "$root" systemctl --quiet --root / mask modprobe@{drm,efi_pstore,fuse,configfs} getty{@tty1,-static} serial-getty@ttyS0 \
    systemd-{binfmt,networkd-wait-online,pstore} e2scrub_reap apt-daily{,-upgrade}.timer tmp.mount \
    {dev-{hugepages,mqueue},sys-kernel-{debug,tracing,config},sys-fs-fuse-connections}.mount
  # The real systemctl, after a script that a case can leave for the next `systemctl reboot`.
  install -D "$root/usr/bin/systemctl" "$root/usr/local/real/systemctl"
  vm_file /usr/bin/systemctl 755 <<'END'
#!/bin/sh
[ "$*" != reboot ] || [ ! -e /run/before-reboot ] || { sh /run/before-reboot; rm /run/before-reboot; }
exec /usr/local/real/systemctl "$@"
END
}

configure_vm_kubelet() {
  local -a user=(on worker1 kubeadm kubeconfig user --config "$STATE/worker1/kubeadm.yaml" --client-name)
  on worker1 cat /etc/cni/net.d/00-pods.conflist | sed "s|$(pod_network_of worker1)|$(pod_network_of $VM)|" |
    vm_file /etc/cni/net.d/00-pods.conflist
  { sed '/restrict_oom\|base_runtime_spec/d' "$HERE/node/containerd.toml" && echo '  options = {SystemdCgroup = true}'; } |
    vm_file /etc/containerd/config.toml
  sed 's/cgroupfs/systemd/; /protectKernelDefaults\|oomScoreAdj/d' "$HERE/node/kubelet.yaml" | vm_file /etc/kubernetes/kubelet.yaml
  vm_file /etc/kubernetes/pki/ca.crt <"$STATE/worker1/etc/kubernetes/pki/ca.crt"
  "${user[@]}" system:node:$VM --org system:nodes | vm_file /etc/kubernetes/kubelet.conf 600
  "${user[@]}" system:kube-proxy | vm_file /etc/kubernetes/proxy.conf 600
  cp "$STATE"/bin/{kubelet,kube-proxy} "$VM_DIR/root/usr/bin"
  vm_service kubelet "containerd.service dbus.service systemd-logind.service" \
    "kubelet --config /etc/kubernetes/kubelet.yaml --kubeconfig /etc/kubernetes/kubelet.conf --node-ip $(address_of $VM)"
  vm_service kube-proxy network.target "kube-proxy --kubeconfig /etc/kubernetes/proxy.conf --cluster-cidr 10.244.0.0/16"
  SYSTEMD_LOG_LEVEL=err chroot "$VM_DIR/root" systemctl --quiet --root / enable kubelet kube-proxy
}

# copy_vm_images IMAGE...: a second containerd on worker1 unpacks them, because that takes minutes under emulation.
copy_vm_images() {
  on worker1 bash -s "$VM_DIR/root/var/lib/containerd" "$@" <<'END'
set -euo pipefail
printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n' >/run/vm.toml
containerd --config /run/vm.toml --root "$1" --state /run/vm --address /run/vm.sock </dev/null &>/var/log/vm-images.log &
trap 'kill $! && wait' EXIT
for _ in {1..60}; do ctr --address /run/vm.sock version &>/dev/null && break; sleep 1; done
ctr -n k8s.io images export - "${@:2}" | ctr --address /run/vm.sock -n k8s.io images import - >/dev/null
END
}

# join_vm IMAGE...: adds the machine to a cluster of one node, with these images of worker1. It ends with the cluster.
join_vm() {
  local base
  hash qemu-system-x86_64 mmdebstrap ssh mkfs.ext4 || fail "the virtual machine needs the packages that .ci/run vm installs"
  base=$(vm_base)
  mkdir "$VM_DIR"
  cp -a "$base" "$VM_DIR/root"
  configure_vm_kubelet
  configure_vm_system
  copy_vm_images "$@"
  mkfs.ext4 -q -d "$VM_DIR/root" "$VM_DIR/root.img" 8G
  mkfs.ext4 -q -L data "$VM_DIR/data.img" 256M
  cp -L "$VM_DIR"/root/{vmlinuz,initrd.img} "$VM_DIR"
  rm -rf --one-file-system "$VM_DIR/root"
  set_vm_clock 0
  in_hub ip tuntap add $VM mode tap
  in_hub ip link set $VM master bridge0 up
  in_hub ip route add "$(pod_network_of $VM)" via "$(address_of $VM)"
  on worker1 ip route add "$(pod_network_of $VM)" via "$(address_of $VM)"
  setsid --fork nsenter --target "$(hub_pid)" --net --mount --pid "${DROP_CAPABILITIES[@]}" "${CLEAN_ENV[@]}" \
    "$STATE/node/vm" "$VM_DIR" $VM </dev/null >"$VM_DIR/power.log" 2>&1 9>&-
  wait_until 900 kubectl wait --for=condition=Ready node/$VM --timeout=5s
}

# set_vm_clock SECONDS: how far the machine's clock is behind after its next boot.
set_vm_clock() { echo "$1" >"$VM_DIR/seconds-behind"; }

readonly VM_SSH=(
  ssh -F none -i "$VM_DIR/key" -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=error
  -o ConnectTimeout=30 -o ServerAliveInterval=15 -o KexAlgorithms=curve25519-sha256 "root@$(address_of $VM)"
)

# on_vm SHELL_COMMAND
on_vm() { in_hub timeout --foreground 300 "${VM_SSH[@]}" "$@"; }

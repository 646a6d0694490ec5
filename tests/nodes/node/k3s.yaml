# What all k3s nodes have in their config.yaml. The add-ons keep their defaults.
token: test-cluster
protect-kernel-defaults: true   # never write sysctls; the masks show the values that the kubelet wants
kube-proxy-arg: [oom-score-adj=0]
kubelet-arg:
  - oom-score-adj=0
  - fail-cgroupv1=false   # since 1.35, a kubelet otherwise refuses such a host
  - image-gc-high-threshold=100
  - eviction-hard=memory.available<100Mi,nodefs.available<1%,imagefs.available<1%

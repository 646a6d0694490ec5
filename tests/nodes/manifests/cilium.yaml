# The values of Cilium's chart: VXLAN, the nodes' pod CIDRs, and kube-proxy. The rest keeps the agents away from the host.
routingMode: tunnel
tunnelProtocol: vxlan
ipam: {mode: kubernetes}
kubeProxyReplacement: false
cni: {chainingMode: portmap}   # for the host ports of ServiceLB

image: {useDigest: false}
operator: {image: {useDigest: false}}

# These write the host's sysctls, or attach programs to cgroups.
sysctlfix: {enabled: false}
cgroup: {autoMount: {enabled: false}}
socketLB: {enabled: false}

# No process on a node has SYS_MODULE, and a host that is a container may lack SYS_RESOURCE.
securityContext:
  capabilities:
    ciliumAgent: [CHOWN, KILL, NET_ADMIN, NET_RAW, IPC_LOCK, SYS_ADMIN, DAC_OVERRIDE, FOWNER, SETGID, SETUID, SYSLOG]
    cleanCiliumState: [NET_ADMIN, SYS_ADMIN]

# The cases use none of these.
envoy: {enabled: false}
l7Proxy: false
hubble: {enabled: false}

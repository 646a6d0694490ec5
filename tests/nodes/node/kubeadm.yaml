apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: "@ADDRESS@"}
nodeRegistration: {name: "@NODE@", taints: [], criSocket: "unix:///run/containerd/containerd.sock"}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: "@KUBERNETES@"
imageRepository: nodes.test
encryptionAlgorithm: ECDSA-P256
controlPlaneEndpoint: 10.88.0.254:6443
featureGates: {ControlPlaneKubeletLocalMode: false}
dns: {imageTag: test}
etcd:
  local:
    imageTag: "@ETCD@"
    # Three members share two cores and one disk.
    extraArgs:
      - {name: initial-cluster, value: "@MEMBERS@"}
      - {name: heartbeat-interval, value: "200"}
      - {name: election-timeout, value: "2000"}
      - {name: unsafe-no-fsync, value: "true"}
apiServer:
  extraArgs:
    - {name: audit-policy-file, value: /etc/kubernetes/pki/audit-policy.yaml}
    - {name: audit-log-path, value: /var/log/audit/audit.log}
  extraVolumes:
    - {name: audit, hostPath: /var/log/audit, mountPath: /var/log/audit, pathType: DirectoryOrCreate}
controllerManager:
  extraArgs: &election
    - {name: leader-elect-lease-duration, value: 25s}
    - {name: leader-elect-renew-deadline, value: 20s}
scheduler:
  extraArgs: *election

# A setting with which the agent of one node exits.
apiVersion: cilium.io/v2
kind: CiliumNodeConfig
metadata: {name: broken, namespace: kube-system}
spec:
  nodeSelector: {matchLabels: {kubernetes.io/hostname: "@NODE@"}}
  defaults: {routing-mode: no-such-mode}

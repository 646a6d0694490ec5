# Keeps a run on worker2 in Draining until the pod is deleted with a short grace period: its process ignores SIGTERM.
apiVersion: v1
kind: Pod
metadata:
  name: slow
  namespace: shop
  annotations: {maint.dev/evict: "true"}
spec:
  nodeName: worker2
  terminationGracePeriodSeconds: 900
  containers:
    - {name: main, image: "nodes.test/busybox:1"}

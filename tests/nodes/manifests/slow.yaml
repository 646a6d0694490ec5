# Keeps a run on worker2 in Draining until the file /done exists: its process ignores SIGTERM.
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
    - name: main
      image: nodes.test/busybox:1
      command: [sh, -c, "until test -e /done; do sleep 1; done; sleep 1"]

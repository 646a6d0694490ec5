# Two Deployments whose pods come back to the cordoned worker2: one tolerates every taint, and one bypasses the scheduler.
apiVersion: apps/v1
kind: Deployment
metadata: {name: tolerant, namespace: shop}
spec:
  selector: {matchLabels: {app: tolerant}}
  template:
    metadata: {labels: {app: tolerant}}
    spec:
      tolerations: [{operator: Exists}]
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [worker2]}]}}
      containers:
        - {name: main, image: "nodes.test/busybox:1", command: [sh, -c, "trap exit TERM; sleep 999999 & wait"]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: named, namespace: shop}
spec:
  selector: {matchLabels: {app: named}}
  template:
    metadata: {labels: {app: named}}
    spec:
      nodeName: worker2
      containers:
        - {name: main, image: "nodes.test/busybox:1", command: [sh, -c, "trap exit TERM; sleep 999999 & wait"]}

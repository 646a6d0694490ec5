# Three replicas without a budget. Once the ConfigMap is deleted, the running pods stay Ready and new ones cannot start.
# They can run only on worker2, so the drain does not keep the last one.
apiVersion: v1
kind: ConfigMap
metadata: {name: fragile, namespace: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: fragile, namespace: shop}
spec:
  replicas: 3
  selector: {matchLabels: {app: fragile}}
  template:
    metadata: {labels: {app: fragile}}
    spec:
      nodeSelector: {kubernetes.io/hostname: worker2}
      terminationGracePeriodSeconds: 1
      containers:
        - {name: app, image: "nodes.test/busybox:1", envFrom: [{configMapRef: {name: fragile}}]}
---
# Never Ready, so it must not hold a run.
apiVersion: apps/v1
kind: Deployment
metadata: {name: broken, namespace: shop}
spec:
  selector: {matchLabels: {app: broken}}
  template:
    metadata: {labels: {app: broken}}
    spec:
      nodeSelector: {kubernetes.io/hostname: worker2}
      containers:
        - {name: app, image: "nodes.test/busybox:1", envFrom: [{configMapRef: {name: missing}}]}

# An application that crashes while ConfigMap `crash` has the key `now`, and one that exits without its slow database.
apiVersion: apps/v1
kind: Deployment
metadata: {name: late, namespace: night, labels: {app: late}}
spec:
  selector: {matchLabels: {app: late}}
  template:
    metadata: {labels: {app: late}}
    spec:
      nodeSelector: {kubernetes.io/hostname: worker1}
      containers:
        - name: web
          image: nodes.test/busybox:1
          command: [sh, -c, "trap exit TERM; until [ -e /crash/now ]; do sleep 1; done; exit 1"]
          volumeMounts: [{name: crash, mountPath: /crash}]
      volumes: [{name: crash, configMap: {name: crash, optional: true}}]
---
apiVersion: v1
kind: Service
metadata: {name: database, namespace: night, labels: {app: database}}
spec:
  selector: {app: database}
  ports: [{port: 8080}]
---
# It has no readiness probe, so it is Ready long before it answers.
apiVersion: apps/v1
kind: Deployment
metadata: {name: database, namespace: night, labels: {app: database}}
spec:
  selector: {matchLabels: {app: database}}
  template:
    metadata: {labels: {app: database}}
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: NotIn, values: [worker3]}]}]
      containers:
        - name: database
          image: nodes.test/busybox:1
          command: [sh, -c, "trap exit TERM; sleep 75 & wait; echo up >/index.html; busybox httpd -f -p 8080 -h / & wait"]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: client, namespace: night, labels: {app: client}}
spec:
  selector: {matchLabels: {app: client}}
  template:
    metadata: {labels: {app: client}}
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: NotIn, values: [worker3]}]}]
      containers:
        - name: web
          image: nodes.test/busybox:1
          # Debian's BusyBox crashes on wget's own option for a timeout.
          command: [sh, -c, "trap exit TERM; busybox timeout 3 wget -q -O- http://$DATABASE_SERVICE_HOST:8080 || exit 1; sleep 9999 & wait"]

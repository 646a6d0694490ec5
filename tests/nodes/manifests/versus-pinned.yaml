# A pod that is down from its eviction until its node is uncordoned.
apiVersion: apps/v1
kind: Deployment
metadata: {name: pinned-@NODE@, namespace: night, labels: {app: pinned-@NODE@}}
spec:
  replicas: 1
  selector: {matchLabels: {app: pinned-@NODE@}}
  template:
    metadata: {labels: {app: pinned-@NODE@}}
    spec:
      nodeSelector: {kubernetes.io/hostname: "@NODE@"}
      containers:
        - name: web
          image: nodes.test/busybox:1
          command: [sh, -c, "trap exit TERM; sleep 10 & wait; httpd -f -p 8080 -h /etc & wait"]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          resources: {requests: {cpu: 50m}}
---
apiVersion: v1
kind: Service
metadata: {name: pinned-@NODE@, namespace: night}
spec: {selector: {app: pinned-@NODE@}, ports: [{port: 80, targetPort: 8080}]}

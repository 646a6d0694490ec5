# What an ordinary cluster does during a healthy night: a CronJob, a Deployment to roll out, and one that keeps crashing.
apiVersion: batch/v1
kind: CronJob
metadata: {name: report, namespace: night}
spec:
  schedule: "* * * * *"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          terminationGracePeriodSeconds: 1
          containers: [{name: report, image: "nodes.test/busybox:1", command: [sleep, "10"]}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: rolling, namespace: night}
spec:
  replicas: 2
  selector: {matchLabels: {app: rolling}}
  template:
    metadata: {labels: {app: rolling}}
    spec:
      containers:
        - name: web
          image: nodes.test/busybox:1
          command: [sh, -c, "trap exit TERM; sleep 10 & wait; httpd -f -p 8080 -h /etc & wait"]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: broken, namespace: night}
spec:
  replicas: 1
  selector: {matchLabels: {app: broken}}
  template:
    metadata: {labels: {app: broken}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [worker3]}]}}
      containers: [{name: web, image: "nodes.test/busybox:1", command: [sh, -c, "sleep 12; exit 1"]}]

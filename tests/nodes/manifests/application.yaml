# An application that cannot surge. Like those of versus.yaml, it needs 10 seconds to become Ready.
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: "@NAME@", namespace: night, labels: {app: "@NAME@"}}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector: {matchLabels: {app: "@NAME@"}}
  template:
    metadata: {labels: {app: "@NAME@"}}
    spec:
      containers:
        - name: web
          image: "@IMAGE@"
          command: [sh, -c, "trap exit TERM; sleep 10 & wait; httpd -f -p 8080 -h /etc & wait"]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          resources: {requests: {cpu: 50m}}
---
apiVersion: v1
kind: Service
metadata: {name: "@NAME@", namespace: night, labels: {app: "@NAME@"}}
spec: {selector: {app: "@NAME@"}, ports: [{port: 80, targetPort: 8080}]}

# An application of one replica that serves the files of its volume.
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: "@NAME@", namespace: home}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector: {matchLabels: {home-app: "@NAME@"}}
  template:
    metadata: {labels: {home-app: "@NAME@"}}
    spec:
      containers:
        - name: web
          image: nodes.test/busybox:1
          command: [sh, -c, "trap exit TERM; httpd -f -p 8080 -h /data & wait"]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes:
        - name: data
          hostPath: {path: "/var/lib/home/@NAME@", type: DirectoryOrCreate}

# A pod with a ReadWriteOnce volume that every node can mount. The data does not move: each pod leaves a file with its
# name on its node, and these files count the moves.
apiVersion: v1
kind: PersistentVolume
metadata: {name: "@NAME@", labels: {test/case: versus}}
spec:
  capacity: {storage: 1Mi}
  accessModes: [ReadWriteOnce]
  storageClassName: ""
  hostPath: {path: /var/lib/versus/@NAME@, type: DirectoryOrCreate}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: "@NAME@", namespace: night}
spec: {volumeName: "@NAME@", storageClassName: "", accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: "@NAME@", namespace: night, labels: {app: "@NAME@"}}
spec:
  replicas: 1
  selector: {matchLabels: {app: "@NAME@"}}
  template:
    metadata: {labels: {app: "@NAME@", volume: movable}}
    spec:
      containers:
        - name: web
          image: nodes.test/busybox:1
          command: [sh, -c, "trap exit TERM; touch /data/$HOSTNAME; sleep 10 & wait; httpd -f -p 8080 -h /etc & wait"]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          resources: {requests: {cpu: 50m}}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: "@NAME@"}}]
---
apiVersion: v1
kind: Service
metadata: {name: "@NAME@", namespace: night}
spec: {selector: {app: "@NAME@"}, ports: [{port: 80, targetPort: 8080}]}

# A Longhorn volume, its claim and the application that uses it. Frontend iscsi needs no support in the kernel.
apiVersion: longhorn.io/v1beta2
kind: Volume
metadata: {name: "@NAME@", namespace: longhorn-system}
spec: {size: "2147483648", numberOfReplicas: @REPLICAS@, frontend: iscsi, dataEngine: v1, accessMode: rwo, staleReplicaTimeout: 30}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: "@NAME@"}
spec:
  capacity: {storage: 2Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: longhorn
  csi: {driver: driver.longhorn.io, volumeHandle: "@NAME@"}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: "@NAME@", namespace: shop}
spec: {volumeName: "@NAME@", storageClassName: longhorn, accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Gi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: "@NAME@", namespace: shop}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector: {matchLabels: {app: "@NAME@"}}
  template:
    metadata: {labels: {app: "@NAME@"}}
    spec:
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: ["@NODE@"]}]}}
      containers:
        - name: app
          image: nodes.test/sidecar:1
          args: [serve]
          env: [{name: VOLUME, value: "@NAME@"}]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}
          volumeMounts: [{name: data, mountPath: /data}, {name: sockets, mountPath: /sockets}]
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: "@NAME@"}}
        - {name: sockets, hostPath: {path: /run/longhorn-sockets, type: DirectoryOrCreate}}
---
apiVersion: v1
kind: Service
metadata: {name: "@NAME@", namespace: shop}
spec: {selector: {app: "@NAME@"}, ports: [{port: 80, targetPort: 8080}]}

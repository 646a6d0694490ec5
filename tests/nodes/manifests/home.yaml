# What case home-cycle needs beside its Deployments. The case adds the replicas of the StatefulSet node by node.
apiVersion: v1
kind: Namespace
metadata: {name: home}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: ledger, namespace: home}
spec:
  replicas: 0
  podManagementPolicy: OrderedReady
  serviceName: ledger
  selector: {matchLabels: {home-app: ledger}}
  template:
    metadata: {labels: {home-app: ledger}}
    spec:
      containers:
        - name: web
          image: nodes.test/busybox:1
          command: [sh, -c, "trap exit TERM; httpd -f -p 8080 -h /data & wait"]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes:
        - name: data
          hostPath: {path: /var/lib/home/ledger, type: DirectoryOrCreate}
---
# Like a volume of k3s's local-path provisioner.
apiVersion: v1
kind: PersistentVolume
metadata: {name: ingress}
spec:
  capacity: {storage: 1Mi}
  accessModes: [ReadWriteOnce]
  claimRef: {name: ingress, namespace: kube-system}
  hostPath: {path: /var/lib/home/ingress, type: DirectoryOrCreate}
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [worker2]}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: ingress, namespace: kube-system}
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: ""
  volumeName: ingress
  resources: {requests: {storage: 1Mi}}

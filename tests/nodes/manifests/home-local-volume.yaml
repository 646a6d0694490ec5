# Like a volume of k3s's local-path provisioner, for the application `pinned` of the home nights.
apiVersion: v1
kind: PersistentVolume
metadata: {name: pinned}
spec:
  capacity: {storage: 1Mi}
  accessModes: [ReadWriteOnce]
  claimRef: {name: pinned, namespace: home}
  hostPath: {path: /var/lib/home/pinned, type: DirectoryOrCreate}
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [worker3]}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: pinned, namespace: home}
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: ""
  volumeName: pinned
  resources: {requests: {storage: 1Mi}}

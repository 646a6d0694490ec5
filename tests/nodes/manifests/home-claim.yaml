# A claim on k3s's own storage, for the application `pinned`.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: pinned, namespace: home}
spec:
  storageClassName: local-path
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Mi}}

# A claim on k3s's default storage, for the application `pinned`.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: pinned, namespace: home}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Mi}}

# The volumes of one instance of each database: a local one, and one that any node can mount.
apiVersion: v1
kind: PersistentVolume
metadata: {name: pinned-@NUMBER@}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: static
  claimRef: {namespace: data, name: pinned-@NUMBER@}
  local: {path: "@DIRECTORY@/pinned-@NUMBER@"}
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: ["@NODE@"]}]
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: movable-@NUMBER@}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: static
  claimRef: {namespace: data, name: movable-@NUMBER@}
  local: {path: "@DIRECTORY@/movable-@NUMBER@"}
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}]

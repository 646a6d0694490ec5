# What the stand-in for the attacher needs of Longhorn 1.13, unlike the real one. It calls the managers itself,
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: attacher, namespace: longhorn-system}
spec:
  podSelector: {matchLabels: {app: longhorn-manager}}
  ingress: [{from: [{podSelector: {matchLabels: {app: csi-attacher}}}]}]
---
# and it finds its leader among the pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: attacher, namespace: longhorn-system}
rules: [{apiGroups: [""], resources: [pods], verbs: [list]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: attacher, namespace: longhorn-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: attacher}
subjects: [{kind: ServiceAccount, name: longhorn-csi-service-account, namespace: longhorn-system}]

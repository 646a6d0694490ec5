# Generated from src/core/setup/rbac.rs by `MAINT_BLESS=1 cargo test --test it deploy`. Do not edit.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: maint-surge
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # release a pod from its ReplicaSet, and restore it; only the policy maint-surge restricts patch to a label and to tolerations
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch]
  # find released pods
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  - apiGroups: [apps]
    resources: [replicasets]
    verbs: [list]
  # remove a released pod whose ReplicaSet is gone
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: maint-surge
  labels:
    app.kubernetes.io/part-of: maint
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: maint-surge
subjects:
  - kind: ServiceAccount
    name: maint
    namespace: maint

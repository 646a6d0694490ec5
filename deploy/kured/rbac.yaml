# Generated from src/core/setup/rbac.rs by `MAINT_BLESS=1 cargo test --test it deploy`. Do not edit.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: maint
  namespace: kube-system
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # kured's lock is an annotation on its DaemonSet; RBAC cannot restrict patch to it, and kured's pods are privileged
  - apiGroups: [apps]
    resources: [daemonsets]
    resourceNames: [kured]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: maint
  namespace: kube-system
  labels:
    app.kubernetes.io/part-of: maint
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: maint
subjects:
  - kind: ServiceAccount
    name: maint
    namespace: maint

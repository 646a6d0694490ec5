# Generated from src/core/setup/rbac.rs by `MAINT_BLESS=1 cargo test --test it deploy`. Do not edit.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: maint
  namespace: maint-canary
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # the canary and the pods that pull images; this namespace admits restricted pods only
  - apiGroups: [""]
    resources: [pods]
    verbs: [create, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: maint
  namespace: maint-canary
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

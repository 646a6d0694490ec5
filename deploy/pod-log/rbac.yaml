# Generated from src/core/setup/rbac.rs by `MAINT_BLESS=1 cargo test --test it deploy`. Do not edit.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: maint-probe
  namespace: maint-probe
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # the matrix: logs of pods that write nothing
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: maint-probe
  namespace: maint-probe
  labels:
    app.kubernetes.io/part-of: maint
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: maint-probe
subjects:
  - kind: ServiceAccount
    name: maint-probe
    namespace: maint

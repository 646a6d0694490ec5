# Generated from src/core/setup/rbac.rs by `MAINT_BLESS=1 cargo test --test it deploy`. Do not edit.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: maint-probe-token
  namespace: maint
  labels:
    app.kubernetes.io/part-of: maint
rules:
  # a ten-minute token for the matrix; kubelets accept it directly, so it can run any command in any pod
  - apiGroups: [""]
    resources: [serviceaccounts/token]
    resourceNames: [maint-probe]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: maint-probe-token
  namespace: maint
  labels:
    app.kubernetes.io/part-of: maint
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: maint-probe-token
subjects:
  - kind: ServiceAccount
    name: maint
    namespace: maint

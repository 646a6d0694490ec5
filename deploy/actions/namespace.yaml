# Permission to create pods here is root access to every node. Use this namespace for nothing else.
apiVersion: v1
kind: Namespace
metadata:
  name: maint-actions
  labels:
    app.kubernetes.io/part-of: maint
    pod-security.kubernetes.io/enforce: privileged
    pod-security.kubernetes.io/audit: privileged
    pod-security.kubernetes.io/warn: privileged

# maint can use every Secret and service account in this namespace. Put only those of hooks here.
apiVersion: v1
kind: Namespace
metadata:
  name: maint-hooks
  labels:
    app.kubernetes.io/part-of: maint
    pod-security.kubernetes.io/enforce: baseline
    pod-security.kubernetes.io/audit: baseline
    pod-security.kubernetes.io/warn: baseline

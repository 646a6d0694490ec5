# The probe can read every log in this namespace. Use it for nothing else.
apiVersion: v1
kind: Namespace
metadata:
  name: maint-probe
  labels:
    app.kubernetes.io/part-of: maint
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/audit: restricted
    pod-security.kubernetes.io/warn: restricted

# Permission to create pods here gives access to its Secrets and service accounts. Use it for nothing else.
apiVersion: v1
kind: Namespace
metadata:
  name: maint-canary
  labels:
    app.kubernetes.io/part-of: maint
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/audit: restricted
    pod-security.kubernetes.io/warn: restricted

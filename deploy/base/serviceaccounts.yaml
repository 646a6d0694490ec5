# The service.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: maint
  namespace: maint
automountServiceAccountToken: false
---
# For the matrix. No pod runs as this account; the service impersonates it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: maint-probe
  namespace: maint
automountServiceAccountToken: false

apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: maint
  namespace: maint
spec:
  selector:
    matchLabels:
      app.kubernetes.io/part-of: maint
  endpoints:
    - port: http
      path: /metrics

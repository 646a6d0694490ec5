# Health, status, and the address that kured queries: http://maint.maint.svc/kured/NODE
apiVersion: v1
kind: Service
metadata:
  name: maint
  namespace: maint
spec:
  selector:
    app.kubernetes.io/name: maint
  ports:
    - name: http
      port: 80
      targetPort: http

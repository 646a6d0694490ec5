# One idle pod on every node, whose empty log is asked for. No drain takes it away.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: maint-probe
  namespace: maint-probe
  labels:
    app.kubernetes.io/part-of: maint
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: maint-probe
  template:
    metadata:
      labels:
        app.kubernetes.io/name: maint-probe
        app.kubernetes.io/part-of: maint
    spec:
      automountServiceAccountToken: false
      # A full node has to make room: without this pod its pairs are unknown, and no run starts.
      priorityClassName: system-node-critical
      tolerations:
        - operator: Exists
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: pause
          # A placeholder: name the pause image of your nodes with `images:` in an overlay.
          image: pause:3.10
          resources:
            requests:
              cpu: 1m
              memory: 4Mi
            limits:
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL

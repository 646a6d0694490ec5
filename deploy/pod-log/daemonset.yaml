# One idle pod per node, whose empty log the probe requests. Drains leave DaemonSet pods in place.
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
      # Preempts other pods on a full node: without this pod the node's paths are unknown and no run starts.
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
          # A placeholder: set your nodes' pause image with `images:` in an overlay.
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

apiVersion: apps/v1
kind: Deployment
metadata:
  name: maint
  namespace: maint
  labels:
    app.kubernetes.io/name: maint
spec:
  # One replica leads. The other responds to kured and can take over within 30 seconds.
  replicas: 2
  # Replicas never share a node, so a surge pod might not be schedulable.
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: maint
  template:
    metadata:
      labels:
        app.kubernetes.io/name: maint
        app.kubernetes.io/part-of: maint
      annotations:
        kubectl.kubernetes.io/default-container: maint
    spec:
      serviceAccountName: maint
      automountServiceAccountToken: true
      # Allowed in every namespace since Kubernetes 1.17. If a quota limits critical pods (as GKE does outside
      # kube-system), the namespace needs a ResourceQuota that allows them.
      priorityClassName: system-cluster-critical
      terminationGracePeriodSeconds: 30
      tolerations:
        - key: node-role.kubernetes.io/control-plane
          operator: Exists
        # k3s and RKE2 use these taints for dedicated servers.
        - key: node-role.kubernetes.io/etcd
          operator: Exists
        - key: CriticalAddonsOnly
          operator: Exists
      affinity:
        # Required, because a node that runs both replicas cannot be maintained: no replica could take over. With
        # fewer nodes than replicas, one pod stays Pending. For a single node, see README.md.
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: maint
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: maint
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: maint
          # A placeholder: build ../image/Dockerfile and set your image with `images:` in an overlay.
          image: maint:0.9.0
          args:
            - serve
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            # Environment variables also apply to: kubectl -n maint exec deploy/maint -- /maint check
            - name: MAINT_CONFIG
              value: /etc/maint/maint.toml
            - name: MAINT_PROBE_ACCOUNT
              value: maint-probe
          ports:
            - name: http
              containerPort: 8080
            # The status page listens on loopback, for `kubectl port-forward`.
            - name: page
              containerPort: 8081
          startupProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 2
            failureThreshold: 30
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 5
            timeoutSeconds: 3
          resources:
            # No CPU limit: a throttled leader can lose its Lease.
            requests:
              cpu: 20m
              memory: 48Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          volumeMounts:
            - name: config
              mountPath: /etc/maint
              readOnly: true
      volumes:
        - name: config
          configMap:
            name: maint-config

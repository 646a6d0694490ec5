# Prevents concurrent drains from evicting both replicas. A single replica (replicas: 1) or one that is not Ready can
# still be evicted, so the budget never blocks maint's own drain.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: maint
  namespace: maint
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: maint

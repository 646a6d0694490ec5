# The readiness probe of kured's Helm chart, with which its pod is Ready up to 40 seconds after it starts.
spec:
  template:
    spec:
      containers:
        - name: kured
          readinessProbe:
            httpGet: {path: /metrics, port: metrics}
            initialDelaySeconds: 10
            periodSeconds: 30
            timeoutSeconds: 5
            failureThreshold: 5

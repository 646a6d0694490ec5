{{- if .Values.podLog.enabled }}
{{ include "maint.namespace" (list $ .Values.podLog.namespace "restricted") }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: maint-probe
  namespace: {{ .Values.podLog.namespace | quote }}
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
          image: {{ .Values.podLog.image | quote }}
          resources:
            requests:
              cpu: 1m
              memory: 4Mi
            limits:
              memory: 32Mi
          {{- include "maint.restricted" . | nindent 10 }}
{{- end }}

{{- if .Values.monitoring.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "maint.metadata" (list $ "maint") | nindent 2 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "maint.labels" . | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "maint.metadata" (list $ "maint") | nindent 2 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- $spec := (.Files.Get "generated/prometheusrule.yaml" | fromYaml).spec }}
  {{- range $spec.groups }}
    {{- range .rules }}
      {{- $_ := set .labels "namespace" $.Release.Namespace }}
    {{- end }}
  {{- end }}
  {{- toYaml $spec | nindent 2 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "maint.metadata" (list $ "maint-dashboard") | nindent 2 }}
    grafana_dashboard: "1"
  annotations:
    # If the rendered chart is in Git, Flux would take Grafana's variables for its own.
    kustomize.toolkit.fluxcd.io/substitute: disabled
data:
  maint.json: {{ .Files.Get "generated/dashboard.json" | toJson }}
{{- end }}

{{- if or .Values.canary.enabled (.Values.prePull).enabled }}
{{ include "maint.namespace" (list $ "maint-canary" "restricted") }}
{{- end }}
{{- if .Values.canary.enabled }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: maint-canary
  namespace: maint-canary
automountServiceAccountToken: false
{{- end }}

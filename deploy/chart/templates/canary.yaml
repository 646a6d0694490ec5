{{- if .Values.canary.enabled }}
{{ include "maint.namespace" (list $ "maint-canary" "restricted") }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: maint-canary
  namespace: maint-canary
automountServiceAccountToken: false
{{- end }}

apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "maint.metadata" (list $ (include "maint.configMapName" .)) | nindent 2 }}
data:
  {{- dict "maint.toml" (include "maint.config" .) | toYaml | nindent 2 }}
{{- with .Values.secrets }}
{{- if $.Values.existingSecret }}
{{- fail "set either secrets or existingSecret" }}
{{- end }}
---
# maint reads these files for each notification, so a change needs no restart.
apiVersion: v1
kind: Secret
metadata:
  {{- include "maint.metadata" (list $ "maint-notify") | nindent 2 }}
data:
  {{- range $key, $value := . }}
  {{ quote $key }}: {{ b64enc $value | quote }}
  {{- end }}
{{- end }}

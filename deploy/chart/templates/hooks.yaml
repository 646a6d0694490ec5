{{- if .Values.hooks.enabled }}
{{ include "maint.namespace" (list $ "maint-hooks" "baseline") }}
{{- end }}

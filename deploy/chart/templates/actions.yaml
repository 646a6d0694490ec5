{{- if .Values.actions.enabled }}
{{ include "maint.namespace" (list $ .Values.actions.namespace "privileged") }}
{{- end }}

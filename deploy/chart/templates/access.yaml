{{- range $name := list "maint" "maint-probe" "maint-uninstall" }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "maint.metadata" (list $ $name) | nindent 2 }}
automountServiceAccountToken: false
{{- end }}

{{- /* The pre-delete hook acts as an operator. Its account is not a hook, so Helm removes it with the release. */}}
{{- $hook := dict "kind" "ServiceAccount" "name" "maint-uninstall" "namespace" .Release.Namespace }}
{{- $access := .Values.access }}
{{- $roles := dict "viewer" $access.viewers "checker" $access.checkers "operator" (append $access.operators $hook) }}
{{- range $role, $subjects := $roles }}
{{- if not $subjects }}{{ continue }}{{ end }}
{{- range $kind := list "ClusterRole" "Role" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: maint-{{ $role }}
  {{- if eq $kind "Role" }}
  namespace: {{ $.Release.Namespace | quote }}
  {{- end }}
  labels:
    {{- include "maint.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: maint-{{ $role }}
subjects:
  {{- toYaml $subjects | nindent 2 }}
{{- end }}
{{- end }}

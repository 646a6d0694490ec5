{{- /*
Egress for a cluster that denies it by default. A policy for egress also denies what it does not list, so there is none
until the user lists rules. The other pods of maint use no pod network.
*/}}
{{- if and .Values.networkPolicy.enabled .Values.networkPolicy.egress }}
{{- /* Any destination, because a node-local DNS cache is no pod. */}}
{{- $dns := dict "ports" (list (dict "port" 53 "protocol" "UDP") (dict "port" 53 "protocol" "TCP")) }}
{{- $all := prepend .Values.networkPolicy.egress $dns }}
{{- $name := "app.kubernetes.io/name" }}
{{- $policies := list (list .Release.Namespace $name (list "maint" "maint-uninstall") $all) }}
{{- if .Values.canary.enabled }}
  {{- $policies = append $policies (list "maint-canary" $name (list "maint-canary") (list $dns)) }}
{{- end }}
{{- if .Values.hooks.enabled }}
  {{- $policies = append $policies (list "maint-hooks" "app.kubernetes.io/managed-by" (list "maint") $all) }}
{{- end }}
{{- range $policies }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: maint-egress
  namespace: {{ index . 0 | quote }}
  labels:
    {{- include "maint.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchExpressions:
      - key: {{ index . 1 }}
        operator: In
        values: {{ index . 2 | toJson }}
  policyTypes: [Egress]
  egress:
    {{- index . 3 | toYaml | nindent 4 }}
{{- end }}
{{- end }}

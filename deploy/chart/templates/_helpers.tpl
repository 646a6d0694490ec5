{{/* Object names and labels equal those of deploy/base: the command line finds the installation by them. */}}
{{- define "maint.labels" -}}
app.kubernetes.io/part-of: maint
{{- end }}

{{/* The metadata of an object in the release's namespace, from (list $ NAME). */}}
{{- define "maint.metadata" -}}
name: {{ index . 1 }}
namespace: {{ (index . 0).Release.Namespace | quote }}
labels:
  {{- include "maint.labels" . | nindent 2 }}
{{- end }}

{{- define "maint.image" -}}
{{- $image := .Values.image }}
{{- required "set image.repository to the image that you built (deploy/image/README.md)" $image.repository }}:
{{- $image.tag | default .Chart.AppVersion }}{{ with $image.digest }}@{{ . }}{{ end }}
{{- end }}

{{/* A namespace with a Pod Security level, from (list $ NAME LEVEL). */}}
{{- define "maint.namespace" -}}
{{- $root := index . 0 }}
{{- $name := index . 1 }}
{{- if has $name (list $root.Release.Namespace $root.Values.kured.namespace "default" "kube-system") }}
{{- fail (printf "the chart creates and deletes namespace %s for its pods: choose one that nothing else uses" $name) }}
{{- end -}}
apiVersion: v1
kind: Namespace
metadata:
  name: {{ $name | quote }}
  labels:
    {{- include "maint.labels" . | nindent 4 }}
    {{- range $mode := list "enforce" "audit" "warn" }}
    pod-security.kubernetes.io/{{ $mode }}: {{ index $ 2 }}
    {{- end }}
{{- end }}

{{/* "true" on a cluster of one node. `lookup` finds nothing in `helm template`. */}}
{{- define "maint.singleNode" -}}
{{- if kindIs "bool" .Values.singleNode }}
  {{- ternary "true" "" .Values.singleNode }}
{{- else if dig "run" "allow_self" false (include "maint.config" . | fromToml) }}
  {{- ternary "true" "" (eq (len ((lookup "v1" "Node" "" "").items | default list)) 1) }}
{{- end }}
{{- end }}

{{/* What the pods of the service and of the hooks have in common. */}}
{{- define "maint.pod" -}}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  seccompProfile:
    type: RuntimeDefault
{{- $values := pick .Values "imagePullSecrets" "nodeSelector" "priorityClassName" "tolerations" }}
{{- if include "maint.singleNode" . }}
{{- $cordon := dict "key" "node.kubernetes.io/unschedulable" "operator" "Exists" "effect" "NoSchedule" }}
{{- $_ := set $values "tolerations" (append ($values.tolerations | default list) $cordon) }}
{{- end }}
{{- range $key, $value := $values }}
{{- with $value }}
{{ dict $key . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- define "maint.restricted" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{- define "maint.container" -}}
name: maint
image: {{ include "maint.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
resources:
  {{- toYaml .Values.resources | nindent 2 }}
{{ include "maint.restricted" . }}
{{- end }}

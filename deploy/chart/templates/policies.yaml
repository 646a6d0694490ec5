{{- /*
The policies of deploy/base, with the variables that the chart knows better. It knows the service's username and the
configuration, so it needs no parameter. JSON lists of strings are valid CEL.
*/}}
{{- /* `helm upgrade --reuse-values` from a release without these values has none. */}}
{{- $values := .Values.admissionPolicies | default dict }}
{{- if dig "enabled" true $values }}
{{- $config := include "maint.config" . | fromToml }}
{{- $variables := omit $values "enabled" }}
{{- $_ := set $variables "hasRareEscapes" false }}
{{- $_ := set $variables "ownImages" (include "maint.ownImages" . | fromJsonArray) }}
{{- $_ := set $variables "isPinned" (include "maint.isPinned" . | eq "true") }}
{{- $_ := set $variables "allowed" (include "maint.allowedSettings" $config | fromJsonArray) }}
{{- $_ := set $variables "steering" (dig "drain" "steer" false $config) }}
{{- $isService := printf "request.userInfo.?username.orValue('') == 'system:serviceaccount:%s:maint'" .Release.Namespace }}
{{- $isHook := printf "request.userInfo.?username.orValue('') == 'system:serviceaccount:%s:maint-uninstall'" .Release.Namespace }}
{{- range $path, $_ := .Files.Glob "generated/policies*.yaml" }}
{{- range $.Files.Get $path | splitList "\n---\n" }}
{{- $object := fromYaml . }}
{{- if not $object }}{{ continue }}{{ end }}
{{- $_ := set (unset $object.metadata "namespace") "labels" (include "maint.labels" $ | fromYaml) }}
{{- /* The pre-delete hook shares the permission to patch pods. */}}
{{- $isLimited := ternary (print $isService " || " $isHook) $isService (eq $object.metadata.name "maint-surge") }}
{{- range $object.spec.matchConditions }}
  {{- if eq .name "is-the-service" }}{{ $_ := set . "expression" $isLimited }}{{ end }}
{{- end }}
{{- range $object.spec.variables }}
  {{- if hasKey $variables .name }}{{ $_ := set . "expression" (get $variables .name | toJson) }}{{ end }}
{{- end }}
{{- /* null removes the field from an object that Helm adopts from kustomize. */}}
{{- range list "paramKind" "paramRef" }}
  {{- if hasKey $object.spec . }}{{ $_ := set $object.spec . nil }}{{ end }}
{{- end }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}

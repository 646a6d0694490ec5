{{- /*
The generated roles of each enabled part, moved to the chosen namespaces. Roles that then have the same name and
namespace are merged, as when maint shares kured's namespace.
*/}}
{{- $values := .Values }}
{{- $parts := dict "base" true "actions" $values.actions.enabled
      "canary" (or $values.canary.enabled ($values.prePull).enabled)
      "hooks" $values.hooks.enabled "kured" $values.kured.enabled "pod-log" $values.podLog.enabled
      "probe-token" ($values.probeToken).enabled "surge" ($values.surge).enabled }}
{{- $namespaces := dict "maint" .Release.Namespace "maint-actions" $values.actions.namespace
      "kube-system" $values.kured.namespace "maint-probe" $values.podLog.namespace }}
{{- $objects := dict }}
{{- range $part, $enabled := $parts }}
  {{- if not $enabled }}{{ continue }}{{ end }}
  {{- range $.Files.Get (printf "generated/rbac-%s.yaml" $part) | splitList "\n---\n" | rest }}
    {{- $object := fromYaml . }}
    {{- range $place := concat (list $object.metadata) ($object.subjects | default list) }}
      {{- with get $namespaces ($place.namespace | default "") }}
        {{- $_ := set $place "namespace" . }}
      {{- end }}
    {{- end }}
    {{- $key := list $object.kind $object.metadata.name $object.metadata.namespace | join "/" }}
    {{- $rules := dig $key "rules" list $objects }}
    {{- range $rule := $object.rules }}
      {{- if and (eq $part "kured") $rule.resourceNames }}
        {{- $_ := set $rule "resourceNames" (list $values.kured.name) }}
      {{- end }}
      {{- $isReplaced := or (and $values.podLog.enabled (has "nodes/proxy" $rule.resources))
            (and ($values.probeToken).enabled (has "impersonate" $rule.verbs)) }}
      {{- if not $isReplaced }}
        {{- $rules = append $rules $rule }}
      {{- end }}
    {{- end }}
    {{- if eq $key "ClusterRole/maint" }}
      {{- $rules = concat $rules $values.extraRules }}
    {{- end }}
    {{- /* The pre-delete hook restores released pods, even if the service does not run. */}}
    {{- if eq $key "ClusterRoleBinding/maint-surge" }}
      {{- $hook := dict "kind" "ServiceAccount" "name" "maint-uninstall" "namespace" $.Release.Namespace }}
      {{- $_ := set $object "subjects" (append $object.subjects $hook) }}
    {{- end }}
    {{- if $rules }}
      {{- $_ := set $object "rules" $rules }}
    {{- end }}
    {{- $_ := set $objects $key $object }}
  {{- end }}
{{- end }}
{{- range $objects }}
---
{{ toYaml . }}
{{- end }}

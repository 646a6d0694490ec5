{{/* Helm reads every number as a float. This replaces whole numbers in .value with integers, at any depth. */}}
{{- define "maint.integers" -}}
{{- $value := .value }}
{{- if kindIs "map" $value }}
  {{- range $key, $item := $value }}
    {{- $box := dict "value" $item }}
    {{- include "maint.integers" $box }}
    {{- $_ := set $value $key $box.value }}
  {{- end }}
{{- else if kindIs "slice" $value }}
  {{- $items := list }}
  {{- range $item := $value }}
    {{- $box := dict "value" $item }}
    {{- include "maint.integers" $box }}
    {{- $items = append $items $box.value }}
  {{- end }}
  {{- $_ := set . "value" $items }}
{{- else if and (kindIs "float64" $value) (eq $value (floor $value)) }}
  {{- $_ := set . "value" (int64 $value) }}
{{- end }}
{{- end }}

{{/* maint.toml: what the switches enable, then the user's settings, then what must agree with the chart's objects. */}}
{{- define "maint.config" -}}
{{- $values := .Values }}
{{- $config := dict }}
{{- $fixed := dict "namespace" .Release.Namespace }}
{{- if $values.actions.enabled }}
  {{- $_ := set $config "action" (dict "pod" (dict "enabled" true)) }}
  {{- $_ := set $config "kured" (dict "sentinel" (dict "enabled" $values.kured.enabled)) }}
  {{- $_ := set $fixed "action" (dict "pod" (dict "namespace" $values.actions.namespace)) }}
  {{- $_ := set $fixed "kured" (dict "sentinel" (dict "namespace" $values.actions.namespace)) }}
{{- end }}
{{- if $values.canary.enabled }}
  {{- $_ := set $config "canary" (dict "enabled" true) }}
{{- end }}
{{- /* `helm upgrade --reuse-values` from a release without `steering` and `surge` has neither. */}}
{{- if ($values.steering).enabled }}
  {{- $_ := set $config "drain" (dict "steer" true) }}
{{- end }}
{{- if $values.podLog.enabled }}
  {{- $_ := set $fixed "matrix" (dict "probe" "pod-log" "pod_log_namespace" $values.podLog.namespace) }}
{{- end }}
{{- $file := fromToml $values.configToml }}
{{- with $file.Error }}
  {{- fail (printf "configToml is not valid TOML: %s" .) }}
{{- end }}
{{- $config = mergeOverwrite $config $file (deepCopy $values.config) $fixed }}
{{- if ne $values.kured.namespace "kube-system" }}
  {{- $_ := set $config "trusted_namespaces" (append ($config.trusted_namespaces | default list) $values.kured.namespace | uniq) }}
{{- end }}
{{- if and (dig "canary" "enabled" false $config) (not $values.canary.enabled) }}
  {{- fail "the configuration enables the canary, which needs its namespace: set canary.enabled=true" }}
{{- end }}
{{- range $hook := $config.hooks | default list }}
  {{- if and (or (dig "pre" "job" false $hook) (dig "post" "job" false $hook)) (not $values.hooks.enabled) }}
    {{- fail "the configuration has a hook with a Job, which needs its namespace: set hooks.enabled=true" }}
  {{- end }}
{{- end }}
{{- $rules := dig "drain" "rules" list $config | default list }}
{{- $needsRule := ($values.surge).enabled }}
{{- range $rule := $rules }}
  {{- if and $rule.surge (not ($values.surge).enabled) }}
    {{- fail "the configuration has a drain rule with surge, which needs a permission: set surge.enabled=true" }}
  {{- end }}
  {{- if not (or $rule.namespaces $rule.pods) }}{{ $needsRule = false }}{{ end }}
{{- end }}
{{- if $needsRule }}
  {{- $rules = append $rules (dict "name" "surge-all" "surge" true) }}
  {{- $_ := set $config "drain" (set ($config.drain | default dict) "rules" $rules) }}
{{- end }}
{{- include "maint.integers" (dict "value" $config) }}
{{- toToml $config }}
{{- end }}

{{/* The name changes with the content, so a change replaces the pods one at a time. */}}
{{- define "maint.configMapName" -}}
maint-config-{{ include "maint.config" . | sha256sum | trunc 10 }}
{{- end }}

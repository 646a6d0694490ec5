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

{{/* The settings that must agree with the chart's objects, as JSON. Each key names what the user chose them with. */}}
{{- define "maint.fixedSettings" -}}
{{- $fixed := dict "the release's namespace" (dict "namespace" .Release.Namespace) }}
{{- if .Values.actions.enabled }}
  {{- $pods := dict "namespace" .Values.actions.namespace }}
  {{- $_ := set $fixed "actions.namespace" (dict "action" (dict "pod" $pods) "kured" (dict "sentinel" $pods)) }}
{{- end }}
{{- if .Values.podLog.enabled }}
  {{- $_ := set $fixed "podLog" (dict "matrix" (dict "probe" "pod-log" "pod_log_namespace" .Values.podLog.namespace)) }}
{{- end }}
{{- toJson $fixed }}
{{- end }}

{{/* maint.toml: what the switches enable, then the user's settings, then what must agree with the chart's objects. */}}
{{- define "maint.config" -}}
{{- $values := .Values }}
{{- $config := dict }}
{{- if $values.actions.enabled }}
  {{- $_ := set $config "action" (dict "pod" (dict "enabled" true)) }}
  {{- $_ := set $config "kured" (dict "sentinel" (dict "enabled" $values.kured.enabled)) }}
{{- end }}
{{- if $values.canary.enabled }}
  {{- $_ := set $config "canary" (dict "enabled" true) }}
{{- end }}
{{- /* `helm upgrade --reuse-values` from a release without `steering`, `prePull` and `surge` has none of them. */}}
{{- if ($values.steering).enabled }}
  {{- $_ := set $config "drain" (dict "steer" true) }}
{{- end }}
{{- if ($values.prePull).enabled }}
  {{- $_ := set $config "drain" (set ($config.drain | default dict) "pre_pull" true) }}
{{- end }}
{{- $file := fromToml $values.configToml }}
{{- with $file.Error }}
  {{- fail (printf "configToml is not valid TOML: %s" .) }}
{{- end }}
{{- $config = mergeOverwrite $config $file (deepCopy $values.config) }}
{{- range $fixed := include "maint.fixedSettings" . | fromJson }}
  {{- $config = mergeOverwrite $config $fixed }}
{{- end }}
{{- if ne $values.kured.namespace "kube-system" }}
  {{- $_ := set $config "trusted_namespaces" (append ($config.trusted_namespaces | default list) $values.kured.namespace | uniq) }}
{{- end }}
{{- $slackFile := "/etc/maint/secrets/slack-url" }}
{{- if and (get ($values.secrets | default dict) "slack-url") (not (contains (quote $slackFile) (toJson $config))) }}
  {{- $notify := $config.notify | default dict }}
  {{- /* Names are unique among all receivers. */}}
  {{- $name := ternary "slack-url" "slack" (contains "\"name\":\"slack\"" (toJson $notify)) }}
  {{- $receivers := append ($notify.slack | default list) (dict "name" $name "url_file" $slackFile) }}
  {{- $_ := set $config "notify" (set $notify "slack" $receivers) }}
{{- end }}
{{- if and (dig "canary" "enabled" false $config) (not $values.canary.enabled) }}
  {{- fail "the configuration enables the canary, which needs its namespace: set canary.enabled=true" }}
{{- end }}
{{- if and (dig "drain" "pre_pull" false $config) (not ($values.prePull).enabled) }}
  {{- fail "the configuration enables drain.pre_pull, which needs its namespace: set prePull.enabled=true" }}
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

{{/*
A line for each key of the table .before that has another value in .after. A list is one value, because a merge replaces
it whole. The comparison is of JSON, in which the integers of TOML equal the floats of Helm.
*/}}
{{- define "maint.changedKeys" -}}
{{- range $key, $before := .before }}
  {{- $after := get $.after $key }}
  {{- if and (kindIs "map" $before) (kindIs "map" $after) }}
    {{- include "maint.changedKeys" (dict "before" $before "after" $after "path" (print $.path $key ".") "by" $.by) }}
  {{- else if ne (toJson $before) (toJson $after) }}
    {{- printf "\n  %s%s is overridden by %s" $.path $key $.by }}
  {{- end }}
{{- end }}
{{- end }}

{{/* A line for each setting of the user that does not reach maint.toml. It repeats the merges of "maint.config". */}}
{{- define "maint.overriddenKeys" -}}
{{- $file := fromToml .Values.configToml }}
{{- $own := mergeOverwrite (fromToml .Values.configToml) (deepCopy .Values.config) }}
{{- include "maint.changedKeys" (dict "before" $file "after" $own "path" "" "by" "config") }}
{{- range $by, $fixed := include "maint.fixedSettings" . | fromJson }}
  {{- include "maint.changedKeys" (dict "before" $own "after" (mergeOverwrite (deepCopy $own) $fixed) "path" "" "by" $by) }}
{{- end }}
{{- end }}

{{/* The name changes with the content, so a change replaces the pods one at a time. */}}
{{- define "maint.configMapName" -}}
maint-config-{{ include "maint.config" . | sha256sum | trunc 10 }}
{{- end }}

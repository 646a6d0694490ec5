{{/*
maint's own images, as JSON. The service takes the image from its pod, where a webhook may have rewritten it. `lookup`
finds nothing in `helm template`.
*/}}
{{- define "maint.ownImages" -}}
{{- $images := list (include "maint.image" .) }}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
  {{- if eq (.spec.serviceAccountName | default "") "maint" }}
    {{- range .spec.containers }}
      {{- if eq .name "maint" }}{{ $images = append $images .image }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $images | uniq | sortAlpha | toJson }}
{{- end }}

{{/*
`true` if the own images are exact: Helm can read the cluster, and no webhook has rewritten the image of a replica, which
it would do again for the new release.
*/}}
{{- define "maint.isPinned" -}}
{{- $declared := list (include "maint.image" .) }}
{{- range (lookup "apps/v1" "ReplicaSet" .Release.Namespace "").items }}
  {{- range .spec.template.spec.containers }}{{ $declared = append $declared .image }}{{ end }}
{{- end }}
{{- $isPinned := not (empty (lookup "rbac.authorization.k8s.io/v1" "ClusterRole" "" "cluster-admin")) }}
{{- range include "maint.ownImages" . | fromJsonArray }}
  {{- $isPinned = and $isPinned (has . $declared) }}
{{- end }}
{{- $isPinned }}
{{- end }}

{{/* The variable `allowed` of the policy maint-configured, from the configuration: a group for each pod and Job. */}}
{{- define "maint.allowedSettings" -}}
{{- $config := . }}
{{- $groups := list }}
{{- $pods := dict "action" (dig "action" "pod" dict .) "sentinel" (dig "kured" "sentinel" dict .) "maint-canary" (.canary | default dict) }}
{{- range $name, $pod := $pods }}
  {{- /* A sentinel's image also enables its pod. */}}
  {{- if not (or $pod.enabled (and (eq $name "sentinel") $pod.image)) }}{{ continue }}{{ end }}
  {{- $group := list (list "[container]" $name) (prepend ($pod.command | default (list "systemctl" "reboot")) "command") }}
  {{- with $pod.image | default $config.image }}{{ $group = append $group (list "image" .) }}{{ end }}
  {{- $groups = append $groups $group }}
{{- end }}
{{- if dig "drain" "pre_pull" false . }}
  {{- $groups = append $groups (list (list "[container]" "pull")) }}
{{- end }}
{{- range $hook := .hooks }}
  {{- range $job := list (dig "pre" "job" dict $hook) (dig "post" "job" dict $hook) | compact }}
    {{- $group := list (list "[container]" "hook") (list "image" ($job.image | default "")) (list "service_account" $job.service_account | compact) }}
    {{- range list "command" "env_from_secrets" }}
      {{- $group = append $group (prepend (get $job . | default list) .) }}
    {{- end }}
    {{- range list $job.env $job.mount_secrets }}
      {{- range $key, $value := . }}{{ $group = append $group (list $key (toString $value)) }}{{ end }}
    {{- end }}
    {{- $groups = append $groups $group }}
  {{- end }}
{{- end }}
{{- toJson $groups }}
{{- end }}

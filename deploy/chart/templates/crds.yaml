{{- /* These are templates, because Helm never upgrades a chart's crds directory. */}}
{{- range .Files.Get "generated/crds.yaml" | splitList "\n---\n" | rest }}
{{- $crd := fromYaml . }}
{{- $_ := set $crd.metadata "labels" (include "maint.labels" $ | fromYaml) }}
{{- if $.Values.uninstall.keepHistory }}
{{- $_ := set $crd.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- end }}
---
{{ toYaml $crd }}
{{- end }}

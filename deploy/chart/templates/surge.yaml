{{- if (.Values.surge).enabled }}
  {{- if not (dig "enabled" true (.Values.admissionPolicies | default dict)) }}
    {{- fail "surge.enabled needs admissionPolicies.enabled: without a policy, its permission can change the image of any pod" }}
  {{- end }}
{{- else if lookup "rbac.authorization.k8s.io/v1" "ClusterRoleBinding" "" "maint-surge" }}
  {{- /* This upgrade removes the permission to restore a released pod. `lookup` finds nothing in `helm template`. */}}
  {{- range (lookup "v1" "Pod" "" "").items }}
    {{- if and (hasKey (.metadata.labels | default dict) "maint.dev/pod-template-hash") (not .metadata.deletionTimestamp) }}
      {{- fail (printf "surge.enabled cannot be turned off while pod %s/%s is released from its ReplicaSet or still has maint's label: wait for the drain, or run `maint doctor`" .metadata.namespace .metadata.name) }}
    {{- end }}
  {{- end }}
{{- end }}

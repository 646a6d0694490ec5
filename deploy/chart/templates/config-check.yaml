{{- /*
The annotation with which Helm prints the log of a failed hook. Flux's helm-controller gives Helm no writer for that log,
and panics. A cluster that Flux manages from outside lacks Flux's API, but Flux adds the commit to the chart's version.
*/}}
{{- define "maint.hookLog" }}
{{- if not (or (.Capabilities.APIVersions.Has "helm.toolkit.fluxcd.io/v2") (contains "+" .Chart.Version)) }}
  {{- "helm.sh/hook-output-log-policy: hook-failed" | nindent 4 }}
{{- end }}
{{- end }}

{{- /*
Before Helm replaces anything, the new image checks the new configuration. Helm deletes the old ConfigMap before it waits
for the pods, so a replica that outlived a failed upgrade could not start again.
*/}}
{{- /* `helm upgrade --reuse-values` from a release without these values has none. */}}
{{- $values := .Values.configCheck | default dict }}
{{- if dig "enabled" true $values }}
{{- /* A rollback can name a revision that failed this check. */}}
{{- $events := "pre-upgrade,pre-rollback" }}
{{- /*
An installation replaces something only when it adopts the objects of kustomize. Otherwise it must not stop here:
`helm uninstall` would wait for its own hook, which has no account yet.
*/}}
{{- if lookup "apps/v1" "Deployment" .Release.Namespace "maint" }}
  {{- $events = print "pre-install," $events }}
{{- end }}
{{- /* The check reads no secret. The mount shows that the Secret exists, without which no new replica would start. */}}
{{- $secret := and .Release.IsUpgrade .Values.existingSecret }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "maint.metadata" (list $ "maint-check-image-and-config") | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  {{- dict "maint.toml" (include "maint.config" .) | toYaml | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* If the pod does not start, this name is all that Helm prints. */}}
  {{- include "maint.metadata" (list $ "maint-check-image-and-config") | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    {{- include "maint.hookLog" . }}
spec:
  activeDeadlineSeconds: {{ dig "timeoutSeconds" 180 $values | int64 }}
  # A failed Job is removed before it raises the usual alert, after 15 minutes.
  ttlSecondsAfterFinished: 600
  backoffLimit: 0
  podFailurePolicy:
    rules:
      # A drain may evict the pod.
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
            status: "True"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: maint-check-image-and-config
        {{- include "maint.labels" . | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      restartPolicy: Never
      {{- include "maint.pod" . | nindent 6 }}
      containers:
        - {{- include "maint.container" . | nindent 10 }}
          args: [config, check, /etc/maint/maint.toml]
          volumeMounts:
            - name: config
              mountPath: /etc/maint
              readOnly: true
            {{- if $secret }}
            - name: secrets
              mountPath: /etc/maint/secrets
              readOnly: true
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: maint-check-image-and-config
        {{- with $secret }}
        - name: secrets
          secret:
            secretName: {{ quote . }}
        {{- end }}
{{- end }}

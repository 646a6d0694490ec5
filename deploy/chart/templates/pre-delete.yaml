# Ends all runs while the service and its permissions still exist. If it fails, Helm removes nothing.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "maint.metadata" (list $ "maint-uninstall") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    {{- include "maint.hookLog" . }}
spec:
  backoffLimit: 5
  podFailurePolicy:
    rules:
      # A run needs the user, or did not end in time.
      - action: FailJob
        onExitCodes:
          operator: In
          values: [5, 7]
  template:
    metadata:
      labels:
        app.kubernetes.io/name: maint-uninstall
        {{- include "maint.labels" . | nindent 8 }}
    spec:
      serviceAccountName: maint-uninstall
      automountServiceAccountToken: true
      restartPolicy: Never
      {{- include "maint.pod" . | nindent 6 }}
      containers:
        - {{- include "maint.container" . | nindent 10 }}
          args:
            - pre-delete
            - --namespace={{ .Release.Namespace }}
            - --timeout-seconds={{ int64 .Values.uninstall.timeoutSeconds }}

{{- /* deploy/base/deployment.yaml gives the reasons for these settings. A test keeps both equal. */}}
{{- $labels := dict "app.kubernetes.io/name" "maint" "app.kubernetes.io/part-of" "maint" }}
{{- $annotations := dict "kubectl.kubernetes.io/default-container" "maint" }}
{{- $secret := .Values.existingSecret | default (empty .Values.secrets | ternary "" "maint-notify") }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "maint.metadata" (list $ "maint") | nindent 2 }}
    app.kubernetes.io/name: maint
spec:
  replicas: {{ if include "maint.singleNode" . }}1{{ else }}{{ .Values.replicas }}{{ end }}
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: maint
  template:
    metadata:
      labels:
        {{- merge $labels .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- merge $annotations .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      serviceAccountName: maint
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: 30
      {{- include "maint.pod" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: maint
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: maint
      containers:
        - {{- include "maint.container" . | nindent 10 }}
          args:
            - serve
            {{- if not .Values.page.enabled }}
            - --page-listen=off
            {{- else if .Values.page.expose }}
            - "--page-listen=[::]:8081"
            {{- end }}
            {{- range .Values.page.hosts }}
            - {{ printf "--page-host=%s" . | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: MAINT_CONFIG
              value: /etc/maint/maint.toml
            - name: MAINT_PROBE_ACCOUNT
              value: maint-probe
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: http
              containerPort: 8080
            - name: page
              containerPort: 8081
          startupProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 2
            failureThreshold: 30
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 5
            timeoutSeconds: 3
          volumeMounts:
            - name: config
              mountPath: /etc/maint
              readOnly: true
            {{- if $secret }}
            - name: secrets
              mountPath: /etc/maint/secrets
              readOnly: true
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ include "maint.configMapName" . }}
        {{- with $secret }}
        - name: secrets
          secret:
            secretName: {{ quote . }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "maint.metadata" (list $ "maint") | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: maint

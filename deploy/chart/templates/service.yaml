apiVersion: v1
kind: Service
metadata:
  {{- include "maint.metadata" (list $ "maint") | nindent 2 }}
spec:
  selector:
    app.kubernetes.io/name: maint
  ports:
    - name: http
      port: 80
      targetPort: http
{{- $exposed := and .Values.page.enabled .Values.page.expose }}
{{- if $exposed }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "maint.metadata" (list $ "maint-page") | nindent 2 }}
spec:
  selector:
    app.kubernetes.io/name: maint
  ports:
    - name: page
      port: 80
      targetPort: page
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "maint.metadata" (list $ "maint") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: maint
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: http
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: {{ .Values.kured.namespace | quote }}
        {{- if .Values.monitoring.enabled }}
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: {{ .Values.networkPolicy.prometheusNamespace | quote }}
        {{- end }}
        {{- with .Values.networkPolicy.from }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- if and $exposed .Values.page.from }}
    - ports:
        - port: page
      from:
        {{- toYaml .Values.page.from | nindent 8 }}
    {{- end }}
{{- end }}

# Objects for the Prometheus Operator and Grafana's dashboard sidecar. See runbooks/guide/notifications.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
labels:
  - pairs:
      app.kubernetes.io/part-of: maint
resources:
  - servicemonitor.yaml
  - prometheusrule.yaml
configMapGenerator:
  - name: maint-dashboard
    namespace: maint
    files:
      - maint.json=dashboard.json
    options:
      disableNameSuffixHash: true
      annotations:
        # Flux would take Grafana's variables for its own.
        kustomize.toolkit.fluxcd.io/substitute: disabled
      labels:
        grafana_dashboard: "1"

# Appended to the overlay of deploy/README.md: the Secret with the receivers' URLs.
secretGenerator:
  - name: maint-secrets
    namespace: maint
    literals: ["slack-url=https://10.88.0.254:8443/slack", "webhook-url=https://10.88.0.254:8443/webhook"]
patches:
  - patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: maint, namespace: maint}
      spec:
        template:
          spec:
            volumes: [{name: secrets, secret: {secretName: maint-secrets}}]
            containers: [{name: maint, volumeMounts: [{name: secrets, mountPath: /etc/maint/secrets, readOnly: true}]}]

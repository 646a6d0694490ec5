# maint itself: namespace, CRDs, service accounts, RBAC, admission policies and two replicas. See README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - crds.yaml
  - serviceaccounts.yaml
  - rbac.yaml
  - policies.yaml
  - policies-usernames.yaml
  - deployment.yaml
  - service.yaml
  - poddisruptionbudget.yaml
# The name ends in a content hash, so a change restarts the replicas one at a time. With an invalid configuration the
# new pod never becomes Ready, and the remaining replica keeps the old configuration.
configMapGenerator:
  - name: maint-config
    namespace: maint
    files:
      - maint.toml
    options:
      annotations:
        maint.dev/image: maint
        # Flux would delete the old configuration at once, and the remaining replica could not start again.
        kustomize.toolkit.fluxcd.io/prune: disabled
configurations:
  - references.yaml
labels:
  - pairs:
      app.kubernetes.io/part-of: maint

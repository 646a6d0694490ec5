# Optional: the namespace for maint's unprivileged pods: the canary, and those that pull images. See ../base/README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - serviceaccount.yaml
  - rbac.yaml

# Optional: the namespace for privileged pods (action `pod` and kured's sentinel). See ../base/README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - rbac.yaml

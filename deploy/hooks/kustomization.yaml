# Optional: the namespace and the permission for the Jobs of hooks. See ../../runbooks/guide/extend.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - rbac.yaml

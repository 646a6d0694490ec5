# Optional: the namespace for the canary, an unprivileged pod that tests a node after its reboot. See ../base/README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - serviceaccount.yaml
  - rbac.yaml

# A component for the base: the matrix without `nodes/proxy`. It is slower and weaker; see
# ../../runbooks/guide/security.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - namespace.yaml
  - daemonset.yaml
  - rbac.yaml
patches:
  - target:
      kind: ClusterRole
      name: maint-probe
    patch: |
      - {op: test, path: /rules/0/resources, value: [nodes/proxy]}
      - {op: remove, path: /rules/0}

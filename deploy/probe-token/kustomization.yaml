# A component for the base, for a cluster that forbids impersonation. The service can then request a token that runs
# any command in any pod, unless you also use ../pod-log. See ../../runbooks/guide/security.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rbac.yaml
patches:
  - target:
      kind: Role
      name: maint
      namespace: maint
    patch: |
      - {op: test, path: /rules/6/verbs, value: [impersonate]}
      - {op: remove, path: /rules/6}

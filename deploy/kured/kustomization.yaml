# A component for kured's own manifest: the flags that let maint decide, and maint's RBAC for kured's lock. Apply it
# after a night in mode `observe`; see README.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rbac.yaml
patches:
  - path: daemonset-flags.yaml
    target:
      kind: DaemonSet
      name: kured

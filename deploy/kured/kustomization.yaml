# A component for kured's own manifest: the flags that let maint decide, and maint's RBAC for kured's lock. Once it
# is applied, kured reboots nothing while maint is in mode `observe`. See README.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rbac.yaml
patches:
  - path: daemonset-flags.yaml
    target:
      kind: DaemonSet
      name: kured

# Optional: the permission to start a pod's replacement before its eviction, and to keep a pod that stays through a slow
# reboot. The base's policy maint-surge limits it to one label and two tolerations.
# See ../../runbooks/guide/drain.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - rbac.yaml

# In place of the parent directory, if your policies have the kind ValidatingPolicy.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - exceptions.yaml
labels:
  - pairs:
      app.kubernetes.io/part-of: maint

# Optional: lets the pods in maint-actions pass Kyverno's pod-security policies. See ../../runbooks/guide/platforms.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - exceptions.yaml
labels:
  - pairs:
      app.kubernetes.io/part-of: maint

# A component for the base that leaves out the admission policies. See ../base/README.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      group: admissionregistration.k8s.io
      kind: ValidatingAdmissionPolicy(Binding)?
      labelSelector: app.kubernetes.io/part-of=maint
    patch: |
      $patch: delete
      kind: any
      metadata: {name: any}

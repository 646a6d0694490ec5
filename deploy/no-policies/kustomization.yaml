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
  # Without its policy, the permission of ../surge could change the image of any pod.
  - target:
      kind: ClusterRole(Binding)?
      name: maint-surge
    patch: |
      $patch: delete
      kind: any
      metadata: {name: any}

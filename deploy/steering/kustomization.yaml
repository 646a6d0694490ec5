# A component for the base that lets maint add its PreferNoSchedule taint to nodes. See ../base/README.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: ValidatingAdmissionPolicy
      name: maint-nodes
    patch: |
      - {op: test, path: /spec/variables/1/name, value: steering}
      - {op: replace, path: /spec/variables/1/expression, value: "true"}

# Appended to the overlay of deploy/kured/README.md.
images:
  - {name: kured, newName: nodes.test/kured, newTag: 1.23.0}
patches:
  - target: {kind: DaemonSet, name: kured}
    patch: |
      - {op: add, path: /spec/template/spec/terminationGracePeriodSeconds, value: 1}

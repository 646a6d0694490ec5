# The exceptions of ../exceptions.yaml, for Kyverno's kind ValidatingPolicy.
---
apiVersion: policies.kyverno.io/v1
kind: PolicyException
metadata:
  name: maint-action
  namespace: kyverno
spec:
  matchConditions:
    - name: is-the-action-pod
      expression: >-
        object.kind == 'Pod' && object.metadata.namespace == 'maint-actions' &&
        object.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'maint' &&
        object.metadata.?labels[?'app.kubernetes.io/name'].orValue('') == 'maint-action' &&
        object.spec.containers.map(container, container.name) == ['action'] &&
        !has(object.spec.initContainers) && !has(object.spec.ephemeralContainers)
  policyRefs:
    - {kind: ValidatingPolicy, name: disallow-host-namespaces}
    - {kind: ValidatingPolicy, name: disallow-privileged-containers}
    - {kind: ValidatingPolicy, name: disallow-capabilities-strict}
    - {kind: ValidatingPolicy, name: disallow-privilege-escalation}
    - {kind: ValidatingPolicy, name: require-run-as-non-root-user}
    - {kind: ValidatingPolicy, name: require-run-as-nonroot}
    # The Pod Security Standards require a profile, although some versions of this policy do not.
    - {kind: ValidatingPolicy, name: restrict-seccomp-strict}
---
apiVersion: policies.kyverno.io/v1
kind: PolicyException
metadata:
  name: maint-sentinel
  namespace: kyverno
spec:
  matchConditions:
    - name: is-the-sentinel-pod
      expression: >-
        object.kind == 'Pod' && object.metadata.namespace == 'maint-actions' &&
        object.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'maint' &&
        object.metadata.?labels[?'app.kubernetes.io/name'].orValue('') == 'maint-sentinel' &&
        object.spec.containers.map(container, container.name) == ['sentinel'] &&
        !has(object.spec.initContainers) && !has(object.spec.ephemeralContainers)
  policyRefs:
    - {kind: ValidatingPolicy, name: disallow-host-path}
    - {kind: ValidatingPolicy, name: disallow-selinux}
    - {kind: ValidatingPolicy, name: require-run-as-non-root-user}
    - {kind: ValidatingPolicy, name: require-run-as-nonroot}
    - {kind: ValidatingPolicy, name: restrict-volume-types}

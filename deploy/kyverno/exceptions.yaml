# Each exception names only the rules that its pod fails, and covers only a pod with that one container. They name no
# user, because `maint doctor` tries these pods with your credentials, and background scans have none.
---
# The action pod, its preflight, and the pod that examines the host. They enter the namespaces of the node.
apiVersion: kyverno.io/v2
kind: PolicyException
metadata:
  name: maint-action
  namespace: kyverno
spec:
  match:
    any:
      - resources:
          kinds: [Pod]
          namespaces: [maint-actions]
          selector:
            matchLabels:
              app.kubernetes.io/managed-by: maint
              app.kubernetes.io/name: maint-action
  conditions:
    all:
      - key: "{{ request.object.spec.[containers, initContainers, ephemeralContainers][].name | join(',', @) }}"
        operator: Equals
        value: action
  exceptions:
    # Baseline
    - policyName: disallow-host-namespaces
      ruleNames: [host-namespaces]
    - policyName: disallow-privileged-containers
      ruleNames: [privileged-containers]
    # Restricted
    - policyName: disallow-capabilities-strict
      ruleNames: [require-drop-all]
    - policyName: disallow-privilege-escalation
      ruleNames: [privilege-escalation]
    - policyName: require-run-as-non-root-user
      ruleNames: [run-as-non-root-user]
    - policyName: require-run-as-nonroot
      ruleNames: [run-as-non-root]
    - policyName: restrict-seccomp-strict
      ruleNames: [check-seccomp-strict]
---
# The pods that create, remove and check kured's sentinel. They write to one directory of the node, as root
# and with the SELinux type spc_t.
apiVersion: kyverno.io/v2
kind: PolicyException
metadata:
  name: maint-sentinel
  namespace: kyverno
spec:
  match:
    any:
      - resources:
          kinds: [Pod]
          namespaces: [maint-actions]
          selector:
            matchLabels:
              app.kubernetes.io/managed-by: maint
              app.kubernetes.io/name: maint-sentinel
  conditions:
    all:
      - key: "{{ request.object.spec.[containers, initContainers, ephemeralContainers][].name | join(',', @) }}"
        operator: Equals
        value: sentinel
  exceptions:
    # Baseline
    - policyName: disallow-host-path
      ruleNames: [host-path]
    - policyName: disallow-selinux
      ruleNames: [selinux-type]
    # Restricted
    - policyName: require-run-as-non-root-user
      ruleNames: [run-as-non-root-user]
    - policyName: require-run-as-nonroot
      ruleNames: [run-as-non-root]
    - policyName: restrict-volume-types
      ruleNames: [restricted-volumes]

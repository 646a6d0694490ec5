# What the service's account may write, within the permissions of rbac.yaml. See runbooks/guide/security.md.
#
# kustomize cannot put a namespace into an expression. `is-the-service` therefore matches a service account named maint
# that may write the status of runs, which only a cluster role grants, unless it may delete these policies anyway.
#
# The chart has a copy, kept equal by `MAINT_BLESS=1 cargo test --test it deploy`, in which it replaces that condition
# and some variables. `dyn` lets an expression compare all fields, including those of later Kubernetes releases.
---
# Nodes: the cordon, maint's annotations, conditions and taint, and the labels that kured would set.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: maint-nodes
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [nodes, nodes/status]
  matchConditions:
    - name: is-the-service
      expression: >-
        request.userInfo.?username.orValue('').matches('^system:serviceaccount:[^:]+:maint$') &&
        authorizer.group('maint.dev').resource('maintenances').subresource('status').check('update').allowed() &&
        !authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicies').check('delete').allowed()
  variables:
    # Patterns for the keys of kured's --post-reboot-node-labels. Without any, all but reserved keys are allowed.
    - name: nodeLabels
      expression: "[]"
    # Whether maint may add its taint. It may always remove it.
    - name: steering
      expression: "false"
    - name: labels
      expression: object.metadata.?labels.orValue({})
    - name: oldLabels
      expression: oldObject.metadata.?labels.orValue({})
    - name: changedLabels
      expression: >-
        variables.labels.filter(key, variables.labels[?key] != variables.oldLabels[?key]) +
        variables.oldLabels.filter(key, !(key in variables.labels))
    - name: annotations
      expression: object.metadata.?annotations.orValue({})
    - name: oldAnnotations
      expression: oldObject.metadata.?annotations.orValue({})
    - name: changedAnnotations
      expression: >-
        variables.annotations.filter(key, variables.annotations[?key] != variables.oldAnnotations[?key]) +
        variables.oldAnnotations.filter(key, !(key in variables.annotations))
    - name: refusedLabels
      expression: >-
        variables.changedLabels.filter(key,
        key != 'node.kubernetes.io/exclude-from-external-load-balancers' &&
        !(key in variables.labels && (size(variables.nodeLabels) == 0
        ? !key.matches('(^|[.])(kubernetes[.]io|k8s[.]io|x-k8s[.]io|maint[.]dev)/')
        : dyn(variables.nodeLabels).exists(pattern, key.matches('^(' + pattern + ')$')))))
    - name: otherConditions
      expression: >-
        [object, oldObject].map(node, node.?status.?conditions.orValue([]).filter(condition,
        !(condition.type in ['MaintenancePlanned', 'MaintenanceInProgress', 'DrainInProgress', 'Drained'])))
    - name: ownTaints
      expression: >-
        [object, oldObject].map(node, node.?spec.?taints.orValue([]).filter(taint,
        taint.key == 'maint.dev/reboot-pending' && taint.effect == 'PreferNoSchedule'))
    - name: otherTaints
      expression: >-
        [object, oldObject].map(node, node.?spec.?taints.orValue([]).filter(taint,
        !(taint.key == 'maint.dev/reboot-pending' && taint.effect == 'PreferNoSchedule')))
  validations:
    - reason: Forbidden
      messageExpression: >-
        'maint may not change the node label ' + variables.refusedLabels[0] +
        '; if kured sets it after a reboot, add it to admissionPolicies.nodeLabels'
      expression: size(variables.refusedLabels) == 0
    - reason: Forbidden
      message: maint may change only its own annotations of a node; hold a node or request its reboot as a user
      expression: >-
        variables.changedAnnotations.all(key,
        key in ['maint.dev/owner', 'maint.dev/proven', 'maint.dev/triggers', 'maint.dev/excluded-from-load-balancers'] ||
        (key == 'maint.dev/reboot-requested' && !(key in variables.annotations)))
    - reason: Forbidden
      message: maint may not change a node's other metadata; do it as a user
      expression: >-
        [dyn(object).metadata, dyn(oldObject).metadata].all(fields, fields.all(key,
        key in ['labels', 'annotations', 'managedFields', 'resourceVersion', 'generation'] ||
        dyn(object).metadata[?key] == dyn(oldObject).metadata[?key]))
    - reason: Forbidden
      message: maint may change only `unschedulable` and its own taint in a node's spec; do it as a user
      expression: >-
        size(variables.otherTaints[0]) == size(variables.otherTaints[1]) &&
        variables.otherTaints[1].all(taint, taint in variables.otherTaints[0]) &&
        [dyn(object).spec, dyn(oldObject).spec].all(fields, fields.all(key,
        key in ['unschedulable', 'taints'] ||
        dyn(object).spec[?key] == dyn(oldObject).spec[?key]))
    - reason: Forbidden
      message: >-
        maint may add its taint only for steering, and without a value; set steering.enabled, or apply deploy/steering
      expression: >-
        variables.ownTaints[0].all(taint, taint in variables.ownTaints[1] || variables.steering && !has(taint.value))
    - reason: Forbidden
      message: maint may change only its own conditions in a node's status; do it as a user
      expression: >-
        size(variables.otherConditions[0]) == size(variables.otherConditions[1]) &&
        variables.otherConditions[1].all(condition, condition in variables.otherConditions[0]) &&
        [dyn(object).status, dyn(oldObject).status].all(fields, fields.all(key,
        key in ['conditions'] ||
        dyn(object).status[?key] == dyn(oldObject).status[?key]))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: maint-nodes
spec:
  policyName: maint-nodes
  validationActions: [Deny]
---
# kured's DaemonSet: the lock.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: maint-kured-lock
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [apps]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [daemonsets]
  matchConditions:
    - name: is-the-service
      expression: >-
        request.userInfo.?username.orValue('').matches('^system:serviceaccount:[^:]+:maint$') &&
        authorizer.group('maint.dev').resource('maintenances').subresource('status').check('update').allowed() &&
        !authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicies').check('delete').allowed()
  variables:
    # In addition to kured's default, and to the key that the DaemonSet's --lock-annotation names.
    - name: lockAnnotations
      expression: "[]"
    - name: annotations
      expression: object.metadata.?annotations.orValue({})
    - name: oldAnnotations
      expression: oldObject.metadata.?annotations.orValue({})
    - name: changedAnnotations
      expression: >-
        variables.annotations.filter(key, variables.annotations[?key] != variables.oldAnnotations[?key]) +
        variables.oldAnnotations.filter(key, !(key in variables.annotations))
    # For each container that has this flag, its arguments and variables.
    - name: flags
      expression: >-
        oldObject.spec.template.spec.containers.map(container,
        container.?command.orValue([]) + container.?args.orValue([]) +
        container.?env.orValue([]).map(variable, variable.name + '=' + variable.?value.orValue('')))
        .filter(words, words.exists(word, word.matches('^(--lock-annotation|KURED_LOCK_ANNOTATION)')))
  validations:
    - reason: Forbidden
      messageExpression: >-
        'maint may change only the lock annotation, not ' + variables.changedAnnotations.join(', ') +
        '; if that is the lock of kured, add it to admissionPolicies.lockAnnotations'
      expression: >-
        variables.changedAnnotations.all(key, key == 'weave.works/kured-node-lock' || key in dyn(variables.lockAnnotations) ||
        variables.flags.exists(words, words.exists(word, word == key || word.endsWith('=' + key))))
    - reason: Forbidden
      message: maint may change only the lock annotation of a DaemonSet; change anything else as a user
      expression: >-
        object.spec == oldObject.spec &&
        [dyn(object).metadata, dyn(oldObject).metadata].all(fields, fields.all(key,
        key in ['annotations', 'managedFields', 'resourceVersion', 'generation'] ||
        dyn(object).metadata[?key] == dyn(oldObject).metadata[?key]))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: maint-kured-lock
spec:
  policyName: maint-kured-lock
  validationActions: [Deny]
---
# The form and the privileges of action, sentinel, preflight and canary pods, and of those that pull an image.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: maint-pods
  annotations:
    # Flux would take a `$` in an expression for a variable.
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        operations: [CREATE]
        resources: [pods]
  matchConditions:
    - name: is-the-service
      expression: >-
        request.userInfo.?username.orValue('').matches('^system:serviceaccount:[^:]+:maint$') &&
        authorizer.group('maint.dev').resource('maintenances').subresource('status').check('update').allowed() &&
        !authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicies').check('delete').allowed()
  variables:
    # Patterns for the path of kured's sentinel on the node, in addition to the usual ones below.
    - name: sentinelPaths
      expression: "[]"
    # Variables that a mutating webhook adds, in addition to the usual ones below.
    - name: injectedEnv
      expression: "[]"
    # What the pods run in an image other than maint's own. These are the scripts in src/engine/execute.
    - name: actionScripts
      expression: |-
        [
          ['now="$(cat /proc/sys/kernel/random/boot_id)"',
           'if [ "$now" != "$EXPECTED_BOOT_ID" ]; then',
           '  echo "boot $now is not $EXPECTED_BOOT_ID: nothing to do"',
           '  exit 0',
           'fi',
           'exec nsenter --target 1 --mount --uts --ipc --net --pid -- "$@"'],
          ['command -v nsenter >/dev/null || { echo "the image has no nsenter"; exit 1; }',
           'nsenter --target 1 --mount --uts --ipc --net --pid -- \\',
           '  /bin/sh -c \'command -v "$1" || { echo "$1 was not found on the node"; exit 1; }\' sh "$1" || [ $? = 127 ]'],
        ].map(lines, lines.join('\n'))
    - name: sentinelScripts
      expression: |-
        [
          ['now="$(cat /proc/sys/kernel/random/boot_id)"',
           'if [ "$now" != "$EXPECTED_BOOT_ID" ]; then',
           '  echo "boot $now is not $EXPECTED_BOOT_ID: nothing to do"',
           '  exit 0',
           'fi',
           'if (set -C; echo "$MARK" > "$FILE") 2>/dev/null; then',
           '  echo "made $FILE"',
           'elif [ -e "$FILE" ]; then',
           '  echo "$FILE was there: left as it is"',
           'else',
           '  echo "$FILE could not be made"',
           '  exit 1',
           'fi'],
          ['if [ ! -e "$FILE" ]; then',
           '  echo "$FILE is gone"',
           'elif [ "$(cat "$FILE")" != "$MARK" ]; then',
           '  echo "$FILE is not ours: left as it is"',
           'else',
           '  rm "$FILE" && echo "removed $FILE"',
           'fi'],
          ['[ -w "${FILE%/*}" ] || { echo "the sentinel\'s directory is not writable"; exit 1; }'],
        ].map(lines, lines.join('\n'))
    - name: pod
      expression: dyn(object).spec
    - name: container
      expression: variables.pod.containers[0]
    - name: kind
      expression: variables.container.name
    - name: command
      expression: variables.container.?command.orValue([])
    - name: args
      expression: variables.container.?args.orValue([])
    - name: env
      expression: variables.container.?env.orValue([])
    - name: security
      expression: variables.container.?securityContext.orValue({})
    - name: volumes
      expression: variables.pod.?volumes.orValue([])
    - name: mounts
      expression: variables.container.?volumeMounts.orValue([])
    - name: refusedFields
      expression: >-
        variables.pod.filter(key, !(key in ['activeDeadlineSeconds', 'affinity', 'automountServiceAccountToken',
        'containers', 'dnsConfig', 'dnsPolicy', 'enableServiceLinks', 'hostNetwork', 'hostPID', 'imagePullSecrets',
        'nodeName', 'nodeSelector', 'os', 'overhead', 'preemptionPolicy', 'priority', 'priorityClassName',
        'restartPolicy', 'runtimeClassName', 'schedulerName', 'securityContext', 'serviceAccount', 'serviceAccountName',
        'terminationGracePeriodSeconds', 'tolerations', 'topologySpreadConstraints', 'volumes'])) +
        variables.container.filter(key, !(key in ['args', 'command', 'env', 'image', 'imagePullPolicy', 'name',
        'resources', 'securityContext', 'terminationMessagePath', 'terminationMessagePolicy', 'volumeMounts']))
    # The sentinel's content is fixed, so that the file means nothing to any other program.
    - name: ownEnv
      expression: >-
        {'MAINT_ON_NODE': '^true$', 'EXPECTED_BOOT_ID': '^[-\\w]*$', 'MARK': '^(maint [-0-9a-f]+)?$',
        'FILE': '^/sentinel/[^/$]+$', 'MAINT_DIRECTORIES': '^/[^$]*$'}
    - name: refusedEnv
      expression: >-
        variables.env.filter(variable, variable.name in variables.ownEnv
        ? has(variable.valueFrom) || !variable.?value.orValue('').matches(variables.ownEnv[variable.name])
        : !(variable.name in dyn(variables.injectedEnv)) && (has(variable.valueFrom) ||
        !variable.name.matches('^(TZ|KUBERNETES_(SERVICE|PORT)\\w*|(?i:(https?|no)_proxy))$')))
    - name: sentinelFiles
      expression: >-
        variables.env.filter(variable, variable.name == 'FILE').map(variable,
        variables.volumes[0].hostPath.path + variable.value.replace('/sentinel', '', 1))
  validations:
    - reason: Forbidden
      message: >-
        maint may create only its own pods, with one container and no API token; exclude this namespace from
        webhooks that add containers
      expression: >-
        object.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'maint' &&
        !has(object.metadata.finalizers) && size(variables.pod.containers) == 1 &&
        variables.kind in ['action', 'sentinel', 'maint-canary', 'pull'] &&
        variables.pod.restartPolicy == 'Never' && has(variables.pod.activeDeadlineSeconds) &&
        variables.container.terminationMessagePath == '/dev/termination-log' &&
        !variables.pod.?automountServiceAccountToken.orValue(true) &&
        variables.pod.?serviceAccountName.orValue('default') == (variables.kind == 'maint-canary' ? 'maint-canary' : 'default')
    - reason: Forbidden
      messageExpression: >-
        'a pod of maint may not have ' + variables.refusedFields[0] + '; exclude this namespace from the webhook that adds it'
      expression: size(variables.refusedFields) == 0
    - reason: Forbidden
      messageExpression: >-
        'a pod of maint may not have this variable ' + variables.refusedEnv[0].name +
        '; if a webhook adds it, add it to admissionPolicies.injectedEnv'
      expression: size(variables.refusedEnv) == 0
    - reason: Forbidden
      message: only the action pod of maint may have privileges; exclude this namespace from the webhook that adds them
      expression: >-
        !variables.pod.?securityContext.?sysctls.hasValue() &&
        (variables.kind == 'action' ||
        !variables.pod.?hostNetwork.orValue(false) && !variables.pod.?hostPID.orValue(false) &&
        !variables.security.?privileged.orValue(false) &&
        !variables.security.?allowPrivilegeEscalation.orValue(true) && !has(variables.security.procMount) &&
        variables.security.?capabilities.orValue({}) == {'drop': ['ALL']})
    # These pods bypass the scheduler, so only a system class lets them preempt. A default class is added to every pod.
    - reason: Forbidden
      message: a pull or a canary may not have a system priority class; exclude this namespace from the webhook that adds it
      expression: variables.kind in ['action', 'sentinel'] || variables.pod.?priority.orValue(0) <= 1000000000
    # This pod may have any image. Its command is a directory, but another runtime may ignore the command.
    - reason: Forbidden
      message: >-
        a pod that pulls an image must be in maint-canary, without a pull secret or runtime class; exclude that namespace
        from the webhook that adds one, and remove the pull secrets of its default service account
      expression: >-
        variables.kind != 'pull' ||
        request.namespace == 'maint-canary' && !has(variables.pod.imagePullSecrets) && !has(variables.pod.runtimeClassName)
    - reason: Forbidden
      message: a pod of maint may run only maint's own steps; apply the manifests of the release that runs
      expression: >-
        variables.kind == 'pull' ? variables.command == ['/'] && size(variables.args) == 0
        : size(variables.command) > 0
        ? size(variables.args) == 0 && size(variables.command) >= 4 && variables.command[0] == '/bin/sh' &&
        variables.command[1] == '-c' && variables.command[3] == 'maint' &&
        (variables.kind == 'action' && variables.command[2] in variables.actionScripts ||
        variables.kind == 'sentinel' && variables.command[2] in variables.sentinelScripts)
        : variables.kind == 'action'
        ? variables.args == ['on-node', 'examine-host', '--'] ||
        size(variables.args) > 3 && variables.args[0] == 'on-node' &&
        variables.args[1] in ['run-command', 'check-command'] && variables.args[2] == '--'
        : variables.kind == 'sentinel'
        ? ['create', 'remove', 'check'].exists(step, variables.args == ['on-node', step + '-sentinel', '--'])
        : size(variables.args) > 0 && variables.args[0] == 'canary'
    - reason: Forbidden
      message: >-
        a pod of maint may mount only the directory of kured's sentinel; exclude this namespace from the webhook
        that adds a volume
      expression: >-
        variables.kind == 'sentinel'
        ? size(variables.volumes) == 1 && variables.volumes[0].?hostPath.?type.orValue('') == 'Directory' &&
        variables.mounts == [{'name': string(variables.volumes[0].name), 'mountPath': '/sentinel'}]
        : size(variables.volumes) == 0
    - reason: Forbidden
      messageExpression: >-
        'maint may not write ' + variables.sentinelFiles.join(', ') +
        ' on a node; if that is the sentinel of kured, add it to admissionPolicies.sentinelPaths'
      expression: >-
        variables.kind != 'sentinel' || size(variables.sentinelFiles) == 1 &&
        (dyn(variables.sentinelPaths) + ['(/var)?/(run|tmp)/.+', '/(var|opt|srv|mnt|home)/.*(reboot|kured|sentinel).*'])
        .exists(pattern, variables.sentinelFiles[0].matches('^(' + pattern + ')$'))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: maint-pods
spec:
  policyName: maint-pods
  validationActions: [Deny]
---
# The pods of workloads: one label, whose move releases a pod from its ReplicaSet or gives it back, or else the time for
# which a pod tolerates a node that is down. Only ../surge grants the permission.
# A policy does not see the pod's node, so it cannot require the cordon.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: maint-surge
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        operations: [UPDATE]
        resources: [pods]
  matchConditions:
    - name: is-the-service
      expression: >-
        request.userInfo.?username.orValue('').matches('^system:serviceaccount:[^:]+:maint$') &&
        authorizer.group('maint.dev').resource('maintenances').subresource('status').check('update').allowed() &&
        !authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicies').check('delete').allowed()
  variables:
    - name: labels
      expression: object.metadata.?labels.orValue({})
    - name: oldLabels
      expression: oldObject.metadata.?labels.orValue({})
    - name: tolerations
      expression: object.spec.?tolerations.orValue([])
    - name: oldTolerations
      expression: oldObject.spec.?tolerations.orValue([])
    - name: keepsLabels
      expression: variables.labels == variables.oldLabels
    - name: isRelease
      expression: "!variables.keepsLabels && !('pod-template-hash' in variables.labels)"
    - name: source
      expression: "variables.isRelease ? 'pod-template-hash' : 'maint.dev/pod-template-hash'"
    - name: target
      expression: "variables.isRelease ? 'maint.dev/pod-template-hash' : 'pod-template-hash'"
  validations:
    - reason: Forbidden
      message: maint may only move a pod's label pod-template-hash to maint.dev/pod-template-hash, or back; do it as a user
      expression: >-
        variables.keepsLabels ||
        variables.source in variables.oldLabels &&
        (!(variables.source in variables.labels) ||
        variables.labels[variables.source] == variables.oldLabels[variables.source]) &&
        variables.target in variables.labels &&
        variables.labels[variables.target] == variables.oldLabels[variables.source] &&
        variables.oldLabels.all(key, key == variables.source || variables.labels[?key] == variables.oldLabels[?key]) &&
        variables.labels.all(key, key == variables.target || key in variables.oldLabels)
    - reason: Forbidden
      message: maint may only set the tolerationSeconds for a node that is down, to at least 120; do it as a user
      expression: >-
        size(variables.tolerations) == size(variables.oldTolerations) &&
        variables.tolerations.all(one, one in variables.oldTolerations ||
        variables.keepsLabels && one.?tolerationSeconds.orValue(0) >= 120 &&
        one.?key.orValue('') in ['', 'node.kubernetes.io/not-ready', 'node.kubernetes.io/unreachable'])
    - reason: Forbidden
      message: >-
        maint may change nothing but a label or the tolerations of a pod; if a webhook changes more, exclude maint's
        requests from it
      expression: >-
        [dyn(object).spec, dyn(oldObject).spec].all(fields, fields.all(key,
        key == 'tolerations' || dyn(object).spec[?key] == dyn(oldObject).spec[?key])) &&
        [dyn(object).metadata, dyn(oldObject).metadata].all(fields, fields.all(key,
        key in ['labels', 'managedFields', 'resourceVersion', 'generation'] ||
        dyn(object).metadata[?key] == dyn(oldObject).metadata[?key]))
    - reason: Forbidden
      message: maint may release only a scheduled pod of a ReplicaSet that has not opted out by maint.dev/surge
      expression: >-
        !variables.isRelease ||
        has(oldObject.spec.nodeName) &&
        oldObject.metadata.?annotations[?'maint.dev/surge'].orValue('').lowerAscii() != 'false' &&
        oldObject.metadata.?ownerReferences.orValue([]).exists(owner,
        owner.?controller.orValue(false) && owner.apiVersion == 'apps/v1' && owner.kind == 'ReplicaSet')
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: maint-surge
spec:
  policyName: maint-surge
  validationActions: [Deny]
---
# The form and the privileges of hook Jobs.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: maint-hook-jobs
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [batch]
        apiVersions: ["*"]
        operations: [CREATE]
        resources: [jobs]
  matchConditions:
    - name: is-the-service
      expression: >-
        request.userInfo.?username.orValue('').matches('^system:serviceaccount:[^:]+:maint$') &&
        authorizer.group('maint.dev').resource('maintenances').subresource('status').check('update').allowed() &&
        !authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicies').check('delete').allowed()
  variables:
    - name: pod
      expression: dyn(object).spec.template.spec
    - name: container
      expression: variables.pod.containers[0]
    - name: refusedFields
      expression: >-
        variables.pod.filter(key, !(key in ['affinity', 'automountServiceAccountToken', 'containers', 'dnsConfig',
        'dnsPolicy', 'enableServiceLinks', 'imagePullSecrets', 'nodeSelector', 'priorityClassName', 'restartPolicy',
        'runtimeClassName', 'schedulerName', 'securityContext', 'serviceAccount', 'serviceAccountName',
        'terminationGracePeriodSeconds', 'tolerations', 'topologySpreadConstraints', 'volumes'])) +
        variables.container.filter(key, !(key in ['command', 'env', 'envFrom', 'image', 'imagePullPolicy', 'name',
        'resources', 'securityContext', 'terminationMessagePath', 'terminationMessagePolicy', 'volumeMounts']))
  validations:
    - reason: Forbidden
      message: >-
        maint may create only the Job of a hook, which runs one container once; exclude this namespace from webhooks
        that change Jobs
      expression: >-
        object.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'maint' &&
        !has(object.metadata.finalizers) && size(variables.pod.containers) == 1 && variables.container.name == 'hook' &&
        object.spec.?parallelism.orValue(1) == 1 && object.spec.?completions.orValue(0) == 1 &&
        object.spec.?backoffLimit.orValue(1) == 0 && has(object.spec.activeDeadlineSeconds) &&
        variables.pod.restartPolicy == 'Never' && variables.container.terminationMessagePath == '/dev/termination-log'
    - reason: Forbidden
      messageExpression: >-
        'a hook may not have ' + variables.refusedFields[0] + '; exclude this namespace from the webhook that adds it'
      expression: size(variables.refusedFields) == 0
    - reason: Forbidden
      message: >-
        a hook may have no privileges, and a token only with `service_account`; exclude this namespace from webhooks
        that change Jobs
      expression: >-
        !variables.pod.?securityContext.?sysctls.hasValue() &&
        !variables.container.?securityContext.?allowPrivilegeEscalation.orValue(true) &&
        !variables.container.?securityContext.?capabilities.?add.hasValue() &&
        (has(variables.pod.serviceAccountName) || !variables.pod.?automountServiceAccountToken.orValue(true))
    - reason: Forbidden
      message: >-
        a hook may read only whole Secrets, by `env_from_secrets` and `mount_secrets`; exclude this namespace from
        webhooks that change Jobs
      expression: >-
        variables.container.?env.orValue([]).all(variable, !has(variable.valueFrom)) &&
        variables.container.?envFrom.orValue([]).all(source, size(source) == 1 && has(source.secretRef)) &&
        variables.pod.?volumes.orValue([]).all(volume, has(volume.secret) && !has(volume.secret.items)) &&
        variables.container.?volumeMounts.orValue([]).all(mount, size(mount) == 3 && has(mount.readOnly))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: maint-hook-jobs
spec:
  policyName: maint-hook-jobs
  validationActions: [Deny]
---
# What pods and Jobs run must be in the configuration. A setting is a list: its key, then its strings.
#
# The parameter is the configuration, which the service cannot write. If it is not found, this policy is skipped:
# the API server looks for it before it evaluates `matchConditions`, and can miss it after a reinstallation.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: maint-configured
  annotations:
    # Flux would take a `$` in an expression for a variable.
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  failurePolicy: Fail
  paramKind:
    apiVersion: v1
    kind: ConfigMap
  matchConstraints:
    # The policies above require this label.
    objectSelector:
      matchLabels:
        app.kubernetes.io/managed-by: maint
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        operations: [CREATE]
        resources: [pods]
      - apiGroups: [batch]
        apiVersions: ["*"]
        operations: [CREATE]
        resources: [jobs]
  matchConditions:
    - name: is-the-service
      expression: >-
        request.userInfo.?username.orValue('').matches('^system:serviceaccount:[^:]+:maint$') &&
        authorizer.group('maint.dev').resource('maintenances').subresource('status').check('update').allowed() &&
        !authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicies').check('delete').allowed()
  variables:
    # Prefixes that a mutating webhook gives to images, such as 'mirror.example/'.
    - name: imagePrefixes
      expression: "[]"
    # kustomize sets the annotation by `images`. The placeholder means that it did not, so the image is unknown.
    - name: ownImages
      expression: >-
        [params.metadata.?annotations[?'maint.dev/image'].orValue('maint')]
        .map(image, image == 'maint' ? '*' : image)
    # Whether `ownImages` has the exact image of every replica, before and after an upgrade.
    - name: isPinned
      expression: "false"
    # Groups of settings, of which one must have all that the object needs. CEL cannot parse TOML, so this is one
    # group with the assignments of all tables. The patterns match comments and strings in order to skip them.
    - name: allowed
      expression: |-
        [r'#[^\n]*|"{3}(?:\\[\s\S]|[^\\])*?"{3,5}|\x27{3}[\s\S]*?\x27{3,5}|"(?:\\.|[^"\\])*"|\x27[^\x27]*\x27'].map(text,
          params.data['maint.toml'].replace('\r\n', '\n')
            .findAll(r'(?:[-\w]+|"[^"\n]*"|\x27[^\x27\n]*\x27)[ \t]*=[ \t]*(?:T|\[(?:[\s,]|T)*\])|T'.replace('T', text))
            .filter(found, !found.startsWith('#'))
            .map(found, found.findAll(r'[-\w]+|' + text).filter(word, !word.startsWith('#')).map(word,
              [word.matches(r'^("{3}|\x27{3})') ? 3 : word.matches(r'^["\x27]') ? 1 : 0]
                .map(quotes, word.substring(quotes == 3 && word.charAt(3) == '\n' ? 4 : quotes, size(word) - quotes))
                .map(inner, !word.startsWith('"') ? inner : inner.split(r'\\').map(part,
                  part.replace(r'\"', '"').replace(r'\n', '\n').replace(r'\t', '\t').replace(r'\r', '\r')).join('\\'))[0]))
          + ['action', 'sentinel', 'maint-canary', 'pull', 'hook'].map(name, ['[container]', name])
          + [['command'], ['command', 'systemctl', 'reboot'], ['env_from_secrets'], ['service_account']])
    # Escapes that `allowed` does not decode. With one of them, commands and variables are not compared.
    - name: hasRareEscapes
      expression: |-
        params.data['maint.toml'].replace(r'\\', '').matches(r'(?m)^[ \t]*([^#\s].*)?\\([befuUx]|[ \t\r]*$)')
    - name: pod
      expression: "request.resource.resource == 'jobs' ? dyn(object).spec.template.spec : dyn(object).spec"
    - name: container
      expression: variables.pod.containers[0]
    - name: words
      expression: variables.container.?command.orValue([]) + variables.container.?args.orValue([])
    # The previous release still leads during an upgrade. Unless its image is known, any tag of maint's own is admitted.
    - name: hasOwnImage
      expression: >-
        request.resource.resource == 'pods' && !has(variables.container.command) &&
        dyn(variables.ownImages).exists(image, image == '*' || image == variables.container.image ||
        !variables.isPinned && image.find('^([^/]*/)*[^:@]*') == variables.container.image.find('^([^/]*/)*[^:@]*'))
    # The action's command follows the words that start maint's step; `split` removes them, as CEL cannot slice a list.
    # maint doubles each `$` in a Job, so that the kubelet expands nothing.
    - name: needed
      expression: |-
        [['[container]', string(variables.container.name)]] +
        (variables.hasOwnImage || variables.container.name == 'pull' ||
          dyn(variables.imagePrefixes).exists(prefix, variables.container.image.startsWith(prefix))
          ? [] : [['image', string(variables.container.image)]]) +
        (variables.container.name != 'action' || variables.hasRareEscapes ||
          variables.words == ['on-node', 'examine-host', '--'] ? [] :
          [['command'] + variables.words.join('\x00').split('\x00', has(variables.container.command) ? 5 : 4)
            [has(variables.container.command) ? 4 : 3].split('\x00')]) +
        (variables.container.name != 'hook' ? [] :
          [['service_account'] + (has(variables.pod.serviceAccountName) ? [variables.pod.serviceAccountName] : [])] +
          [['env_from_secrets'] + variables.container.?envFrom.orValue([]).map(source, source.secretRef.name)] +
          variables.container.?volumeMounts.orValue([]).map(mount,
            variables.pod.volumes.filter(volume, volume.name == mount.name).map(volume, volume.secret.secretName) +
            [mount.mountPath]) +
          (variables.hasRareEscapes ? [] :
            [['command'] + variables.words.map(word, word.replace('$$', '$'))] +
            variables.container.?env.orValue([])
              .map(variable, [string(variable.name), string(variable.?value.orValue('')).replace('$$', '$')])
              .filter(pair, !pair.join('=').matches(r'^MAINT_(NODE|RUN|SCOPE|HOOK|STEP|RESULT)=[-.\w]*$'))))
  validations:
    - reason: Forbidden
      messageExpression: >-
        'maint may run only what is configured, which this ' + variables.container.name + ' with image ' +
        variables.container.image + ' is not; apply the manifests together with the configuration, or if a webhook ' +
        'rewrites images, set admissionPolicies.imagePrefixes'
      expression: dyn(variables.allowed).exists(group, variables.needed.all(setting, setting in group))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: maint-configured
  # The API server ignores this. Without it, kustomize does not add the hash to the name of the parameter.
  namespace: maint
spec:
  policyName: maint-configured
  paramRef:
    name: maint-config
    namespace: maint
    parameterNotFoundAction: Allow
  validationActions: [Deny]
---
# Pods and Jobs are deleted only if maint created them.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: maint-deletions
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        operations: [DELETE]
        resources: [pods]
      - apiGroups: [batch]
        apiVersions: ["*"]
        operations: [DELETE]
        resources: [jobs]
  matchConditions:
    - name: is-the-service
      expression: >-
        request.userInfo.?username.orValue('').matches('^system:serviceaccount:[^:]+:maint$') &&
        authorizer.group('maint.dev').resource('maintenances').subresource('status').check('update').allowed() &&
        !authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicies').check('delete').allowed()
  validations:
    - reason: Forbidden
      message: maint may delete only its own pods and Jobs; delete others as a user
      expression: oldObject.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'maint'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: maint-deletions
spec:
  policyName: maint-deletions
  validationActions: [Deny]
---
# Maintenances and reports: unattended requests, and nothing that only a user may decide.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: maint-records
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [maint.dev]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE]
        resources: [maintenances, maintenancereports]
  matchConditions:
    - name: is-the-service
      expression: >-
        request.userInfo.?username.orValue('').matches('^system:serviceaccount:[^:]+:maint$') &&
        authorizer.group('maint.dev').resource('maintenances').subresource('status').check('update').allowed() &&
        !authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicies').check('delete').allowed()
  variables:
    - name: spec
      expression: dyn(object).spec
    - name: annotations
      expression: object.metadata.?annotations.orValue({})
    - name: oldAnnotations
      expression: oldObject.metadata.?annotations.orValue({})
    - name: changedAnnotations
      expression: >-
        variables.annotations.filter(key, variables.annotations[?key] != variables.oldAnnotations[?key]) +
        variables.oldAnnotations.filter(key, !(key in variables.annotations))
  validations:
    - reason: Forbidden
      message: maint may create only unattended requests, without an override, approval or command; run this as a user
      expression: >-
        request.operation != 'CREATE' || request.resource.resource != 'maintenances' ||
        variables.spec.trigger == 'unattended' && !variables.spec.?commandWaits.orValue(false) &&
        variables.spec.all(key, key in ['action', 'bootID', 'cause', 'commandWaits', 'nodeName', 'reason',
        'requestedBy', 'scope', 'strategy', 'trigger'] || variables.spec[key] == [])
    - reason: Forbidden
      message: maint may not accept a report; run this as a user
      expression: request.resource.resource != 'maintenancereports' || !has(variables.spec.accepted)
    - reason: Forbidden
      message: maint may change only its finalizer and the record of kured's last query; run this as a user
      expression: >-
        request.operation != 'UPDATE' ||
        variables.spec == dyn(oldObject).spec && variables.changedAnnotations.all(key, key == 'maint.dev/asked') &&
        object.metadata.?finalizers.orValue([]).filter(name, name != 'maint.dev/in-flight') ==
        oldObject.metadata.?finalizers.orValue([]).filter(name, name != 'maint.dev/in-flight') &&
        [dyn(object).metadata, dyn(oldObject).metadata].all(fields, fields.all(key,
        key in ['annotations', 'finalizers', 'managedFields', 'resourceVersion', 'generation'] ||
        dyn(object).metadata[?key] == dyn(oldObject).metadata[?key]))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: maint-records
spec:
  policyName: maint-records
  validationActions: [Deny]
---
# RBAC cannot restrict `create` to a name, or a token to a lifetime. A ConfigMap could be a halt or a configuration.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: maint-own-objects
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        operations: [CREATE]
        resources: [configmaps, serviceaccounts/token]
      - apiGroups: [coordination.k8s.io]
        apiVersions: ["*"]
        operations: [CREATE]
        resources: [leases]
  matchConditions:
    - name: is-the-service
      expression: >-
        request.userInfo.?username.orValue('').matches('^system:serviceaccount:[^:]+:maint$') &&
        authorizer.group('maint.dev').resource('maintenances').subresource('status').check('update').allowed() &&
        !authorizer.group('admissionregistration.k8s.io').resource('validatingadmissionpolicies').check('delete').allowed()
  validations:
    - reason: Forbidden
      message: maint may create only the ConfigMap maint-state and the Lease maint; run this as a user
      expression: >-
        request.resource.resource == 'serviceaccounts' ||
        object.metadata.name == (request.resource.resource == 'leases' ? 'maint' : 'maint-state')
    - reason: Forbidden
      message: maint may request a token for at most ten minutes; set expirationSeconds to 600
      expression: request.resource.resource != 'serviceaccounts' || dyn(object).spec.expirationSeconds <= 600
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: maint-own-objects
spec:
  policyName: maint-own-objects
  validationActions: [Deny]
---
# The probe's account: the two paths of the matrix, on the kubelet's own port. All other paths could run a command in a pod.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: maint-probe
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        operations: [CONNECT]
        resources: [nodes/proxy]
  matchConditions:
    - name: is-the-probe
      expression: request.userInfo.?username.orValue('').matches('^system:serviceaccount:[^:]+:maint-probe$')
  validations:
    - reason: Forbidden
      message: the probe of maint may request only /healthz and /maint-probe of a kubelet; run this as a user
      expression: "!request.name.contains(':') && dyn(object).?path.orValue('') in ['/healthz', '/maint-probe']"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: maint-probe
spec:
  policyName: maint-probe
  validationActions: [Deny]

# Applies to all users. maint shows a `username` as verified, so everyone may write only their own.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: maint-usernames
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [maint.dev]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE]
        resources: [maintenances, maintenancereports]
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [configmaps]
        resourceNames: [maint-control]
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [nodes, nodes/status]
  matchConditions:
    - name: node-has-a-hold
      expression: >-
        request.resource.resource != 'nodes' ||
        (has(object.metadata.annotations) && 'maint.dev/hold' in object.metadata.annotations)
    # A restore creates objects with the names of others. Anyone who may impersonate all users can write those anyway.
    - name: not-a-restore
      expression: >-
        !(request.operation == 'CREATE' && has(object.metadata.labels) &&
        ['maint.dev/restored', 'velero.io/restore-name'].exists(label, label in object.metadata.labels) &&
        authorizer.group('').resource('users').check('impersonate').allowed())
  variables:
    - name: spec
      expression: "request.resource.group == 'maint.dev' ? dyn(object).spec : dyn({})"
    - name: oldSpec
      expression: "request.resource.group == 'maint.dev' && oldObject != null ? dyn(oldObject).spec : dyn({})"
    # The JSON documents of the new and the old object.
    - name: documents
      expression: >-
        [dyn(object), dyn(oldObject)].map(o,
        o == null ? dyn({}) :
        request.resource.resource == 'configmaps' && has(o.data) ? o.data :
        request.resource.resource == 'nodes' && has(o.metadata.annotations) ? o.metadata.annotations : dyn({}))
    - name: ownEntry
      expression: >-
        '"username":"' + request.userInfo.username.replace('\\', '\\\\').replace('"', '\\"') + '"'
  validations:
    - message: spec.requestedByUsername must be your own username, and only that user can change spec.reason
      expression: >-
        !has(variables.spec.requestedByUsername) ||
        variables.spec.requestedByUsername == null || variables.spec.requestedByUsername == request.userInfo.username ||
        ['requestedByUsername', 'reason'].all(field,
        field in variables.oldSpec && variables.spec[field] == variables.oldSpec[field])
    # A merge patch of a client that does not know `verified` leaves it behind. maint then ignores it, because its `at`
    # is not that of the command.
    - message: verified.username must be your own username, and only that user can change the command
      expression: >-
        ['approved', 'resume', 'cancel', 'claimed', 'actionDone', 'accepted'].all(field,
        !(field in variables.spec) || variables.spec[field] == null ||
        !has(variables.spec[field].verified) || variables.spec[field].verified == null ||
        variables.spec[field].verified.username == request.userInfo.username ||
        (field in variables.oldSpec && variables.oldSpec[field] != null &&
        has(variables.oldSpec[field].verified) &&
        variables.spec[field].verified == variables.oldSpec[field].verified &&
        (variables.spec[field] == variables.oldSpec[field] ||
        variables.spec[field].verified.at != variables.spec[field].at)))
    # CEL cannot parse JSON. Apart from the caller's own entry, no key may be `username` or contain an escape.
    - message: the username in a halt, hold or other document of maint must be your own; omit it, or use the maint command
      expression: >-
        ['maint.dev/hold', 'halt', 'unhalt', 'breaker-reset', 'notify-test'].all(key,
        !(key in variables.documents[0]) ||
        (key in variables.documents[1] && variables.documents[0][key] == variables.documents[1][key]) ||
        !variables.documents[0][key].replace(variables.ownEntry, '')
        .matches('("username|\\\\u[0-9a-fA-F]{4}[a-z]*)"\\s*:'))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: maint-usernames
spec:
  policyName: maint-usernames
  validationActions: [Deny]

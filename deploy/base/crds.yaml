# `maint crds`, kept equal by `MAINT_BLESS=1 cargo test --test it deploy`.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: maintenances.maint.dev
spec:
  group: maint.dev
  names:
    kind: Maintenance
    plural: maintenances
    shortNames:
    - mnt
    singular: maintenance
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.nodeName
      name: Node
      type: string
    - jsonPath: .spec.scope
      name: Scope
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.outcome
      name: Outcome
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Auto-generated derived type for MaintenanceSpec via `CustomResource`
        properties:
          spec:
            description: A request for one maintenance of one node.
            properties:
              action:
                description: "What performs the reboot: `kured`, `pod` or `external`."
                type: string
              actionDone:
                description: Set when the external action has finished.
                nullable: true
                properties:
                  accept:
                    description: "For `resume` and `cancel`: continue without verifying the node."
                    type: boolean
                  at:
                    description: When the command was issued, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who issued the command. It is free text, and changes only together with `at`.
                    type: string
                  exitCode:
                    description: "For `actionDone`: the exit code of the failed command."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "For `actionDone`: the external command failed."
                    type: boolean
                  verified:
                    description: The API server's name for the user, if the client recorded it.
                    nullable: true
                    properties:
                      at:
                        description: >-
                          The `at` of that command. If it differs, a client has replaced the command and
                          left this field behind.
                        type: string
                      username:
                        description: The name that `kubectl auth whoami` shows.
                        type: string
                    required:
                    - at
                    - username
                    type: object
                required:
                - at
                - by
                type: object
              approved:
                description: "In mode `approve`: allows an unattended request to start on this boot, in the open window or else the next one."
                nullable: true
                properties:
                  accept:
                    description: "For `resume` and `cancel`: continue without verifying the node."
                    type: boolean
                  at:
                    description: When the command was issued, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who issued the command. It is free text, and changes only together with `at`.
                    type: string
                  exitCode:
                    description: "For `actionDone`: the exit code of the failed command."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "For `actionDone`: the external command failed."
                    type: boolean
                  verified:
                    description: The API server's name for the user, if the client recorded it.
                    nullable: true
                    properties:
                      at:
                        description: >-
                          The `at` of that command. If it differs, a client has replaced the command and
                          left this field behind.
                        type: string
                      username:
                        description: The name that `kubectl auth whoami` shows.
                        type: string
                    required:
                    - at
                    - username
                    type: object
                required:
                - at
                - by
                type: object
              bootID:
                description: >-
                  The boot ID that the reboot request applies to. The request ends when the
                  node's boot ID changes.
                nullable: true
                type: string
              cancel:
                description: Cancels the maintenance.
                nullable: true
                properties:
                  accept:
                    description: "For `resume` and `cancel`: continue without verifying the node."
                    type: boolean
                  at:
                    description: When the command was issued, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who issued the command. It is free text, and changes only together with `at`.
                    type: string
                  exitCode:
                    description: "For `actionDone`: the exit code of the failed command."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "For `actionDone`: the external command failed."
                    type: boolean
                  verified:
                    description: The API server's name for the user, if the client recorded it.
                    nullable: true
                    properties:
                      at:
                        description: >-
                          The `at` of that command. If it differs, a client has replaced the command and
                          left this field behind.
                        type: string
                      username:
                        description: The name that `kubectl auth whoami` shows.
                        type: string
                    required:
                    - at
                    - username
                    type: object
                required:
                - at
                - by
                type: object
              cause:
                description: "What made an unattended request: `user`, `annotation`, `condition`, `label` or `uptime`. Not set for kured."
                nullable: true
                type: string
              claimed:
                description: Set by the client that runs the command, so that the command runs at most once.
                nullable: true
                properties:
                  accept:
                    description: "For `resume` and `cancel`: continue without verifying the node."
                    type: boolean
                  at:
                    description: When the command was issued, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who issued the command. It is free text, and changes only together with `at`.
                    type: string
                  exitCode:
                    description: "For `actionDone`: the exit code of the failed command."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "For `actionDone`: the external command failed."
                    type: boolean
                  verified:
                    description: The API server's name for the user, if the client recorded it.
                    nullable: true
                    properties:
                      at:
                        description: >-
                          The `at` of that command. If it differs, a client has replaced the command and
                          left this field behind.
                        type: string
                      username:
                        description: The name that `kubectl auth whoami` shows.
                        type: string
                    required:
                    - at
                    - username
                    type: object
                required:
                - at
                - by
                type: object
              commandWaits:
                default: false
                description: |-
                  With action `external`: true if a client is waiting to claim and run the command. Otherwise a user performs the
                  action and runs `maint done`.
                type: boolean
              nodeName:
                description: Name of the node.
                type: string
              overrides:
                description: Gates that a user has overridden.
                items:
                  description: A gate that a user has overridden.
                  properties:
                    by:
                      description: >-
                        The user who set the override. It is free text; `spec.requestedByUsername` has
                        the real name.
                      type: string
                    gate:
                      description: ID of the gate.
                      type: string
                    reason:
                      description: The reason for the override.
                      type: string
                  required:
                  - by
                  - gate
                  - reason
                  type: object
                type: array
              reason:
                default: ""
                description: The reason given by the requester.
                type: string
              requestedBy:
                default: ""
                description: Who requested the maintenance, if known. It is free text.
                type: string
              requestedByUsername:
                description: >-
                  The API server's name for the user who created the Maintenance, if the client
                  recorded it.
                nullable: true
                type: string
              resume:
                description: >-
                  Verifies the node again and continues if it passes. With `accept`, continues
                  without verification.
                nullable: true
                properties:
                  accept:
                    description: "For `resume` and `cancel`: continue without verifying the node."
                    type: boolean
                  at:
                    description: When the command was issued, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who issued the command. It is free text, and changes only together with `at`.
                    type: string
                  exitCode:
                    description: "For `actionDone`: the exit code of the failed command."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "For `actionDone`: the external command failed."
                    type: boolean
                  verified:
                    description: The API server's name for the user, if the client recorded it.
                    nullable: true
                    properties:
                      at:
                        description: >-
                          The `at` of that command. If it differs, a client has replaced the command and
                          left this field behind.
                        type: string
                      username:
                        description: The name that `kubectl auth whoami` shows.
                        type: string
                    required:
                    - at
                    - username
                    type: object
                required:
                - at
                - by
                type: object
              roll:
                description: |-
                  Makes a manual request part of a rolling reboot. It starts after the earlier ones, and its start timeout counts
                  from then.
                nullable: true
                properties:
                  id:
                    description: The same for all requests of one rolling reboot.
                    type: string
                  position:
                    description: The position of this request, from 1. The requests are created in this order.
                    format: int64
                    type: integer
                  size:
                    description: The number of requests.
                    format: int64
                    type: integer
                required:
                - id
                - position
                - size
                type: object
              scope:
                description: "The kind of maintenance: a built-in or configured scope, such as `reboot`."
                type: string
              startTimeoutSeconds:
                description: >-
                  Seconds within which the run must start. After that, a manual Maintenance ends
                  as Cancelled.
                format: int64
                nullable: true
                type: integer
              strategy:
                description: Replaces the scope's strategy with a stronger one.
                nullable: true
                type: string
              supersededBy:
                description: |-
                  Name of a newer Maintenance for the same node that replaces this one. A pending Maintenance then ends as
                  Cancelled.
                nullable: true
                type: string
              trigger:
                description: "How the maintenance was requested: `manual` or `unattended`."
                type: string
            required:
            - action
            - nodeName
            - scope
            - trigger
            type: object
            x-kubernetes-validations:
            - message: "spec.action must be one of: kured, pod, external"
              rule: self.action in ['kured', 'pod', 'external']
            - message: "spec.trigger must be one of: manual, unattended"
              rule: self.trigger in ['manual', 'unattended']
            - message: "spec.strategy must be one of: cordon-only, drain"
              rule: "!has(self.strategy) || self.strategy in ['cordon-only', 'drain']"
            - message: spec.nodeName is immutable
              rule: self.nodeName == oldSelf.nodeName
            - message: spec.scope is immutable
              rule: self.scope == oldSelf.scope
            - message: spec.action is immutable
              rule: self.action == oldSelf.action
            - message: spec.trigger is immutable
              rule: self.trigger == oldSelf.trigger
            - message: spec.strategy is immutable
              rule: >-
                has(self.strategy) == has(oldSelf.strategy) && (!has(self.strategy) ||
                self.strategy == oldSelf.strategy)
            - message: spec.startTimeoutSeconds is immutable
              rule: >-
                has(self.startTimeoutSeconds) == has(oldSelf.startTimeoutSeconds) &&
                (!has(self.startTimeoutSeconds) || self.startTimeoutSeconds == oldSelf.startTimeoutSeconds)
            - message: spec.bootID is immutable
              rule: >-
                has(self.bootID) == has(oldSelf.bootID) && (!has(self.bootID) || self.bootID ==
                oldSelf.bootID)
            - message: spec.cause is immutable
              rule: >-
                has(self.cause) == has(oldSelf.cause) && (!has(self.cause) || self.cause ==
                oldSelf.cause)
            - message: spec.requestedBy is immutable
              rule: >-
                has(self.requestedBy) == has(oldSelf.requestedBy) && (!has(self.requestedBy) ||
                self.requestedBy == oldSelf.requestedBy)
            - message: spec.requestedByUsername is immutable
              rule: >-
                has(self.requestedByUsername) == has(oldSelf.requestedByUsername) &&
                (!has(self.requestedByUsername) || self.requestedByUsername == oldSelf.requestedByUsername)
            - message: spec.overrides is immutable
              rule: >-
                has(self.overrides) == has(oldSelf.overrides) && (!has(self.overrides) ||
                self.overrides == oldSelf.overrides)
            - message: spec.roll is immutable
              rule: >-
                has(self.roll) == has(oldSelf.roll) && (!has(self.roll) || self.roll ==
                oldSelf.roll)
            - message: spec.claimed can be set only once
              rule: "!has(oldSelf.claimed) || (has(self.claimed) && self.claimed == oldSelf.claimed)"
            - message: spec.actionDone can be set only once
              rule: "!has(oldSelf.actionDone) || (has(self.actionDone) && self.actionDone == oldSelf.actionDone)"
            - message: spec.supersededBy can be set only once
              rule: "!has(oldSelf.supersededBy) || (has(self.supersededBy) && self.supersededBy == oldSelf.supersededBy)"
            - message: the author of spec.approved is immutable; a new command needs a new time
              rule: "!has(self.approved) || !has(oldSelf.approved) || self.approved.at != oldSelf.approved.at || (self.approved.by == oldSelf.approved.by && has(self.approved.verified) == has(oldSelf.approved.verified) && (!has(self.approved.verified) || self.approved.verified == oldSelf.approved.verified))"
            - message: the author of spec.resume is immutable; a new command needs a new time
              rule: "!has(self.resume) || !has(oldSelf.resume) || self.resume.at != oldSelf.resume.at || (self.resume.by == oldSelf.resume.by && has(self.resume.verified) == has(oldSelf.resume.verified) && (!has(self.resume.verified) || self.resume.verified == oldSelf.resume.verified))"
            - message: the author of spec.cancel is immutable; a new command needs a new time
              rule: "!has(self.cancel) || !has(oldSelf.cancel) || self.cancel.at != oldSelf.cancel.at || (self.cancel.by == oldSelf.cancel.by && has(self.cancel.verified) == has(oldSelf.cancel.verified) && (!has(self.cancel.verified) || self.cancel.verified == oldSelf.cancel.verified))"
          status:
            description: The observed state of a run. Only the leader writes it.
            nullable: true
            properties:
              acceptedBy:
                description: >-
                  The user who accepted the current boot without verification (`resume
                  --accept`), if any.
                type: string
              acceptedFaults:
                description: >-
                  The faults that the run has stopped waiting for. Later runs and post-checks do
                  the same until each recovers.
                nullable: true
                properties:
                  at:
                    default: ""
                    description: When the leader recorded this, RFC 3339 UTC.
                    type: string
                  boots:
                    additionalProperties:
                      type: string
                    description: The boot IDs that were accepted without verification, by node.
                    type: object
                  by:
                    description: The user. Empty if maint has found that no reboot caused the faults.
                    type: string
                  faults:
                    description: The faults. The list can be truncated.
                    items:
                      description: One failing object.
                      properties:
                        node:
                          description: The node of a mount or a systemd unit.
                          type: string
                        object:
                          default: ""
                          description: The object, as `Kind namespace/name` or `Kind name`.
                          type: string
                        ready:
                          description: |-
                            The Ready pods that a workload still has. Losing one is a new fault, but for the DaemonSet of an application
                            only losing the last.
                          format: int64
                          type: integer
                        reason:
                          default: ""
                          description: The PascalCase reason.
                          type: string
                      type: object
                    type: array
                  source:
                    default: ""
                    description: The name of the run, or the name and the round of the post-check.
                    type: string
                type: object
              actionFailure:
                description: Details of a failed action or preflight check.
                nullable: true
                properties:
                  exitCode:
                    description: The exit code; absent if the command never started or none was reported.
                    format: int64
                    nullable: true
                    type: integer
                  output:
                    description: The end of the pod's output, or the message of the kubelet or the API server.
                    type: string
                  pod:
                    description: "`namespace/name` of the pod; empty for an external command."
                    type: string
                  reason:
                    description: >-
                      The kubelet's reason, such as Error or ImagePullBackOff; Rejected if the API
                      server did not create the pod.
                    type: string
                type: object
              approval:
                description: "In mode `approve`: whether the request is approved, and for what."
                nullable: true
                properties:
                  approvedFor:
                    description: >-
                      The ID of the window occurrence that this approval is for. Empty if it is for
                      none.
                    type: string
                  bootID:
                    description: The boot ID that this approval is for.
                    type: string
                  handled:
                    description: The last `spec.approved` that was handled. Each is valid at most once.
                    nullable: true
                    properties:
                      accept:
                        description: "For `resume` and `cancel`: continue without verifying the node."
                        type: boolean
                      at:
                        description: When the command was issued, RFC 3339 UTC.
                        type: string
                      by:
                        description: Who issued the command. It is free text, and changes only together with `at`.
                        type: string
                      exitCode:
                        description: "For `actionDone`: the exit code of the failed command."
                        format: int64
                        nullable: true
                        type: integer
                      failed:
                        description: "For `actionDone`: the external command failed."
                        type: boolean
                      verified:
                        description: The API server's name for the user, if the client recorded it.
                        nullable: true
                        properties:
                          at:
                            description: >-
                              The `at` of that command. If it differs, a client has replaced the command and
                              left this field behind.
                            type: string
                          username:
                            description: The name that `kubectl auth whoami` shows.
                            type: string
                        required:
                        - at
                        - username
                        type: object
                    required:
                    - at
                    - by
                    type: object
                  notifiedFor:
                    description: >-
                      The ID of the last window occurrence for which maint notified that it needs an
                      approval.
                    type: string
                  valid:
                    default: false
                    description: Whether `spec.approved` is valid for `window` and the node's current boot.
                    type: boolean
                  window:
                    description: The window in which the request can start next. Unset if none is scheduled.
                    nullable: true
                    properties:
                      endsAt:
                        description: When the window closed.
                        type: string
                      opening:
                        description: "ID of the window occurrence: the window's name and the day it opened, such as `nightly-2026-11-30`."
                        type: string
                      startsAt:
                        description: When the window opened, RFC 3339 UTC.
                        type: string
                    required:
                    - endsAt
                    - opening
                    - startsAt
                    type: object
                type: object
              baseline:
                description: >-
                  Problems that existed when the run started. Later findings are compared against
                  them.
                items:
                  description: The stored result of a gate.
                  properties:
                    evidence:
                      description: >-
                        Supporting evidence, used for comparison with the baseline. The list can be
                        truncated.
                      items:
                        description: A field of an object that supports a finding.
                        properties:
                          field:
                            description: Path of the field.
                            type: string
                          object:
                            description: The object, as `Kind namespace/name`.
                            type: string
                          value:
                            description: The observed value.
                            type: string
                          wanted:
                            description: The expected value.
                            type: string
                        required:
                        - field
                        - object
                        - value
                        - wanted
                        type: object
                      type: array
                    evidenceLeftOut:
                      description: The number of evidence entries omitted.
                      format: int64
                      nullable: true
                      type: integer
                    explanation:
                      description: >-
                        The problem in separate parts, if the gate has more to say than the message and
                        the reason do.
                      nullable: true
                      properties:
                        cause:
                          default: ""
                          description: What maint found.
                          type: string
                        effect:
                          default: ""
                          description: What it means for the node and for other runs.
                          type: string
                        evidence:
                          default: []
                          description: The first few observations that support it.
                          items:
                            type: string
                          type: array
                        headline:
                          default: ""
                          description: What is wrong, in a few words.
                          type: string
                        remedy:
                          default: ""
                          description: What resolves it.
                          type: string
                      type: object
                    gate:
                      description: ID of the gate.
                      type: string
                    message:
                      description: A human-readable description.
                      type: string
                    outlook:
                      description: How to resolve the problem.
                      nullable: true
                      properties:
                        heals:
                          description: "Whether the problem resolves without user action: `yes`, `perhaps` or `no`."
                          type: string
                        needs:
                          description: What is needed to resolve the problem.
                          type: string
                        waitEnds:
                          description: When the relevant wait ends, RFC 3339 UTC.
                          nullable: true
                          type: string
                      required:
                      - heals
                      - needs
                      type: object
                    reason:
                      description: The PascalCase reason.
                      type: string
                    since:
                      description: When the condition started, if known. RFC 3339 UTC.
                      nullable: true
                      type: string
                    status:
                      description: "`not-applicable`, `pass`, `warn`, `unknown` or `block`."
                      type: string
                    warned:
                      description: If the finding blocks, the objects in its evidence that only cause a warning.
                      items:
                        type: string
                      type: array
                  required:
                  - gate
                  - message
                  - reason
                  - status
                  type: object
                type: array
              blockedSince:
                description: When gates started blocking the run before the commit.
                nullable: true
                type: string
              canary:
                description: The latest canary attempt, if any.
                nullable: true
                properties:
                  ahead:
                    description: >-
                      The attempt started before the other checks of the node had passed, so a
                      failure of it is repeated.
                    type: boolean
                  attempt:
                    default: 0
                    description: >-
                      The attempt number, starting at 1. The pod is annotated with it, so that pods
                      of earlier attempts are ignored.
                    format: int64
                    type: integer
                  bootId:
                    default: ""
                    description: The boot ID that the attempt verifies. Empty for an attempt before the cordon.
                    type: string
                  deadline:
                    default: ""
                    description: When the attempt times out, RFC 3339 UTC.
                    type: string
                  endedAt:
                    description: When the attempt ended. Absent while it is running.
                    nullable: true
                    type: string
                  message:
                    default: ""
                    description: A human-readable summary.
                    type: string
                  reason:
                    description: "`Passed`, `CanaryFailed` or `CanaryTimedOut`. Empty while the attempt is running or if it was canceled or refused."
                    type: string
                  result:
                    description: The DNS query results.
                    nullable: true
                    properties:
                      server:
                        description: Address and port of the DNS server.
                        type: string
                      tcp:
                        description: Queries over TCP.
                        properties:
                          answered:
                            description: The number of queries that returned an address in time.
                            format: int64
                            type: integer
                          asked:
                            description: The number of queries sent. Queries are not retried.
                            format: int64
                            type: integer
                          lost:
                            additionalProperties:
                              format: int64
                              type: integer
                            description: The number of lost queries, by cause.
                            type: object
                        required:
                        - answered
                        - asked
                        type: object
                      udp:
                        description: Queries over UDP.
                        properties:
                          answered:
                            description: The number of queries that returned an address in time.
                            format: int64
                            type: integer
                          asked:
                            description: The number of queries sent. Queries are not retried.
                            format: int64
                            type: integer
                          lost:
                            additionalProperties:
                              format: int64
                              type: integer
                            description: The number of lost queries, by cause.
                            type: object
                        required:
                        - answered
                        - asked
                        type: object
                    required:
                    - server
                    - tcp
                    - udp
                    type: object
                  resumed:
                    description: >-
                      This attempt failed and another one follows, as after a user has resumed the
                      run.
                    type: boolean
                type: object
              committedAt:
                description: When the run was committed.
                nullable: true
                type: string
              conditions:
                description: The kstatus conditions and maint's own conditions.
                items:
                  description: A condition.
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      type: string
                    message:
                      description: A human-readable description.
                      type: string
                    observedGeneration:
                      description: The generation of the spec that this condition reflects.
                      format: int64
                      type: integer
                    reason:
                      description: The PascalCase reason for the status.
                      type: string
                    status:
                      description: True, False, Unknown.
                      type: string
                    type:
                      description: >-
                        Ready, Reconciling, Stalled, GatesPassed, Drained, Rebooted, KubeletReachable,
                        Settled.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - observedGeneration
                  - reason
                  - status
                  - type
                  type: object
                type: array
              configHash:
                description: Hash of the configuration in effect when the run started.
                type: string
              cordonOffAt:
                description: >-
                  When maint removed its cordon early, or observed after the commit or a hold
                  that it was removed or had never been set.
                nullable: true
                type: string
              daemonSets:
                description: >-
                  The DaemonSets that had a working pod on the node. They are only watched after
                  the run.
                items:
                  description: A controller and its Ready pods before the drain.
                  properties:
                    crashedAt:
                      description: >-
                        Release 0.8.0 stored its last crash before the cordon here, RFC 3339 UTC.
                        Nothing reads it.
                      nullable: true
                      type: string
                    crashedBeforeCommit:
                      description: Whether a replacement crashed before the commit, and no pod has worked since.
                      type: boolean
                    dataIsShared:
                      description: Whether its host paths were all on a network share at the cordon.
                      type: boolean
                    downSince:
                      description: Since when its pods have been seen failing, RFC 3339 UTC. Absent while it works.
                      nullable: true
                      type: string
                    hostPaths:
                      additionalProperties:
                        type: string
                      description: >-
                        The host paths behind the claims of its pods on the node, by the claim's name.
                        The map can be truncated.
                      type: object
                    images:
                      description: >-
                        A digest of its images at the cordon. Set if it is watched after the run, for
                        as long as it has these images.
                      type: string
                    kind:
                      description: The controller's kind, such as Deployment.
                      type: string
                    name:
                      description: The controller's name.
                      type: string
                    namespace:
                      description: The controller's namespace.
                      type: string
                    onNode:
                      description: The number of its pods on the node at the cordon, if known.
                      format: int64
                      type: integer
                    podNodes:
                      additionalProperties:
                        type: string
                      description: "If it has data in a host path: the node with the data of each of its pods, by the pod's name."
                      type: object
                    ready:
                      description: >-
                        The number of Ready pods across all nodes, including those on the node that
                        were only briefly unready.
                      format: int64
                      type: integer
                    revision:
                      description: >-
                        The revision of its pods at the cordon, if its controller labels them. Another
                        one ends the watch too.
                      type: string
                    unready:
                      description: The UIDs of the pods that `ready` does not count. The list can be truncated.
                      items:
                        type: string
                      type: array
                  required:
                  - kind
                  - name
                  - namespace
                  - ready
                  type: object
                type: array
              dataLeftAt:
                description: >-
                  When a pod was last found to have left its data on the node. It stays set after
                  the pod's return.
                nullable: true
                type: string
              deadline:
                description: The deadline of the current phase. In Settling, progress extends it.
                nullable: true
                type: string
              deadlineExtended:
                description: >-
                  Whether a rollback has extended its deadline to read the workloads. It does so
                  once.
                type: boolean
              dns:
                description: DNS availability during the run.
                nullable: true
                properties:
                  changes:
                    default: 0
                    description: How many times the number of ready endpoints changed.
                    format: int64
                    type: integer
                  countedUntil:
                    description: The end of the measured period, RFC 3339 UTC.
                    nullable: true
                    type: string
                  events:
                    description: >-
                      The initial count and each change, oldest first. A long list is truncated in
                      the middle.
                    items:
                      description: A change in the number of ready DNS endpoints.
                      properties:
                        at:
                          default: ""
                          description: When the change was observed, RFC 3339 UTC.
                          type: string
                        ready:
                          description: The number of ready endpoints. Absent if unknown.
                          format: int64
                          nullable: true
                          type: integer
                      type: object
                    type: array
                  eventsLeftOut:
                    description: The number of events omitted.
                    format: int64
                    type: integer
                  lastReady:
                    description: The last observed number of ready endpoints.
                    format: int64
                    nullable: true
                    type: integer
                  minReady:
                    description: >-
                      The lowest number of ready endpoints observed. Absent if they could never be
                      counted.
                    format: int64
                    nullable: true
                    type: integer
                  unknownSeconds:
                    default: 0
                    description: Seconds without data, rounded up, because reads failed or the leader changed.
                    format: int64
                    type: integer
                  unwatchedSeconds:
                    default: 0
                    description: >-
                      Seconds in which endpoints were polled but not watched, rounded down. A short
                      outage might have been missed.
                    format: int64
                    type: integer
                  zeroReadySeconds:
                    default: 0
                    description: Seconds without a ready endpoint, rounded up.
                    format: int64
                    type: integer
                type: object
              downtime:
                description: >-
                  How long the node's workloads had no Ready pod. Absent if the run did not
                  measure it.
                nullable: true
                properties:
                  complete:
                    default: false
                    description: >-
                      The measurement has ended. If it also lists and omits no workload, none was
                      down.
                    type: boolean
                  workloads:
                    description: >-
                      The workloads that were or may have been down, worst first. A run in flight
                      also lists the others.
                    items:
                      description: One workload's time without a Ready pod.
                      properties:
                        countedUntil:
                          description: "While the run is in flight: the end of the measured period, RFC 3339 UTC."
                          nullable: true
                          type: string
                        database:
                          description: >-
                            The workload is a CloudNativePG cluster, and the times are those without a
                            primary that accepts writes.
                          type: boolean
                        failingBefore:
                          description: The workload had no working pod before the run.
                          type: boolean
                        ingressController:
                          description: >-
                            The workload is an ingress controller, so every Ingress that it serves was down
                            with it.
                          type: boolean
                        kind:
                          default: ""
                          description: The workload's kind, such as Deployment.
                          type: string
                        name:
                          default: ""
                          description: The workload's name.
                          type: string
                        namespace:
                          default: ""
                          description: The workload's namespace.
                          type: string
                        seconds:
                          default: 0
                          description: Seconds without a Ready pod, rounded up.
                          format: int64
                          type: integer
                        stillDown:
                          description: The workload had no Ready pod when it was last observed.
                          type: boolean
                        switchover:
                          description: Its operator switched over to another instance.
                          type: boolean
                        unknownSeconds:
                          description: >-
                            Further seconds in which it is unknown whether the workload had a Ready pod,
                            rounded up.
                          format: int64
                          type: integer
                      type: object
                    type: array
                  workloadsLeftOut:
                    description: The number of workloads omitted. They may have been down.
                    format: int64
                    type: integer
                type: object
              drain:
                description: Progress of the drain.
                nullable: true
                properties:
                  cutoff:
                    description: >-
                      Pods that a controller creates on the node after this time are not evicted. RFC
                      3339 UTC.
                    nullable: true
                    type: string
                  erased:
                    description: >-
                      The pods whose eviction erases volumes that may have state. The list can be
                      truncated.
                    items:
                      description: The `emptyDir` and ephemeral volumes of an evicted pod that may have had state.
                      properties:
                        uid:
                          default: ""
                          description: The pod's UID.
                          type: string
                        volumes:
                          default: []
                          description: The names of the volumes.
                          items:
                            type: string
                          type: array
                        workload:
                          default: ""
                          description: The pod's workload, as `namespace/name`.
                          type: string
                      type: object
                    type: array
                  evicted:
                    default: 0
                    description: The number of evictions that the API server accepted.
                    format: int64
                    type: integer
                  evictedJobPods:
                    description: The unfinished pods of Jobs that were evicted, or are being evicted.
                    items:
                      description: A pod whose eviction interrupts a Job.
                      properties:
                        job:
                          default: ""
                          description: The Job, as `namespace/name`.
                          type: string
                        uid:
                          default: ""
                          description: The pod's UID.
                          type: string
                      type: object
                    type: array
                  firstEvictionAt:
                    description: When the first eviction was sent, RFC 3339 UTC.
                    nullable: true
                    type: string
                  impossibleSince:
                    description: Since when the drain cannot finish unless a user intervenes. RFC 3339 UTC.
                    nullable: true
                    type: string
                  kernelWait:
                    description: Set if the drain has waited for replacements that run on other software.
                    nullable: true
                    properties:
                      seconds:
                        default: 0
                        description: The length of the waits that have ended.
                        format: int64
                        type: integer
                      since:
                        description: Since when it is waiting, RFC 3339 UTC. Not set after the wait.
                        nullable: true
                        type: string
                    type: object
                  left:
                    default: 0
                    description: The number of pods still on the node.
                    format: int64
                    type: integer
                  pinnedWait:
                    description: Set once the pods that can run only on this node are next.
                    nullable: true
                    properties:
                      isOver:
                        description: Whether it has ended.
                        type: boolean
                      since:
                        default: ""
                        description: When it began, RFC 3339 UTC.
                        type: string
                    type: object
                  planned:
                    default: 0
                    description: The number of pods to evict when the drain started.
                    format: int64
                    type: integer
                  pods:
                    description: The same pods as in `waiting`, for programs.
                    items:
                      description: A pod that is still on the node.
                      properties:
                        cause:
                          default: ""
                          description: A description that stays the same while the pod waits for the same thing.
                          type: string
                        name:
                          default: ""
                          description: "`namespace/name`"
                          type: string
                        since:
                          description: Since when it has had this cause, RFC 3339 UTC. Not set for a terminating pod.
                          nullable: true
                          type: string
                        state:
                          default: ""
                          description: "`leaving`, `wave`, `blocked` or `waiting`."
                          type: string
                        surges:
                          description: Whether it waits for its replacement, or to learn whether it can surge.
                          type: boolean
                        wave:
                          description: "In state `wave`: the wave that comes first."
                          nullable: true
                          type: string
                      type: object
                    type: array
                  waiting:
                    description: The remaining pods and what each is waiting for.
                    items:
                      type: string
                    type: array
                type: object
              endsAs:
                description: "The phase that follows BackingOut: `Failed` or `Cancelled`."
                type: string
              endsBecause:
                description: >-
                  Why the run is backing out. Meanwhile, `message` can describe what it is
                  waiting for.
                type: string
              excludedAt:
                description: When maint observed that it had excluded the node from external load balancers.
                nullable: true
                type: string
              explanation:
                description: Why the run is held, has failed or could not start, in separate parts.
                nullable: true
                properties:
                  cause:
                    default: ""
                    description: What maint found.
                    type: string
                  effect:
                    default: ""
                    description: What it means for the node and for other runs.
                    type: string
                  evidence:
                    default: []
                    description: The first few observations that support it.
                    items:
                      type: string
                    type: array
                  headline:
                    default: ""
                    description: What is wrong, in a few words.
                    type: string
                  remedy:
                    default: ""
                    description: What resolves it.
                    type: string
                type: object
              failedOn:
                description: The kernel on which a watched workload had failed until it recovered.
                nullable: true
                properties:
                  kernel:
                    default: ""
                    description: The kernel's release.
                    type: string
                  node:
                    default: ""
                    description: The node.
                    type: string
                  workload:
                    description: >-
                      The workload that has failed on it, as `Kind namespace/name`. Empty if the node
                      did not come back.
                    type: string
                type: object
              findings:
                description: The latest findings that did not pass, worst first.
                items:
                  description: The stored result of a gate.
                  properties:
                    evidence:
                      description: >-
                        Supporting evidence, used for comparison with the baseline. The list can be
                        truncated.
                      items:
                        description: A field of an object that supports a finding.
                        properties:
                          field:
                            description: Path of the field.
                            type: string
                          object:
                            description: The object, as `Kind namespace/name`.
                            type: string
                          value:
                            description: The observed value.
                            type: string
                          wanted:
                            description: The expected value.
                            type: string
                        required:
                        - field
                        - object
                        - value
                        - wanted
                        type: object
                      type: array
                    evidenceLeftOut:
                      description: The number of evidence entries omitted.
                      format: int64
                      nullable: true
                      type: integer
                    explanation:
                      description: >-
                        The problem in separate parts, if the gate has more to say than the message and
                        the reason do.
                      nullable: true
                      properties:
                        cause:
                          default: ""
                          description: What maint found.
                          type: string
                        effect:
                          default: ""
                          description: What it means for the node and for other runs.
                          type: string
                        evidence:
                          default: []
                          description: The first few observations that support it.
                          items:
                            type: string
                          type: array
                        headline:
                          default: ""
                          description: What is wrong, in a few words.
                          type: string
                        remedy:
                          default: ""
                          description: What resolves it.
                          type: string
                      type: object
                    gate:
                      description: ID of the gate.
                      type: string
                    message:
                      description: A human-readable description.
                      type: string
                    outlook:
                      description: How to resolve the problem.
                      nullable: true
                      properties:
                        heals:
                          description: "Whether the problem resolves without user action: `yes`, `perhaps` or `no`."
                          type: string
                        needs:
                          description: What is needed to resolve the problem.
                          type: string
                        waitEnds:
                          description: When the relevant wait ends, RFC 3339 UTC.
                          nullable: true
                          type: string
                      required:
                      - heals
                      - needs
                      type: object
                    reason:
                      description: The PascalCase reason.
                      type: string
                    since:
                      description: When the condition started, if known. RFC 3339 UTC.
                      nullable: true
                      type: string
                    status:
                      description: "`not-applicable`, `pass`, `warn`, `unknown` or `block`."
                      type: string
                    warned:
                      description: If the finding blocks, the objects in its evidence that only cause a warning.
                      items:
                        type: string
                      type: array
                  required:
                  - gate
                  - message
                  - reason
                  - status
                  type: object
                type: array
              firstSeenBootId:
                description: "For a manual request without `spec.bootID`: the boot in which the leader first saw it. It ends with that boot."
                type: string
              greenSince:
                description: Since when all gates have passed. It continues from Verifying to Settling.
                nullable: true
                type: string
              greenSweeps:
                default: 0
                description: The number of consecutive sweeps that passed.
                format: int64
                type: integer
              haltedSince:
                description: When a halt paused the run before the commit.
                nullable: true
                type: string
              heardCancel:
                description: The last `cancel` that was handled after the commit.
                nullable: true
                properties:
                  accept:
                    description: "For `resume` and `cancel`: continue without verifying the node."
                    type: boolean
                  at:
                    description: When the command was issued, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who issued the command. It is free text, and changes only together with `at`.
                    type: string
                  exitCode:
                    description: "For `actionDone`: the exit code of the failed command."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "For `actionDone`: the external command failed."
                    type: boolean
                  verified:
                    description: The API server's name for the user, if the client recorded it.
                    nullable: true
                    properties:
                      at:
                        description: >-
                          The `at` of that command. If it differs, a client has replaced the command and
                          left this field behind.
                        type: string
                      username:
                        description: The name that `kubectl auth whoami` shows.
                        type: string
                    required:
                    - at
                    - username
                    type: object
                required:
                - at
                - by
                type: object
              heardResume:
                description: >-
                  The last `resume` that was handled. Each command is handled once, regardless of
                  clock skew.
                nullable: true
                properties:
                  accept:
                    description: "For `resume` and `cancel`: continue without verifying the node."
                    type: boolean
                  at:
                    description: When the command was issued, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who issued the command. It is free text, and changes only together with `at`.
                    type: string
                  exitCode:
                    description: "For `actionDone`: the exit code of the failed command."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "For `actionDone`: the external command failed."
                    type: boolean
                  verified:
                    description: The API server's name for the user, if the client recorded it.
                    nullable: true
                    properties:
                      at:
                        description: >-
                          The `at` of that command. If it differs, a client has replaced the command and
                          left this field behind.
                        type: string
                      username:
                        description: The name that `kubectl auth whoami` shows.
                        type: string
                    required:
                    - at
                    - username
                    type: object
                required:
                - at
                - by
                type: object
              heldAt:
                description: When the run last entered Held. It stays set after the run resumes.
                nullable: true
                type: string
              heldFrom:
                description: "While the run is held because of a post-hook: where it continues."
                nullable: true
                properties:
                  outcome:
                    default: ""
                    description: The outcome in that phase.
                    type: string
                  phase:
                    default: ""
                    description: The phase that ran the hook.
                    type: string
                type: object
              hooks:
                description: The hooks that apply to the run, in the order of their pre steps.
                items:
                  description: A hook that applies to the run.
                  properties:
                    name:
                      default: ""
                      description: The name of the hook in the service's configuration.
                      type: string
                    post:
                      description: The step after verification or a rollback, if the hook has one.
                      nullable: true
                      properties:
                        attempt:
                          default: 0
                          description: >-
                            The number of the latest attempt, starting at 1. It is written before the
                            attempt starts.
                          format: int64
                          type: integer
                        deadline:
                          description: When the attempt times out, or by when its Job must have stopped.
                          type: string
                        failures:
                          default: 0
                          description: The failed attempts since the start or the last `resume`.
                          format: int64
                          type: integer
                        job:
                          description: >-
                            The Job of the latest attempt, in namespace `maint-hooks`. Empty for an HTTP
                            call.
                          type: string
                        jobSeen:
                          description: maint has observed that Job, and does not create it again.
                          type: boolean
                        message:
                          description: Why the latest attempt failed.
                          type: string
                        notBefore:
                          description: >-
                            The earliest time of the next attempt, or at which a missing Job counts as
                            stopped.
                          type: string
                        state:
                          default: ""
                          description: "`Waiting`, `Running`, `Stopping`, `Passed`, `Failed` or `Accepted`."
                          type: string
                      type: object
                    pre:
                      description: The step before the drain, if the hook has one.
                      nullable: true
                      properties:
                        attempt:
                          default: 0
                          description: >-
                            The number of the latest attempt, starting at 1. It is written before the
                            attempt starts.
                          format: int64
                          type: integer
                        deadline:
                          description: When the attempt times out, or by when its Job must have stopped.
                          type: string
                        failures:
                          default: 0
                          description: The failed attempts since the start or the last `resume`.
                          format: int64
                          type: integer
                        job:
                          description: >-
                            The Job of the latest attempt, in namespace `maint-hooks`. Empty for an HTTP
                            call.
                          type: string
                        jobSeen:
                          description: maint has observed that Job, and does not create it again.
                          type: boolean
                        message:
                          description: Why the latest attempt failed.
                          type: string
                        notBefore:
                          description: >-
                            The earliest time of the next attempt, or at which a missing Job counts as
                            stopped.
                          type: string
                        state:
                          default: ""
                          description: "`Waiting`, `Running`, `Stopping`, `Passed`, `Failed` or `Accepted`."
                          type: string
                      type: object
                    started:
                      default: false
                      description: The run has reached this hook, so its post step must run.
                      type: boolean
                  type: object
                type: array
              host:
                description: >-
                  What the run has read from the node's operating system. Absent if an earlier
                  release started the run.
                nullable: true
                properties:
                  after:
                    description: The last report after the node returned.
                    nullable: true
                    properties:
                      active:
                        description: The active systemd units.
                        items:
                          type: string
                        type: array
                      bootId:
                        default: ""
                        description: The boot ID.
                        type: string
                      directories:
                        additionalProperties:
                          description: A directory in which a pod keeps data.
                          properties:
                            changedByPods:
                              description: Whether an empty one has changed since the first pod of this boot started.
                              type: boolean
                            createdAt:
                              description: >-
                                When it was created, if its file system tells. It only tells one directory from
                                another.
                              format: int64
                              nullable: true
                              type: integer
                            empty:
                              description: Whether it is empty or missing.
                              type: boolean
                          type: object
                        description: >-
                          The state of the run's data directories that are on a local disk, by a digest
                          of their path.
                        type: object
                      failed:
                        description: The units that have failed, including those that wait for a restart.
                        items:
                          type: string
                        type: array
                      gracefulShutdown:
                        description: Whether the kubelet delays a shutdown of the host in order to end its pods.
                        type: boolean
                      inhibitors:
                        description: The processes that hold a blocking shutdown inhibitor, each with its reason.
                        items:
                          type: string
                        type: array
                      kernel:
                        description: The release of the running kernel.
                        type: string
                      manual:
                        description: "Those of them that a boot does not mount: by hand, with `noauto`, or by a unit that is not enabled."
                        items:
                          type: string
                        type: array
                      missedMounts:
                        description: The mounts that a pod does not see, because it started before them.
                        items:
                          description: A mount of the host that a pod does not see.
                          properties:
                            container:
                              description: >-
                                The start of the container's ID. Empty for a `local` volume, which the kubelet
                                binds once for the pod.
                              type: string
                            mount:
                              default: ""
                              description: The mount point.
                              type: string
                            pod:
                              default: ""
                              description: The UID of the pod.
                              type: string
                          type: object
                        type: array
                      mounts:
                        description: >-
                          The mounted paths that can hold data, except those of the kubelet, container
                          runtimes and snaps. Sorted.
                        items:
                          type: string
                        type: array
                      newerKernel:
                        description: The newest installed kernel of the same flavor, if it is newer.
                        type: string
                      omitsMounts:
                        description: The end of `mounts` is omitted for the same reason.
                        type: boolean
                      omitsUnits:
                        description: The end of a list of units is omitted, because the report was too large.
                        type: boolean
                      packageLocks:
                        description: The processes that hold the lock of a package manager, each with the lock.
                        items:
                          type: string
                        type: array
                      readOnly:
                        description: Those of them that are read-only.
                        items:
                          type: string
                        type: array
                      rebootRequired:
                        description: The state of `/var/run/reboot-required`. Absent if it was not read.
                        nullable: true
                        properties:
                          writtenAt:
                            description: >-
                              When it was last written, in seconds since 1970 by the host's clock. Absent if
                              the file does not exist.
                            format: int64
                            nullable: true
                            type: integer
                        type: object
                      removable:
                        description: >-
                          Those of them that fstab lists, except the root and those that a default data
                          path links to.
                        items:
                          type: string
                        type: array
                      shares:
                        additionalProperties:
                          type: string
                        description: >-
                          Those of the mounts that are network shares, each with a digest of its server
                          and directory.
                        type: object
                      starting:
                        description: The units that are starting, or wait for their start.
                        items:
                          type: string
                        type: array
                      unmounted:
                        description: >-
                          The paths that fstab or a mount unit lists and that are not in `mounts`. Absent
                          if they are not all known.
                        items:
                          type: string
                        nullable: true
                        type: array
                      unsupported:
                        description: >-
                          Why the host cannot be examined, such as that it has no systemd. The other
                          fields are empty then.
                        type: string
                      withoutDevice:
                        description: The automounts of fstab whose block device does not exist.
                        items:
                          type: string
                        type: array
                    type: object
                  attempt:
                    default: 0
                    description: The number of the latest examination, which is part of its pod's name.
                    format: int64
                    type: integer
                  before:
                    description: The last report before the action.
                    nullable: true
                    properties:
                      active:
                        description: The active systemd units.
                        items:
                          type: string
                        type: array
                      bootId:
                        default: ""
                        description: The boot ID.
                        type: string
                      directories:
                        additionalProperties:
                          description: A directory in which a pod keeps data.
                          properties:
                            changedByPods:
                              description: Whether an empty one has changed since the first pod of this boot started.
                              type: boolean
                            createdAt:
                              description: >-
                                When it was created, if its file system tells. It only tells one directory from
                                another.
                              format: int64
                              nullable: true
                              type: integer
                            empty:
                              description: Whether it is empty or missing.
                              type: boolean
                          type: object
                        description: >-
                          The state of the run's data directories that are on a local disk, by a digest
                          of their path.
                        type: object
                      failed:
                        description: The units that have failed, including those that wait for a restart.
                        items:
                          type: string
                        type: array
                      gracefulShutdown:
                        description: Whether the kubelet delays a shutdown of the host in order to end its pods.
                        type: boolean
                      inhibitors:
                        description: The processes that hold a blocking shutdown inhibitor, each with its reason.
                        items:
                          type: string
                        type: array
                      kernel:
                        description: The release of the running kernel.
                        type: string
                      manual:
                        description: "Those of them that a boot does not mount: by hand, with `noauto`, or by a unit that is not enabled."
                        items:
                          type: string
                        type: array
                      missedMounts:
                        description: The mounts that a pod does not see, because it started before them.
                        items:
                          description: A mount of the host that a pod does not see.
                          properties:
                            container:
                              description: >-
                                The start of the container's ID. Empty for a `local` volume, which the kubelet
                                binds once for the pod.
                              type: string
                            mount:
                              default: ""
                              description: The mount point.
                              type: string
                            pod:
                              default: ""
                              description: The UID of the pod.
                              type: string
                          type: object
                        type: array
                      mounts:
                        description: >-
                          The mounted paths that can hold data, except those of the kubelet, container
                          runtimes and snaps. Sorted.
                        items:
                          type: string
                        type: array
                      newerKernel:
                        description: The newest installed kernel of the same flavor, if it is newer.
                        type: string
                      omitsMounts:
                        description: The end of `mounts` is omitted for the same reason.
                        type: boolean
                      omitsUnits:
                        description: The end of a list of units is omitted, because the report was too large.
                        type: boolean
                      packageLocks:
                        description: The processes that hold the lock of a package manager, each with the lock.
                        items:
                          type: string
                        type: array
                      readOnly:
                        description: Those of them that are read-only.
                        items:
                          type: string
                        type: array
                      rebootRequired:
                        description: The state of `/var/run/reboot-required`. Absent if it was not read.
                        nullable: true
                        properties:
                          writtenAt:
                            description: >-
                              When it was last written, in seconds since 1970 by the host's clock. Absent if
                              the file does not exist.
                            format: int64
                            nullable: true
                            type: integer
                        type: object
                      removable:
                        description: >-
                          Those of them that fstab lists, except the root and those that a default data
                          path links to.
                        items:
                          type: string
                        type: array
                      shares:
                        additionalProperties:
                          type: string
                        description: >-
                          Those of the mounts that are network shares, each with a digest of its server
                          and directory.
                        type: object
                      starting:
                        description: The units that are starting, or wait for their start.
                        items:
                          type: string
                        type: array
                      unmounted:
                        description: >-
                          The paths that fstab or a mount unit lists and that are not in `mounts`. Absent
                          if they are not all known.
                        items:
                          type: string
                        nullable: true
                        type: array
                      unsupported:
                        description: >-
                          Why the host cannot be examined, such as that it has no systemd. The other
                          fields are empty then.
                        type: string
                      withoutDevice:
                        description: The automounts of fstab whose block device does not exist.
                        items:
                          type: string
                        type: array
                    type: object
                  directories:
                    additionalProperties:
                      type: string
                    description: >-
                      The data directories of the applications that were on the node at the start,
                      each with the UID of a pod that uses it.
                    type: object
                  error:
                    description: Why the latest examination failed. Empty if it did not.
                    type: string
                  examinedAt:
                    description: When the latest result was stored. Absent while the phase has no result.
                    nullable: true
                    type: string
                  failures:
                    default: 0
                    description: How many examinations in a row have failed.
                    format: int64
                    type: integer
                  needed:
                    description: >-
                      The mounts that may hold data of the cluster. They must return even if a boot
                      does not mount them.
                    items:
                      type: string
                    type: array
                  reportedKernel:
                    description: The installed kernel that this run or an earlier one has warned of.
                    type: string
                  retries:
                    default: 0
                    description: How often the action was repeated because the host was busy.
                    format: int64
                    type: integer
                  skipped:
                    description: Why this run does not examine the host. Empty if it does.
                    type: string
                  startedAt:
                    description: When that examination started. Absent once it has ended.
                    nullable: true
                    type: string
                  unused:
                    description: The mounts in `before.removable` that are known to hold no data of the cluster.
                    items:
                      type: string
                    type: array
                type: object
              incidents:
                description: API outages and failures of other nodes during the run.
                items:
                  description: A failure during a run.
                  properties:
                    endedAt:
                      description: When maint observed its end.
                      nullable: true
                      type: string
                    kind:
                      default: ""
                      description: APIOutage, NoLeader, NodeNotReady or APIServerNotReady.
                      type: string
                    node:
                      description: The node or API server that failed.
                      type: string
                    startedAt:
                      default: ""
                      description: When maint first observed it, RFC 3339 UTC.
                      type: string
                    unexpected:
                      description: The outage is not explained by the reboot of the run's node.
                      type: boolean
                  type: object
                type: array
              intent:
                description: The intent to perform the irreversible action. It is written before the action.
                nullable: true
                properties:
                  at:
                    description: When the intent was written.
                    type: string
                  bootId:
                    description: The boot ID that the action applies to. The intent is void for any other boot.
                    type: string
                  validUntil:
                    description: >-
                      Until when a client can claim the action. It is extended only while the gates
                      pass.
                    type: string
                required:
                - at
                - bootId
                - validUntil
                type: object
              kured:
                description: The state of the hand-over to kured.
                nullable: true
                properties:
                  askEpoch:
                    default: 0
                    description: |-
                      Incremented when the run needs a kured query that is later than a given change. The annotation `maint.dev/asked`
                      records the epoch of the last query.
                    format: int64
                    type: integer
                  closing:
                    description: A withdrawn grant. kured might still act on a `go` that it already received.
                    nullable: true
                    properties:
                      epoch:
                        default: 0
                        description: >-
                          The epoch in which kured must have queried and been refused before maint
                          releases the lock.
                        format: int64
                        type: integer
                      pod:
                        default: ""
                        description: |-
                          kured's pods on the node that may have received the grant, as comma-separated `uid/restarts`. A change shows that the
                          old process is gone.
                        type: string
                      takenAt:
                        description: When maint first observed that it held kured's lock.
                        nullable: true
                        type: string
                      used:
                        description: |-
                          kured took its lock under this grant and then lost it. Holding the lock no longer stops kured, so maint waits
                          for kured to finish.
                        type: boolean
                    type: object
                  grants:
                    default: 0
                    description: >-
                      The number of grants that kured has used. The limit is two, and `maint resume`
                      returns one.
                    format: int64
                    type: integer
                  heldSince:
                    description: "With an action other than `kured`: when maint first observed that it held kured's lock."
                    nullable: true
                    type: string
                  listeningSince:
                    description: "While the request is pending: when the current leader started listening for kured's queries."
                    nullable: true
                    type: string
                  lockGoneSince:
                    description: When the lock stopped naming the node while the boot ID was unchanged.
                    nullable: true
                    type: string
                  periodSeconds:
                    description: >-
                      kured's `--period` in seconds at the hand-over, which bounds the time to its
                      next query. 0 before the hand-over.
                    format: int64
                    type: integer
                  pod:
                    description: >-
                      kured's pods on the node that may have received the grant, as comma-separated
                      `uid/restarts`.
                    type: string
                  postRebootLabels:
                    additionalProperties:
                      type: string
                    description: >-
                      kured's `--post-reboot-node-labels`, once kured has taken its lock. maint sets
                      them when it uncordons the node.
                    type: object
                  seenLock:
                    description: >-
                      The last observed `created` time of the node's entry in kured's lock. Set if
                      kured's lock committed the run.
                    nullable: true
                    type: string
                  sentinel:
                    description: The sentinel file that maint created on the node, if any.
                    nullable: true
                    properties:
                      askedAt:
                        default: ""
                        description: When maint requested the file.
                        type: string
                      path:
                        default: ""
                        description: Path of the file on the node.
                        type: string
                      removedAt:
                        description: When the file was removed or found to be missing.
                        type: string
                    type: object
                type: object
              lastSweep:
                description: Time of the last sweep that was counted.
                nullable: true
                type: string
              limits:
                description: The timeouts. Fixed when the run starts.
                nullable: true
                properties:
                  drainSeconds:
                    description: Time allowed from the first eviction attempt until the last pod is gone.
                    format: int64
                    type: integer
                  handoverSeconds:
                    description: How long gates can block the run after the cordon.
                    format: int64
                    type: integer
                  returnSeconds:
                    description: Time allowed from the commit until the node is Ready.
                    format: int64
                    type: integer
                  settleSeconds:
                    description: Time allowed without progress after the uncordon.
                    format: int64
                    type: integer
                  verifySeconds:
                    description: Time allowed from the node's return until all gates pass.
                    format: int64
                    type: integer
                required:
                - drainSeconds
                - handoverSeconds
                - returnSeconds
                - settleSeconds
                - verifySeconds
                type: object
              matrix:
                description: API server to kubelet reachability before and after the action.
                nullable: true
                properties:
                  after:
                    description: Reachable and total paths after the node returned.
                    type: string
                  before:
                    default: ""
                    description: Reachable and total paths before the node was changed, such as `9/9`.
                    type: string
                  broken:
                    description: "Paths that did not pass, as `server -> node: detail`."
                    items:
                      type: string
                    type: array
                type: object
              message:
                description: A human-readable summary.
                type: string
              messageTopic:
                description: "`host` or `halt`, if `message` describes the wait for that."
                type: string
              node:
                description: The state of the node before and after the action.
                nullable: true
                properties:
                  addressesBefore:
                    description: Internal and external IP addresses at the start.
                    items:
                      type: string
                    type: array
                  architecture:
                    description: The label `kubernetes.io/arch`.
                    type: string
                  bootIdAfter:
                    description: Boot ID after the node returned.
                    type: string
                  bootIdBefore:
                    default: ""
                    description: Boot ID at the start.
                    type: string
                  daemonSets:
                    description: "`namespace/name` of the first 100 DaemonSets that had a Ready pod on the node at the start."
                    items:
                      type: string
                    type: array
                  devicesBefore:
                    additionalProperties:
                      format: int64
                      type: integer
                    description: >-
                      The allocatable amount of each extended resource and size of huge pages at the
                      start.
                    type: object
                  kernelAfter:
                    description: Kernel version after the node returned.
                    type: string
                  kernelBefore:
                    default: ""
                    description: Kernel version at the start.
                    type: string
                  kubeletAfter:
                    description: Kubelet version after the node returned.
                    type: string
                  kubeletBefore:
                    description: Kubelet version at the start.
                    type: string
                  laterBoots:
                    description: >-
                      How often the node has rebooted again since it returned, or since the run was
                      held for such reboots.
                    format: int64
                    type: integer
                  members:
                    additionalProperties:
                      format: int64
                      type: integer
                    description: >-
                      The number of the node's pods in each workload, budget and database at the
                      start. Set only if runs may overlap.
                    type: object
                  runtimeBefore:
                    description: Container runtime and its version at the start.
                    type: string
                  servedAt:
                    additionalProperties:
                      type: string
                    description: >-
                      How each single replica served at the node's address at the start, by its
                      workload.
                    type: object
                  sharedAddresses:
                    description: The addresses that another node also had at the start, as behind NAT.
                    items:
                      type: string
                    type: array
                  staticPods:
                    description: "`namespace/name` of the static pods that were Ready at the start."
                    items:
                      type: string
                    type: array
                  stays:
                    additionalProperties:
                      type: boolean
                    description: >-
                      Whether the pods that depend on a node stay for the reboot, by `namespace/name`
                      of the pod or its ReplicaSet.
                    type: object
                  uid:
                    default: ""
                    description: UID of the Node.
                    type: string
                  wasUnschedulable:
                    default: false
                    description: >-
                      The node was already cordoned when a manual run started. maint leaves that
                      cordon in place.
                    type: boolean
                type: object
              observedGeneration:
                default: 0
                description: The generation of the spec that this status reflects.
                format: int64
                type: integer
              offeredAt:
                description: >-
                  When the action was first offered. From then on the action can still happen
                  late, even after a cancellation.
                nullable: true
                type: string
              otherWorkloads:
                description: >-
                  The other workloads that are failing. Absent if the run does not compare them,
                  as in a large cluster.
                nullable: true
                properties:
                  failingBefore:
                    description: Those that lacked working pods at the cordon.
                    items:
                      type: string
                    type: array
                  newlyFailing:
                    description: >-
                      Those that worked at the cordon, and not at the end of the run. The list can be
                      truncated.
                    items:
                      type: string
                    type: array
                type: object
              outages:
                description: >-
                  The workloads that are down with a lasting error, as `Kind namespace/name`.
                  Each has been notified.
                items:
                  type: string
                type: array
              outbox:
                description: Notifications, queued in the same write as the change that they report.
                items:
                  description: A queued notification.
                  properties:
                    attempts:
                      default: 0
                      description: The number of delivery attempts.
                      format: int64
                      type: integer
                    content:
                      description: >-
                        The parts of the notification, for receivers that lay them out. Release 0.1.0
                        stored only `text`.
                      nullable: true
                      properties:
                        attention:
                          description: |-
                            How soon: `now`, `before-window`, `tomorrow` or `none`. If it is empty, it follows from the kind and severity.
                            `none` is stored only if nothing is broken and unattended reboots go on.
                          type: string
                        command:
                          description: The command that helps.
                          type: string
                        downtime:
                          description: "In the result of a run or a window: how long workloads had no Ready pod. `lines` contains a summary."
                          nullable: true
                          properties:
                            complete:
                              default: false
                              description: >-
                                The measurement has ended. If it also lists and omits no workload, none was
                                down.
                              type: boolean
                            workloads:
                              description: >-
                                The workloads that were or may have been down, worst first. A run in flight
                                also lists the others.
                              items:
                                description: One workload's time without a Ready pod.
                                properties:
                                  countedUntil:
                                    description: "While the run is in flight: the end of the measured period, RFC 3339 UTC."
                                    nullable: true
                                    type: string
                                  database:
                                    description: >-
                                      The workload is a CloudNativePG cluster, and the times are those without a
                                      primary that accepts writes.
                                    type: boolean
                                  failingBefore:
                                    description: The workload had no working pod before the run.
                                    type: boolean
                                  ingressController:
                                    description: >-
                                      The workload is an ingress controller, so every Ingress that it serves was down
                                      with it.
                                    type: boolean
                                  kind:
                                    default: ""
                                    description: The workload's kind, such as Deployment.
                                    type: string
                                  name:
                                    default: ""
                                    description: The workload's name.
                                    type: string
                                  namespace:
                                    default: ""
                                    description: The workload's namespace.
                                    type: string
                                  seconds:
                                    default: 0
                                    description: Seconds without a Ready pod, rounded up.
                                    format: int64
                                    type: integer
                                  stillDown:
                                    description: The workload had no Ready pod when it was last observed.
                                    type: boolean
                                  switchover:
                                    description: Its operator switched over to another instance.
                                    type: boolean
                                  unknownSeconds:
                                    description: >-
                                      Further seconds in which it is unknown whether the workload had a Ready pod,
                                      rounded up.
                                    format: int64
                                    type: integer
                                type: object
                              type: array
                            workloadsLeftOut:
                              description: The number of workloads omitted. They may have been down.
                              format: int64
                              type: integer
                          type: object
                        expiresAt:
                          description: When an instruction stops being valid. It is not sent after that.
                          type: string
                        explanation:
                          description: The problem in separate parts. `lines` contains them too.
                          nullable: true
                          properties:
                            cause:
                              default: ""
                              description: What maint found.
                              type: string
                            effect:
                              default: ""
                              description: What it means for the node and for other runs.
                              type: string
                            evidence:
                              default: []
                              description: The first few observations that support it.
                              items:
                                type: string
                              type: array
                            headline:
                              default: ""
                              description: What is wrong, in a few words.
                              type: string
                            remedy:
                              default: ""
                              description: What resolves it.
                              type: string
                          type: object
                        headline:
                          default: ""
                          description: The node and the verdict, such as `worker2 rebooted and verified`.
                          type: string
                        knownTo:
                          description: >-
                            The receivers that an earlier notification has recently called for all these
                            problems.
                          items:
                            type: string
                          type: array
                        lines:
                          description: The cause or the details, one statement per line.
                          items:
                            type: string
                          type: array
                        needsAction:
                          description: Whether the user has to act.
                          type: boolean
                        node:
                          description: The node of the run, if the notification is about one.
                          type: string
                        omittedFor:
                          description: >-
                            The receivers that have had a quiet report this week, or all its results. Those
                            that are chats do not get this one.
                          items:
                            type: string
                          type: array
                        outcome:
                          description: The outcome of the run, if it has one.
                          type: string
                        problems:
                          description: >-
                            Keys of the problems for which it needs the user, by which a later notification
                            recognizes them.
                          items:
                            type: string
                          type: array
                        quiet:
                          description: >-
                            Whether it is a window report with nothing new to say, or the routine start or
                            result of a run.
                          type: boolean
                        reason:
                          description: The reason of the finding that caused the notification.
                          type: string
                        reminder:
                          description: Whether it repeats an earlier notification.
                          type: boolean
                        resolves:
                          description: IDs of earlier notifications in this outbox whose problem has ended.
                          items:
                            type: string
                          type: array
                        short:
                          description: What a chat shows if the user is needed.
                          nullable: true
                          properties:
                            clauses:
                              description: Clauses that continue the subject. The first line has as many as fit.
                              items:
                                type: string
                              type: array
                            failures:
                              description: >-
                                Keys of the failing nodes, volumes and workloads that it reports. One that no
                                open alert has is news.
                              items:
                                type: string
                              type: array
                            lines:
                              description: The cause, and what else is wrong.
                              items:
                                type: string
                              type: array
                            steps:
                              description: The commands to paste.
                              items:
                                description: A command for the user.
                                properties:
                                  advice:
                                    default: ""
                                    description: What it does, and when to run it.
                                    type: string
                                  command:
                                    default: ""
                                    description: A line for a shell.
                                    type: string
                                type: object
                              type: array
                            subject:
                              default: ""
                              description: The failing object and its state, such as `worker2 is down`.
                              type: string
                          type: object
                      type: object
                    createdAt:
                      description: When the notification was queued.
                      type: string
                    deliveredTo:
                      description: Receivers that accepted the notification.
                      items:
                        type: string
                      type: array
                    id:
                      description: A stable ID that receivers can use to drop duplicates.
                      type: string
                    kind:
                      description: >-
                        The subject, such as `started`, `go`, `backed-out`, `held`, `finished` or
                        `report`.
                      type: string
                    lastError:
                      description: The last delivery error, with secrets removed.
                      type: string
                    messageIds:
                      additionalProperties:
                        type: string
                      description: >-
                        The ID of the message that shows the notification, for each receiver that edits
                        its messages.
                      type: object
                    pending:
                      description: Receivers for which delivery was attempted and has not succeeded.
                      items:
                        description: A receiver that has not accepted a notification yet.
                        properties:
                          attempts:
                            description: The number of delivery attempts.
                            format: int64
                            type: integer
                          firstAttemptAt:
                            description: Time of the first attempt, RFC 3339 UTC.
                            type: string
                          givenUp:
                            description: maint no longer retries the delivery.
                            type: boolean
                          lastAttemptAt:
                            description: Time of the last attempt.
                            type: string
                          lastError:
                            description: The last error of this receiver, with secrets removed.
                            type: string
                          nextAttemptAt:
                            description: Earliest time of the next attempt. Empty if maint has given up.
                            type: string
                          obsolete:
                            description: >-
                              maint gave up because the notification had expired or a later one had replaced
                              it.
                            type: boolean
                          receiver:
                            description: Name of the receiver in the configuration.
                            type: string
                        required:
                        - attempts
                        - firstAttemptAt
                        - lastAttemptAt
                        - receiver
                        type: object
                      type: array
                    severity:
                      description: "`info`, `warning` or `critical`."
                      type: string
                    text:
                      description: The text of the notification.
                      type: string
                  required:
                  - createdAt
                  - id
                  - kind
                  - severity
                  - text
                  type: object
                type: array
              outcome:
                description: "Why the run ended or is waiting: an outcome or a gate's reason."
                type: string
              phase:
                default: ""
                description: The phase of the run. Empty means Pending.
                type: string
              podsWithOutage:
                description: "With `[drain] steer`: how many pods of a request's node cannot move without an outage. The fewest go first."
                format: int64
                nullable: true
                type: integer
              pool:
                description: The node's pool, if it has one. Fixed when the run starts.
                type: string
              prePull:
                description: The images that were pulled before the cordon, if any.
                nullable: true
                properties:
                  attempts:
                    default: 0
                    description: The number of attempts so far.
                    format: int64
                    type: integer
                  pulls:
                    description: The pulls that are in progress or have ended recently.
                    items:
                      description: The pull of one image onto one node.
                      properties:
                        always:
                          default: false
                          description: Whether the pull policy is `Always`.
                          type: boolean
                        attempt:
                          description: The attempt in progress, which names its pod.
                          format: int64
                          nullable: true
                          type: integer
                        endedAt:
                          description: When the last attempt ended.
                          nullable: true
                          type: string
                        error:
                          description: Why it failed.
                          type: string
                        failures:
                          default: 0
                          description: The number of failures in a row.
                          format: int64
                          minimum: 0.0
                          type: integer
                        image:
                          default: ""
                          description: The image.
                          type: string
                        node:
                          default: ""
                          description: The node.
                          type: string
                        nodeWasFull:
                          description: >-
                            Whether it pulled nothing, because its pod was refused. Without a `refusal`,
                            the node had no room for a pod.
                          type: boolean
                        refusal:
                          description: Why the API server or the kubelet refused the pod.
                          type: string
                        retryAt:
                          description: The earliest time for the next attempt after a failure.
                          nullable: true
                          type: string
                      type: object
                    type: array
                  startedAt:
                    description: >-
                      When the first of the pulls that follow each other started. They have one time
                      limit.
                    nullable: true
                    type: string
                type: object
              predictions:
                description: >-
                  The warnings about what may happen. The end of the run keeps only what has
                  happened.
                items:
                  description: A warning about what the run may cause.
                  properties:
                    followsFromEviction:
                      description: >-
                        The eviction itself makes it true. Otherwise the run checks for the harm, and
                        reports what it finds.
                      type: boolean
                    message:
                      default: ""
                      description: Its entry in `warnings`.
                      type: string
                  type: object
                type: array
              primaries:
                description: >-
                  How many databases with a standby have their primary on an unattended request's
                  node. Such nodes go last.
                format: int64
                type: integer
              progressMark:
                description: What was unhealthy at the last check in Settling. A change counts as progress.
                type: string
              reboots:
                default: false
                description: Whether the boot ID must change. Fixed when the run starts.
                type: boolean
              regressions:
                description: >-
                  Problems at the end of the run that are new or worse since its start. The list
                  can be truncated.
                items:
                  description: >-
                    A problem at the end of a run that did not exist at its start, or has become
                    worse.
                  properties:
                    gate:
                      default: ""
                      description: ID of the gate that found it.
                      type: string
                    message:
                      default: ""
                      description: A human-readable description.
                      type: string
                    needs:
                      default: ""
                      description: What is needed to resolve it.
                      type: string
                    node:
                      description: The name of that node.
                      type: string
                    object:
                      default: ""
                      description: The object, as `Kind namespace/name`.
                      type: string
                    reason:
                      default: ""
                      description: The PascalCase reason.
                      type: string
                    remedy:
                      description: The command that resolves it, if there is one.
                      nullable: true
                      properties:
                        advice:
                          default: ""
                          description: What it does, and when to run it.
                          type: string
                        command:
                          default: ""
                          description: A line for a shell.
                          type: string
                      type: object
                    software:
                      description: >-
                        For a workload that has failed after the run, the software of its node. Only
                        the nodes that lack it wait.
                      nullable: true
                      properties:
                        architecture:
                          default: ""
                          description: The label `kubernetes.io/arch`.
                          type: string
                        kernel:
                          default: ""
                          description: The kernel's release.
                          type: string
                        kubelet:
                          default: ""
                          description: The kubelet's version.
                          type: string
                        runtime:
                          default: ""
                          description: The container runtime with its version.
                          type: string
                      type: object
                    state:
                      description: >-
                        For a workload that is down, a digest of its counts and of what stops its pod.
                        `message` is renewed with it.
                      type: string
                    unknown:
                      description: Whether the object could not be read, so that it may have no problem.
                      type: boolean
                  type: object
                type: array
              resultAcceptedBy:
                description: >-
                  The user who has accepted the workloads that the finished run has left failing
                  or moved, and does not wait for.
                nullable: true
                type: string
              returnedAt:
                description: When maint observed that the node had returned.
                nullable: true
                type: string
              skippedChecks:
                description: The enabled checks that the run went without. `warnings` has their messages too.
                items:
                  description: A check that is enabled, but could not be made. The run continued without it.
                  properties:
                    check:
                      default: ""
                      description: The ID of the gate, or another check such as `canary` or `pre-pull`.
                      type: string
                    message:
                      default: ""
                      description: What was not checked, and why.
                      type: string
                  type: object
                type: array
              stepStartedAt:
                description: When the current phase started, RFC 3339 UTC.
                nullable: true
                type: string
              stoppedBy:
                description: The entry of `findings` that holds the run, or that has ended it.
                nullable: true
                properties:
                  gate:
                    default: ""
                    description: The ID of the gate.
                    type: string
                  reason:
                    default: ""
                    description: The reason.
                    type: string
                type: object
              storageWait:
                description: Set while a pending request waits for Longhorn to become healthy and stay so.
                nullable: true
                properties:
                  blockedAt:
                    default: ""
                    description: >-
                      A time at which Longhorn blocked the request. A run that settles later ends the
                      wait.
                    type: string
                  clearSince:
                    description: Since when Longhorn's gates have passed.
                    nullable: true
                    type: string
                type: object
              strategy:
                description: "`cordon-only` or `drain`. Fixed when the run starts."
                type: string
              surges:
                description: >-
                  The pods that the drain releases from their ReplicaSets, until each is evicted
                  or restored.
                items:
                  description: |-
                    A pod whose replacement starts before its eviction. The entry is stored before the pod is released from its
                    ReplicaSet.
                  properties:
                    name:
                      default: ""
                      description: "`namespace/name`"
                      type: string
                    since:
                      description: |-
                        Since when the drain has waited for the replacement, RFC 3339 UTC. Not set while the pod waits for
                        something else, or during a halt.
                      nullable: true
                      type: string
                    uid:
                      default: ""
                      description: The pod's UID.
                      type: string
                  type: object
                type: array
              term:
                default: 0
                description: Term of the leader that wrote this status.
                format: int64
                type: integer
              timeline:
                description: The events of the run, oldest first.
                items:
                  description: An event in a run.
                  properties:
                    at:
                      description: When the event happened.
                      type: string
                    message:
                      description: A description of the event.
                      type: string
                    phase:
                      description: The phase that the run entered.
                      type: string
                  required:
                  - at
                  - message
                  - phase
                  type: object
                type: array
              tolerations:
                description: The pods whose tolerations the run raises, until they are restored.
                items:
                  description: >-
                    A pod that stays on the node, and whose tolerations the run raises. The entry
                    is stored before they change.
                  properties:
                    attempts:
                      default: 0
                      description: The requests for the present change.
                      format: int64
                      type: integer
                    before:
                      default: []
                      description: The values to restore.
                      items:
                        description: The limit of one toleration of a pod.
                        properties:
                          index:
                            default: 0
                            description: Its position in `spec.tolerations`.
                            format: int64
                            type: integer
                          seconds:
                            default: 0
                            description: Its `tolerationSeconds`.
                            format: int64
                            type: integer
                        type: object
                      type: array
                    isRestoring:
                      description: Whether the present change restores the values.
                      type: boolean
                    name:
                      default: ""
                      description: "`namespace/name`"
                      type: string
                    triedAt:
                      description: When the last of them was sent, RFC 3339 UTC.
                      nullable: true
                      type: string
                    uid:
                      default: ""
                      description: The pod's UID.
                      type: string
                  type: object
                type: array
              unrecovered:
                description: |-
                  The workloads that a finished run has left down or that have failed on newer software since, and in any phase those
                  that are away from their data. Other runs wait until each is back, or `resume` accepts them.
                items:
                  description: >-
                    A problem at the end of a run that did not exist at its start, or has become
                    worse.
                  properties:
                    gate:
                      default: ""
                      description: ID of the gate that found it.
                      type: string
                    message:
                      default: ""
                      description: A human-readable description.
                      type: string
                    needs:
                      default: ""
                      description: What is needed to resolve it.
                      type: string
                    node:
                      description: The name of that node.
                      type: string
                    object:
                      default: ""
                      description: The object, as `Kind namespace/name`.
                      type: string
                    reason:
                      default: ""
                      description: The PascalCase reason.
                      type: string
                    remedy:
                      description: The command that resolves it, if there is one.
                      nullable: true
                      properties:
                        advice:
                          default: ""
                          description: What it does, and when to run it.
                          type: string
                        command:
                          default: ""
                          description: A line for a shell.
                          type: string
                      type: object
                    software:
                      description: >-
                        For a workload that has failed after the run, the software of its node. Only
                        the nodes that lack it wait.
                      nullable: true
                      properties:
                        architecture:
                          default: ""
                          description: The label `kubernetes.io/arch`.
                          type: string
                        kernel:
                          default: ""
                          description: The kernel's release.
                          type: string
                        kubelet:
                          default: ""
                          description: The kubelet's version.
                          type: string
                        runtime:
                          default: ""
                          description: The container runtime with its version.
                          type: string
                      type: object
                    state:
                      description: >-
                        For a workload that is down, a digest of its counts and of what stops its pod.
                        `message` is renewed with it.
                      type: string
                    unknown:
                      description: Whether the object could not be read, so that it may have no problem.
                      type: boolean
                  type: object
                type: array
              waited:
                description: What kept a pending unattended request from starting in the latest window.
                nullable: true
                properties:
                  endsAt:
                    default: ""
                    description: When the window closes, RFC 3339 UTC.
                    type: string
                  gate:
                    default: ""
                    description: Gate of the main blocking finding. Empty if no gate blocked.
                    type: string
                  message:
                    default: ""
                    description: Its message, or what else the request waited for.
                    type: string
                  needsAction:
                    default: false
                    description: The cause does not resolve by itself.
                    type: boolean
                  object:
                    default: ""
                    description: The object of its first evidence.
                    type: string
                  opening:
                    default: ""
                    description: ID of the window occurrence.
                    type: string
                  reason:
                    default: ""
                    description: Reason of that finding.
                    type: string
                type: object
              warnings:
                description: Problems that did not block the run.
                items:
                  type: string
                type: array
              wasNotBack:
                description: Whether the run was ever held as `NodeNotBack`.
                type: boolean
              window:
                description: The window in which an unattended run started.
                nullable: true
                properties:
                  endsAt:
                    default: ""
                    description: >-
                      When the window closes, RFC 3339 UTC. A run that is not committed by then is
                      rolled back.
                    type: string
                  opening:
                    default: ""
                    description: "ID of the window occurrence: the window's name and the day it opened, such as `nightly-2026-11-30`."
                    type: string
                type: object
              workloads:
                description: >-
                  The workloads that had a pod on the node when it was cordoned or drained. Each
                  must recover.
                items:
                  description: A controller and its Ready pods before the drain.
                  properties:
                    crashedAt:
                      description: >-
                        Release 0.8.0 stored its last crash before the cordon here, RFC 3339 UTC.
                        Nothing reads it.
                      nullable: true
                      type: string
                    crashedBeforeCommit:
                      description: Whether a replacement crashed before the commit, and no pod has worked since.
                      type: boolean
                    dataIsShared:
                      description: Whether its host paths were all on a network share at the cordon.
                      type: boolean
                    downSince:
                      description: Since when its pods have been seen failing, RFC 3339 UTC. Absent while it works.
                      nullable: true
                      type: string
                    hostPaths:
                      additionalProperties:
                        type: string
                      description: >-
                        The host paths behind the claims of its pods on the node, by the claim's name.
                        The map can be truncated.
                      type: object
                    images:
                      description: >-
                        A digest of its images at the cordon. Set if it is watched after the run, for
                        as long as it has these images.
                      type: string
                    kind:
                      description: The controller's kind, such as Deployment.
                      type: string
                    name:
                      description: The controller's name.
                      type: string
                    namespace:
                      description: The controller's namespace.
                      type: string
                    onNode:
                      description: The number of its pods on the node at the cordon, if known.
                      format: int64
                      type: integer
                    podNodes:
                      additionalProperties:
                        type: string
                      description: "If it has data in a host path: the node with the data of each of its pods, by the pod's name."
                      type: object
                    ready:
                      description: >-
                        The number of Ready pods across all nodes, including those on the node that
                        were only briefly unready.
                      format: int64
                      type: integer
                    revision:
                      description: >-
                        The revision of its pods at the cordon, if its controller labels them. Another
                        one ends the watch too.
                      type: string
                    unready:
                      description: The UIDs of the pods that `ready` does not count. The list can be truncated.
                      items:
                        type: string
                      type: array
                  required:
                  - kind
                  - name
                  - namespace
                  - ready
                  type: object
                type: array
            type: object
        required:
        - spec
        title: Maintenance
        type: object
    selectableFields:
    - jsonPath: .spec.nodeName
    - jsonPath: .status.phase
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: maintenancereports.maint.dev
spec:
  group: maint.dev
  names:
    kind: MaintenanceReport
    plural: maintenancereports
    singular: maintenancereport
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.kind
      name: Kind
      type: string
    - jsonPath: .status.verdict
      name: Verdict
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Auto-generated derived type for MaintenanceReportSpec via `CustomResource`
        properties:
          spec:
            description: The subject of a report.
            properties:
              accepted:
                description: Set by a user to allow runs although this post-check is not clear.
                nullable: true
                properties:
                  at:
                    description: When the post-check was accepted, RFC 3339 UTC.
                    type: string
                  by:
                    description: >-
                      The user who accepted the post-check. It is free text, and changes only
                      together with `at`.
                    type: string
                  reason:
                    description: The reason given by the user.
                    type: string
                  round:
                    description: |-
                      The value of `status.check.round` that the user accepted. In later rounds, only the workloads that
                      were failing stay accepted.
                    format: int64
                    type: integer
                  verified:
                    description: The API server's name for the user, if the client recorded it.
                    nullable: true
                    properties:
                      at:
                        description: >-
                          The `at` of that command. If it differs, a client has replaced the command and
                          left this field behind.
                        type: string
                      username:
                        description: The name that `kubectl auth whoami` shows.
                        type: string
                    required:
                    - at
                    - username
                    type: object
                required:
                - at
                - by
                - reason
                - round
                type: object
              kind:
                description: "`window`, `post-check`, `sweep`, `halt`, `dns`, `breaker`, `forecast`, `shutdown` or `overdue`."
                type: string
              window:
                description: The window occurrence that the report covers. Set for kind `window`.
                nullable: true
                properties:
                  endsAt:
                    description: When the window closed.
                    type: string
                  opening:
                    description: "ID of the window occurrence: the window's name and the day it opened, such as `nightly-2026-11-30`."
                    type: string
                  startsAt:
                    description: When the window opened, RFC 3339 UTC.
                    type: string
                required:
                - endsAt
                - opening
                - startsAt
                type: object
            required:
            - kind
            type: object
            x-kubernetes-validations:
            - message: the author of spec.accepted is immutable; a new command needs a new time
              rule: "!has(self.accepted) || !has(oldSelf.accepted) || self.accepted.at != oldSelf.accepted.at || (self.accepted.by == oldSelf.accepted.by && has(self.accepted.verified) == has(oldSelf.accepted.verified) && (!has(self.accepted.verified) || self.accepted.verified == oldSelf.accepted.verified))"
          status:
            description: The content of a report. Only the leader writes it.
            nullable: true
            properties:
              backlog:
                default: 0
                description: The number of nodes still waiting, including those omitted from `skipped`.
                format: int64
                type: integer
              check:
                description: The state of a post-check or sweep.
                nullable: true
                properties:
                  afterShutdown:
                    description: The post-check follows the end of a shutdown.
                    type: boolean
                  allNodes:
                    default: false
                    description: All nodes are checked, not only the control plane and the nodes in `boots`.
                    type: boolean
                  boots:
                    description: |-
                      The boots that count as verified once the post-check is clear. They are stored as digests of node name and boot
                      ID so that thousands fit.
                    items:
                      type: string
                    type: array
                  cause:
                    description: Why the post-check started or restarted, or who set the halt and why.
                    type: string
                  deadline:
                    description: >-
                      When a running post-check fails if it is not clear, or when the halt expires.
                      RFC 3339 UTC.
                    nullable: true
                    type: string
                  failedOver:
                    description: The same for the databases that changed their primaries.
                    items:
                      type: string
                    type: array
                  faulted:
                    description: >-
                      The first 100 volumes that faulted after an unclean stop, in any round of the
                      post-check.
                    items:
                      type: string
                    type: array
                  findings:
                    description: The findings as of the last change, worst first.
                    items:
                      description: The stored result of a gate.
                      properties:
                        evidence:
                          description: >-
                            Supporting evidence, used for comparison with the baseline. The list can be
                            truncated.
                          items:
                            description: A field of an object that supports a finding.
                            properties:
                              field:
                                description: Path of the field.
                                type: string
                              object:
                                description: The object, as `Kind namespace/name`.
                                type: string
                              value:
                                description: The observed value.
                                type: string
                              wanted:
                                description: The expected value.
                                type: string
                            required:
                            - field
                            - object
                            - value
                            - wanted
                            type: object
                          type: array
                        evidenceLeftOut:
                          description: The number of evidence entries omitted.
                          format: int64
                          nullable: true
                          type: integer
                        explanation:
                          description: >-
                            The problem in separate parts, if the gate has more to say than the message and
                            the reason do.
                          nullable: true
                          properties:
                            cause:
                              default: ""
                              description: What maint found.
                              type: string
                            effect:
                              default: ""
                              description: What it means for the node and for other runs.
                              type: string
                            evidence:
                              default: []
                              description: The first few observations that support it.
                              items:
                                type: string
                              type: array
                            headline:
                              default: ""
                              description: What is wrong, in a few words.
                              type: string
                            remedy:
                              default: ""
                              description: What resolves it.
                              type: string
                          type: object
                        gate:
                          description: ID of the gate.
                          type: string
                        message:
                          description: A human-readable description.
                          type: string
                        outlook:
                          description: How to resolve the problem.
                          nullable: true
                          properties:
                            heals:
                              description: "Whether the problem resolves without user action: `yes`, `perhaps` or `no`."
                              type: string
                            needs:
                              description: What is needed to resolve the problem.
                              type: string
                            waitEnds:
                              description: When the relevant wait ends, RFC 3339 UTC.
                              nullable: true
                              type: string
                          required:
                          - heals
                          - needs
                          type: object
                        reason:
                          description: The PascalCase reason.
                          type: string
                        since:
                          description: When the condition started, if known. RFC 3339 UTC.
                          nullable: true
                          type: string
                        status:
                          description: "`not-applicable`, `pass`, `warn`, `unknown` or `block`."
                          type: string
                        warned:
                          description: If the finding blocks, the objects in its evidence that only cause a warning.
                          items:
                            type: string
                          type: array
                      required:
                      - gate
                      - message
                      - reason
                      - status
                      type: object
                    type: array
                  rebooted:
                    description: The first 100 nodes that rebooted outside maint, in any round of the post-check.
                    items:
                      type: string
                    type: array
                  rebootedByKured:
                    description: Those of `rebooted` for which kured held its lock at the time.
                    items:
                      type: string
                    type: array
                  round:
                    default: 0
                    description: >-
                      How many times the post-check has started. It restarts if another node or API
                      server returns before it is clear.
                    format: int64
                    type: integer
                  routine:
                    default: false
                    description: >-
                      Workers joined or maint was installed, and nothing has restarted. The
                      post-check blocks no run and sends no notification if it passes.
                    type: boolean
                  told:
                    description: "What was already reported in a notification: reasons, paths as `server -> node`, or the start of the halt."
                    items:
                      type: string
                    type: array
                  waitedSeconds:
                    description: For how long leaders have waited for the nodes and the storage after a shutdown.
                    format: int64
                    type: integer
                type: object
              downtime:
                description: >-
                  How long workloads had no Ready pod, summed over the runs. Absent if no run
                  measured it.
                nullable: true
                properties:
                  complete:
                    default: false
                    description: >-
                      The measurement has ended. If it also lists and omits no workload, none was
                      down.
                    type: boolean
                  workloads:
                    description: >-
                      The workloads that were or may have been down, worst first. A run in flight
                      also lists the others.
                    items:
                      description: One workload's time without a Ready pod.
                      properties:
                        countedUntil:
                          description: "While the run is in flight: the end of the measured period, RFC 3339 UTC."
                          nullable: true
                          type: string
                        database:
                          description: >-
                            The workload is a CloudNativePG cluster, and the times are those without a
                            primary that accepts writes.
                          type: boolean
                        failingBefore:
                          description: The workload had no working pod before the run.
                          type: boolean
                        ingressController:
                          description: >-
                            The workload is an ingress controller, so every Ingress that it serves was down
                            with it.
                          type: boolean
                        kind:
                          default: ""
                          description: The workload's kind, such as Deployment.
                          type: string
                        name:
                          default: ""
                          description: The workload's name.
                          type: string
                        namespace:
                          default: ""
                          description: The workload's namespace.
                          type: string
                        seconds:
                          default: 0
                          description: Seconds without a Ready pod, rounded up.
                          format: int64
                          type: integer
                        stillDown:
                          description: The workload had no Ready pod when it was last observed.
                          type: boolean
                        switchover:
                          description: Its operator switched over to another instance.
                          type: boolean
                        unknownSeconds:
                          description: >-
                            Further seconds in which it is unknown whether the workload had a Ready pod,
                            rounded up.
                          format: int64
                          type: integer
                      type: object
                    type: array
                  workloadsLeftOut:
                    description: The number of workloads omitted. They may have been down.
                    format: int64
                    type: integer
                type: object
              madeAt:
                description: When the report was created, RFC 3339 UTC.
                type: string
              message:
                description: A one-line summary of the verdict.
                type: string
              mode:
                description: The mode in effect when the report was created.
                type: string
              nextWindowAt:
                description: When the next window opens, RFC 3339 UTC.
                type: string
              notes:
                description: "What is less redundant after the runs, with the remedy: databases with several instances on one node."
                items:
                  type: string
                type: array
              outbox:
                description: Queued notifications.
                items:
                  description: A queued notification.
                  properties:
                    attempts:
                      default: 0
                      description: The number of delivery attempts.
                      format: int64
                      type: integer
                    content:
                      description: >-
                        The parts of the notification, for receivers that lay them out. Release 0.1.0
                        stored only `text`.
                      nullable: true
                      properties:
                        attention:
                          description: |-
                            How soon: `now`, `before-window`, `tomorrow` or `none`. If it is empty, it follows from the kind and severity.
                            `none` is stored only if nothing is broken and unattended reboots go on.
                          type: string
                        command:
                          description: The command that helps.
                          type: string
                        downtime:
                          description: "In the result of a run or a window: how long workloads had no Ready pod. `lines` contains a summary."
                          nullable: true
                          properties:
                            complete:
                              default: false
                              description: >-
                                The measurement has ended. If it also lists and omits no workload, none was
                                down.
                              type: boolean
                            workloads:
                              description: >-
                                The workloads that were or may have been down, worst first. A run in flight
                                also lists the others.
                              items:
                                description: One workload's time without a Ready pod.
                                properties:
                                  countedUntil:
                                    description: "While the run is in flight: the end of the measured period, RFC 3339 UTC."
                                    nullable: true
                                    type: string
                                  database:
                                    description: >-
                                      The workload is a CloudNativePG cluster, and the times are those without a
                                      primary that accepts writes.
                                    type: boolean
                                  failingBefore:
                                    description: The workload had no working pod before the run.
                                    type: boolean
                                  ingressController:
                                    description: >-
                                      The workload is an ingress controller, so every Ingress that it serves was down
                                      with it.
                                    type: boolean
                                  kind:
                                    default: ""
                                    description: The workload's kind, such as Deployment.
                                    type: string
                                  name:
                                    default: ""
                                    description: The workload's name.
                                    type: string
                                  namespace:
                                    default: ""
                                    description: The workload's namespace.
                                    type: string
                                  seconds:
                                    default: 0
                                    description: Seconds without a Ready pod, rounded up.
                                    format: int64
                                    type: integer
                                  stillDown:
                                    description: The workload had no Ready pod when it was last observed.
                                    type: boolean
                                  switchover:
                                    description: Its operator switched over to another instance.
                                    type: boolean
                                  unknownSeconds:
                                    description: >-
                                      Further seconds in which it is unknown whether the workload had a Ready pod,
                                      rounded up.
                                    format: int64
                                    type: integer
                                type: object
                              type: array
                            workloadsLeftOut:
                              description: The number of workloads omitted. They may have been down.
                              format: int64
                              type: integer
                          type: object
                        expiresAt:
                          description: When an instruction stops being valid. It is not sent after that.
                          type: string
                        explanation:
                          description: The problem in separate parts. `lines` contains them too.
                          nullable: true
                          properties:
                            cause:
                              default: ""
                              description: What maint found.
                              type: string
                            effect:
                              default: ""
                              description: What it means for the node and for other runs.
                              type: string
                            evidence:
                              default: []
                              description: The first few observations that support it.
                              items:
                                type: string
                              type: array
                            headline:
                              default: ""
                              description: What is wrong, in a few words.
                              type: string
                            remedy:
                              default: ""
                              description: What resolves it.
                              type: string
                          type: object
                        headline:
                          default: ""
                          description: The node and the verdict, such as `worker2 rebooted and verified`.
                          type: string
                        knownTo:
                          description: >-
                            The receivers that an earlier notification has recently called for all these
                            problems.
                          items:
                            type: string
                          type: array
                        lines:
                          description: The cause or the details, one statement per line.
                          items:
                            type: string
                          type: array
                        needsAction:
                          description: Whether the user has to act.
                          type: boolean
                        node:
                          description: The node of the run, if the notification is about one.
                          type: string
                        omittedFor:
                          description: >-
                            The receivers that have had a quiet report this week, or all its results. Those
                            that are chats do not get this one.
                          items:
                            type: string
                          type: array
                        outcome:
                          description: The outcome of the run, if it has one.
                          type: string
                        problems:
                          description: >-
                            Keys of the problems for which it needs the user, by which a later notification
                            recognizes them.
                          items:
                            type: string
                          type: array
                        quiet:
                          description: >-
                            Whether it is a window report with nothing new to say, or the routine start or
                            result of a run.
                          type: boolean
                        reason:
                          description: The reason of the finding that caused the notification.
                          type: string
                        reminder:
                          description: Whether it repeats an earlier notification.
                          type: boolean
                        resolves:
                          description: IDs of earlier notifications in this outbox whose problem has ended.
                          items:
                            type: string
                          type: array
                        short:
                          description: What a chat shows if the user is needed.
                          nullable: true
                          properties:
                            clauses:
                              description: Clauses that continue the subject. The first line has as many as fit.
                              items:
                                type: string
                              type: array
                            failures:
                              description: >-
                                Keys of the failing nodes, volumes and workloads that it reports. One that no
                                open alert has is news.
                              items:
                                type: string
                              type: array
                            lines:
                              description: The cause, and what else is wrong.
                              items:
                                type: string
                              type: array
                            steps:
                              description: The commands to paste.
                              items:
                                description: A command for the user.
                                properties:
                                  advice:
                                    default: ""
                                    description: What it does, and when to run it.
                                    type: string
                                  command:
                                    default: ""
                                    description: A line for a shell.
                                    type: string
                                type: object
                              type: array
                            subject:
                              default: ""
                              description: The failing object and its state, such as `worker2 is down`.
                              type: string
                          type: object
                      type: object
                    createdAt:
                      description: When the notification was queued.
                      type: string
                    deliveredTo:
                      description: Receivers that accepted the notification.
                      items:
                        type: string
                      type: array
                    id:
                      description: A stable ID that receivers can use to drop duplicates.
                      type: string
                    kind:
                      description: >-
                        The subject, such as `started`, `go`, `backed-out`, `held`, `finished` or
                        `report`.
                      type: string
                    lastError:
                      description: The last delivery error, with secrets removed.
                      type: string
                    messageIds:
                      additionalProperties:
                        type: string
                      description: >-
                        The ID of the message that shows the notification, for each receiver that edits
                        its messages.
                      type: object
                    pending:
                      description: Receivers for which delivery was attempted and has not succeeded.
                      items:
                        description: A receiver that has not accepted a notification yet.
                        properties:
                          attempts:
                            description: The number of delivery attempts.
                            format: int64
                            type: integer
                          firstAttemptAt:
                            description: Time of the first attempt, RFC 3339 UTC.
                            type: string
                          givenUp:
                            description: maint no longer retries the delivery.
                            type: boolean
                          lastAttemptAt:
                            description: Time of the last attempt.
                            type: string
                          lastError:
                            description: The last error of this receiver, with secrets removed.
                            type: string
                          nextAttemptAt:
                            description: Earliest time of the next attempt. Empty if maint has given up.
                            type: string
                          obsolete:
                            description: >-
                              maint gave up because the notification had expired or a later one had replaced
                              it.
                            type: boolean
                          receiver:
                            description: Name of the receiver in the configuration.
                            type: string
                        required:
                        - attempts
                        - firstAttemptAt
                        - lastAttemptAt
                        - receiver
                        type: object
                      type: array
                    severity:
                      description: "`info`, `warning` or `critical`."
                      type: string
                    text:
                      description: The text of the notification.
                      type: string
                  required:
                  - createdAt
                  - id
                  - kind
                  - severity
                  - text
                  type: object
                type: array
              runs:
                description: The runs in the window, in start order. The list can be truncated.
                items:
                  description: A run in a window.
                  properties:
                    dns:
                      description: DNS availability during the run.
                      nullable: true
                      properties:
                        changes:
                          default: 0
                          description: How many times the number of ready endpoints changed.
                          format: int64
                          type: integer
                        countedUntil:
                          description: The end of the measured period, RFC 3339 UTC.
                          nullable: true
                          type: string
                        events:
                          description: >-
                            The initial count and each change, oldest first. A long list is truncated in
                            the middle.
                          items:
                            description: A change in the number of ready DNS endpoints.
                            properties:
                              at:
                                default: ""
                                description: When the change was observed, RFC 3339 UTC.
                                type: string
                              ready:
                                description: The number of ready endpoints. Absent if unknown.
                                format: int64
                                nullable: true
                                type: integer
                            type: object
                          type: array
                        eventsLeftOut:
                          description: The number of events omitted.
                          format: int64
                          type: integer
                        lastReady:
                          description: The last observed number of ready endpoints.
                          format: int64
                          nullable: true
                          type: integer
                        minReady:
                          description: >-
                            The lowest number of ready endpoints observed. Absent if they could never be
                            counted.
                          format: int64
                          nullable: true
                          type: integer
                        unknownSeconds:
                          default: 0
                          description: Seconds without data, rounded up, because reads failed or the leader changed.
                          format: int64
                          type: integer
                        unwatchedSeconds:
                          default: 0
                          description: >-
                            Seconds in which endpoints were polled but not watched, rounded down. A short
                            outage might have been missed.
                          format: int64
                          type: integer
                        zeroReadySeconds:
                          default: 0
                          description: Seconds without a ready endpoint, rounded up.
                          format: int64
                          type: integer
                      type: object
                    message:
                      description: A human-readable summary.
                      type: string
                    node:
                      description: Name of the node.
                      type: string
                    outcome:
                      description: Why the run ended or is waiting.
                      type: string
                    phase:
                      description: The phase of the run when the report was created.
                      type: string
                    record:
                      description: Name of the Maintenance.
                      type: string
                    request:
                      description: >-
                        Who or what requested the reboot and why. Not set for kured's requests and
                        manual runs.
                      nullable: true
                      type: string
                    seconds:
                      description: Seconds from the cordon to the end of the run, or to the time of the report.
                      format: int64
                      type: integer
                    wasHeld:
                      description: The run was held earlier and has continued since.
                      type: boolean
                  required:
                  - message
                  - node
                  - outcome
                  - phase
                  - record
                  - seconds
                  type: object
                type: array
              skipped:
                description: >-
                  Nodes whose requested maintenance did not start, longest waiting first. The
                  list can be truncated.
                items:
                  description: A node whose requested maintenance did not start.
                  properties:
                    askedAt:
                      description: When the maintenance was requested, RFC 3339 UTC.
                      type: string
                    blockedSince:
                      description: When gates started blocking the node. Empty if none does.
                      type: string
                    gate:
                      description: >-
                        Gate of the finding that kept the run from starting. Empty if the node was not
                        evaluated or waited for its turn.
                      type: string
                    message:
                      description: Message of that finding, or what the node was waiting for.
                      type: string
                    needsAction:
                      description: The cause does not resolve by itself, or the node is overdue.
                      type: boolean
                    node:
                      description: Name of the node.
                      type: string
                    reason:
                      description: Reason of that finding.
                      type: string
                    record:
                      description: Name of the Maintenance.
                      type: string
                    request:
                      description: >-
                        Who or what requested the reboot and why. Not set for kured's requests and
                        manual runs.
                      nullable: true
                      type: string
                    wouldHaveStarted:
                      description: The run would have started if the mode had not been `observe`.
                      type: boolean
                  required:
                  - askedAt
                  - gate
                  - message
                  - node
                  - reason
                  - record
                  type: object
                type: array
              term:
                default: 0
                description: Term of the leader that wrote this status.
                format: int64
                type: integer
              verdict:
                description: |-
                  For kind `window`, the result of the window. For other kinds, `blocked` or `unknown` until it becomes `clear`.
                  Empty while the report is being created.
                type: string
            type: object
        required:
        - spec
        title: MaintenanceReport
        type: object
    served: true
    storage: true
    subresources:
      status: {}

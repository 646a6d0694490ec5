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
            description: "What somebody wants: one maintenance of one node."
            properties:
              action:
                description: "Who makes the node go down: `kured`, `pod` or `external`."
                type: string
              actionDone:
                description: The external action is over.
                nullable: true
                properties:
                  accept:
                    description: "`resume`, `cancel`: go on unproven."
                    type: boolean
                  at:
                    description: When, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who.
                    type: string
                  exitCode:
                    description: "`actionDone`: the exit code of a command that failed."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "`actionDone`: the command failed."
                    type: boolean
                required:
                - at
                - by
                type: object
              approved:
                description: A person's word, see [`Word`]; the same holds for the four below.
                nullable: true
                properties:
                  accept:
                    description: "`resume`, `cancel`: go on unproven."
                    type: boolean
                  at:
                    description: When, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who.
                    type: string
                  exitCode:
                    description: "`actionDone`: the exit code of a command that failed."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "`actionDone`: the command failed."
                    type: boolean
                required:
                - at
                - by
                type: object
              bootID:
                description: "The boot that a wish is about: it ends when the node has another one."
                nullable: true
                type: string
              cancel:
                description: Call it off.
                nullable: true
                properties:
                  accept:
                    description: "`resume`, `cancel`: go on unproven."
                    type: boolean
                  at:
                    description: When, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who.
                    type: string
                  exitCode:
                    description: "`actionDone`: the exit code of a command that failed."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "`actionDone`: the command failed."
                    type: boolean
                required:
                - at
                - by
                type: object
              claimed:
                description: A program took the command; it runs at most once.
                nullable: true
                properties:
                  accept:
                    description: "`resume`, `cancel`: go on unproven."
                    type: boolean
                  at:
                    description: When, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who.
                    type: string
                  exitCode:
                    description: "`actionDone`: the exit code of a command that failed."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "`actionDone`: the command failed."
                    type: boolean
                required:
                - at
                - by
                type: object
              commandWaits:
                default: false
                description: "With action `external`: a program waits to claim the command; otherwise a person acts and says `done`."
                type: boolean
              nodeName:
                description: The node.
                type: string
              overrides:
                description: Gates that a person waives.
                items:
                  description: A gate that a person waives, and why.
                  properties:
                    by:
                      description: Who.
                      type: string
                    gate:
                      description: Id of the gate.
                      type: string
                    reason:
                      description: Why.
                      type: string
                  required:
                  - by
                  - gate
                  - reason
                  type: object
                type: array
              reason:
                default: ""
                description: Why, in the words of who asked.
                type: string
              requestedBy:
                default: ""
                description: Who asked, as far as known.
                type: string
              resume:
                description: Verify again now, go on when green, or (`accept`) as if green.
                nullable: true
                properties:
                  accept:
                    description: "`resume`, `cancel`: go on unproven."
                    type: boolean
                  at:
                    description: When, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who.
                    type: string
                  exitCode:
                    description: "`actionDone`: the exit code of a command that failed."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "`actionDone`: the command failed."
                    type: boolean
                required:
                - at
                - by
                type: object
              scope:
                description: "Why: a scope of the configuration."
                type: string
              startTimeoutSeconds:
                description: Seconds in which it must start; a manual record ends Cancelled after them.
                format: int64
                nullable: true
                type: integer
              strategy:
                description: A stronger strategy than the scope's, if a person chose one.
                nullable: true
                type: string
              supersededBy:
                description: >-
                  Name of a newer record for the node that takes this one's place; a pending
                  record then ends Cancelled.
                nullable: true
                type: string
              trigger:
                description: "`manual` or `unattended`."
                type: string
            required:
            - action
            - nodeName
            - scope
            - trigger
            type: object
            x-kubernetes-validations:
            - message: action is none of ours
              rule: self.action in ['kured', 'pod', 'external']
            - message: trigger is none of ours
              rule: self.trigger in ['manual', 'unattended']
            - message: strategy is none of ours
              rule: "!has(self.strategy) || self.strategy in ['cordon-only', 'drain']"
            - message: nodeName cannot change
              rule: self.nodeName == oldSelf.nodeName
            - message: scope cannot change
              rule: self.scope == oldSelf.scope
            - message: action cannot change
              rule: self.action == oldSelf.action
            - message: trigger cannot change
              rule: self.trigger == oldSelf.trigger
            - message: strategy cannot change
              rule: >-
                has(self.strategy) == has(oldSelf.strategy) && (!has(self.strategy) ||
                self.strategy == oldSelf.strategy)
            - message: startTimeoutSeconds cannot change
              rule: >-
                has(self.startTimeoutSeconds) == has(oldSelf.startTimeoutSeconds) &&
                (!has(self.startTimeoutSeconds) || self.startTimeoutSeconds == oldSelf.startTimeoutSeconds)
            - message: bootID cannot change
              rule: >-
                has(self.bootID) == has(oldSelf.bootID) && (!has(self.bootID) || self.bootID ==
                oldSelf.bootID)
            - message: claimed can be said once
              rule: "!has(oldSelf.claimed) || (has(self.claimed) && self.claimed == oldSelf.claimed)"
            - message: actionDone can be said once
              rule: "!has(oldSelf.actionDone) || (has(self.actionDone) && self.actionDone == oldSelf.actionDone)"
            - message: supersededBy can be said once
              rule: "!has(oldSelf.supersededBy) || (has(self.supersededBy) && self.supersededBy == oldSelf.supersededBy)"
          status:
            description: What has been done and is known of a run. Written by the leader only.
            nullable: true
            properties:
              acceptedBy:
                description: Who accepted the present boot unproven (`resume --accept`), if somebody did.
                type: string
              actionFailure:
                description: How the action, or the check before it, ended if it did not succeed.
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
              baseline:
                description: Findings that were not fine at the start, for "no worse than before".
                items:
                  description: A finding, kept.
                  properties:
                    evidence:
                      description: What it was seen on, for "no worse than before"; cut.
                      items:
                        description: One object's field that led to a finding, kept.
                        properties:
                          field:
                            description: The field.
                            type: string
                          object:
                            description: "`Kind namespace/name`."
                            type: string
                          value:
                            description: What was seen.
                            type: string
                          wanted:
                            description: What would have passed.
                            type: string
                        required:
                        - field
                        - object
                        - value
                        - wanted
                        type: object
                      type: array
                    evidenceLeftOut:
                      description: How many pieces of evidence were cut.
                      format: int64
                      nullable: true
                      type: integer
                    gate:
                      description: Gate id.
                      type: string
                    message:
                      description: Sentence.
                      type: string
                    outlook:
                      description: What would end it.
                      nullable: true
                      properties:
                        heals:
                          description: "Whether that comes without a person: yes, perhaps or no."
                          type: string
                        needs:
                          description: What would unblock it.
                          type: string
                        waitEnds:
                          description: When the wait ends that it depends on. RFC 3339 UTC.
                          nullable: true
                          type: string
                      required:
                      - heals
                      - needs
                      type: object
                    reason:
                      description: Reason.
                      type: string
                    since:
                      description: Since when it is so, as far as that is known. RFC 3339 UTC.
                      nullable: true
                      type: string
                    status:
                      description: Status.
                      type: string
                  required:
                  - gate
                  - message
                  - reason
                  - status
                  type: object
                type: array
              blockedSince:
                description: Since when gates hold it up before commit.
                nullable: true
                type: string
              canary:
                description: The canary, where one was started.
                nullable: true
                properties:
                  attempt:
                    default: 0
                    description: >-
                      Its number, from 1. Its pod says it too, so that the pod of an earlier one
                      proves nothing.
                    format: int64
                    type: integer
                  bootId:
                    default: ""
                    description: The boot that it is about.
                    type: string
                  deadline:
                    default: ""
                    description: When it must have ended, RFC 3339 UTC.
                    type: string
                  endedAt:
                    description: When it ended; missing while it is at work.
                    nullable: true
                    type: string
                  message:
                    default: ""
                    description: One sentence for people.
                    type: string
                  reason:
                    description: "`Passed`, `CanaryFailed` or `CanaryTimedOut`; empty while it is at work, and if it was called off."
                    type: string
                  result:
                    description: What its program counted.
                    nullable: true
                    properties:
                      server:
                        description: The DNS server that it asked, with its port.
                        type: string
                      tcp:
                        description: Over TCP.
                        properties:
                          answered:
                            description: Those that were answered with an address in time.
                            format: int64
                            type: integer
                          asked:
                            description: Queries that were made; none is repeated.
                            format: int64
                            type: integer
                          lost:
                            additionalProperties:
                              format: int64
                              type: integer
                            description: The others, by what became of them.
                            type: object
                        required:
                        - answered
                        - asked
                        type: object
                      udp:
                        description: Over UDP.
                        properties:
                          answered:
                            description: Those that were answered with an address in time.
                            format: int64
                            type: integer
                          asked:
                            description: Queries that were made; none is repeated.
                            format: int64
                            type: integer
                          lost:
                            additionalProperties:
                              format: int64
                              type: integer
                            description: The others, by what became of them.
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
                    description: "A person said `resume` after it had failed: another attempt follows."
                    type: boolean
                type: object
              committedAt:
                description: When it was committed.
                nullable: true
                type: string
              conditions:
                description: kstatus conditions and our own.
                items:
                  description: A condition.
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      type: string
                    message:
                      description: A sentence.
                      type: string
                    observedGeneration:
                      description: Generation that it speaks of.
                      format: int64
                      type: integer
                    reason:
                      description: PascalCase.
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
                description: Hash of the configuration that the frozen fields below come from.
                type: string
              cordonOffAt:
                description: "When our cordon was seen to be off after commit: we took it off, somebody did, or there never was one."
                nullable: true
                type: string
              deadline:
                description: Its deadline, absolute; while settling it is moved on by progress.
                nullable: true
                type: string
              dns:
                description: DNS over the run.
                nullable: true
                properties:
                  changes:
                    default: 0
                    description: How often the number changed.
                    format: int64
                    type: integer
                  countedUntil:
                    description: Up to when all this is counted, RFC 3339 UTC.
                    nullable: true
                    type: string
                  events:
                    description: The first number and each change, oldest first; cut in the middle.
                    items:
                      description: The number of ready DNS endpoints from an instant on.
                      properties:
                        at:
                          default: ""
                          description: When it was seen, RFC 3339 UTC.
                          type: string
                        ready:
                          description: How many; missing where that is not known.
                          format: int64
                          nullable: true
                          type: integer
                      type: object
                    type: array
                  eventsLeftOut:
                    description: How many events were cut.
                    format: int64
                    type: integer
                  lastReady:
                    description: The last number seen.
                    format: int64
                    nullable: true
                    type: integer
                  minReady:
                    description: Lowest number seen; missing if they could never be counted.
                    format: int64
                    nullable: true
                    type: integer
                  unknownSeconds:
                    default: 0
                    description: "Seconds of which nothing is known, rounded up: reads failed, or a leader went with what it had seen."
                    format: int64
                    type: integer
                  unwatchedSeconds:
                    default: 0
                    description: "Whole seconds in which they were read now and then but not watched: a short gap may have been missed."
                    format: int64
                    type: integer
                  zeroReadySeconds:
                    default: 0
                    description: Seconds in which none was ready, rounded up.
                    format: int64
                    type: integer
                type: object
              drain:
                description: The drain in numbers.
                nullable: true
                properties:
                  evicted:
                    default: 0
                    description: Evictions that the API accepted.
                    format: int64
                    type: integer
                  left:
                    default: 0
                    description: Pods still there.
                    format: int64
                    type: integer
                  planned:
                    default: 0
                    description: Pods that were to go when the drain began.
                    format: int64
                    type: integer
                  waiting:
                    description: Who is still there and why.
                    items:
                      type: string
                    type: array
                type: object
              endsAs:
                description: "How BackingOut will end: `Failed` or `Cancelled`."
                type: string
              endsBecause:
                description: And why; `message` may say what it waits for meanwhile.
                type: string
              findings:
                description: The latest findings that are not fine, worst first.
                items:
                  description: A finding, kept.
                  properties:
                    evidence:
                      description: What it was seen on, for "no worse than before"; cut.
                      items:
                        description: One object's field that led to a finding, kept.
                        properties:
                          field:
                            description: The field.
                            type: string
                          object:
                            description: "`Kind namespace/name`."
                            type: string
                          value:
                            description: What was seen.
                            type: string
                          wanted:
                            description: What would have passed.
                            type: string
                        required:
                        - field
                        - object
                        - value
                        - wanted
                        type: object
                      type: array
                    evidenceLeftOut:
                      description: How many pieces of evidence were cut.
                      format: int64
                      nullable: true
                      type: integer
                    gate:
                      description: Gate id.
                      type: string
                    message:
                      description: Sentence.
                      type: string
                    outlook:
                      description: What would end it.
                      nullable: true
                      properties:
                        heals:
                          description: "Whether that comes without a person: yes, perhaps or no."
                          type: string
                        needs:
                          description: What would unblock it.
                          type: string
                        waitEnds:
                          description: When the wait ends that it depends on. RFC 3339 UTC.
                          nullable: true
                          type: string
                      required:
                      - heals
                      - needs
                      type: object
                    reason:
                      description: Reason.
                      type: string
                    since:
                      description: Since when it is so, as far as that is known. RFC 3339 UTC.
                      nullable: true
                      type: string
                    status:
                      description: Status.
                      type: string
                  required:
                  - gate
                  - message
                  - reason
                  - status
                  type: object
                type: array
              greenSince:
                description: Since when all is green in the present phase.
                nullable: true
                type: string
              greenSweeps:
                default: 0
                description: Green sweeps in a row, and the instant of the last one counted.
                format: int64
                type: integer
              haltedSince:
                description: Since when somebody's halt keeps it still before commit.
                nullable: true
                type: string
              heardCancel:
                description: The last `cancel` that was dealt with after commit.
                nullable: true
                properties:
                  accept:
                    description: "`resume`, `cancel`: go on unproven."
                    type: boolean
                  at:
                    description: When, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who.
                    type: string
                  exitCode:
                    description: "`actionDone`: the exit code of a command that failed."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "`actionDone`: the command failed."
                    type: boolean
                required:
                - at
                - by
                type: object
              heardResume:
                description: "The last `resume` that was dealt with: a word is obeyed once, whatever anybody's clock says."
                nullable: true
                properties:
                  accept:
                    description: "`resume`, `cancel`: go on unproven."
                    type: boolean
                  at:
                    description: When, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who.
                    type: string
                  exitCode:
                    description: "`actionDone`: the exit code of a command that failed."
                    format: int64
                    nullable: true
                    type: integer
                  failed:
                    description: "`actionDone`: the command failed."
                    type: boolean
                required:
                - at
                - by
                type: object
              heldAt:
                description: When it was last held; it stays after the run went on.
                nullable: true
                type: string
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
                      description: APIOutage, NoLeader or NodeNotReady.
                      type: string
                    node:
                      description: The node that failed, for NodeNotReady.
                      type: string
                    startedAt:
                      default: ""
                      description: When maint first observed it, RFC 3339 UTC.
                      type: string
                  type: object
                type: array
              intent:
                description: "What is about to be made irreversible: written before it is."
                nullable: true
                properties:
                  at:
                    description: When it was decided.
                    type: string
                  bootId:
                    description: Boot ID that the act replaces; the act is void on any other.
                    type: string
                  validUntil:
                    description: Until when a program may claim it; renewed only while the gates agree.
                    type: string
                required:
                - at
                - bootId
                - validUntil
                type: object
              kured:
                description: What passed between us and kured.
                nullable: true
                properties:
                  askEpoch:
                    default: 0
                    description: |-
                      Raised whenever a question must be heard that was asked after something was done; see annotation
                      `maint.dev/asked`.
                    format: int64
                    type: integer
                  closing:
                    description: "A grant that was offered and withdrawn: kured may still act on the `go` that it heard."
                    nullable: true
                    properties:
                      epoch:
                        default: 0
                        description: >-
                          The epoch that kured must have asked in, and been refused in, before the lock
                          is given back.
                        format: int64
                        type: integer
                      pod:
                        default: ""
                        description: |-
                          kured's pods on the node as [`KuredRecord::pod`] has them, of the time of the grant: a change proves that the
                          old process is gone.
                        type: string
                      takenAt:
                        description: When kured's lock was first seen in our hands.
                        nullable: true
                        type: string
                      used:
                        description: |-
                          kured took its lock with this grant and lost it: that we hold the lock stops nothing any more, only the end of
                          its work counts.
                        type: boolean
                    type: object
                  grants:
                    default: 0
                    description: Grants that were given and taken; a second one is the last.
                    format: int64
                    type: integer
                  heldSince:
                    description: "With another action than kured: when our hold of kured's lock was first seen."
                    nullable: true
                    type: string
                  listeningSince:
                    description: "While the wish waits: since when the present leader listens for kured's questions."
                    nullable: true
                    type: string
                  lockGoneSince:
                    description: Since when the lock no longer names the node although its boot is the same.
                    nullable: true
                    type: string
                  periodSeconds:
                    description: "kured's `--period` in seconds, as it was at the hand-over: its next look is at most so far away. 0 before that."
                    format: int64
                    type: integer
                  pod:
                    description: >-
                      kured's pods on the node when the grant was given, as `uid/restarts`, separated
                      by commas.
                    type: string
                  seenLock:
                    description: "With it kured's lock is what committed the run: `created` of the node's entry as it was seen last."
                    nullable: true
                    type: string
                  sentinel:
                    description: The sentinel file that we put on the node, if we did.
                    nullable: true
                    properties:
                      askedAt:
                        default: ""
                        description: When we asked for it.
                        type: string
                      path:
                        default: ""
                        description: The file on the node.
                        type: string
                      removedAt:
                        description: When it was taken away, or found to be gone.
                        type: string
                    type: object
                type: object
              lastSweep:
                description: Instant of the last sweep that was counted.
                nullable: true
                type: string
              limits:
                description: Frozen at the start.
                nullable: true
                properties:
                  drainSeconds:
                    description: From the first eviction try to the last pod gone.
                    format: int64
                    type: integer
                  handoverSeconds:
                    description: How long gates may hold it up after the cordon.
                    format: int64
                    type: integer
                  returnSeconds:
                    description: From commit to Ready.
                    format: int64
                    type: integer
                  settleSeconds:
                    description: Without progress after the uncordon.
                    format: int64
                    type: integer
                  verifySeconds:
                    description: From the return to all green.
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
                description: The matrix before and after.
                nullable: true
                properties:
                  after:
                    description: The same after its return.
                    type: string
                  before:
                    default: ""
                    description: "`9/9` before the node was touched."
                    type: string
                  broken:
                    description: "Pairs that are not green, as `server -> node: detail`."
                    items:
                      type: string
                    type: array
                type: object
              message:
                description: One sentence for people.
                type: string
              node:
                description: The node before and after.
                nullable: true
                properties:
                  addressesBefore:
                    description: Internal and external IP addresses at the start.
                    items:
                      type: string
                    type: array
                  bootIdAfter:
                    description: Boot ID after the return.
                    type: string
                  bootIdBefore:
                    default: ""
                    description: Boot ID at the start.
                    type: string
                  daemonSets:
                    description: "`namespace/name` of the DaemonSets that had a Ready pod there at the start, the first 100."
                    items:
                      type: string
                    type: array
                  kernelAfter:
                    description: Kernel after the return.
                    type: string
                  kernelBefore:
                    default: ""
                    description: Kernel at the start.
                    type: string
                  staticPods:
                    description: "`namespace/name` of the static pods that were Ready at the start."
                    items:
                      type: string
                    type: array
                  uid:
                    default: ""
                    description: "`metadata.uid`"
                    type: string
                  wasUnschedulable:
                    default: false
                    description: "Somebody else had cordoned it when a manual run began: that cordon stays."
                    type: boolean
                type: object
              observedGeneration:
                default: 0
                description: Generation of the spec that this status has seen.
                format: int64
                type: integer
              offeredAt:
                description: >-
                  When an intent was first written; from then on the act may come late, also
                  after it was called off.
                nullable: true
                type: string
              outbox:
                description: Messages for people, queued in the same write as what they tell.
                items:
                  description: A message for people.
                  properties:
                    attempts:
                      default: 0
                      description: Tries so far.
                      format: int64
                      type: integer
                    createdAt:
                      description: When it was queued.
                      type: string
                    deliveredTo:
                      description: Receivers that took it.
                      items:
                        type: string
                      type: array
                    id:
                      description: "Stable: a receiver may drop a second one."
                      type: string
                    kind:
                      description: See `MessageKind`.
                      type: string
                    lastError:
                      description: The last error, without secrets.
                      type: string
                    pending:
                      description: Receivers that have not taken it yet although it was tried.
                      items:
                        description: A receiver that did not take a message yet.
                        properties:
                          attempts:
                            description: Tries so far.
                            format: int64
                            type: integer
                          firstAttemptAt:
                            description: The first one, RFC 3339 UTC.
                            type: string
                          givenUp:
                            description: It is not tried any more.
                            type: boolean
                          lastAttemptAt:
                            description: The last one.
                            type: string
                          nextAttemptAt:
                            description: Not before then; empty when given up.
                            type: string
                          receiver:
                            description: Its name in the configuration.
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
                      description: The text.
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
                description: "Why it ended or waits: see `Outcome`, or the reason of a gate."
                type: string
              phase:
                default: ""
                description: See `Phase`; empty means Pending.
                type: string
              progressMark:
                description: What was not whole at the last look while settling; a change of it is progress.
                type: string
              reboots:
                default: false
                description: "Frozen at the start: whether the boot ID must change."
                type: boolean
              returnedAt:
                description: When the node was seen back.
                nullable: true
                type: string
              stepStartedAt:
                description: When the present phase began, RFC 3339 UTC.
                nullable: true
                type: string
              strategy:
                description: "Frozen at the start: `cordon-only` or `drain`."
                type: string
              term:
                default: 0
                description: Term of the leader that wrote it.
                format: int64
                type: integer
              timeline:
                description: What happened, oldest first.
                items:
                  description: Something that happened.
                  properties:
                    at:
                      description: When.
                      type: string
                    message:
                      description: What.
                      type: string
                    phase:
                      description: Phase that began.
                      type: string
                  required:
                  - at
                  - message
                  - phase
                  type: object
                type: array
              warnings:
                description: Things that were odd and did not stop it.
                items:
                  type: string
                type: array
              window:
                description: "Frozen at the start: the window that an unattended run began in."
                nullable: true
                properties:
                  endsAt:
                    default: ""
                    description: "The hard stop, RFC 3339 UTC: a run that is not committed by then is put back."
                    type: string
                  opening:
                    default: ""
                    description: "Id of the opening, as in `nightly-2026-11-30`: the window and the day on which it opened."
                    type: string
                type: object
              workloads:
                description: >-
                  The workloads that had a Ready pod on the node when it was cordoned. Each must
                  recover.
                items:
                  description: A controller and its Ready pods before the drain.
                  properties:
                    kind:
                      description: The controller's kind, such as Deployment.
                      type: string
                    name:
                      description: The controller's name.
                      type: string
                    namespace:
                      description: The controller's namespace.
                      type: string
                    ready:
                      description: Its Ready pods on all nodes.
                      format: int64
                      type: integer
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
            description: What a report is about.
            properties:
              accepted:
                description: Runs may start although this post-check is not clear.
                nullable: true
                properties:
                  at:
                    description: When, RFC 3339 UTC.
                    type: string
                  by:
                    description: Who.
                    type: string
                  reason:
                    description: Why.
                    type: string
                  round:
                    description: "`status.check.round` as the person saw it. The word does not hold for a later one."
                    format: int64
                    type: integer
                required:
                - at
                - by
                - reason
                - round
                type: object
              kind:
                description: "`window`, `post-check` or `sweep`."
                type: string
              window:
                description: The opening of a window that it is about; with kind `window`.
                nullable: true
                properties:
                  endsAt:
                    description: When it closed.
                    type: string
                  opening:
                    description: "Id of the opening, as in `nightly-2026-11-30`: the window and the day on which it opened."
                    type: string
                  startsAt:
                    description: When it opened, RFC 3339 UTC.
                    type: string
                required:
                - endsAt
                - opening
                - startsAt
                type: object
            required:
            - kind
            type: object
          status:
            description: What a report says. Written by the leader only.
            nullable: true
            properties:
              backlog:
                default: 0
                description: Nodes that still wait, those beyond the end of the list among them.
                format: int64
                type: integer
              check:
                description: Of a post-check or a sweep.
                nullable: true
                properties:
                  allNodes:
                    default: false
                    description: Every node is judged, and not only the control plane and the nodes of `boots`.
                    type: boolean
                  boots:
                    description: "The boots that it proves once it is clear, as digests of node and boot ID: thousands have to fit."
                    items:
                      type: string
                    type: array
                  cause:
                    description: Why a post-check began, or began anew.
                    type: string
                  deadline:
                    description: When a running post-check turns red, RFC 3339 UTC.
                    nullable: true
                    type: string
                  findings:
                    description: What the last look that changed anything found, worst first.
                    items:
                      description: A finding, kept.
                      properties:
                        evidence:
                          description: What it was seen on, for "no worse than before"; cut.
                          items:
                            description: One object's field that led to a finding, kept.
                            properties:
                              field:
                                description: The field.
                                type: string
                              object:
                                description: "`Kind namespace/name`."
                                type: string
                              value:
                                description: What was seen.
                                type: string
                              wanted:
                                description: What would have passed.
                                type: string
                            required:
                            - field
                            - object
                            - value
                            - wanted
                            type: object
                          type: array
                        evidenceLeftOut:
                          description: How many pieces of evidence were cut.
                          format: int64
                          nullable: true
                          type: integer
                        gate:
                          description: Gate id.
                          type: string
                        message:
                          description: Sentence.
                          type: string
                        outlook:
                          description: What would end it.
                          nullable: true
                          properties:
                            heals:
                              description: "Whether that comes without a person: yes, perhaps or no."
                              type: string
                            needs:
                              description: What would unblock it.
                              type: string
                            waitEnds:
                              description: When the wait ends that it depends on. RFC 3339 UTC.
                              nullable: true
                              type: string
                          required:
                          - heals
                          - needs
                          type: object
                        reason:
                          description: Reason.
                          type: string
                        since:
                          description: Since when it is so, as far as that is known. RFC 3339 UTC.
                          nullable: true
                          type: string
                        status:
                          description: Status.
                          type: string
                      required:
                      - gate
                      - message
                      - reason
                      - status
                      type: object
                    type: array
                  round:
                    default: 0
                    description: "How often a post-check began: once more for whatever comes back before it is clear."
                    format: int64
                    type: integer
                  routine:
                    default: false
                    description: "Workers joined and no more: it stops no run, and nobody is told if that went well."
                    type: boolean
                  told:
                    description: "The faults that people have been told of: reasons, and pairs as `server -> node`."
                    items:
                      type: string
                    type: array
                type: object
              madeAt:
                description: When it was made, RFC 3339 UTC.
                type: string
              message:
                description: The verdict line.
                type: string
              mode:
                description: The mode that unattended runs were in when it was made.
                type: string
              outbox:
                description: Messages for people.
                items:
                  description: A message for people.
                  properties:
                    attempts:
                      default: 0
                      description: Tries so far.
                      format: int64
                      type: integer
                    createdAt:
                      description: When it was queued.
                      type: string
                    deliveredTo:
                      description: Receivers that took it.
                      items:
                        type: string
                      type: array
                    id:
                      description: "Stable: a receiver may drop a second one."
                      type: string
                    kind:
                      description: See `MessageKind`.
                      type: string
                    lastError:
                      description: The last error, without secrets.
                      type: string
                    pending:
                      description: Receivers that have not taken it yet although it was tried.
                      items:
                        description: A receiver that did not take a message yet.
                        properties:
                          attempts:
                            description: Tries so far.
                            format: int64
                            type: integer
                          firstAttemptAt:
                            description: The first one, RFC 3339 UTC.
                            type: string
                          givenUp:
                            description: It is not tried any more.
                            type: boolean
                          lastAttemptAt:
                            description: The last one.
                            type: string
                          nextAttemptAt:
                            description: Not before then; empty when given up.
                            type: string
                          receiver:
                            description: Its name in the configuration.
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
                      description: The text.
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
                description: The runs of the window, in the order in which they began; cut.
                items:
                  description: A run of a window.
                  properties:
                    dns:
                      description: DNS over the run.
                      nullable: true
                      properties:
                        changes:
                          default: 0
                          description: How often the number changed.
                          format: int64
                          type: integer
                        countedUntil:
                          description: Up to when all this is counted, RFC 3339 UTC.
                          nullable: true
                          type: string
                        events:
                          description: The first number and each change, oldest first; cut in the middle.
                          items:
                            description: The number of ready DNS endpoints from an instant on.
                            properties:
                              at:
                                default: ""
                                description: When it was seen, RFC 3339 UTC.
                                type: string
                              ready:
                                description: How many; missing where that is not known.
                                format: int64
                                nullable: true
                                type: integer
                            type: object
                          type: array
                        eventsLeftOut:
                          description: How many events were cut.
                          format: int64
                          type: integer
                        lastReady:
                          description: The last number seen.
                          format: int64
                          nullable: true
                          type: integer
                        minReady:
                          description: Lowest number seen; missing if they could never be counted.
                          format: int64
                          nullable: true
                          type: integer
                        unknownSeconds:
                          default: 0
                          description: "Seconds of which nothing is known, rounded up: reads failed, or a leader went with what it had seen."
                          format: int64
                          type: integer
                        unwatchedSeconds:
                          default: 0
                          description: "Whole seconds in which they were read now and then but not watched: a short gap may have been missed."
                          format: int64
                          type: integer
                        zeroReadySeconds:
                          default: 0
                          description: Seconds in which none was ready, rounded up.
                          format: int64
                          type: integer
                      type: object
                    message:
                      description: One sentence.
                      type: string
                    node:
                      description: The node.
                      type: string
                    outcome:
                      description: Why it ended or waits.
                      type: string
                    phase:
                      description: Its phase when the report was made.
                      type: string
                    record:
                      description: Name of the record.
                      type: string
                    seconds:
                      description: Seconds from its cordon to its end, or to the report.
                      format: int64
                      type: integer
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
                description: Nodes that wanted to be maintained and were not, the longest waiting first; cut.
                items:
                  description: A node that wanted to be maintained and was not.
                  properties:
                    askedAt:
                      description: Since when it wants to be maintained, RFC 3339 UTC.
                      type: string
                    blockedSince:
                      description: Since when gates stop it; empty where they do not.
                      type: string
                    gate:
                      description: >-
                        Gate of the first finding that stopped it; empty where it was never judged, or
                        where only its turn did not come.
                      type: string
                    message:
                      description: Its sentence, or what it waited for.
                      type: string
                    node:
                      description: The node.
                      type: string
                    reason:
                      description: Reason of that finding.
                      type: string
                    record:
                      description: Name of the record.
                      type: string
                    wouldHaveStarted:
                      description: "Mode `observe`: nothing but the mode stopped it."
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
                description: Term of the leader that wrote it.
                format: int64
                type: integer
              verdict:
                description: |-
                  Kind `window`: see `WindowVerdict`; else `blocked` or `unknown` until it is `clear`. Empty while it is being
                  made.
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

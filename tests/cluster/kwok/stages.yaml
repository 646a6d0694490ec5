# All that kwok does beside leases and its port: a new or unreachable node becomes Ready. One that a test has set to
# NotReady stays so.
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata: {name: node-up}
spec:
  resourceRef: {apiGroup: v1, kind: Node}
  selector:
    matchExpressions:
      - {key: '.status.conditions.[] | select( .type == "Ready" ) | .status', operator: NotIn, values: ["True", "False"]}
  next:
    statusTemplate: |
      {{ $now := Now | Quote }}
      conditions:
      - {type: Ready, status: "True", reason: KubeletReady, lastHeartbeatTime: {{ $now }}, lastTransitionTime: {{ $now }}}
      - {type: MemoryPressure, status: "False", lastHeartbeatTime: {{ $now }}, lastTransitionTime: {{ $now }}}
      - {type: DiskPressure, status: "False", lastHeartbeatTime: {{ $now }}, lastTransitionTime: {{ $now }}}
      - {type: PIDPressure, status: "False", lastHeartbeatTime: {{ $now }}, lastTransitionTime: {{ $now }}}

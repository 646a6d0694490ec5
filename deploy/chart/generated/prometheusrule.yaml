# Each alert's `runbook` is the command that prints its runbook. The rules expect one installation of maint.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: maint
  namespace: maint
spec:
  groups:
    - name: maint
      rules:
        - alert: MaintAbsent
          expr: absent(maint_leader == 1)
          for: 5m
          labels: {namespace: maint, severity: critical}
          annotations:
            summary: maint has no leader.
            description: No node is rebooted or verified, and no notification is sent.
            runbook: maint explain no-leader
        - alert: MaintRunHeld
          expr: max(maint_run_phase{phase="Held"}) > 0
          for: 1m
          labels: {namespace: maint, severity: critical}
          annotations:
            summary: A maintenance run is held.
            description: A node could not be verified, and no other run starts.
            runbook: maint explain Held
        # The ranges bridge a change of the leader. A phase that has lasted an hour is no longer an ordinary reboot.
        - alert: MaintRunInFlight
          expr: >-
            max(max_over_time(maint_run_phase{phase!~"Pending|Held"}[10m])) > 0
            unless max(last_over_time(maint_run_phase{phase="Held"}[10m])) > 0
            unless time() - min(maint_run_phase_since_timestamp_seconds{phase!="Pending"}) > 3600
          labels: {namespace: maint, severity: info}
          annotations:
            summary: A node is being maintained, or was in the last ten minutes.
            description: No action is needed. An inhibit rule can keep the alerts of that reboot quiet.
            runbook: maint explain notifications/keep-a-good-night-quiet
        - alert: MaintNodeNotBack
          expr: time() - min(maint_run_phase_since_timestamp_seconds{phase="Returning"}) > 900
          for: 1m
          labels: {namespace: maint, severity: critical}
          annotations:
            summary: A node has not returned from maintenance after 15 minutes.
            description: Check its console and power.
            runbook: maint explain NodeNotBack
        - alert: MaintTooManyNodesUnavailable
          expr: max(maint_nodes_unavailable) > max(maint_nodes_unavailable_limit)
          for: 5m
          labels: {namespace: maint, severity: critical}
          annotations:
            summary: More nodes are unavailable than the limit allows.
            description: "{{ $value }} nodes are cordoned or not Ready."
            runbook: maint explain TooManyUnavailable
        - alert: MaintNodeUnavailableTooLong
          expr: max(maint_nodes_unavailable) > 0 unless sum(maint_run_phase{phase!="Pending"}) > 0
          for: 2h
          labels: {namespace: maint, severity: warning}
          annotations:
            summary: A node is cordoned or not Ready outside a run.
            description: It counts against the limit, so other nodes wait.
            runbook: maint explain TooManyUnavailable
        - alert: MaintBreakerOpen
          expr: max(maint_breaker_open) == 1
          for: 10m
          labels: {namespace: maint, severity: warning}
          annotations:
            summary: maint's circuit breaker is open.
            description: No unattended run starts until it is reset.
            runbook: maint explain BreakerOpen
        - alert: MaintRebootOverdue
          expr: max(maint_reboots_overdue) > 0
          for: 10m
          labels: {namespace: maint, severity: warning}
          annotations:
            summary: A node has waited too long for its reboot.
            description: "{{ $value }} nodes have waited longer than monitor.overdue_days."
            runbook: maint explain overdue-reboot
        - alert: MaintGateUnknown
          expr: max by (gate) (maint_gate_state{state="unknown"}) == 1
          for: 30m
          labels: {namespace: maint, severity: warning}
          annotations:
            summary: "Gate {{ $labels.gate }} cannot be evaluated."
            description: An unknown result blocks every run.
            runbook: maint explain ObservationFailed
        - alert: MaintGateBlockedLong
          expr: time() - min by (gate) (maint_gate_block_since_timestamp_seconds{gate!="window"}) > 3 * 86400
          for: 10m
          labels: {namespace: maint, severity: info}
          annotations:
            summary: "Gate {{ $labels.gate }} has blocked for three days."
            description: The nodes that it blocks are not rebooted.
            runbook: maint explain overdue-reboot
        - alert: MaintMatrixBroken
          expr: max(maint_matrix_broken) == 1
          for: 10m
          labels: {namespace: maint, severity: warning}
          annotations:
            summary: An API server cannot reach a kubelet.
            description: kubectl logs and exec fail through that API server.
            runbook: maint explain broken-pair
        - alert: MaintPostCheckFailed
          expr: max(maint_post_check_state{state=~"blocked|unknown"}) == 1
          for: 10m
          labels: {namespace: maint, severity: warning}
          annotations:
            summary: The cluster is not healthy after a restart.
            description: No run starts until the post-check is clear.
            runbook: maint explain PostCheckRed
        - alert: MaintKuredLockStuck
          expr: max(maint_kured_lock_stuck) == 1
          for: 30m
          labels: {namespace: maint, severity: warning}
          annotations:
            summary: kured's lock is held without a run.
            description: No node is rebooted until it is released.
            runbook: maint explain lost-lock
        - alert: MaintHalted
          expr: max(maint_halted) == 1
          for: 24h
          labels: {namespace: maint, severity: info}
          annotations:
            summary: Maintenance has been halted for a day.
            description: No node is rebooted until the halt ends.
            runbook: maint explain halt
        - alert: MaintNotificationsFailing
          expr: >-
            max by (receiver) (maint_notification_oldest_age_seconds) > 900
            or max by (receiver) (maint_notification_failing) == 1
          for: 15m
          labels: {namespace: maint, severity: warning}
          annotations:
            summary: "Receiver {{ $labels.receiver }} does not get notifications."
            description: A held run could go unnoticed.
            runbook: maint explain failing-receiver
        - alert: MaintReportMissing
          expr: >-
            max(maint_window_last_close_timestamp_seconds)
            > max(maint_report_last_timestamp_seconds or maint_leader_since_timestamp_seconds)
            and max(maint_window_last_close_timestamp_seconds) > max(maint_leader_since_timestamp_seconds)
          for: 6h
          labels: {namespace: maint, severity: warning}
          annotations:
            summary: The last window has no report.
            description: The leader cannot write reports, or a run has not ended.
            runbook: maint explain no-leader
        - alert: MaintCoreDNSReplicasLow
          expr: min(maint_dns_healthy{gate="coredns-replicas"}) == 0
          for: 15m
          labels: {namespace: maint, severity: warning}
          annotations:
            summary: CoreDNS has too few ready replicas.
            description: One node failure stops cluster DNS, and no run starts.
            runbook: maint explain CoreDNSReplicasInsufficient
        - alert: MaintCoreDNSAutoscalerInactive
          expr: min(maint_dns_healthy{gate="coredns-hpa"}) == 0
          for: 15m
          labels: {namespace: maint, severity: warning}
          annotations:
            summary: CoreDNS's HorizontalPodAutoscaler is inactive.
            description: DNS does not scale with load, and no run starts.
            runbook: maint explain inert-hpa

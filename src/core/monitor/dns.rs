//! Checks the DNS replicas and their autoscaler at any time of day, so that a fault is known before the next window.
//!
//! A fault is reported once two consecutive checks have found it. A run or a post-check reports DNS itself.
//!
//! The leader warns if the gates `coredns-replicas` and `coredns-hpa` find too few ready replicas or an inactive
//! autoscaler twice in a row, outside a run. This needs no Prometheus. `maint report dns` shows the findings. With the
//! policy `warn` for `coredns-hpa`, which `maint init` sets without a metrics server, the autoscaler is not checked.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::Input;
use super::reports::{self, AlertCause, Condition};
use crate::api::v1alpha1::FindingStatus;
use crate::api::{Finding, GateId, Moment, Policy, Reason, ReportKind, SourceId, Status, after};
use crate::config::Settings;
use crate::facts::Observation;
use crate::gates::{DnsSnapshot, NO_NODE, spec_of};
use crate::messages::monitor::{dns_fault, healthy_dns};
use crate::post_check::evaluate_at_settle;

/// The gates, and the reasons that count as a fault of each.
const CHECKS: [(GateId, &[Reason]); 2] = [
    (
        GateId::CorednsReplicas,
        &[Reason::CoreDNSReplicasInsufficient, Reason::CoreDNSNotFound, Reason::CoreDNSRollingOut],
    ),
    (GateId::CorednsHpa, &[Reason::HPAScalingInactive, Reason::HPAStale]),
];

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DnsHealth {
    faults: Vec<Finding>,
    /// The gates that could be evaluated and are not turned off.
    evaluated: Vec<GateId>,
    is_complete: bool,
}

impl DnsHealth {
    fn assess(input: &Input<'_>) -> Self {
        let mut health = Self { is_complete: true, ..Self::default() };
        for (gate, reasons) in CHECKS {
            // With policy `warn`, the user expects an inactive autoscaler. If DNS suffers, the other gate finds that.
            if gate == GateId::CorednsHpa && input.settings.gates.get(&gate) == Some(&Policy::Warn) {
                continue;
            }
            let Some(finding) = evaluate_at_settle(&input.post_check_input(), gate, NO_NODE) else { continue };
            // Policy `warn` hides the status `unknown`, but not its reason.
            let unread = [Reason::ObservationFailed, Reason::ObservationMalformed, Reason::ObservationStale];
            if finding.status == Status::Unknown || unread.contains(&finding.reason) {
                health.is_complete = false;
                continue;
            }
            health.evaluated.push(gate);
            if reasons.contains(&finding.reason) {
                health.faults.push(finding);
            }
        }
        health
    }

    /// Each evaluated gate, and whether it found no fault.
    pub fn results(&self) -> impl Iterator<Item = (GateId, bool)> {
        self.evaluated.iter().map(|gate| (*gate, self.faults.iter().all(|fault| fault.gate != *gate)))
    }
}

/// When DNS was last checked, and the reasons of the faults that were found outside a run.
#[derive(Debug, Clone, Default)]
pub(super) struct DnsChecks {
    checked_at: Option<Timestamp>,
    suspected: Vec<Reason>,
}

impl DnsChecks {
    /// The sources to read. Empty unless a check is due.
    pub(super) fn sources(&self, settings: &Settings, now: Timestamp) -> BTreeSet<SourceId> {
        let interval = settings.monitor.dns_seconds;
        let is_due = interval > 0 && self.checked_at.is_none_or(|at| now >= after(at, interval));
        if !is_due || !settings.monitor.is_enabled() {
            return BTreeSet::new();
        }
        let gates = CHECKS.iter().filter_map(|(gate, _)| spec_of(*gate));
        gates.flat_map(|gate| gate.reads_at(Moment::Settle)).collect()
    }

    /// Checks DNS if that is due. Also returns the result for the metrics.
    pub(super) fn watch(&mut self, input: &Input<'_>) -> (Condition, Option<DnsHealth>) {
        // The check may have become due while the facts were read.
        let was_read = !matches!(input.facts.horizontal_pod_autoscalers, Observation::NotQueried);
        if !was_read || self.sources(input.settings, input.now).is_empty() {
            return (Condition::Unknown, None);
        }
        self.checked_at = Some(input.now);
        let health = DnsHealth::assess(input);
        let is_busy = !input.in_flight().is_empty() || reports::open(input.reports, ReportKind::PostCheck).is_some();
        let found = if is_busy { Vec::new() } else { health.faults.iter().map(|fault| fault.reason).collect() };
        let before = std::mem::replace(&mut self.suspected, found);
        let condition = if health.faults.is_empty() && health.is_complete {
            Condition::Fine(healthy_dns(&input.stored(ReportKind::Dns).findings))
        } else if !self.suspected.is_empty() && self.suspected == before {
            Condition::Wrong(problem(input, &health.faults))
        } else {
            Condition::Unknown
        };
        (condition, Some(health))
    }
}

fn problem(input: &Input<'_>, faults: &[Finding]) -> AlertCause {
    let findings: Vec<_> = faults.iter().map(FindingStatus::from).collect();
    let snapshot = DnsSnapshot::from_facts(input.facts, input.settings, input.now);
    let is_down = faults.iter().any(|fault| fault.gate == GateId::CorednsReplicas)
        && snapshot.is_none_or(|dns| dns.ready_with(dns.slices.iter()) == 0);
    let alert = dns_fault(&input.report_name(ReportKind::Dns), &findings, is_down);
    AlertCause { findings, ..AlertCause::new(alert, faults.iter().map(|fault| fault.reason.to_string()).collect()) }
}

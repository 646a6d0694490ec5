//! Checks the Longhorn volumes again just before an instance manager is evicted.
//!
//! That eviction, not the reboot, stops the node's replicas. Longhorn allows it as soon as one other healthy replica
//! exists, so the drain first applies the handover checks of gate `longhorn-volumes`.

use crate::api::{Finding, GateId, Moment, Policy, SourceId};
use crate::config::Settings;
use crate::drain::Eviction;
use crate::facts::Observation;
use crate::gates::{self, GateSpec};
use crate::run::state::Run;

/// The result of [`recheck`].
pub enum Recheck {
    /// The remaining evictions may be sent.
    Proceed,
    /// The volumes were not read for this step.
    NeedsFacts,
    /// Only instance managers were due, and this finding blocks their eviction.
    Blocked(Box<Finding>),
}

/// Gate `longhorn-volumes`, unless it is off.
pub fn gate(settings: &Settings) -> Option<&'static GateSpec> {
    gates::spec_of(GateId::LonghornVolumes).filter(|gate| gate.policy(settings) != Policy::Off)
}

/// The sources that [`recheck`] needs.
pub fn sources(settings: &Settings) -> impl Iterator<Item = SourceId> {
    gate(settings).into_iter().flat_map(|gate| gate.reads_at(Moment::Handover))
}

/// Removes the instance managers from `next` if the volumes cannot tolerate losing the node's replicas.
pub fn recheck(run: &Run<'_>, next: &mut Vec<Eviction>) -> Recheck {
    let facts = run.input.facts;
    let managers: Vec<_> = facts.target_pods.valid().filter(|pod| gates::is_instance_manager(pod)).collect();
    let is_manager = |eviction: &Eviction| managers.iter().any(|pod| pod.metadata.uid == eviction.uid);
    let overridden = run.overrides(GateId::LonghornVolumes);
    let Some(gate) = gate(run.input.settings) else { return Recheck::Proceed };
    if overridden || !next.iter().any(is_manager) {
        return Recheck::Proceed;
    }
    if matches!(facts.longhorn_volumes, Observation::NotQueried) {
        return Recheck::NeedsFacts;
    }
    let finding = run.with_gate_input(Moment::Handover, |input| gate.evaluate(input));
    let Some(finding) = finding.filter(Finding::blocks) else { return Recheck::Proceed };
    next.retain(|eviction| !is_manager(eviction));
    if next.is_empty() { Recheck::Blocked(Box::new(finding)) } else { Recheck::Proceed }
}

/// Adds a blocking finding to those of this step and stores them.
pub fn report(run: &mut Run<'_>, findings: &mut Vec<Finding>, finding: Finding) {
    // Start from the stored findings again, so that this one keeps its start time.
    run.status.findings = run.input.maintenance.status.as_ref().map_or_default(|status| status.findings.clone());
    findings.push(finding);
    run.store_findings(findings);
}

/// Stores why Longhorn keeps its budget, such as a rebuild. The drain's own timeout still applies.
pub fn report_cause(run: &mut Run<'_>, findings: &[Finding]) {
    if let Some(gate) = gate(run.input.settings)
        && run.input.facts.longhorn_volumes.known().is_some()
        && let Some(finding) = run.with_gate_input(Moment::Handover, |input| gate.evaluate(input))
        && finding.blocks()
    {
        report(run, &mut findings.to_vec(), finding);
    }
}

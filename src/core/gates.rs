//! The gates: named preconditions, each a pure function from facts to one finding.
//!
//! One file per gate; [`GATES`] is the only registry, and its order is the order of every output. All gates of a
//! moment are always evaluated, so that a person sees everything at once. To add a gate, write its
//! module, declare it here, and add its row and its reasons to `api/catalog.rs`.

mod alerts;
mod attachments;
mod backups;
mod control;
mod control_plane;
mod coredns_hpa;
mod coredns_replicas;
mod coredns_spread;
pub mod custom;
mod databases;
mod disruption_budgets;
mod exclusive;
mod gitops;
mod kubelet_reachability;
mod kured;
mod longhorn_system;
mod longhorn_volumes;
mod network_agent;
mod nodes_ready;
mod static_pods;
mod support;
mod target;
#[cfg(test)]
pub(crate) mod testing;
mod upgrades;
mod virtual_machines;
mod window;
mod workloads;

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::api::record::WorkloadRecord;
use crate::api::{Action, Finding, GateId, Moment, Policy, Reason, SourceId, Status, Strategy, Trigger, gate_table};
use crate::config::{Scope, Settings};
use crate::facts::Facts;

pub(crate) use control_plane::predicts_api_outage;
pub(crate) use longhorn_volumes::replenishment_ends;
pub(crate) use static_pods::ready_static_pods;
pub use support::batch::BatchEvaluation;
pub(crate) use support::batch::replace_node_name;
pub(crate) use support::dns::READS as DNS_READS;
pub(crate) use support::dns::snapshot::DnsSnapshot;
pub use support::draft::{Draft, Read};
pub(crate) use support::drain::is_action_pod;
pub use support::follow_up;
pub(crate) use support::{clocks, nodes, reading};
pub use workloads::daemon_sets_of;
pub(crate) use workloads::recovery;

/// One row of the gate table.
pub struct GateSpec {
    /// Its id.
    pub id: GateId,
    /// When it is asked.
    pub moments: &'static [Moment],
    /// What it reads: rights and reads follow from it.
    pub reads: &'static [SourceId],
    /// The reasons that it can give besides the common ones (see [`COMMON_REASONS`]).
    pub reasons: &'static [Reason],
    /// What its answer is worth where the configuration says nothing.
    pub default_policy: Policy,
    /// One line for people: what it asks.
    pub doc: &'static str,
    /// The check.
    pub check: fn(&GateInput<'_>) -> Finding,
    options: Options,
}

/// Optional behavior of a gate. The defaults are correct for any gate.
struct Options {
    /// The moments that the configuration selects from [`GateSpec::moments`]. The default is all of them.
    configured_moments: fn(&Settings) -> &[Moment],
    /// The sources of [`GateSpec::reads`] that the gate does not need at a moment. The default is none.
    unused_at: fn(Moment) -> &'static [SourceId],
    /// How a [`Survey`] evaluates the gate for many nodes at moment `start`.
    batch: Batch,
}

impl Options {
    const DEFAULT: Self = Self { configured_moments: |_| Moment::ALL, unused_at: |_| &[], batch: Batch::PerNode };
}

/// A way to evaluate a gate for many nodes. Each must return the same findings as `PerNode`.
enum Batch {
    /// Evaluate the gate once for each node.
    PerNode,
    /// All ordinary workers get the same finding, except for the node name.
    Uniform,
    /// Like `Uniform`, but the returned nodes are evaluated individually. Extra nodes only cost time.
    UniformExcept(for<'a> fn(&'a GateInput<'a>) -> BTreeSet<&'a str>),
    /// The gate's own implementation. `None` falls back to `PerNode`.
    Custom(for<'a> fn(&'a GateInput<'a>, &'a [GateInput<'a>]) -> Option<Vec<Finding>>),
}

macro_rules! declare_gates {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $module:ident;)*) => {
        /// All gates, in the order of every output.
        pub const GATES: &[GateSpec] = &[$($module::GATE,)*];
    };
}
gate_table!(declare_gates);

/// The target of gates that ask about no node in particular. No Node can have this name.
pub(crate) const NO_NODE: &str = "no node";

/// Reasons that any gate can give.
pub const COMMON_REASONS: &[Reason] = &[
    Reason::Passed,
    Reason::NotInstalled,
    Reason::NotAsked,
    Reason::ObservationFailed,
    Reason::ObservationMalformed,
    Reason::ObservationStale,
];

/// What a gate is given. It sees nothing else: no clock, no cluster.
#[derive(Debug, Clone, Copy)]
pub struct GateInput<'a> {
    /// What is known.
    pub facts: &'a Facts,
    /// The settings.
    pub settings: &'a Settings,
    /// The node to be maintained.
    pub target: &'a str,
    /// Why.
    pub scope: &'a Scope,
    /// What follows for pods: the scope's strategy, or a stronger one that a person chose.
    pub strategy: Strategy,
    /// When in the run.
    pub moment: Moment,
    /// Who asks.
    pub trigger: Trigger,
    /// The run, where there is one.
    pub run: Option<&'a RunContext>,
    /// Now.
    pub now: Timestamp,
}

/// What gates know of the run that asks.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RunContext {
    /// uid of the record.
    pub maintenance_uid: String,
    /// The leader's term.
    pub term: i64,
    /// Who makes the node go down; none where the record says something that is no action.
    pub action: Option<Action>,
    /// Boot ID that the act is to replace.
    pub boot_id_before: Option<String>,
    /// IP addresses that the node had at the start.
    pub addresses_before: Vec<String>,
    /// The node was cordoned by somebody else when a manual run began.
    pub was_unschedulable: bool,
    /// When the node came back, once it has.
    pub returned_at: Option<Timestamp>,
    /// Whether the pod of the leader that drives the run is on the target and no other replica can take over; none
    /// where nothing asked. The driver supplies it: it knows its own pod and the standbys, no fact does.
    pub leader_on_target: Option<bool>,
    /// The hard stop of the window that an unattended run began in; none for a person's run.
    pub hard_stop: Option<HardStop>,
    /// `namespace/name` of the DaemonSets that had a Ready pod on the target at the start.
    pub daemon_sets: Vec<String>,
    /// `namespace/name` of the target's static pods that were Ready at the start.
    pub static_pods: Vec<String>,
    /// The workloads that must recover.
    pub workloads: Vec<WorkloadRecord>,
    /// What was already failing at the start or waived by a person, so that verify and settle only ask for no worse.
    pub baseline: Vec<Finding>,
}

/// Until when an unattended run may take its node away, frozen when it began.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HardStop {
    /// Id of the opening that the run began in.
    pub occurrence: String,
    /// The instant; none where the record has one that cannot be read: then it has passed.
    pub at: Option<Timestamp>,
}

impl GateSpec {
    /// What its answer is worth under these settings.
    #[must_use]
    pub fn policy(&self, settings: &Settings) -> Policy {
        settings.gates.get(&self.id).copied().unwrap_or(self.default_policy)
    }

    /// Whether it is asked at a moment under these settings: at those of its row, and of the gates whose moments are
    /// configured at those of the configuration.
    #[must_use]
    pub fn applies_at(&self, moment: Moment, settings: &Settings) -> bool {
        self.moments.contains(&moment) && (self.options.configured_moments)(settings).contains(&moment)
    }

    /// What it reads at a moment: what serves one moment only is not read at the others.
    pub fn reads_at(&self, moment: Moment) -> impl Iterator<Item = SourceId> {
        let unneeded = (self.options.unused_at)(moment);
        self.reads.iter().copied().filter(move |source| !unneeded.contains(source))
    }

    /// Asks it, for what its policy makes of the answer: none with policy `off`; with policy `warn` a block or unknown
    /// becomes a warning that says so.
    #[must_use]
    pub fn evaluate(&self, input: &GateInput<'_>) -> Option<Finding> {
        (self.policy(input.settings) != Policy::Off).then(|| self.apply_policy(input.settings, (self.check)(input)))
    }

    fn apply_policy(&self, settings: &Settings, finding: Finding) -> Finding {
        if self.policy(settings) == Policy::Warn && finding.blocks() {
            return Finding { status: Status::Warn, ..finding };
        }
        finding
    }
}

/// The row of a gate.
///
/// Every [`GateId`] has one; a test proves it.
#[must_use]
pub fn spec_of(id: GateId) -> Option<&'static GateSpec> {
    GATES.iter().find(|gate| gate.id == id)
}

/// Asks every gate of the moment, in table order (see [`GateSpec::ask`]), then the custom ones.
#[must_use]
pub fn evaluate(input: &GateInput<'_>) -> Vec<Finding> {
    let custom = input.settings.custom_at(input.moment).map(|gate| custom::evaluate_gate(gate, input));
    GATES
        .iter()
        .filter(|gate| gate.applies_at(input.moment, input.settings))
        .filter_map(|gate| gate.evaluate(input))
        .chain(custom)
        .collect()
}

/// What must be read to ask every gate of a moment that is not switched off.
#[must_use]
pub fn sources_of(moment: Moment, settings: &Settings) -> BTreeSet<SourceId> {
    GATES
        .iter()
        .filter(|gate| gate.applies_at(moment, settings) && gate.policy(settings) != Policy::Off)
        .flat_map(|gate| gate.reads_at(moment))
        .chain(settings.custom_at(moment).filter_map(|_| SourceId::custom_at(moment)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_gate_is_registered_and_every_reason_has_a_gate() {
        assert_eq!(GATES.iter().map(|gate| gate.id).collect::<Vec<_>>(), GateId::ALL.to_vec());
        for reason in Reason::ALL.iter().filter(|reason| !crate::plan::CANARY_REASONS.contains(reason)) {
            let owners = GATES.iter().filter(|gate| gate.reasons.contains(reason)).count();
            let common = usize::from(COMMON_REASONS.contains(reason) || custom::REASONS.contains(reason));
            assert!(owners + common >= 1, "{reason} belongs to no gate");
        }
    }
}

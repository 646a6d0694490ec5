//! Gates are named preconditions. Each is a pure function from facts to one finding.
//!
//! maint evaluates all gates of a moment in the order of [`GATES`], so the user sees every problem at once. To add a
//! gate, write its module, declare it here, and add its row to `api/gate_table.rs` and its reasons to
//! `api/catalog.rs`.

mod alerts;
mod attachments;
mod backups;
pub(crate) mod canary;
mod control;
mod control_plane;
pub mod cordon;
mod coredns_hpa;
mod coredns_replicas;
mod coredns_spread;
pub mod custom;
pub(crate) mod databases;
mod disruption_budgets;
mod exclusive;
pub mod follow_up;
mod gitops;
pub(crate) mod host;
mod kubelet_reachability;
mod kured;
mod longhorn_system;
mod longhorn_volumes;
pub mod network_agent;
mod nodes_ready;
mod replacements;
mod static_pods;
mod support;
mod target;
#[cfg(test)]
pub(crate) mod testing;
mod upgrades;
mod virtual_machines;
mod window;
mod workloads;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::api::v1alpha1::{HostStatus, WorkloadStatus};
use crate::api::{Action, Finding, GateId, Moment, Policy, Reason, SourceId, Status, Strategy, Trigger, gate_table};
use crate::config::{Scope, Settings};
use crate::facts::Facts;

pub use crate::api::Problem;
pub(crate) use control::{check_mode, leader_on_target};
pub(crate) use control_plane::predicts_api_outage;
pub(crate) use databases::operator::resembles_cnpg_operator;
pub(crate) use disruption_budgets::operators::resembled_operator;
pub(crate) use exclusive::retry_obstacle;
pub(crate) use kubelet_reachability::failed_servers;
pub(crate) use longhorn_volumes::replenishment_ends;
pub(crate) use static_pods::ready_static_pods;
pub use support::batch::BatchEvaluation;
pub use support::batch::replace_node_name;
pub use support::check::{Check, Read};
pub(crate) use support::dns::READS as DNS_READS;
pub(crate) use support::dns::outdated_endpoint as outdated_dns_endpoint;
pub(crate) use support::dns::replicas as dns_replicas;
pub(crate) use support::dns::snapshot::DnsSnapshot;
pub(crate) use support::drain::drain_input;
pub(crate) use support::node_services::resembles_node_service;
pub use support::regressions::regressions;
pub(crate) use support::storage::is_instance_manager;
pub(crate) use support::{accepted, clocks, nodes, other_pods, parallel, reading};
pub(crate) use upgrades::{resembles_helm_job, resembles_upgrade_job};
pub(crate) use window::MAX_RUNS_PER_NODE;
pub use workloads::daemon_sets_of;
pub(crate) use workloads::{bystanders, earlier_runs, pod_services, pulls, recovery};

/// The definition of a gate.
pub struct GateSpec {
    /// The gate ID.
    pub id: GateId,
    /// The moments at which the gate is evaluated.
    pub moments: &'static [Moment],
    /// The sources that the gate reads. RBAC rules and API reads are derived from them.
    pub reads: &'static [SourceId],
    /// The reasons that the gate can report in addition to [`COMMON_REASONS`].
    pub reasons: &'static [Reason],
    /// The policy that applies unless the configuration sets one.
    pub default_policy: Policy,
    /// A one-line description of what the gate checks.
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
    /// How a [`BatchEvaluation`] evaluates the gate for many nodes at moment `start`.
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
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $module:ident, $protection:ident;)*) => {
        /// All gates, in output order.
        pub const GATES: &[GateSpec] = &[$($module::GATE,)*];
    };
}
gate_table!(declare_gates);

/// The placeholder target for gates that run without a node. It is not a valid Node name.
pub(crate) const NO_NODE: &str = "no node";

/// Reasons that any gate can report.
pub const COMMON_REASONS: &[Reason] = &[
    Reason::Passed,
    Reason::NotInstalled,
    Reason::NotAsked,
    Reason::ObservationFailed,
    Reason::ObservationMalformed,
    Reason::ObservationStale,
];

/// The complete input of a gate. A gate has no access to the clock or the cluster.
#[derive(Debug, Clone, Copy)]
pub struct GateInput<'a> {
    /// The observed state of the cluster.
    pub facts: &'a Facts,
    /// The settings.
    pub settings: &'a Settings,
    /// The node to be maintained.
    pub target: &'a str,
    /// The kind of maintenance.
    pub scope: &'a Scope,
    /// How pods are handled: the scope's strategy, or a stronger one that the user chose.
    pub strategy: Strategy,
    /// The current moment of the run.
    pub moment: Moment,
    /// What triggered the evaluation.
    pub trigger: Trigger,
    /// The action that a preview has chosen. A run has its own, and without either the gates predict it.
    pub action: Option<Action>,
    /// The run, if there is one.
    pub run: Option<&'a RunContext>,
    /// The current time.
    pub now: Timestamp,
}

/// The state of the run that is visible to gates.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RunContext {
    /// The UID of the Maintenance.
    pub maintenance_uid: String,
    /// The leader's term.
    pub term: i64,
    /// The action that takes the node down. `None` if the Maintenance has an invalid action.
    pub action: Option<Action>,
    /// The number of nodes in its rolling reboot, if it is part of one.
    pub roll_size: Option<i64>,
    /// The gates that its user has overridden.
    pub overrides: Vec<GateId>,
    /// When it sent its first eviction, if it has.
    pub first_eviction_at: Option<Timestamp>,
    /// When the run was requested.
    pub requested_at: Option<Timestamp>,
    /// When the run started.
    pub started_at: Option<Timestamp>,
    /// The boot ID before the reboot.
    pub boot_id_before: Option<String>,
    /// IP addresses that the node had at the start.
    pub addresses_before: Vec<String>,
    /// The devices that the node offered at the start.
    pub devices_before: BTreeMap<String, i64>,
    /// Whether the node was already cordoned when a manual run started.
    pub was_unschedulable: bool,
    /// The [cutoff](crate::drain::cutoff) of the run's drain, once that has begun.
    pub drain_cutoff: Option<Timestamp>,
    /// Which pods [stay](crate::drain::StayInput::decisions), once the run has started.
    pub stays: Option<BTreeMap<String, bool>>,
    /// When the run was committed, once it is.
    pub committed_at: Option<Timestamp>,
    /// When the node came back, once it has.
    pub returned_at: Option<Timestamp>,
    /// Whether the node has come back with another version of the kubelet.
    pub has_new_kubelet: bool,
    /// Whether the leader's pod is on the target and no other replica can take over. `None` if this was not checked.
    /// The reconciler sets it, because no fact covers its own pod and the standbys.
    pub leader_on_target: Option<bool>,
    /// In a forecast: the expected start, for which kured's own window is evaluated.
    pub starts_at: Option<Timestamp>,
    /// Whether the request has a valid approval.
    pub is_approved: bool,
    /// The hard stop of the window in which an unattended run started. `None` for a manual run.
    pub hard_stop: Option<HardStop>,
    /// `namespace/name` of the DaemonSets that had a Ready pod on the target at the start.
    pub daemon_sets: Vec<String>,
    /// `namespace/name` of the target's static pods that were Ready at the start.
    pub static_pods: Vec<String>,
    /// The examinations of the target's host.
    pub host: Option<Box<HostStatus>>,
    /// The workloads that must recover.
    pub workloads: Vec<WorkloadStatus>,
    /// The findings that were failing or overridden at the start. Verify and settle only require that they are no
    /// worse.
    pub baseline: Vec<Finding>,
}

/// The deadline for an unattended run to take its node down. It is fixed when the run starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HardStop {
    /// The ID of the window occurrence in which the run started.
    pub occurrence: String,
    /// The deadline. `None` if the stored value is invalid, which counts as expired.
    pub at: Option<Timestamp>,
}

impl GateSpec {
    /// The gate's effective policy under these settings.
    pub fn policy(&self, settings: &Settings) -> Policy {
        settings.gates.get(&self.id).copied().unwrap_or(self.default_policy)
    }

    /// Whether the gate is evaluated at this moment. For `gitops` and `alerts`, the configuration must also list the
    /// moment.
    pub fn applies_at(&self, moment: Moment, settings: &Settings) -> bool {
        self.moments.contains(&moment) && (self.options.configured_moments)(settings).contains(&moment)
    }

    /// The sources that the gate needs at this moment.
    pub fn reads_at(&self, moment: Moment) -> impl Iterator<Item = SourceId> {
        let unneeded = (self.options.unused_at)(moment);
        self.reads.iter().copied().filter(move |source| !unneeded.contains(source))
    }

    /// Evaluates the gate and applies its policy. Returns `None` for policy `off`. Policy `warn` turns a block or an
    /// unknown into a warning.
    pub fn evaluate(&self, input: &GateInput<'_>) -> Option<Finding> {
        if self.policy(input.settings) == Policy::Off {
            return None;
        }
        Some(self.apply_policy(input.settings, (self.check)(input)))
    }

    fn apply_policy(&self, settings: &Settings, finding: Finding) -> Finding {
        if self.policy(settings) == Policy::Warn && finding.blocks() {
            return Finding { status: Status::Warn, ..finding };
        }
        finding
    }
}

/// Returns the definition of a gate.
///
/// A test ensures that every built-in [`GateId`] has one.
pub fn spec_of(id: GateId) -> Option<&'static GateSpec> {
    GATES.iter().find(|gate| gate.id == id)
}

/// Evaluates the built-in gates of the moment in table order (see [`GateSpec::evaluate`]), then the custom gates.
pub fn evaluate(input: &GateInput<'_>) -> Vec<Finding> {
    evaluate_except(input, &[])
}

/// Like [`evaluate`], but skips some built-in gates. The other gates still see them as enabled.
fn evaluate_except(input: &GateInput<'_>, skipped: &[GateId]) -> Vec<Finding> {
    let custom = input.settings.custom_at(input.moment).map(|gate| custom::evaluate_gate(gate, input));
    GATES
        .iter()
        .filter(|gate| gate.applies_at(input.moment, input.settings) && !skipped.contains(&gate.id))
        .filter_map(|gate| gate.evaluate(input))
        .chain(custom)
        .map(|finding| with_relayed_age(input, finding))
        .collect()
}

/// Adds the age of the leader's result, if the finding rests on one.
fn with_relayed_age(input: &GateInput<'_>, mut finding: Finding) -> Finding {
    let mut relayed = input.facts.relayed.iter();
    if let Some((_, at)) =
        relayed.find(|((gate, node), _)| *gate == finding.gate && ["", input.target].contains(&&**node))
    {
        let what = if matches!(finding.gate, GateId::Custom(_)) { "" } else { "alerts " };
        let age = crate::text::duration(input.now.duration_since(*at).as_secs().max(0));
        finding.message.extend([" (", what, "queried by the leader ", &age, " ago)"]);
    }
    finding
}

/// The sources that the enabled gates of a moment need.
pub fn sources_of(moment: Moment, settings: &Settings) -> BTreeSet<SourceId> {
    let mut sources: BTreeSet<SourceId> = GATES
        .iter()
        .filter(|gate| gate.applies_at(moment, settings) && gate.policy(settings) != Policy::Off)
        .flat_map(|gate| gate.reads_at(moment))
        .collect();
    if moment == Moment::Start && settings.drain.has_surge() {
        sources.extend(crate::drain::SURGE_READS);
    }
    if settings.custom_at(moment).next().is_some() {
        sources.extend(SourceId::custom_at(moment));
    }
    sources
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_gate_is_registered_and_every_reason_has_a_gate() {
        assert_eq!(GATES.iter().map(|gate| gate.id).collect::<Vec<_>>(), GateId::ALL.to_vec());
        let others = [crate::run::CANARY_REASONS, crate::setup::REASONS, crate::post_check::REASONS].concat();
        for reason in Reason::ALL.iter().filter(|reason| !others.contains(reason)) {
            let owners = GATES.iter().filter(|gate| gate.reasons.contains(reason)).count();
            let common = usize::from(COMMON_REASONS.contains(reason) || custom::REASONS.contains(reason));
            assert!(owners + common >= 1, "{reason} belongs to no gate");
        }
    }

    #[test]
    fn moment_sources_include_declared_sources() {
        let settings = Settings::default();
        // The configuration decides when the other gates run. Their own tests cover what they read.
        for gate in GATES.iter().filter(|gate| gate.policy(&settings) != Policy::Off) {
            for moment in gate.moments.iter().copied().filter(|moment| gate.applies_at(*moment, &settings)) {
                let needed = sources_of(moment, &settings);
                assert!(gate.reads_at(moment).all(|source| needed.contains(&source)), "{} at {moment}", gate.id);
            }
        }
    }
}

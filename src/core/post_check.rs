//! The post-check: evaluates whether the cluster is healthy after a power-on, power loss or upgrade. It changes
//! nothing.
//!
//! It evaluates the gates of moment `settle` without a target node, and also checks DaemonSets, other workloads, devices,
//! hosts, the pod network, held runs, cordons, clocks, unverified boots, outdated statuses, the effects of an unclean stop, and the shutdown.
//!
//! Three gates are skipped: `control` (a planned power-off starts with a halt), `kured` (`maint doctor` checks its
//! setup) and `workloads` (it needs data from a run).
//!
//! A node without a real-time clock boots with a wrong time. Gate `nodes-ready` and check `clocks` block while it stays
//! wrong, but the times that it wrote at the boot remain in the statuses.
//!
//! | What is judged | How |
//! |---|---|
//! | whether a status is from an earlier boot | by the digests; only without a record, by the time of the last verification |
//! | the wait after a shutdown | by the time that leaders have observed |
//! | what an unclean stop has done | by the containers that the restart terminated; everything since the last record counts until a post-check passes |
//! | whether a pod has outlasted a crash | by its times, unless they are in the future |
//! | a run's downtime | by the pods' times, unless they are before the pod's creation |
//! | whether a boot broke a workload that no record has | by its pods' times, which a wrong clock falsifies; if they do not tell, maint only warns |

mod boot;
mod broken;
mod checks;
mod containers;
mod cordons;
mod devices;
mod host_data;
mod hosts;
mod load_balancers;
mod onset;
mod pod_network;
mod pods;
mod record;
mod runs;
mod statuses;
#[cfg(test)]
mod tests;
mod unclean;
mod wait;

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Serialize;

use crate::api::{
    Evidence, Finding, GateId, Moment, POWER_OFF_SCOPE, Reason, SelfResolving, SourceId, Status, Strategy, Trigger,
    Verdict, WorkingPods,
};
use crate::config::custom::CustomGate;
use crate::config::{Scope, Settings};
use crate::facts::{Facts, FailureKind, Observation};
use crate::gates::{
    Check, GATES, GateInput, GateSpec, NO_NODE, Problem, custom, dns_replicas, replenishment_ends, spec_of,
};
use crate::text::command::Command;

pub(crate) use broken::broken_workloads;
pub(crate) use checks::SHOWN;
pub(crate) use containers::{PodStatuses, running as running_containers};
pub(crate) use host_data::pods_away_from_data;
pub(crate) use pods::with_bare_pods;
pub(crate) use statuses::unready_longhorn;
pub use unclean::Damage;
pub use wait::{Next, Wait};

/// The reasons that a post-check reports and no gate does.
pub const REASONS: &[Reason] = &[
    Reason::RunHeld,
    Reason::ClusterShutDown,
    Reason::UncleanStop,
    Reason::LoadBalancerWithoutAddress,
    Reason::PodNetworkNotTested,
];

/// The sources that `sample_workloads` reads.
pub const WORKLOAD_SOURCES: [SourceId; 4] =
    [SourceId::Nodes, SourceId::WorkloadPods, SourceId::ReplicaSets, SourceId::StatefulSets];

/// The input of a post-check.
#[derive(Debug, Clone, Copy)]
pub struct PostCheckInput<'a> {
    /// The observed facts.
    pub facts: &'a Facts,
    /// The settings.
    pub settings: &'a Settings,
    /// The nodes that must exist and are checked. Empty means all. Control-plane nodes are always checked.
    pub nodes: &'a [String],
    /// The facts come from a dump, so checks that need a live cluster are skipped.
    pub is_dump: bool,
    /// The current time.
    pub now: Timestamp,
}

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckEntry {
    /// The ID of the gate or additional check.
    pub id: String,
    /// The status.
    pub status: Status,
    /// The reason.
    pub reason: Reason,
    /// A sentence without a final period.
    pub message: String,
    /// The supporting evidence.
    pub evidence: Vec<Evidence>,
    /// The number of omitted evidence items.
    pub evidence_left_out: usize,
    /// When the condition started, if the API reports it.
    pub since: Option<Timestamp>,
    /// When an automatic wait ends, such as Longhorn's wait for a replica to return.
    pub until: Option<Timestamp>,
    /// The command that explains the reason. `None` for a pass.
    pub hint: Option<Command>,
    /// The problem in separate parts. `None` for a pass.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<crate::api::Explanation>,
    /// The problems that the message summarizes. They are not stored.
    #[serde(skip)]
    pub problems: Vec<Problem>,
}

impl CheckEntry {
    /// Whether the check could not be made, so that it has neither passed nor failed.
    pub fn is_skipped(&self) -> bool {
        self.reason == Reason::NotAsked && self.status < Status::Unknown
    }
}

/// `; not checked: pods, hosts`, or nothing if no check was skipped.
pub fn not_checked(lines: &[CheckEntry]) -> String {
    let skipped: Vec<&str> = lines.iter().filter(|line| line.is_skipped()).map(|line| line.id.as_str()).collect();
    if skipped.is_empty() { String::new() } else { format!("; not checked: {}", skipped.join(", ")) }
}

/// The result of a post-check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PostCheck {
    /// The overall verdict. A block takes precedence over an unknown.
    pub verdict: Verdict,
    /// The results, worst first. Likely causes precede their effects.
    pub lines: Vec<CheckEntry>,
    /// The sources that this input cannot provide. They do not affect the verdict.
    pub skipped: Vec<SourceId>,
    /// What an unclean stop has done. It belongs in the headline, whatever the verdict.
    pub damage: Damage,
}

impl PostCheck {
    /// The connection error, if the nodes could not be read because the API was unreachable.
    pub fn connection_error(facts: &Facts) -> Option<String> {
        match &facts.nodes {
            Observation::Failed { kind: kind @ (FailureKind::Transport | FailureKind::Timeout), detail, .. } => {
                Some(format!("{kind}: {detail}"))
            }
            _ => None,
        }
    }

    /// The warnings about workloads, devices, addresses and writes that a boot may have cost.
    pub fn possible_losses(&self) -> impl Iterator<Item = &CheckEntry> {
        self.lines.iter().filter(|line| {
            line.status == Status::Warn && [UNCLEAN_STOP, PODS, DEVICES, LOAD_BALANCERS].contains(&line.id.as_str())
        })
    }

    /// Which hosts were examined, or what a warning about them says.
    pub fn about_hosts(&self) -> Option<&str> {
        self.lines.iter().find(|line| line.id == HOSTS).map(|line| line.message.as_str())
    }

    /// From which nodes the pod network was tested.
    pub fn about_pod_network(&self) -> Option<&str> {
        self.lines.iter().find(|line| line.id == POD_NETWORK).map(|line| line.message.as_str())
    }

    /// The faults of disks and of the pod network that repeated tests have confirmed. No wait ends them.
    pub(crate) fn confirmed_faults(&self) -> Vec<(&CheckEntry, &Problem)> {
        // A node that is down or starting takes its DNS pod and its routes with it.
        let is_network_the_cause = self.lines.first().is_some_and(|first| first.id == POD_NETWORK);
        let lines =
            self.lines.iter().filter(|line| line.id == HOSTS || (line.id == POD_NETWORK && is_network_the_cause));

        let mut faults = Vec::new();
        for line in lines.filter(|line| line.status == Status::Block) {
            faults.extend(line.problems.iter().filter(|part| is_confirmed(part)).map(|part| (line, part)));
        }
        faults
    }

    /// Summarizes the blocking results, as in `2 block, 1 unknown: nodes-ready (NodeNotReady): ...`. `None` if there
    /// are none.
    pub fn summary(&self) -> Option<String> {
        let first = self.lines.iter().find(|line| matches!(line.status, Status::Block | Status::Unknown))?;
        let count = |status: Status| self.lines.iter().filter(|line| line.status == status).count();
        let counts: Vec<String> = [(count(Status::Block), "block"), (count(Status::Unknown), "unknown")]
            .into_iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, word)| format!("{count} {word}"))
            .collect();
        // A remedy would be premature while the check waits.
        let cause = first.explanation.as_ref().map_or(&first.message, |parts| &parts.cause);
        Some(format!("{}: {} ({}): {cause}", counts.join(", "), first.id, first.reason))
    }
}

/// Whether a test of a disk or of the pod network has found the problem, and it will not resolve by itself.
fn is_confirmed(part: &Problem) -> bool {
    let tested = [Reason::HostMountMissing, Reason::HostMountReadOnly, Reason::CanaryFailed];
    part.status == Status::Block && part.outlook.heals == SelfResolving::No && tested.contains(&part.reason)
}

/// An additional check that is not a gate.
struct ExtraCheck {
    id: &'static str,
    reads: &'static [SourceId],
    evaluate: for<'a> fn(&mut Check<'a>, &PostCheckInput<'a>, &'a GateInput<'a>) -> PassResult,
}

/// The message and evidence to report if the check passes.
struct PassResult {
    pass: String,
    evidence: Vec<Evidence>,
    /// The message says why the check was not made.
    is_skipped: bool,
}

impl PassResult {
    fn skipped(why: impl Into<String>) -> Self {
        Self { is_skipped: true, ..why.into().into() }
    }
}

impl From<String> for PassResult {
    fn from(pass: String) -> Self {
        Self { pass, evidence: Vec::new(), is_skipped: false }
    }
}

/// The ID of the check of the workloads.
pub(crate) const PODS: &str = "pods";
const HOSTS: &str = "hosts";
const POD_NETWORK: &str = "pod-network";
const LOAD_BALANCERS: &str = "load-balancers";
const DEVICES: &str = "devices";
const UNCLEAN_STOP: &str = "unclean-stop";
const SHUTDOWN: &str = "shutdown";

/// The additional checks, which follow the gates in the output.
const EXTRA_CHECKS: &[ExtraCheck] = &[
    // The cluster has nodes, including each one named by `--nodes`.
    ExtraCheck { id: "nodes", reads: &[SourceId::Nodes], evaluate: checks::nodes },
    // Every DaemonSet has all its pods Ready. For a failure, see `maint explain DaemonSetPodNotReady`.
    ExtraCheck {
        id: "daemon-sets",
        reads: &[SourceId::Nodes, SourceId::DaemonSets, SourceId::DaemonPods, SourceId::Leases],
        evaluate: checks::daemon_sets,
    },
    // The other workloads, and long-running pods without a controller, have their Ready pods. A
    // [large cluster](../guide/limits.md#what-maint-does-not-do) is not checked. For a failure, see
    // `maint explain WorkloadNotRecovered`.
    //
    // | A workload lacks Ready pods, and | Result |
    // |---|---|
    // | it had more Ready pods before the boot or the shutdown, according to the record | blocks |
    // | a pod worked until the boot, or the kubelet rejected it and its successor has failed since the boot | blocks |
    // | it was in a crash loop at the shutdown, or its pods were failing before the boot, were unscheduled a day before it, or failed long after it and over a day ago | passes, and is named |
    // | a boot broke it over a day ago, and another checked node has booted over an hour later | warns |
    // | a pod with over 100 earlier restarts failed near the boot, or only an earlier shutdown is known to have ended a pod | warns |
    // | maint cannot tell whether it already lacked them before the boot | warns |
    //
    // The check also blocks on a pod that a run or a shutdown has moved away from its host data; see
    // `maint explain PodAwayFromData`.
    ExtraCheck {
        id: PODS,
        reads: &[
            SourceId::Nodes,
            SourceId::WorkloadPods,
            SourceId::ReplicaSets,
            SourceId::StatefulSets,
            SourceId::WorkloadDeployments,
        ],
        evaluate: pods::pods,
    },
    // The nodes offer the extended resources and huge pages that they had before their last run, and that their pods
    // request. This check only warns; see `maint explain DeviceMissing`.
    ExtraCheck {
        id: DEVICES,
        reads: &[SourceId::Nodes, SourceId::Maintenances, SourceId::WorkloadPods],
        evaluate: devices::devices,
    },
    // Each Service of type `LoadBalancer` has an address. This check only warns; see
    // `maint explain LoadBalancerWithoutAddress`.
    ExtraCheck {
        id: LOAD_BALANCERS,
        reads: &[SourceId::Nodes, SourceId::LoadBalancers],
        evaluate: load_balancers::load_balancers,
    },
    // Each node that has booted since maint last verified it still has its earlier mounts and systemd units for
    // storage, according to the service's examinations. The check names the
    // hosts that were not examined, and follows the policy of gate `host`. For a failure, see
    // `maint explain HostMountMissing`.
    ExtraCheck {
        id: HOSTS,
        reads: &[SourceId::Nodes, SourceId::ConfigMaps, SourceId::WorkloadPods],
        evaluate: hosts::hosts,
    },
    // Pods reach DNS from each node that has booted, and from up to three others, according to the service's canaries.
    // The check names the nodes that it has left out. For a failure, see `maint explain CanaryFailed`.
    ExtraCheck {
        id: POD_NETWORK,
        reads: &[SourceId::Nodes, SourceId::ConfigMaps, SourceId::Maintenances, SourceId::DnsPods],
        evaluate: pod_network::pod_network,
    },
    // No run on a checked node is held, and no workload has failed on newer software since its run. For a failure, see `maint explain RunHeld`.
    ExtraCheck { id: "runs", reads: &[SourceId::Nodes, SourceId::Maintenances], evaluate: runs::runs },
    // No node is cordoned, unless it is on hold. Longhorn does not rebuild on a cordoned node. Run
    // `kubectl uncordon NODE`, or mark the cordon as intended with `maint hold NODE --reason TEXT`.
    ExtraCheck {
        id: "cordons",
        reads: &[SourceId::Nodes, SourceId::Maintenances, SourceId::DaemonSets],
        evaluate: cordons::cordons,
    },
    // The clocks of the nodes agree with maint's. For a failure, see `maint explain ClockSkew`.
    ExtraCheck { id: "clocks", reads: &[SourceId::Nodes, SourceId::Leases], evaluate: checks::clocks },
    // Lists the nodes that have booted since they were last verified. That does not fail the check.
    ExtraCheck { id: "boots", reads: &[SourceId::Nodes], evaluate: checks::boots },
    // Longhorn's managers and instance managers, and CloudNativePG's operator, are Ready in this boot. Until then the
    // result is unknown, because the statuses of volumes and databases can be from before the power-off.
    ExtraCheck {
        id: "statuses",
        reads: &[SourceId::Nodes, SourceId::WorkloadPods, SourceId::LonghornInstanceManagers, SourceId::CnpgClusters],
        evaluate: statuses::statuses,
    },
    // No volume faulted and no database changed its primary when nodes went down under running pods. This check only
    // warns; see `maint explain UncleanStop`.
    ExtraCheck {
        id: UNCLEAN_STOP,
        reads: &[
            SourceId::Nodes,
            SourceId::WorkloadPods,
            SourceId::LonghornVolumes,
            SourceId::CnpgClusters,
            SourceId::CnpgPods,
        ],
        evaluate: unclean::unclean_stop,
    },
    // Whether a [shutdown](../guide/power-off.md) still keeps the applications stopped. If so, the check fails; see
    // `maint explain ClusterShutDown`.
    ExtraCheck { id: SHUTDOWN, reads: &[SourceId::ConfigMaps], evaluate: checks::shutdown },
];

/// Failures of these checks are listed first, because each can cause all later ones. For example, no volume rebuilds on
/// a cordoned node, and no DNS pod starts without its network.
const CAUSES: &[&str] = &[
    SHUTDOWN,
    "nodes",
    "nodes-ready",
    "control-plane",
    HOSTS,
    "static-pods",
    "kubelet-reachability",
    "network-agent",
    POD_NETWORK,
    "replacements",
    "cordons",
    "longhorn-system",
];

/// Gates of moment `settle` that do not indicate cluster health.
const SKIPPED_GATES: &[GateId] = &[GateId::Control, GateId::Kured, GateId::Workloads];

fn gates() -> impl Iterator<Item = &'static GateSpec> {
    GATES.iter().filter(|gate| gate.moments.contains(&Moment::Settle) && !SKIPPED_GATES.contains(&gate.id))
}

/// The custom gates of moment `settle` that need no node.
fn custom_gates(settings: &Settings) -> impl Iterator<Item = &CustomGate> {
    settings.custom_at(Moment::Settle).filter(|gate| !gate.is_per_node())
}

/// The IDs of all checks, in table order.
pub fn ids() -> Vec<&'static str> {
    gates().map(|gate| gate.id.as_str()).chain(EXTRA_CHECKS.iter().map(|check| check.id)).collect()
}

/// The sources that a post-check reads.
pub fn sources(settings: &Settings) -> BTreeSet<SourceId> {
    let request = gates().filter(|gate| gate.policy(settings) != crate::api::Policy::Off);
    // The list of expected API servers also depends on the ConfigMaps.
    let of_gates = request.flat_map(|gate| gate.reads_at(Moment::Settle)).chain([SourceId::ConfigMaps]);
    // These show how many DNS replicas the cluster wants.
    let of_gates = of_gates.chain([SourceId::Deployments, SourceId::HorizontalPodAutoscalers]);
    let of_gates = of_gates.chain(custom_gates(settings).map(|_| SourceId::CustomAtSettle));
    of_gates.chain(EXTRA_CHECKS.iter().flat_map(|check| check.reads.iter().copied())).collect()
}

/// Runs all checks.
pub fn examine(request: &PostCheckInput<'_>) -> PostCheck {
    let settings = effective_settings(request);
    let scope = power_off();
    let input = gate_input(request, &settings, &scope);
    let mut lines: Vec<CheckEntry> = gates().filter_map(|gate| gate_result(gate, request, &input)).collect();
    warn_of_single_dns_replica(&mut lines, request);
    lines.extend(custom_gates(&settings).map(|gate| line(gate.id.as_str(), custom::evaluate_gate(gate, &input))));
    lines.extend(EXTRA_CHECKS.iter().map(|check| extra_check_result(check, request, &input)));
    // The stopped applications and databases would fail the other checks.
    if lines.iter().any(|line| line.reason == Reason::ClusterShutDown) {
        lines.retain(|line| CAUSES.contains(&line.id.as_str()));
    }

    let verdict = worst(&lines);
    // The sort is stable, so equal results stay in table order.
    lines.sort_by_key(|line| (std::cmp::Reverse(line.status), causal_order(line)));
    PostCheck { verdict, lines, skipped: skipped_sources(request), damage: Damage::assess(&input) }
}

/// The position of a failed check in [`CAUSES`]. All other results follow those.
fn causal_order(line: &CheckEntry) -> usize {
    CAUSES.iter().position(|id| *id == line.id && line.status >= Status::Unknown).unwrap_or(CAUSES.len())
}

/// The workloads at one time, for a later post-check.
pub(crate) struct Sample {
    pub working: WorkingPods,
    /// Those that have no working pod, and one in a crash loop.
    pub crashing: WorkingPods,
}

/// `None` if the workloads could not be read.
pub(crate) fn sample_workloads(facts: &Facts, settings: &Settings, now: Timestamp) -> Option<Sample> {
    let (request, scope) = (PostCheckInput { facts, settings, nodes: &[], is_dump: false, now }, power_off());
    let input = gate_input(&request, settings, &scope);
    pods::sample(&mut Check::new(GateId::Workloads, &input), &input)
}

/// Evaluates one gate at moment `settle`. Returns `None` if the gate is off.
pub(crate) fn evaluate_at_settle(request: &PostCheckInput<'_>, gate: GateId, target: &str) -> Option<Finding> {
    spec_of(gate)?.evaluate(&GateInput { target, ..gate_input(request, request.settings, &power_off()) })
}

fn power_off() -> Scope {
    Scope { name: POWER_OFF_SCOPE.to_owned(), strategy: Strategy::Drain, reboots: true }
}

fn gate_input<'a>(request: &PostCheckInput<'a>, settings: &'a Settings, scope: &'a Scope) -> GateInput<'a> {
    GateInput {
        facts: request.facts,
        settings,
        target: NO_NODE,
        scope,
        strategy: scope.strategy,
        moment: Moment::Settle,
        trigger: Trigger::Manual,
        action: None,
        run: None,
        now: request.now,
    }
}

/// The settings for this check. Workers that were not selected are added to the ignored nodes.
fn effective_settings(request: &PostCheckInput<'_>) -> Settings {
    let mut settings = request.settings.clone();
    // A run may tolerate unavailable workers, but a healthy cluster has none.
    settings.limits.max_unavailable = 1;
    settings.pools.clear();
    settings.limits.ignore_nodes.retain(|name| !request.nodes.contains(name));
    // Alerts that only block a start do not indicate cluster health.
    if !settings.alerts.moments.contains(&Moment::Settle) {
        settings.gates.insert(GateId::Alerts, crate::api::Policy::Off);
    }
    // A cluster that wants one DNS replica is healthy with one. Only a reboot needs the second.
    if dns_replicas::single_by_design(request.facts).is_some() {
        let dns = &mut settings.coredns;
        (dns.min_replicas, dns.min_nodes) = (dns.min_replicas.min(1), dns.min_nodes.min(1));
    }
    if !request.nodes.is_empty() {
        let names = request.facts.nodes.valid().map(|node| &node.metadata.name);
        let others = names.filter(|name| !request.nodes.contains(name)).cloned();
        settings.limits.ignore_nodes.extend(others.collect::<Vec<_>>());
    }
    settings
}

/// Turns the pass of a cluster with one DNS replica into a warning, if the settings require more for a reboot.
fn warn_of_single_dns_replica(lines: &mut [CheckEntry], request: &PostCheckInput<'_>) {
    let wanted = request.settings.coredns.min_replicas;
    let Some(dns) = dns_replicas::single_by_design(request.facts) else { return };
    if wanted <= 1 {
        return;
    }
    let id = GateId::CorednsReplicas.as_str();
    let Some(passed) = lines.iter_mut().find(|line| line.id == id && line.status == Status::Pass) else { return };

    let scope = power_off();
    let input = gate_input(request, request.settings, &scope);
    let mut check = Check::new(GateId::CorednsReplicas, &input);

    let object = dns.metadata.subject("Deployment");
    let message = format!("DNS works, but {object} has only one replica; maint reboots a node only with {wanted}");
    let evidence = Evidence::new(object, "spec.replicas", "1", format!(">= {wanted}"));
    let problem = Problem::warn(Reason::CoreDNSReplicasInsufficient, message, evidence);
    check.push(problem.lasting().needs("another replica, or `min_replicas = 1` and `min_nodes = 1` under [coredns]"));
    *passed = line(id, check.finish_early());
}

fn worst(lines: &[CheckEntry]) -> Verdict {
    let has = |status: Status| lines.iter().any(|line| line.status == status);
    match (has(Status::Block), has(Status::Unknown)) {
        (true, _) => Verdict::Blocked,
        (false, true) => Verdict::Unknown,
        (false, false) => Verdict::Clear,
    }
}

/// The sources that this input cannot provide.
fn skipped_sources(request: &PostCheckInput<'_>) -> Vec<SourceId> {
    let facts = request.facts;
    let live = [
        (SourceId::ApiServers, matches!(facts.api_servers, Observation::NotQueried)),
        (SourceId::Matrix, matches!(facts.matrix, Observation::NotQueried)),
    ];
    live.into_iter().filter(|(_, missing)| request.is_dump && *missing).map(|(source, _)| source).collect()
}

/// Evaluates one gate, or returns `None` if it is off. For a dump it uses moment `start`, where missing live data is
/// not an error.
fn gate_result(gate: &GateSpec, request: &PostCheckInput<'_>, input: &GateInput<'_>) -> Option<CheckEntry> {
    let needs_live_data = gate.reads.iter().any(|source| matches!(source, SourceId::ApiServers | SourceId::Matrix));
    let as_before_a_run = request.is_dump && needs_live_data && gate.moments.contains(&Moment::Start);
    let moment = if as_before_a_run { Moment::Start } else { Moment::Settle };
    let finding = gate.evaluate(&GateInput { moment, ..*input })?;
    let until = if gate.id == GateId::LonghornVolumes && finding.blocks() { replenishment_ends(input) } else { None };
    Some(CheckEntry { until, ..line(gate.id.as_str(), finding) })
}

fn extra_check_result(extra: &ExtraCheck, request: &PostCheckInput<'_>, input: &GateInput<'_>) -> CheckEntry {
    // The check needs a gate ID, but the result does not use it.
    let mut check = Check::new(GateId::NodesReady, input);
    let PassResult { pass, evidence, is_skipped } = (extra.evaluate)(&mut check, request, input);
    let finding = if is_skipped { check.not_applicable(Reason::NotAsked, pass) } else { check.finish(pass) };
    let mut found = line(extra.id, finding);
    if found.status == Status::Pass {
        found.evidence_left_out = evidence.len().saturating_sub(Finding::MAX_EVIDENCE);
        found.evidence = evidence.into_iter().take(Finding::MAX_EVIDENCE).collect();
    }
    found
}

fn line(id: &str, finding: Finding) -> CheckEntry {
    let hint = finding.hint();
    let explanation = hint.is_some().then(|| finding.explain());
    let Finding { status, reason, message, evidence, evidence_left_out, since, problems, .. } = finding;
    let id = id.to_owned();
    CheckEntry {
        id,
        status,
        reason,
        message,
        evidence,
        evidence_left_out,
        since,
        until: None,
        hint,
        explanation,
        problems,
    }
}

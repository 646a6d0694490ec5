//! The post-check: is the cluster whole after power-on, a power cut, an upgrade?
//!
//! It asks every gate of moment `settle`, about no node in particular, and what is no gate: the DaemonSets, cordons with
//! their owner, whether clocks agree, which boots nobody has proven yet. Pure; it changes nothing and repairs nothing.
//!
//! Three gates of that moment are left out: `control` (a halt is what a power-off begins with, and no fault), `kured`
//! (`maint doctor` checks its setup) and `workloads` (it compares with what a run recorded).

mod checks;
mod cordons;
#[cfg(test)]
mod tests;
mod wait;

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::api::{Evidence, Finding, GateId, Moment, Reason, SourceId, Status, Strategy, Trigger, Verdict};
use crate::config::custom::CustomGate;
use crate::config::{Scope, Settings};
use crate::facts::{Facts, FailureKind, Observation};
use crate::gates::{Draft, GATES, GateInput, GateSpec, NO_NODE, custom, replenishment_ends, spec_of};

pub(crate) use checks::some_of;
pub use wait::{Next, Wait};

/// What is asked.
#[derive(Debug, Clone, Copy)]
pub struct PostCheckInput<'a> {
    /// What is known.
    pub facts: &'a Facts,
    /// The settings.
    pub settings: &'a Settings,
    /// The nodes that must be there and are judged; all if there is none. Control-plane nodes are judged always.
    pub nodes: &'a [String],
    /// The facts are those of a dump: what only a live cluster can answer is not held against it.
    pub is_dump: bool,
    /// Now.
    pub now: Timestamp,
}

/// One thing that was looked at.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckEntry {
    /// Id of the gate, or of what is no gate.
    pub id: &'static str,
    /// How it is.
    pub status: Status,
    /// The one reason.
    pub reason: Reason,
    /// A sentence, without full stop.
    pub message: String,
    /// What it was seen on.
    pub evidence: Vec<Evidence>,
    /// How many pieces of evidence were left out.
    pub evidence_left_out: usize,
    /// Since when it is so, where the API tells.
    pub since: Option<Timestamp>,
    /// Until when it waits for something that comes by itself, such as Longhorn for a replica to come back.
    pub until: Option<Timestamp>,
}

/// The answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PostCheck {
    /// Blocks win over unknowns.
    pub verdict: Verdict,
    /// What was looked at, worst first; a fault before what may follow from it.
    pub lines: Vec<CheckEntry>,
    /// What this input could not answer: it does not count for the verdict.
    pub skipped: Vec<SourceId>,
}

impl PostCheck {
    /// The API did not answer this look, so that nothing was judged: nodes could not be read for want of a connection.
    #[must_use]
    pub fn connection_error(facts: &Facts) -> Option<String> {
        match &facts.nodes {
            Observation::Failed { kind: kind @ (FailureKind::Transport | FailureKind::Timeout), detail, .. } => {
                Some(format!("{kind}: {detail}"))
            }
            _ => None,
        }
    }

    /// What stops it, in a line: `2 block, 1 unknown: nodes-ready (NodeNotReady): ...`. None where nothing does.
    #[must_use]
    pub fn summary(&self) -> Option<String> {
        let first = self.lines.iter().find(|line| matches!(line.status, Status::Block | Status::Unknown))?;
        let count = |status: Status| self.lines.iter().filter(|line| line.status == status).count();
        let counts: Vec<String> = [(count(Status::Block), "block"), (count(Status::Unknown), "unknown")]
            .into_iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, word)| format!("{count} {word}"))
            .collect();
        Some(format!("{}: {} ({}): {}", counts.join(", "), first.id, first.reason, first.message))
    }
}

/// What is no gate: its id, what it reads, the question.
struct ExtraCheck {
    id: &'static str,
    reads: &'static [SourceId],
    evaluate: for<'a> fn(&mut Draft<'a>, &PostCheckInput<'a>, &'a GateInput<'a>) -> PassResult,
}

/// The sentence of what is fine, and evidence of it.
struct PassResult {
    pass: String,
    evidence: Vec<Evidence>,
}

impl From<String> for PassResult {
    fn from(pass: String) -> Self {
        Self { pass, evidence: Vec::new() }
    }
}

/// What is no gate, in the order of the output after the gates.
const EXTRA_CHECKS: &[ExtraCheck] = &[
    ExtraCheck { id: "nodes", reads: &[SourceId::Nodes], evaluate: checks::nodes },
    ExtraCheck { id: "daemon-sets", reads: &[SourceId::DaemonSets, SourceId::Leases], evaluate: checks::daemon_sets },
    ExtraCheck { id: "cordons", reads: &[SourceId::Nodes, SourceId::Maintenances], evaluate: cordons::cordons },
    ExtraCheck { id: "clocks", reads: &[SourceId::Nodes, SourceId::Leases], evaluate: checks::clocks },
    ExtraCheck { id: "boots", reads: &[SourceId::Nodes], evaluate: checks::boots },
];

/// Of faults these come first, since each can be the cause of those after it and of all others: no volume heals on a node
/// that is cordoned, no DNS pod starts without its network.
const CAUSES: &[&str] = &[
    "nodes",
    "nodes-ready",
    "control-plane",
    "static-pods",
    "kubelet-reachability",
    "network-agent",
    "cordons",
    "longhorn-system",
];

/// Gates of moment `settle` that say nothing of whether the cluster is whole.
const SKIPPED_GATES: &[GateId] = &[GateId::Control, GateId::Kured, GateId::Workloads];

fn gates() -> impl Iterator<Item = &'static GateSpec> {
    GATES.iter().filter(|gate| gate.moments.contains(&Moment::Settle) && !SKIPPED_GATES.contains(&gate.id))
}

/// The custom gates of that moment that can be asked without a node.
fn custom_gates(settings: &Settings) -> impl Iterator<Item = &CustomGate> {
    settings.custom_at(Moment::Settle).filter(|gate| !gate.is_per_node())
}

/// Ids of everything that is looked at, in the order of the table.
#[must_use]
pub fn ids() -> Vec<&'static str> {
    gates().map(|gate| gate.id.as_str()).chain(EXTRA_CHECKS.iter().map(|check| check.id)).collect()
}

/// What must be read.
#[must_use]
pub fn sources(settings: &Settings) -> BTreeSet<SourceId> {
    let request = gates().filter(|gate| gate.policy(settings) != crate::api::Policy::Off);
    // Which API servers there should be is read from the ConfigMaps too.
    let of_gates = request.flat_map(|gate| gate.reads_at(Moment::Settle)).chain([SourceId::ConfigMaps]);
    let of_gates = of_gates.chain(custom_gates(settings).map(|_| SourceId::CustomAtSettle));
    of_gates.chain(EXTRA_CHECKS.iter().flat_map(|check| check.reads.iter().copied())).collect()
}

/// Looks at everything.
#[must_use]
pub fn examine(request: &PostCheckInput<'_>) -> PostCheck {
    let settings = effective_settings(request);
    let scope = power_off();
    let input = gate_input(request, &settings, &scope);
    let mut lines: Vec<CheckEntry> = gates().filter_map(|gate| gate_result(gate, request, &input)).collect();
    lines.extend(custom_gates(&settings).map(|gate| line(gate.id.as_str(), custom::evaluate_gate(gate, &input))));
    lines.extend(EXTRA_CHECKS.iter().map(|check| extra_check_result(check, request, &input)));
    let verdict = worst(&lines);
    // A stable sort: among equals the order of the table.
    let depth = |line: &CheckEntry| CAUSES.iter().position(|id| *id == line.id && line.status >= Status::Unknown);
    lines.sort_by_key(|line| (std::cmp::Reverse(line.status), depth(line).unwrap_or(CAUSES.len())));
    PostCheck { verdict, lines, skipped: skipped_sources(request) }
}

/// What one gate says at the post-check's moment; none where it is switched off.
pub(crate) fn evaluate_at_settle(request: &PostCheckInput<'_>, gate: GateId, target: &str) -> Option<Finding> {
    spec_of(gate)?.evaluate(&GateInput { target, ..gate_input(request, request.settings, &power_off()) })
}

fn power_off() -> Scope {
    Scope { name: "power-off".to_owned(), strategy: Strategy::Drain, reboots: true }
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
        run: None,
        now: request.now,
    }
}

/// The settings, with the workers that nobody asked for left out like those that are always left out.
fn effective_settings(request: &PostCheckInput<'_>) -> Settings {
    let mut settings = request.settings.clone();
    // That a run may start beside some broken workers does not make them whole.
    settings.limits.max_unavailable = 1;
    settings.limits.ignore_nodes.retain(|name| !request.nodes.contains(name));
    // Alerts that are to stop a start say nothing of whether the cluster is whole.
    if !settings.alerts.moments.contains(&Moment::Settle) {
        settings.gates.insert(GateId::Alerts, crate::api::Policy::Off);
    }
    if !request.nodes.is_empty() {
        let names = request.facts.nodes.good().map(|node| &node.metadata.name);
        let others = names.filter(|name| !request.nodes.contains(name)).cloned();
        settings.limits.ignore_nodes.extend(others.collect::<Vec<_>>());
    }
    settings
}

fn worst(lines: &[CheckEntry]) -> Verdict {
    let has = |status: Status| lines.iter().any(|line| line.status == status);
    match (has(Status::Block), has(Status::Unknown)) {
        (true, _) => Verdict::Blocked,
        (false, true) => Verdict::Unknown,
        (false, false) => Verdict::Clear,
    }
}

/// What this input could not answer.
fn skipped_sources(request: &PostCheckInput<'_>) -> Vec<SourceId> {
    let facts = request.facts;
    let live = [
        (SourceId::ApiServers, matches!(facts.api_servers, Observation::NotAsked)),
        (SourceId::Matrix, matches!(facts.matrix, Observation::NotAsked)),
    ];
    live.into_iter().filter(|(_, missing)| request.is_dump && *missing).map(|(source, _)| source).collect()
}

/// The answer of one gate; none where the configuration switched it off. A dump is asked as before any run, where what
/// only a live cluster can answer is nobody's fault.
fn gate_result(gate: &GateSpec, request: &PostCheckInput<'_>, input: &GateInput<'_>) -> Option<CheckEntry> {
    let live_only = |source: &SourceId| matches!(source, SourceId::ApiServers | SourceId::Matrix);
    let as_before_a_run = request.is_dump && gate.reads.iter().any(live_only) && gate.moments.contains(&Moment::Start);
    let moment = if as_before_a_run { Moment::Start } else { Moment::Settle };
    let finding = gate.evaluate(&GateInput { moment, ..*input })?;
    let until = (gate.id == GateId::LonghornVolumes && finding.blocks()).then(|| replenishment_ends(input)).flatten();
    Some(CheckEntry { until, ..line(gate.id.as_str(), finding) })
}

fn extra_check_result(check: &ExtraCheck, request: &PostCheckInput<'_>, input: &GateInput<'_>) -> CheckEntry {
    // The gate only names the draft: what is no gate has no id of its own there.
    let mut draft = Draft::new(GateId::NodesReady, input);
    let PassResult { pass, evidence } = (check.evaluate)(&mut draft, request, input);
    let mut found = line(check.id, draft.finish(pass));
    if found.status == Status::Pass {
        found.evidence_left_out = evidence.len().saturating_sub(Finding::MAX_EVIDENCE);
        found.evidence = evidence.into_iter().take(Finding::MAX_EVIDENCE).collect();
    }
    found
}

fn line(id: &'static str, finding: Finding) -> CheckEntry {
    // Without `..`, so that a new field cannot be forgotten.
    let Finding { gate: _, status, reason, message, evidence, evidence_left_out, observed_at: _, since, outlook: _ } =
        finding;
    CheckEntry { id, status, reason, message, evidence, evidence_left_out, since, until: None }
}

//! Previews a maintenance without changing anything: what would happen to a node, when, and what blocks it now.
//!
//! The preview reuses the logic of a real run: the start gates, [`DrainPlan`], the windows and the request order. It
//! evaluates the gates exactly as `maint check` does, so both subcommands agree.

mod all;
mod clock;
mod forecast;
mod need;
mod night;
pub mod obstacles;
mod order;
mod period;
mod readiness;
mod start;
mod steps;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Serialize;

use crate::api::v1alpha1::MaintenanceSpec;
use crate::api::{Finding, GateId, Moment, Phase, SourceId, Status, Strategy, Trigger, UnknownName, Verdict};
use crate::config::{Scope, Settings};
use crate::drain::{self, DrainPlan, DrainView, ExpectedDowntime};
use crate::facts::{Facts, Item, Listed, MaintenanceSummary, Observation, Source};
use crate::gates::{self, BatchEvaluation, GateInput, evaluate, sources_of};
use crate::scheduling::queue::Queue;
use crate::scheduling::requests::{ActionChoice, HeldBack, NextRun, choose_action, held_back};
use crate::state::{FindingTimes, fill_since_from_request};

pub use all::Options;
use all::nodes;
pub use clock::TIME_DEPENDENT_GATES;
pub use forecast::{
    Blocker, Expectation, Forecast, NEED_SOURCES, NodeForecast, assume_request, forecast, forecast_with, needs_gates,
};
pub use need::{Need, Requester};
pub(crate) use night::ESTIMATE_RUNS;
pub use night::{Basis, Estimate, LeftOut, LeftOutCause, Night, NightRun, NightWindow};
pub use order::{Candidate, Candidates, InFlight, candidates};
pub use period::{PERIOD_SOURCES, period_of_node, period_of_pool, period_of_run};
pub use readiness::{Readiness, SetupFault, pod_of};
pub use start::{Begin, StartTime};
pub use steps::Step;

/// The input of a preview.
#[derive(Debug, Clone, Copy)]
pub struct Input<'a> {
    /// The observed facts.
    pub facts: &'a Facts,
    /// The settings.
    pub settings: &'a Settings,
    /// The node that runs the leader's pod, if known.
    pub leader: Option<&'a str>,
    /// The scope. Defaults to that of a pending Maintenance, then to [`Scope::DEFAULT`].
    pub scope: Option<&'a str>,
    /// Preview a manual run. Otherwise the trigger is that of a pending Maintenance, or unattended.
    pub manual: bool,
    /// The current time, from which the age of facts is measured.
    pub now: Timestamp,
    /// Another time at which to evaluate windows, the halt and holds.
    pub at: Option<Timestamp>,
}

impl<'a> Input<'a> {
    fn queue(&self) -> Queue<'a> {
        Queue::new(self.facts, self.settings, self.leader, self.now)
    }
}

/// What a preview needs to read.
pub fn sources(settings: &Settings) -> BTreeSet<SourceId> {
    let mut sources = sources_of(Moment::Start, settings);
    sources.extend([
        SourceId::Nodes,
        SourceId::Maintenances,
        SourceId::TargetPods,
        SourceId::OwnPods,
        SourceId::PodDisruptionBudgets,
        SourceId::DaemonSets,
        SourceId::StatefulSets,
        SourceId::ReplicaSets,
    ]);
    sources.extend(drain::DATABASE_READS);
    if settings.drain.steer {
        sources.extend(crate::scheduling::steering::ORDER_SOURCES);
    }
    sources
}

/// The same for a preview whose warnings a user reads.
pub fn sources_with_metrics(settings: &Settings) -> BTreeSet<SourceId> {
    sources(settings).into_iter().chain(drain::MEMORY_READS).collect()
}

/// The preview for one node.
#[derive(Debug, Clone, PartialEq)]
pub struct Preview {
    /// The node.
    pub node: String,
    /// The worst verdict of the gates, the drain, the readiness and any run in flight on the node.
    pub verdict: Verdict,
    /// The scope of the maintenance.
    pub scope: Scope,
    /// How the node's pods are handled.
    pub strategy: Strategy,
    /// Why this strategy applies.
    pub strategy_reason: String,
    /// The action that would be used.
    pub acts: ActionChoice,
    /// Whether the run has an action and its images.
    pub readiness: Readiness,
    /// Whether the run is manual or unattended.
    pub trigger: Trigger,
    /// The name of the pending Maintenance, if any.
    pub request: Option<String>,
    /// The backoff that delays an unattended run, if any.
    pub held_back: Option<HeldBack>,
    /// The run that is already in flight on the node, if any.
    pub in_flight: Option<InFlight>,
    /// The findings of all gates.
    pub findings: Vec<Finding>,
    /// The drain, or `None` with strategy cordon-only.
    pub drain: Option<Drain>,
    /// The workloads that will have no Ready pod, or `None` if the node's pods are unknown.
    pub downtime: Option<Vec<ExpectedDowntime>>,
    /// Drain warnings that are unavailable because a source could not be read. No gate needs these sources.
    pub unread: Vec<String>,
    /// When the run would start.
    pub begins: StartTime,
    /// The steps of the run, in order.
    pub steps: Vec<Step>,
}

/// The drain, or why it is not known.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", untagged)]
pub enum Drain {
    /// The planned evictions.
    Planned(Box<DrainPlan>),
    /// The node's pods are unreadable or malformed.
    Unknown {
        /// The cause.
        unknown: String,
    },
}

impl Drain {
    /// The verdict of the drain alone.
    pub fn verdict(&self) -> Verdict {
        match self {
            Self::Planned(plan) if !plan.never.is_empty() => Verdict::Blocked,
            Self::Planned(plan) if plan.unknown.is_empty() => Verdict::Clear,
            Self::Planned(_) | Self::Unknown { .. } => Verdict::Unknown,
        }
    }
}

/// Builds the preview for one node.
/// Fails if the given scope, or that of the node's pending Maintenance, is not configured.
pub fn node(input: &Input<'_>, name: &str) -> Result<Preview, UnknownName> {
    let held_back = held_back(input.facts, input.settings, input.now).remove(name);
    Ok(build(input, name, intended(input, name, &active_maintenances(input, name))?, held_back))
}

/// The run that a node would get, given its active Maintenances.
fn intended(
    input: &Input<'_>,
    name: &str,
    maintenances: &[&MaintenanceSummary],
) -> Result<Intended<'static>, UnknownName> {
    // A node should have only one active Maintenance. If it has two, the one in flight takes precedence.
    let waiting = maintenances.iter().find(|maintenance| maintenance.phase == Phase::Pending).copied();
    let named = input.scope.or(waiting.map(|maintenance| maintenance.scope.as_str())).filter(|scope| !scope.is_empty());
    let scope = Scope::find(input.settings, named.unwrap_or(Scope::DEFAULT))?;
    // A Maintenance with another scope is a different request.
    let request = waiting.filter(|maintenance| maintenance.scope == scope.name);
    let (strategy, strategy_reason) =
        strategy_of(&scope, request.is_some_and(|maintenance| maintenance.strategy == Some(Strategy::Drain.into())));
    let trigger = match request {
        Some(maintenance) if maintenance.trigger == Trigger::Manual => Trigger::Manual,
        _ if input.manual => Trigger::Manual,
        _ => Trigger::Unattended,
    };
    let unfinished = maintenances.iter().find(|maintenance| maintenance.scope == scope.name).copied();
    let acts = choose_action(
        NextRun { node: name, scope: &scope, trigger, request: unfinished },
        input.facts,
        input.settings,
        input.now,
    );
    let request = request.map(|maintenance| maintenance.metadata.name.clone());
    Ok(Intended { scope, strategy, strategy_reason, acts, trigger, request, overrides: Vec::new(), roll_size: None })
}

/// Builds the preview of a run that has not been requested yet. It would replace any pending request, and no backoff
/// delays it.
pub fn request(input: &Input<'_>, spec: &MaintenanceSpec, scope: &Scope, acts: ActionChoice) -> Preview {
    let (strategy, strategy_reason) = strategy_of(scope, spec.strategy == Some(Strategy::Drain.into()));
    let overrides = spec.overrides.iter().map(|entry| entry.gate.as_str()).collect();
    let (scope, trigger) = (scope.clone(), spec.trigger.get().unwrap_or(Trigger::Manual));
    let roll_size = spec.roll.as_ref().map(|roll| roll.size);
    build(
        input,
        &spec.node_name,
        Intended { scope, strategy, strategy_reason, acts, trigger, request: None, overrides, roll_size },
        None,
    )
}

impl Preview {
    /// The pods whose surge failed in the node's last run.
    fn failed_surges(&self) -> Vec<String> {
        let Some(Drain::Planned(plan)) = &self.drain else { return Vec::new() };
        let failed = plan.warnings.iter().filter(|warning| warning.kind == drain::WarningKind::SurgeFailed);
        failed.map(|warning| warning.object.clone()).collect()
    }
}

/// The run that a preview is about.
struct Intended<'a> {
    scope: Scope,
    strategy: Strategy,
    strategy_reason: String,
    acts: ActionChoice,
    trigger: Trigger,
    request: Option<String>,
    /// The overridden gates.
    overrides: Vec<&'a str>,
    /// The number of nodes in its rolling reboot, if it is part of one.
    roll_size: Option<i64>,
}

fn build(input: &Input<'_>, name: &str, intended: Intended<'_>, held_back: Option<HeldBack>) -> Preview {
    let Input { facts, settings, now, .. } = *input;
    let (scope, trigger) = (&intended.scope, intended.trigger);
    let query =
        GateInput { action: intended.acts.action, ..gate_input(input, name, scope, intended.strategy, trigger) };
    let mut findings = evaluate(&query);
    // The time-dependent gates are evaluated at the requested time, and all others now.
    if let Some(at) = input.at {
        let batch = BatchEvaluation { settings, scope, moment: Moment::Start, trigger, now };
        clock::replace(&mut findings, &clock::findings_at(&batch, facts, &[name.to_owned()], at), 0);
    }

    // Unlike a run of one node, a rolling reboot waits for the paths to its node.
    if intended.roll_size.is_some() {
        let run = gates::RunContext { roll_size: intended.roll_size, ..gates::RunContext::default() };
        let in_roll = GateInput { run: Some(&run), ..query };
        let paths = gates::spec_of(GateId::KubeletReachability).and_then(|gate| gate.evaluate(&in_roll));
        clock::replace(&mut findings, &[Vec::from_iter(paths)], 0);
    }

    if let Some(request) = &intended.request {
        gates::pulls::add_recorded(&query, request, &mut findings);
    }

    let active = active_maintenances(input, name);
    finish(input, name, intended, findings, &active, &FindingTimes::from_facts(facts, settings), held_back)
}

fn gate_input<'a>(
    input: &Input<'a>,
    target: &'a str,
    scope: &'a Scope,
    strategy: Strategy,
    trigger: Trigger,
) -> GateInput<'a> {
    let Input { facts, settings, now, .. } = *input;
    GateInput { facts, settings, target, scope, strategy, moment: Moment::Start, trigger, action: None, run: None, now }
}

/// Builds the preview from the findings of the gates and the node's active Maintenances.
fn finish(
    input: &Input<'_>,
    name: &str,
    intended: Intended<'_>,
    mut findings: Vec<Finding>,
    active: &[&MaintenanceSummary],
    since: &FindingTimes,
    held_back: Option<HeldBack>,
) -> Preview {
    let Intended { scope, strategy, strategy_reason, acts, trigger, request, overrides, .. } = intended;
    let held_back = if trigger == Trigger::Unattended { held_back } else { None };
    let is_approved = active.iter().any(|maintenance| maintenance.approved);
    let in_flight = active.iter().copied().find(|maintenance| maintenance.in_flight()).map(InFlight::from_run);
    let query = GateInput { action: acts.action, ..gate_input(input, name, &scope, strategy, trigger) };
    since.fill(&mut findings);
    for request in active {
        fill_since_from_request(request, &mut findings);
    }
    for finding in findings.iter_mut().filter(|finding| finding.blocks()) {
        if overrides.contains(&finding.gate.as_str()) && finding.gate.can_override(finding.reason) {
            finding.status = Status::Warn;
        }
    }
    let (view, evicts) = (DrainView::build(input.facts, &gates::drain_input(&query)), strategy == Strategy::Drain);
    let downtime = view.as_ref().ok().map(|view| drain::expected_downtime(view, evicts, scope.reboots));
    let drain = match view {
        _ if !evicts => None,
        Ok(view) => {
            Some(Drain::Planned(Box::new(DrainPlan::from_view(&view, input.settings.run.drain_timeout_seconds))))
        }
        Err(unknown) => Some(Drain::Unknown { unknown }),
    };
    let readiness = Readiness::assess(input, name, &acts, trigger, active);
    let stopped = if in_flight.is_some() || readiness.blocks { Verdict::Blocked } else { Verdict::Clear };
    let drains = drain.as_ref().map_or(Verdict::Clear, Drain::verdict);
    let steps = steps::steps(input.settings, &query, acts.action, drain.as_ref());

    let own = active.iter().find(|maintenance| request.as_ref() == Some(&maintenance.metadata.name));
    let follows = own.and_then(|own| Need::of_pending(input, own)?.follows);
    let begins = start::start_time(input, name, trigger, is_approved, &findings, held_back.as_ref());

    Preview {
        node: name.to_owned(),
        verdict: Verdict::from_findings(&findings).max(drains).max(stopped),
        unread: if drain.is_some() { unread(input.facts) } else { Vec::new() },
        begins: begins.following(follows.as_deref()),
        held_back,
        strategy,
        strategy_reason,
        acts,
        readiness,
        trigger,
        request,
        in_flight,
        findings,
        drain,
        downtime,
        steps,
        scope,
    }
}

/// The node's active Maintenances. The gates report unreadable ones as unknown.
fn active_maintenances<'a>(input: &Input<'a>, node: &str) -> Vec<&'a MaintenanceSummary> {
    input
        .facts
        .maintenances
        .valid()
        .filter(|maintenance| maintenance.node_name == node && is_active(maintenance))
        .collect()
}

fn is_active(maintenance: &MaintenanceSummary) -> bool {
    maintenance.in_flight() || maintenance.phase == Phase::Pending
}

fn strategy_of(scope: &Scope, wants_drain: bool) -> (Strategy, String) {
    // The operator may upgrade the scope's strategy to a drain, but never downgrade it.
    if wants_drain && scope.strategy != Strategy::Drain {
        return (Strategy::Drain, "the request asks for a drain".to_owned());
    }
    (scope.strategy, scope.strategy_reason().to_owned())
}

/// Lists the unreadable sources that only the drain warnings need.
fn unread(facts: &Facts) -> Vec<String> {
    let mut unread = Vec::new();
    for (kind, failure) in
        [("ReplicaSets", failed(&facts.replica_sets)), ("StatefulSets", failed(&facts.stateful_sets))]
    {
        if let Some(why) = failure {
            unread.push(format!("which {kind} have all their replicas on this node: {why}"));
        }
    }
    unread
}

fn failed<T>(listed: &Listed<T>) -> Option<&str> {
    match listed {
        Observation::Known { .. } => None,
        Observation::Failed { detail, .. } => Some(detail),
        Observation::Absent { .. } => Some("the API does not serve this resource"),
        Observation::NotQueried => Some("not requested"),
    }
}

/// The Maintenances, or why they are unknown. Without the CRD, the list is empty.
fn maintenances(listed: &Listed<MaintenanceSummary>, now: Timestamp) -> Result<&[Item<MaintenanceSummary>], String> {
    match listed {
        Observation::Known { value, at } => {
            let age = now.duration_since(*at).as_secs();
            if age <= MaintenanceSummary::SPEC.max_age_seconds {
                Ok(value)
            } else {
                Err(format!("the list of Maintenances is stale (read {} ago)", crate::text::duration(age)))
            }
        }
        Observation::Absent { .. } => Ok(&[]),
        Observation::Failed { detail, .. } => Err(format!("cannot read the Maintenances: {detail}")),
        Observation::NotQueried => Err("the Maintenances were not read".to_owned()),
    }
}

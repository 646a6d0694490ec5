//! Runs that are held or have failed, and requests that wait too long.
//!
//! A failed run counts until its node has rebooted or a later run on it has started. After a day it counts only while
//! the node still waits for maintenance. Once the node may try again, one that has left nothing behind is only a warning.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::nodes::is_on_hold;
use super::{DAY, HealthEntry, HealthInput, Level, MAX_NAMES, ProblemKind};
use crate::api::v1alpha1::{FindingStatus, Maintenance, MaintenanceStatus, SkippedCheck};
use crate::api::{Explanation, NextStep, Outcome, Phase, Time, Trigger, accept_command};
use crate::config::{Mode, WhenHealed};
use crate::failures::{Failure, Failures};
use crate::scheduling::backlog::FirstRequests;
use crate::scheduling::fleet;
use crate::text::command::Command;
use crate::text::{about, count, list, quoted};
use crate::{code, command};

pub(super) fn problems(input: &HealthInput<'_>, failures: &Failures) -> Vec<HealthEntry> {
    let mut by_node: BTreeMap<&str, Vec<&Maintenance>> = BTreeMap::new();
    for maintenance in input.maintenances {
        by_node.entry(&maintenance.spec.node_name).or_default().push(maintenance);
    }
    let mut problems: Vec<HealthEntry> =
        input.maintenances.iter().filter_map(|run| unfinished(input, run, failures)).collect();
    problems.extend(by_node.values().filter_map(|maintenances| failed(input, maintenances)));
    problems.extend(overdue(input));
    problems
}

/// When the current phase started.
pub(super) fn entered(maintenance: &Maintenance) -> Option<Timestamp> {
    maintenance.status.as_ref()?.step_started_at.as_ref().and_then(Time::instant)
}

fn show(maintenance: &Maintenance) -> NextStep {
    NextStep::required("For details", command!("maint show {}", quoted(maintenance.name())))
}

fn of_run(kind: ProblemKind, level: Level, summary: String, maintenance: &Maintenance) -> HealthEntry {
    explained_run(kind, level, summary, maintenance, maintenance.explain())
}

fn explained_run(
    kind: ProblemKind,
    level: Level,
    summary: String,
    maintenance: &Maintenance,
    mut explanation: Option<Explanation>,
) -> HealthEntry {
    let mut steps = maintenance.next_steps();
    // Each workload that a failed run has left down is a problem of its own, which offers to accept it.
    if kind == ProblemKind::RunFailed
        && steps.first().is_some_and(|step| step.command == accept_command(maintenance.name()))
    {
        steps.remove(0);
        if let Some(explanation) = &mut explanation {
            explanation.remedy = steps.first().map_or_default(NextStep::as_remedy);
        }
    }
    let next = steps.into_iter().next().unwrap_or_else(|| show(maintenance));
    // The next step says to check the node's power.
    let is_away = maintenance.status.as_ref().is_some_and(|status| status.outcome == Outcome::NodeNotBack);
    let shown =
        explanation.clone().map(|all| Explanation { remedy: if is_away { String::new() } else { all.remedy }, ..all });
    let run = match (&maintenance.status, &explanation) {
        (None, _) => String::new(),
        (Some(status), Some(_)) => {
            format!("Details: {}{}", code!("maint show {}", quoted(maintenance.name())), outcome_suffix(status))
        }
        (Some(status), None) => {
            let colon = if status.message.is_empty() { "" } else { ": " };
            format!("run {}{}{colon}{}", maintenance.name(), outcome_suffix(status), status.message)
        }
    };
    let problem = HealthEntry::new(kind, level, summary, next).explained(shown).detail(run).since(entered(maintenance));
    HealthEntry { explanation, ..problem }
}

fn outcome_suffix(status: &MaintenanceStatus) -> String {
    if status.outcome.is_empty() { String::new() } else { format!(" ({})", status.outcome) }
}

/// `HELD n1: it did not come back`
fn summary(label: &str, maintenance: &Maintenance) -> String {
    let node = &maintenance.spec.node_name;
    let headline = maintenance.explain().and_then(|explanation| about(node, &explanation.headline));
    format!("{label} {node}: {}", headline.as_deref().unwrap_or("it needs you"))
}

fn unfinished(input: &HealthInput<'_>, maintenance: &Maintenance, failures: &Failures) -> Option<HealthEntry> {
    let node = &maintenance.spec.node_name;
    match maintenance.phase() {
        Phase::Held => Some(held(input, maintenance, failures)),
        Phase::Returning if maintenance.next_steps().iter().any(|step| step.required) => {
            Some(of_run(ProblemKind::WaitsForUser, Level::Warning, format!("WAITING for you on {node}"), maintenance))
        }
        _ => held_cause_returned(maintenance),
    }
}

/// A workload that holds the run is a problem of its own, with the cause and the remedy. That leaves only the effect.
fn held(input: &HealthInput<'_>, maintenance: &Maintenance, failures: &Failures) -> HealthEntry {
    let whole = of_run(ProblemKind::RunHeld, Level::Attention, summary("HELD", maintenance), maintenance);
    let is_for_workloads = maintenance.status.as_ref().is_some_and(|status| status.is_stopped_by_workloads(&[]));
    let awaited = failures.open().filter(|failure| failure.holds_run() && failure.is_of_run(maintenance.name()));
    let awaited = list(awaited.map(Failure::name), MAX_NAMES);
    if !is_for_workloads || awaited.is_empty() {
        return whole;
    }

    let afterward = if input.settings.run.when_healed == WhenHealed::Finish {
        "After the recovery, the run continues by itself.".to_owned()
    } else {
        format!("After the recovery, run {}.", code!("maint resume {}", quoted(maintenance.name())))
    };
    let effect = whole.explanation.iter().map(|explanation| format!("{}.", explanation.effect));
    HealthEntry {
        summary: format!("HELD {}: its run waits for {awaited}", maintenance.spec.node_name),
        details: effect.chain([afterward]).collect(),
        next: show(maintenance),
        ..whole
    }
}

/// A run that has left its hold, and that the same cause blocks again.
fn held_cause_returned(maintenance: &Maintenance) -> Option<HealthEntry> {
    if !maintenance.has_left_hold() {
        return None;
    }

    let hold = maintenance.status.as_ref()?.last_hold()?;
    let finding = blockers(maintenance).find(|finding| finding.reason.as_str() == hold.reason)?;
    let summary = format!("STILL FAILING {}: {}", maintenance.spec.node_name, finding.reason);
    let next = NextStep::required("Fix the cause; see", Command::explain(&finding.reason));
    Some(HealthEntry::new(ProblemKind::RunHeld, Level::Attention, summary, next).detail(&finding.message))
}

/// The failure of a node's latest run, while it counts.
fn failed(input: &HealthInput<'_>, of_node: &[&Maintenance]) -> Option<HealthEntry> {
    if of_node.iter().any(|maintenance| maintenance.phase().is_in_flight()) {
        return None;
    }
    let ended = of_node.iter().filter(|maintenance| matches!(maintenance.phase(), Phase::Failed | Phase::Succeeded));
    let latest = ended.max_by_key(|maintenance| (entered(maintenance), maintenance.created()))?;
    let name = &latest.spec.node_name;
    let boot_before = latest.status.as_ref()?.node.as_ref().map(|node| node.boot_id_before.as_str());
    let has_rebooted = input.facts.nodes.valid().any(|node| {
        node.metadata.name == *name && !node.boot_id.is_empty() && boot_before.is_some_and(|boot| boot != node.boot_id)
    });
    let still_waits = of_node.iter().any(|maintenance| maintenance.phase() == Phase::Pending);
    let is_old = input.is_older(entered(latest).or_else(|| latest.created()), DAY) && !still_waits;
    if latest.phase() != Phase::Failed || has_rebooted || is_old {
        return None;
    }

    if is_over(input, latest) {
        let status = latest.status.as_ref()?;
        let summary = format!("{name} was not maintained in its last run: {}", status.failure());
        let next = NextStep { required: false, ..show(latest) };
        return Some(HealthEntry::new(ProblemKind::RunFailed, Level::Warning, summary, next).since(entered(latest)));
    }

    let pods = latest.status.as_ref()?.drain.iter().flat_map(|drain| &drain.pods);
    let undrained = pods.map(|pod| format!("Pod {}", pod.name)).collect();
    let explanation = explain_failure(input, latest);
    let entry = explained_run(ProblemKind::RunFailed, Level::Attention, summary("FAILED", latest), latest, explanation);
    Some(HealthEntry { undrained, ..entry })
}

/// The stored effect of a failed run can say that its node is schedulable, which a later cordon has ended.
fn explain_failure(input: &HealthInput<'_>, run: &Maintenance) -> Option<Explanation> {
    let (name, mut explanation) = (&run.spec.node_name, run.explain()?);
    let was_uncordoned = run.status.as_ref()?.cordon_off_at.is_some();
    if was_uncordoned && input.facts.nodes.named(name).is_some_and(|node| node.unschedulable) {
        explanation.effect = format!("{name} was schedulable after this run, and has been cordoned since");
    }
    Some(explanation)
}

/// Whether a failed run has left nothing down or cordoned, and no longer stops its window.
fn is_over(input: &HealthInput<'_>, run: &Maintenance) -> bool {
    let is_schedulable = input.facts.nodes.named(&run.spec.node_name).is_some_and(|node| !node.unschedulable);
    is_schedulable && run.is_past_failure(input.now)
}

/// The checks that a run in flight, a run of the last day or the latest successful run went without.
pub(super) fn skipped_checks(input: &HealthInput<'_>) -> Option<HealthEntry> {
    let succeeded = input.maintenances.iter().filter(|run| run.phase() == Phase::Succeeded);
    let latest = succeeded.filter_map(entered).max();
    let mut runs: Vec<&Maintenance> = Vec::new();
    for run in input.maintenances.iter().filter(|run| !skipped_by(run).is_empty()) {
        let is_recent = entered(run) == latest || !input.is_older(entered(run), DAY);
        if run.phase().is_in_flight() || (run.phase() == Phase::Succeeded && is_recent) {
            runs.push(run);
        }
    }
    let newest = *runs.iter().max_by_key(|run| entered(run))?;

    let checks: Vec<SkippedCheck> = runs.iter().flat_map(|run| skipped_by(run)).cloned().collect();
    let summary = format!("NOT CHECKED on {}: {}", nodes_of(&runs), SkippedCheck::names(&checks));
    let next = NextStep::optional("To find the cause", command!("maint doctor"));
    let details = skipped_by(newest).iter().map(|skipped| skipped.message.clone()).collect();
    Some(HealthEntry { details, ..HealthEntry::new(ProblemKind::CheckSkipped, Level::Warning, summary, next) })
}

fn skipped_by(run: &Maintenance) -> &[SkippedCheck] {
    run.status.as_ref().map_or(&[], |status| &status.skipped_checks)
}

fn blockers(maintenance: &Maintenance) -> impl Iterator<Item = &FindingStatus> {
    maintenance.status.iter().flat_map(|status| &status.findings).filter(|finding| finding.blocks())
}

fn nodes_of(maintenances: &[&Maintenance]) -> String {
    let mut named = BTreeSet::new();
    let nodes = maintenances.iter().map(|maintenance| &maintenance.spec.node_name);
    list(nodes.filter(|node| named.insert(*node)), MAX_NAMES)
}

fn overdue(input: &HealthInput<'_>) -> Option<HealthEntry> {
    let (days, first) = (input.settings.monitor.overdue_days, FirstRequests::from_runs(input.maintenances));
    let mut late: Vec<&Maintenance> =
        input.maintenances.iter().filter(|maintenance| maintenance.phase() == Phase::Pending).collect();
    late.retain(|maintenance| {
        let schedule = fleet::schedule_of(input.facts, input.settings, &maintenance.spec.node_name);
        maintenance.spec.trigger == Trigger::Unattended
            && first.since(maintenance).is_some_and(|since| schedule.is_overdue(since, days, input.now))
    });
    late.sort_by_cached_key(|maintenance| first.since(maintenance));
    let (oldest, level) = match late.iter().find(|maintenance| !is_on_hold(input, &maintenance.spec.node_name)) {
        // Like a hold, this mode is a decision that the nodes wait.
        Some(maintenance) if input.settings.mode == Mode::Observe => (maintenance, Level::Warning),
        Some(maintenance) => (maintenance, Level::Broken),
        None => (late.first()?, Level::Warning),
    };
    let summary = format!("OVERDUE {}: no reboot for more than {}", nodes_of(&late), count(days, "day"));
    let plan = command!("maint plan {}", quoted(&oldest.spec.node_name));
    let next = NextStep::required("To see what it waits for", plan);
    Some(HealthEntry::new(ProblemKind::RebootOverdue, level, summary, next).since(first.since(oldest)))
}

//! The plan for one node without `-v`, and before a confirmation: what blocks, what goes down and what moves.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use maint_core::api::GateId;
use maint_core::drain::{BudgetSummary, DownUntil, DrainPlan, NoteKind};
use maint_core::preview::Drain;
use maint_core::text::{count, list};

use super::text::{NOTHING_CHANGED, evaluated_at, gates_line, heading, overview, write_gate_warnings};
use super::{PlanReport, effects};
use crate::cli::output::closed_window;
use crate::cli::output::finding::{Form, distinct};
use crate::cli::terminal::{self, Line, Rest, Style, Text};

/// The most workloads that a terminal names as briefly down.
const MAX_DOWN: usize = 8;
/// The most names in any other list, and the most obstacles. All warnings are shown, because one can be about data.
const MAX_LISTED: usize = 3;

/// Renders the short plan.
pub fn plan(report: &PlanReport, style: Style) -> Text {
    let mut text = heading(report, style);
    // The row `starts` says when the window opens.
    let (closed, stopping): (Vec<_>, Vec<_>) =
        report.gates.stopping.iter().partition(|finding| finding.next_window().is_some());
    let mut blockers = Text::new();
    for finding in distinct(stopping) {
        Form::Short.write(&mut blockers, finding, style, evaluated_at(report, finding));
    }
    write_obstacles(&mut blockers, report);
    text.paragraph(blockers);

    let added_steps = report.steps.iter().filter(|step| step.is_configured).map(|step| step.what.clone());
    let rows = [
        effects::downtime(report, in_terminal(MAX_DOWN)),
        drain_of(report).map_or_default(|plan| effects::notes(plan, in_terminal(MAX_LISTED))),
        effects::labeled("evicts", evicts(report.drain.as_ref())),
        effects::labeled("also", added_steps),
    ];
    overview(&mut text, report, rows.concat());
    text.blank();

    let mut warnings = gate_and_drain_warnings(report, style);
    Form::Short.write_not_checked(&mut warnings, &report.head.not_queried, style);
    text.paragraph(warnings);

    text.line(gates_line(report));
    if !closed.is_empty() && !report.is_dry_run && !report.is_confirmation {
        text.line(closed_window::MANUAL_HINT);
    }
    if !report.is_confirmation {
        text.line(Line::from(NOTHING_CHANGED) + " " + style.dim("-v lists each pod and step."));
    }
    text
}

/// Renders only the warnings of the short plan, below the name of the node. It is empty if there are none.
pub fn warnings(report: &PlanReport, style: Style) -> Text {
    let mut warnings = gate_and_drain_warnings(report, style);
    write_notes(&mut warnings, report);
    if report.downtime.is_none() {
        warnings.indent(2).line("unknown: its pods cannot be read, so nothing is known about their data");
    }
    if warnings.is_empty() {
        return warnings;
    }

    let mut text = Text::from(format!("{}:", report.node));
    text.append(warnings);
    text
}

/// The limit of a list. A pipe gets every entry.
pub(super) fn in_terminal(limit: usize) -> usize {
    if terminal::folds() { limit } else { usize::MAX }
}

fn drain_of(report: &PlanReport) -> Option<&DrainPlan> {
    if let Some(Drain::Planned(plan)) = &report.drain { Some(plan) } else { None }
}

/// What blocks or delays the drain, unless the plan says it elsewhere.
fn obstacles(report: &PlanReport) -> Vec<String> {
    let Some(mut plan) = drain_of(report).cloned() else { return Vec::new() };
    plan.budgets.retain(|budget| !is_explained(report, budget));

    // The text of a finding is about its first piece of evidence.
    let reported: Vec<_> = report.gates.stopping.iter().filter_map(|finding| finding.evidence.first()).collect();
    plan.obstacles(false, &reported)
}

/// Whether it is the budget that a database's primary always has, and the plan names the switchover or what prevents it.
fn is_explained(report: &PlanReport, budget: &BudgetSummary) -> bool {
    let mut downtime = report.downtime.iter().flatten();
    let switches_over = downtime.any(|one| one.until == DownUntil::SwitchedOver && one.namespace == budget.namespace);
    let is_stopped = report.gates.stopping.iter().any(|finding| finding.gate == GateId::Databases);

    budget.checked_by == Some(GateId::Databases) && (switches_over || is_stopped)
}

fn gate_and_drain_warnings(report: &PlanReport, style: Style) -> Text {
    let mut text = Text::new();
    write_gate_warnings(&mut text, report, style);
    for warning in drain_of(report).into_iter().flat_map(DrainPlan::warning_texts) {
        text.indent(2).lines(warning.lines());
    }
    text
}

fn write_notes(text: &mut Text, report: &PlanReport) {
    for note in drain_of(report).into_iter().flat_map(|plan| &plan.notes).filter(|note| !is_downtime(note.kind)) {
        text.indent(2).lines(note.line(effects::limit_for(note.kind, MAX_LISTED)).lines());
    }
    for why in &report.unread {
        text.indent(2).lines(format!("unknown: {why}").lines());
    }
}

const fn is_downtime(kind: NoteKind) -> bool {
    matches!(kind, NoteKind::BrieflyDown | NoteKind::WaitsForNode)
}

fn write_obstacles(text: &mut Text, report: &PlanReport) {
    let (obstacles, limit) = (obstacles(report), in_terminal(MAX_LISTED));
    for obstacle in obstacles.iter().take(limit) {
        text.indent(2).lines(obstacle.lines());
    }
    text.indent(2).count_rest(obstacles.len(), limit, Rest::Verbose);
}

/// The pods that leave the node, by namespace.
fn evicts(drain: Option<&Drain>) -> Option<String> {
    let plan = match drain {
        None => return Some("no pods".to_owned()),
        Some(Drain::Unknown { unknown }) => return Some(format!("unknown: {unknown}")),
        Some(Drain::Planned(plan)) => plan,
    };
    if plan.planned() == 0 {
        return None;
    }
    let pods = || plan.waves.iter().flat_map(|wave| &wave.pods);
    let mut namespaces: BTreeMap<&str, usize> = BTreeMap::new();
    for pod in pods() {
        *namespaces.entry(&pod.namespace).or_default() += 1;
    }
    let mut namespaces = Vec::from_iter(namespaces);
    namespaces.sort_by_key(|(_, pods)| Reverse(*pods));
    let names = list(namespaces.iter().map(|(name, pods)| format!("{name} ({pods})")), MAX_LISTED);
    let place = if namespaces.len() > MAX_LISTED { format!("{} namespaces: {names}", namespaces.len()) } else { names };
    let surges = match pods().filter(|pod| pod.surge).count() {
        0 => String::new(),
        surges => format!("; a replacement starts first for {surges}"),
    };
    Some(format!("{} from {place}{surges}", count(plan.planned(), "pod")))
}

//! Text output of `maint plan`: the verdict, then reasons and timing, then the steps of the run.

use jiff::Timestamp;
use maint_core::api::{Finding, Moment, Status, action_of_scope, reboot_command};
use maint_core::command;
use maint_core::drain::NoteKind;
use maint_core::preview::{Begin, Drain, SetupFault, TIME_DEPENDENT_GATES};
use maint_core::text::{count, duration, sanitize};

use super::night::push_night;
use super::{NO_ACTION, PlanHeader, PlanOrderEntry, PlanOrderReport, PlanReport, effects};
use crate::cli::output::table::table;
use crate::cli::output::text::{count_passed, format_age, push, push_finding, push_not_checked};
use crate::cli::output::{CheckParameters, brief, closed_window};
use crate::cli::terminal::{self, Style, local_time};

/// The last line of both reports.
pub(super) const NOTHING_CHANGED: &str = "Nothing was changed.";

/// Renders the plan for one node.
pub fn plan(report: &PlanReport, style: Style) -> String {
    if terminal::is_verbose() { full_plan(report, style) } else { super::short::plan(report, style) }
}

/// The verdict, and what it is about.
pub(super) fn heading(report: &PlanReport, style: Style) -> String {
    let mut text = String::new();
    let (status, verdict) = &report.headline;
    push(&mut text, &format!("{} {}", sanitize(&report.node), style.status(*status, &sanitize(verdict))));

    let parameters = CheckParameters {
        scope: report.scope.clone(),
        strategy: report.strategy,
        strategy_reason: report.strategy_reason.clone(),
        moment: Moment::Start,
        trigger: report.trigger,
    };
    if let Some(what) = parameters.describe() {
        push(&mut text, &format!("  {}", style.dim(&sanitize(&what))));
    }
    context(&mut text, &report.head, style);
    push(&mut text, "");
    text
}

fn full_plan(report: &PlanReport, style: Style) -> String {
    let mut text = heading(report, style);
    overview(&mut text, report, effects::downtime(report, usize::MAX));
    push(&mut text, "");
    gates(&mut text, report, style);
    if let Some(drain) = &report.drain {
        push(&mut text, "");
        push(&mut text, "drain");
        match drain {
            Drain::Planned(plan) => {
                // The downtime has named these workloads.
                let mut plan = plan.clone();
                plan.notes.retain(|note| note.kind != NoteKind::BrieflyDown);
                indented(&mut text, &plan.to_string());
            }
            Drain::Unknown { unknown } => indented(&mut text, &format!("unknown: {unknown}")),
        }
    }
    push(&mut text, "");
    push(&mut text, "planned steps");
    text.push_str(&table(&steps(report)));
    push_not_checked(&mut text, &report.head.not_queried);
    push(&mut text, "");
    push(&mut text, NOTHING_CHANGED);
    text
}

/// Renders the order in which nodes would be maintained.
pub fn order(report: &PlanOrderReport, style: Style) -> String {
    let mut text = String::new();
    let (status, line) = match (&report.unknown, &report.next, report.nodes.len()) {
        (Some(why), ..) => {
            (Status::Unknown, format!("UNKNOWN: cannot determine which nodes requested a reboot: {why}"))
        }
        (None, None, 0) if report.in_flight.is_empty() => (Status::Unknown, "UNKNOWN: no nodes to evaluate".to_owned()),
        (None, ..) if report.requested || !report.in_flight.is_empty() => {
            (report.forecast.status, report.forecast.headline.clone())
        }
        (None, Some(next), _) if report.nodes.iter().any(|entry| entry.node == *next && entry.lacks_action) => {
            (Status::Warn, format!("NO NODE has requested a reboot; {next} would be first, but {NO_ACTION}"))
        }
        (None, Some(next), _) => (Status::Pass, format!("NO NODE has requested a reboot; {next} would be first")),
        (None, None, _) if report.nodes.iter().any(|entry| entry.headline.0 == closed_window::STATUS) => {
            (Status::Pass, "NO NODE has requested a reboot".to_owned())
        }
        (None, None, _) => (Status::Block, "NO NODE has requested a reboot, and none could start now".to_owned()),
    };
    push(&mut text, &style.status(status, &sanitize(&line)));
    context(&mut text, &report.head, style);
    if terminal::is_verbose() {
        push_rules(&mut text, report, style);
    }

    push(&mut text, "");
    for run in &report.in_flight {
        push(
            &mut text,
            &sanitize(&format!(
                "  in progress: {} is {} ({})",
                run.node,
                run.phase,
                command!("maint show {}", run.maintenance)
            )),
        );
    }
    let width = report.nodes.iter().map(|node| node.node.chars().count()).max().unwrap_or_default();
    for node in &report.nodes {
        push_entry(&mut text, node, width, style, report.head.now);
    }
    brief::push_not_checked(&mut text, &report.head.not_queried, style);

    push_night(&mut text, report);
    if let Some(first) = report.nodes.first() {
        push(&mut text, "");
        let example = report.next.as_ref().unwrap_or(&first.node);
        push(
            &mut text,
            &sanitize(&format!("full plan for one node: {}", command!("maint plan {example}{}", report.arguments))),
        );
    }
    push(&mut text, NOTHING_CHANGED);
    text
}

/// Says what decides the order.
fn push_rules(text: &mut String, report: &PlanOrderReport, style: Style) {
    let leader = report.leader.as_ref().map_or_else(
        || "the node of maint's leader (unknown here)".to_owned(),
        |node| format!("{node}, which runs maint's leader"),
    );
    let primaries = if report.has_primaries { "; then nodes with a database primary" } else { "" };
    let turns = format!(
        "oldest request first, or with steering the fewest outages; then {leader}; then nodes that have rebooted ahead \
         of another and ask again{primaries}"
    );
    let last = "nodes that keep needing a reboot go after all others; blocked nodes are skipped";
    let order = if report.night.has_pools {
        format!("pools first, one zone at a time; then other workers; then servers; {last}. Within a group, {turns}")
    } else {
        format!("{turns}; {last}; at most {} per window", count(report.max_nodes_per_window, "node"))
    };
    push(text, &format!("  {}", style.dim(&sanitize(&order))));
    let evaluated =
        "each node is shown on its own, as it is now; after one node goes down, the others are evaluated again";
    push(text, &format!("  {}", style.dim(evaluated)));
}

/// Prints one node of the order. `width` is that of the longest name.
fn push_entry(text: &mut String, node: &PlanOrderEntry, width: usize, style: Style, now: Timestamp) {
    let drain = match &node.drain {
        None => "no pods are evicted".to_owned(),
        Some(drain) if node.drains_in_time && !terminal::is_verbose() => {
            format!("{} to evict", count(drain.pods, "pod"))
        }
        Some(drain) => drain.message.strip_prefix(&format!("{} ", node.node)).unwrap_or(&drain.message).to_owned(),
    };
    let (status, verdict) = &node.headline;
    let summary = sanitize(&format!("{verdict}; {drain}"));
    push(text, &format!("  {} {:width$}  {summary}", style.mark(*status), sanitize(&node.node)));

    let indent = " ".repeat(2 + style.mark_width() + 1 + width + 2);
    for line in &node.downtime {
        push(text, &format!("{indent}{}", sanitize(line)));
    }
    for line in &node.lasting_harm {
        push(text, &format!("{indent}at risk: {}", sanitize(line)));
    }
    if let Some(request) = &node.wish {
        let waits = node.since.map_or_else(String::new, |at| format!(", waiting for {}", format_age(at, now)));
        push(text, &format!("{indent}{}", style.dim(&sanitize(&format!("request: {request}{waits}")))));
    }
}

fn context(text: &mut String, head: &PlanHeader, style: Style) {
    push(text, &format!("  {}", style.dim(&sanitize(&head.source.describe(head.now)))));
    if let Some(at) = head.at {
        let line = format!(
            "windows, halt and holds are evaluated for {} (--at); everything else reflects {now} and may change \
             by then",
            local_time::full(at),
            now = local_time::full(head.now),
        );
        push(text, &style.status(Status::Warn, &format!("  {line}")));
    }
}

/// Prints `rows`, and below them when the run would start, its action and its duration.
pub(super) fn overview(text: &mut String, report: &PlanReport, mut rows: Vec<[String; 2]>) {
    // The rows would describe another run, on a node that this one may have drained.
    if let Some(run) = &report.in_flight {
        return push(
            text,
            &sanitize(&format!("For what the run does: {}", command!("maint show {}", run.maintenance))),
        );
    }

    let evaluated = report.head.at.unwrap_or(report.head.now);
    let wait = match (report.begins.when, report.begins.at) {
        (when, Some(at)) if when == Begin::Window || at > evaluated => {
            format!(" (in {})", duration(at.duration_since(evaluated).as_secs()))
        }
        _ => String::new(),
    };
    // At the end of the message, the wait would seem to be that for the latest start.
    let mut starts = report.begins.message.clone();
    starts.insert_str(starts.find("; latest start").unwrap_or(starts.len()), &wait);

    let acts =
        report.acts.action.map_or_else(|| "none can reboot this node yet".to_owned(), |action| action.to_string());
    let drain = match &report.drain {
        Some(Drain::Planned(plan)) if plan.planned() + plan.never.len() == 0 => "nothing to drain; ".to_owned(),
        Some(Drain::Planned(plan)) => match plan.estimate_seconds {
            Some(seconds) => format!("drain at most {} if pods start promptly; ", duration(seconds)),
            None => "drain duration cannot be estimated; ".to_owned(),
        },
        Some(Drain::Unknown { .. }) => "drain duration unknown; ".to_owned(),
        None => String::new(),
    };
    let takes = format!("{drain}full run {} (configured)", duration(report.expected_duration_seconds));
    let pending = report.wish.as_ref().map(|name| format!("{name} ({})", command!("maint show {name}")));
    // A dry run plans a new request, and its command names those that it would replace.
    let none = if report.is_dry_run { "" } else { "none pending; " };
    let request = pending
        .or_else(|| report.held_back.as_ref()?.request())
        .unwrap_or_else(|| format!("{none}{}", how_to_request(report)));

    rows.extend([
        ["starts".to_owned(), starts],
        ["action".to_owned(), format!("{acts}: {}", report.acts.reason)],
        ["duration".to_owned(), takes],
    ]);
    rows.extend((!report.is_confirmation).then(|| ["request".to_owned(), request]));
    rows.extend(image_problems(report).map(|problem| ["image".to_owned(), problem.clone()]));
    let rows: Vec<Vec<String>> = rows.into_iter().map(|row| row.map(|cell| sanitize(&cell)).to_vec()).collect();
    text.push_str(&table(&rows));
}

/// What is wrong with the images of the run's pods, with the remedies.
fn image_problems(report: &PlanReport) -> impl Iterator<Item = &String> {
    let certain = if let Some(SetupFault::NoImage(why)) = &report.readiness.problem { Some(why) } else { None };
    certain.into_iter().chain(&report.readiness.missing_images)
}

/// Names the command that requests this run. `maint reboot` needs an action.
fn how_to_request(report: &PlanReport) -> String {
    let (node, scope) = (&report.node, report.scope.as_str());
    // Only the user's own command has all of its options.
    if report.is_dry_run && action_of_scope(scope).is_none_or(|action| report.acts.action == Some(action)) {
        return "to create one, repeat the command without --dry-run".to_owned();
    }

    let run = command!("maint run {node} --scope {scope} -- COMMAND");
    match (report.reboots, report.readiness.can_request) {
        (true, can_request) if can_request || action_of_scope(scope).is_some() => {
            format!("to create one: {}", reboot_command(node, scope, None))
        }
        (true, _) => format!("to reboot it with your own command: {run}"),
        (false, _) => format!("to create one: {run}"),
    }
}

/// Counts the gates, and names the command that shows all.
pub(super) fn gates_line(report: &PlanReport) -> String {
    let gates = &report.gates;
    let counts = count_passed(gates.fine - gates.not_applicable, gates.not_applicable, "gate");
    let counts = counts.map_or_else(|| "no gate passed".to_owned(), |(_, counts)| counts);
    let stopping =
        if gates.stopping.is_empty() { String::new() } else { format!(", {} not passed", gates.stopping.len()) };
    format!("{counts}{stopping}; details: {}", gates.command)
}

/// The time for which a finding was evaluated.
pub(super) fn evaluated_at(report: &PlanReport, finding: &Finding) -> Timestamp {
    report.head.at.filter(|_| TIME_DEPENDENT_GATES.contains(&finding.gate)).unwrap_or(report.head.now)
}

fn gates(text: &mut String, report: &PlanReport, style: Style) {
    let gates = &report.gates;
    push(text, &gates_line(report));
    for finding in &gates.stopping {
        push_finding(text, finding, style, evaluated_at(report, finding));
    }
    push_gate_warnings(text, report, style);
}

pub(super) fn push_gate_warnings(text: &mut String, report: &PlanReport, style: Style) {
    for warning in report.gates.lasting_effects.iter().chain(&report.gates.risks) {
        push(text, &format!("  {} {}", style.mark(Status::Warn), sanitize(warning)));
    }
}

fn steps(report: &PlanReport) -> Vec<Vec<String>> {
    let row = |(step, number): (&maint_core::preview::Step, usize)| {
        let limit =
            step.limit_seconds.map_or_else(|| "-".to_owned(), |seconds| format!("at most {}", duration(seconds)));
        let then = step.late.map_or_else(String::new, |then| format!("; {then}"));
        vec![number.to_string(), step.phase.to_string(), limit, sanitize(&format!("{}{then}", step.what))]
    };
    report.steps.iter().zip(1..).map(row).collect()
}

pub(super) fn indented(text: &mut String, lines: &str) {
    for line in lines.lines() {
        push(text, &format!("  {}", sanitize(line)));
    }
}

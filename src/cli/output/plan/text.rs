//! Text output of `maint plan`: the verdict, then reasons and timing, then the steps of the run.

use jiff::Timestamp;
use maint_core::api::{Finding, Moment, Status, action_of_scope, reboot_command};
use maint_core::command;
use maint_core::drain::NoteKind;
use maint_core::preview::{Begin, Drain, SetupFault, TIME_DEPENDENT_GATES};
use maint_core::text::{count, duration};

use super::night::write_night;
use super::{NO_ACTION, PlanHeader, PlanOrderEntry, PlanOrderReport, PlanReport, effects};
use crate::cli::output::finding::{Form, count_passed};
use crate::cli::output::text::format_age;
use crate::cli::output::{CheckParameters, closed_window};
use crate::cli::terminal::{self, Line, Style, Text, local_time};

/// The last line of both reports.
pub(super) const NOTHING_CHANGED: &str = "Nothing was changed.";

/// Renders the plan for one node.
pub fn plan(report: &PlanReport, style: Style) -> Text {
    if terminal::is_verbose() { full_plan(report, style) } else { super::short::plan(report, style) }
}

/// The verdict, and what it is about.
pub(super) fn heading(report: &PlanReport, style: Style) -> Text {
    let mut text = Text::new();
    let (status, verdict) = &report.headline;
    text.line(Line::from(&report.node) + " " + style.status(*status, verdict));

    let parameters = CheckParameters {
        scope: report.scope.clone(),
        strategy: report.strategy,
        strategy_reason: report.strategy_reason.clone(),
        moment: Moment::Start,
        trigger: report.trigger,
    };
    text.indent(2).dim(style, parameters.describe());
    context(&mut text, &report.head, style);
    text.blank();
    text
}

fn full_plan(report: &PlanReport, style: Style) -> Text {
    let mut text = heading(report, style);
    overview(&mut text, report, effects::downtime(report, usize::MAX));
    text.blank();
    gates(&mut text, report, style);
    if let Some(drain) = &report.drain {
        text.section("drain").lines(describe_drain(drain).lines());
    }
    text.section("planned steps").table(&[], steps(report));
    Form::Full.write_not_checked(&mut text, &report.head.not_queried, style);
    text.blank();
    text.line(NOTHING_CHANGED);
    text
}

fn describe_drain(drain: &Drain) -> String {
    match drain {
        Drain::Planned(plan) => {
            // The downtime has named these workloads.
            let mut plan = plan.clone();
            plan.notes.retain(|note| note.kind != NoteKind::BrieflyDown);
            plan.to_string()
        }
        Drain::Unknown { unknown } => format!("unknown: {unknown}"),
    }
}

/// Renders the order in which nodes would be maintained.
pub fn order(report: &PlanOrderReport, style: Style) -> Text {
    let mut text = Text::new();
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
    text.line(style.status(status, line));
    context(&mut text, &report.head, style);
    if terminal::is_verbose() {
        write_rules(&mut text, report, style);
    }

    text.blank();
    for run in &report.in_flight {
        let show = command!("maint show {}", run.maintenance);
        text.indent(2).line(format!("in progress: {} is {} ({show})", run.node, run.phase));
    }
    let width = report.nodes.iter().map(|node| node.node.chars().count()).max().unwrap_or_default();
    for node in &report.nodes {
        write_entry(&mut text, node, width, style, report.head.now);
    }
    Form::Short.write_not_checked(&mut text, &report.head.not_queried, style);

    write_night(&mut text, report);
    if let Some(first) = report.nodes.first() {
        text.blank();
        let example = report.next.as_ref().unwrap_or(&first.node);
        text.line(format!("full plan for one node: {}", command!("maint plan {example}{}", report.arguments)));
    }
    text.line(NOTHING_CHANGED);
    text
}

/// Says what decides the order.
fn write_rules(text: &mut Text, report: &PlanOrderReport, style: Style) {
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
    let evaluated =
        "each node is shown on its own, as it is now; after one node goes down, the others are evaluated again";
    text.indent(2).dim(style, [order.as_str(), evaluated]);
}

/// Prints one node of the order. `width` is that of the longest name.
fn write_entry(text: &mut Text, node: &PlanOrderEntry, width: usize, style: Style, now: Timestamp) {
    let drain = match &node.drain {
        None => "no pods are evicted".to_owned(),
        Some(drain) if node.drains_in_time && !terminal::is_verbose() => {
            format!("{} to evict", count(drain.pods, "pod"))
        }
        Some(drain) => drain.message.strip_prefix(&format!("{} ", node.node)).unwrap_or(&drain.message).to_owned(),
    };
    let (status, verdict) = &node.headline;
    let mut below = text.named_item(style, *status, (&node.node, width), format!("{verdict}; {drain}"));
    below.lines(&node.downtime);
    for harm in &node.lasting_harm {
        below.line(format!("at risk: {harm}"));
    }
    if let Some(request) = &node.wish {
        let waits = node.since.map_or_else(String::new, |at| format!(", waiting for {}", format_age(at, now)));
        below.line(style.dim(format!("request: {request}{waits}")));
    }
}

fn context(text: &mut Text, head: &PlanHeader, style: Style) {
    text.indent(2).line(style.dim(head.source.describe(head.now)));
    if let Some(at) = head.at {
        let line = format!(
            "windows, halt and holds are evaluated for {} (--at); everything else reflects {now} and may change \
             by then",
            local_time::full(at),
            now = local_time::full(head.now),
        );
        text.line(style.status(Status::Warn, format!("  {line}")));
    }
}

/// Prints `rows`, and below them when the run would start, its action and its duration.
pub(super) fn overview(text: &mut Text, report: &PlanReport, mut rows: Vec<[String; 2]>) {
    // The rows would describe another run, on a node that this one may have drained.
    if let Some(run) = &report.in_flight {
        text.line(format!("For what the run does: {}", command!("maint show {}", run.maintenance)));
        return;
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
    if !report.is_confirmation {
        rows.push(["request".to_owned(), request]);
    }
    rows.extend(image_problems(report).map(|problem| ["image".to_owned(), problem.clone()]));
    text.table(rows);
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
    match report.head.at {
        Some(at) if TIME_DEPENDENT_GATES.contains(&finding.gate) => at,
        _ => report.head.now,
    }
}

fn gates(text: &mut Text, report: &PlanReport, style: Style) {
    let gates = &report.gates;
    text.line(gates_line(report));
    for finding in &gates.stopping {
        Form::Full.write(text, finding, style, evaluated_at(report, finding));
    }
    write_gate_warnings(text, report, style);
}

pub(super) fn write_gate_warnings(text: &mut Text, report: &PlanReport, style: Style) {
    for warning in report.gates.lasting_effects.iter().chain(&report.gates.risks) {
        text.item(style, Status::Warn, warning);
    }
}

fn steps(report: &PlanReport) -> Vec<Vec<String>> {
    let row = |(step, number): (&maint_core::preview::Step, usize)| {
        let limit =
            step.limit_seconds.map_or_else(|| "-".to_owned(), |seconds| format!("at most {}", duration(seconds)));
        let then = step.late.map_or_else(String::new, |then| format!("; {then}"));
        vec![number.to_string(), step.phase.to_string(), limit, format!("{}{then}", step.what)]
    };
    report.steps.iter().zip(1..).map(row).collect()
}

//! The verdict line and the notification of a window report, and the message of a night.

mod state;

use std::collections::{BTreeMap, BTreeSet};

use super::{Notification, host_data, shutdown};
use crate::api::host::REBOOT_REQUIRED;
use crate::api::v1alpha1::Regression;
use crate::api::{Attention, Lenient, MessageKind, NextStep, Outcome, Reason, accept_command, approve_command};
use crate::command;
use crate::config::Severity;
use crate::facts::Facts;
use crate::failures::Failures;
use crate::messages::window_results::{
    NodeResult, Results, Skipped, WindowInput, WindowRun, WindowVerdict, window_report_name,
};
use crate::scheduling::windows::{self, Occurrence};
use crate::text::command::Command;
use crate::text::{count, duration, few, list, plural, quoted, sanitize};

/// Maximum number of names in a list, and of lines about nodes. A notification must be readable on a phone.
const MAX_NOTIFIED: usize = 8;
/// A longer headline counts the nodes instead of naming them.
const MAX_HEADLINE_CHARS: usize = 60;
const SHUT_DOWN: &str = "the cluster is shut down";
const STARTING: &str = "not all applications have started since the shutdown";

impl NodeResult {
    const fn label(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::Failed => "not maintained",
            Self::Unverified => "not verified",
            Self::Cancelled => "cancelled",
            Self::InProgress => "in progress",
            Self::Verified => "verified",
            Self::WouldHaveStarted => "would have started",
            Self::Waiting => "waiting",
        }
    }
}

/// The nodes by result. Each node appears once: with its last run, or else as waiting.
fn nodes_by_result<'a>(results: &'a Results<'_>) -> BTreeMap<NodeResult, Vec<&'a str>> {
    let runs =
        results.last_runs().into_iter().map(|run| (NodeResult::from_run(&run.reported), run.reported.node.as_str()));
    let skipped = results.skipped.iter().map(|Skipped { reported, .. }| {
        let result = if reported.would_have_started { NodeResult::WouldHaveStarted } else { NodeResult::Waiting };
        (result, reported.node.as_str())
    });
    let (mut seen, mut groups) = (BTreeSet::new(), BTreeMap::<_, Vec<_>>::new());
    for (result, node) in runs.chain(skipped).filter(|(_, node)| seen.insert(*node)) {
        groups.entry(result).or_default().push(node);
    }
    for nodes in groups.values_mut() {
        nodes.sort_unstable();
    }
    groups
}

/// What the runs left worse than they found it, with the node of each run.
fn regressions<'a>(results: &'a Results<'_>) -> impl Iterator<Item = (&'a str, &'a Regression)> {
    results.runs.iter().flat_map(|run| {
        let (status, resume) = (&run.maintenance.status, run.maintenance.spec.resume.as_ref());
        let found =
            status.iter().flat_map(move |status| status.unrecovered.iter().chain(status.open_regressions(resume)));
        found.map(|regression| (run.reported.node.as_str(), regression))
    })
}

/// The verdict line of the status.
pub(crate) fn verdict_line(input: &WindowInput<'_>, results: &Results<'_>, verdict: WindowVerdict) -> String {
    let mut parts = Vec::new();
    for (result, nodes) in nodes_by_result(results) {
        let label = if result == NodeResult::Verified { "maintained and verified" } else { result.label() };
        parts.push(format!("{} {label} ({})", count(nodes.len(), "node"), list(&nodes, MAX_NOTIFIED)));
    }
    if parts.is_empty() {
        parts.push("no maintenance was requested".to_owned());
    }
    if results.is_shut_down {
        parts.push(SHUT_DOWN.to_owned());
    }
    if results.is_starting {
        parts.push(STARTING.to_owned());
    }
    parts.extend(unread(results));
    let new_problems = regressions(results).count();
    if new_problems > 0 {
        parts.push(count(new_problems, "new problem"));
    }
    parts.extend(results.downtime().and_then(|downtime| downtime.summary()));
    let mode = match (verdict, results.skipped.first()) {
        (WindowVerdict::Observed, None) => "observe mode started no run; ".to_owned(),
        (WindowVerdict::Observed, Some(oldest)) => {
            format!("observe mode has held back requests since {}; ", oldest.reported.requested_at)
        }
        _ => String::new(),
    };
    sanitize(&format!("{}: {mode}{}", input.span.occurrence, parts.join("; ")))
}

fn unread(results: &Results<'_>) -> Option<String> {
    let nodes = list(results.unread.iter().map(|(node, _)| node), MAX_NOTIFIED);
    (!nodes.is_empty()).then(|| format!("unknown whether an update needs the reboot of {nodes}"))
}

fn headline(results: &Results<'_>) -> String {
    let groups = nodes_by_result(results);
    match headline_with(&groups, |nodes| list(nodes, MAX_NOTIFIED)) {
        _ if results.is_shut_down => format!("window report: {SHUT_DOWN}"),
        _ if results.is_starting => format!("window report: {STARTING}"),
        _ if groups.is_empty() => {
            format!("window report: {}", unread(results).as_deref().unwrap_or("nothing to do"))
        }
        named if named.chars().count() <= MAX_HEADLINE_CHARS => named,
        _ => headline_with(&groups, |nodes| nodes.len().to_string()),
    }
}

/// The headline in which `subject` stands for the nodes of each result.
fn headline_with(groups: &BTreeMap<NodeResult, Vec<&str>>, subject: fn(&[&str]) -> String) -> String {
    let parts = groups.iter().map(|(result, nodes)| format!("{} {}", subject(nodes), result.label()));
    format!("window report: {}", parts.collect::<Vec<_>>().join("; "))
}

/// The notification of a window's report.
pub(crate) fn report(
    input: &WindowInput<'_>,
    results: &Results<'_>,
    failures: &Failures,
    facts: &Facts,
) -> Notification {
    let report = notification(input, results, &window_report_name(input.span));
    state::add(report, input, results, failures, facts)
}

/// The chat's message about runs that have all succeeded. `name` is that of its report.
pub(crate) fn night(
    input: &WindowInput<'_>,
    mut results: Results<'_>,
    name: &str,
    failures: &Failures,
    facts: &Facts,
) -> Notification {
    let mut message = notification(input, &results, name);

    // Calling the user is left to the alerts and the window's report, which all receivers get.
    let has_problem = message.severity != Severity::Info || message.content.needs_action;
    if failures.open().any(|failure| failure.stops_reboots) {
        // An alert has the cause, and says that the other nodes wait. Only the results are new.
        message = Notification::new(MessageKind::Night, Severity::Info, String::new())
            .lines(results.last_runs().into_iter().take(MAX_NOTIFIED).map(run_line))
            .downtime(results.downtime().as_ref())
            .command(command!("maint report {name}"));
    }
    (message.kind, message.severity) = (MessageKind::Night, Severity::Info);
    (message.content.headline, message.content.needs_action) = (night_headline(&results.runs), false);

    // A node that only waits for its turn is no reason to withhold "no action needed".
    results.skipped.clear();
    let mut message = state::add(message, input, &results, failures, facts);
    if has_problem {
        message.content.attention = Lenient::default();
    }
    message
}

fn night_headline(runs: &[WindowRun<'_>]) -> String {
    let nodes = Vec::from_iter(runs.iter().map(|run| &run.reported.node).collect::<BTreeSet<_>>());
    let have_rebooted = runs.iter().flat_map(|run| &run.maintenance.status).all(|status| status.reboots);
    let verb = if have_rebooted { "rebooted" } else { "maintained" };
    format!("{} {} {verb} and verified", few(&nodes), plural(nodes.len(), "is", "are"))
}

/// One line for each node that had a run and for each cause of waiting, then the backlog and the next window.
fn notification(input: &WindowInput<'_>, results: &Results<'_>, report_name: &str) -> Notification {
    let verdict = results.verdict(input.settings.mode);
    let mut runs = results.last_runs();
    runs.sort_by_key(|run| NodeResult::from_run(&run.reported));
    let (verified, others): (Vec<&WindowRun<'_>>, Vec<&WindowRun<'_>>) =
        runs.iter().copied().partition(|run| run.is_verified());
    let mut lines: Vec<String> = others.iter().copied().map(run_line).collect();
    for (node, regression) in regressions(results).take(MAX_NOTIFIED / 2) {
        lines.push(format!("new since the run of {node}: {regression}"));
    }
    for (node, why) in results.unread.iter().take(MAX_NOTIFIED / 2) {
        lines.push(format!("{REBOOT_REQUIRED} cannot be read on {node}: {why}"));
    }
    // The line of a run that did not succeed also explains why its node is waiting again.
    let unexplained =
        results.skipped.iter().filter(|request| others.iter().all(|run| run.reported.node != request.reported.node));
    lines.extend(cause_lines(unexplained));
    lines.extend(verified.into_iter().map(run_line));
    if lines.len() > MAX_NOTIFIED {
        let more = lines.split_off(MAX_NOTIFIED).len();
        lines.push(format!("and {more} more"));
    }
    let stuck = results.skipped.iter().find(|request| request.reported.needs_action);
    let step = others.iter().find_map(|run| run.maintenance.next_steps().into_iter().next());
    let of_stuck = stuck.map(|request| way_out(input, request));
    let approve = approval_step(results);
    let repair = regressions(results).next().map(|(_, regression)| regression.next_step());
    let repair = repair
        .or_else(|| results.unread.first().map(|_| NextStep::required("To find the cause", command!("maint doctor"))));
    let is_problem = verdict == WindowVerdict::Attention || stuck.is_some() || repair.is_some();
    let step = step.into_iter().chain(repair).chain(of_stuck).chain(approve).min_by_key(|step| !step.required);
    let severity = if is_problem { Severity::Warning } else { Severity::Info };
    let away = regressions(results).filter(|(_, one)| one.is_away_from_data()).map(|(_, one)| one.object.clone());
    let away = host_data::headline(away).map_or_default(|away| format!("; {away}"));
    let report = Notification::new(MessageKind::Report, severity, headline(results) + &away)
        .lines(lines)
        .downtime(results.downtime().as_ref())
        .lines(results.notes.iter().take(MAX_NOTIFIED / 2).cloned())
        .lines(backlog(input, results))
        .lines(overdue(results))
        .lines(input.next_window().map(|next| next_window(input, &next)));
    let report = if others.iter().copied().any(is_stranded) { report.attention(Attention::Now) } else { report };
    match step {
        _ if results.is_shut_down => report.reason(Reason::ClusterShutDown.as_str()).next_step(shutdown::start_step()),
        _ if results.is_starting => {
            report.next_step(NextStep::required("To see which pods wait", command!("maint status")))
        }
        Some(step) => report.next_step(step),
        None if verdict == WindowVerdict::Quiet => report,
        None => report.command(command!("maint report {report_name}")),
    }
}

/// Whether the run is held for another reason than a hold on its node.
fn is_stranded(run: &WindowRun<'_>) -> bool {
    NodeResult::from_run(&run.reported) == NodeResult::Held && run.reported.outcome != Outcome::NodeOnHold.as_str()
}

/// The step that approves the requests which wait for an approval, if any do.
fn approval_step(results: &Results<'_>) -> Option<NextStep> {
    let unapproved =
        results.skipped.iter().filter(|request| request.reported.reason == Reason::ApprovalRequired.as_str());
    let nodes: Vec<String> = unapproved.map(|request| request.reported.node.clone()).collect();
    if nodes.is_empty() {
        return None;
    }
    Some(NextStep::optional("For the next window", approve_command(&nodes)))
}

fn backlog(input: &WindowInput<'_>, results: &Results<'_>) -> Option<String> {
    let oldest = results.skipped.first()?;
    let age = oldest.reported.requested_at.instant().map(|at| input.now.duration_since(at).as_secs());
    let age = age.map_or_default(|age| format!(", oldest request {} ago", duration(age)));
    Some(format!("backlog: {}{age}", count(results.skipped.len(), "node")))
}

fn overdue(results: &Results<'_>) -> Option<String> {
    let late = results.skipped.iter().filter(|request| request.is_overdue);
    let nodes = list(late.map(|request| &request.reported.node), MAX_NOTIFIED);
    (!nodes.is_empty()).then(|| format!("overdue: {nodes}"))
}

/// The step for a request that needs the user.
fn way_out(input: &WindowInput<'_>, request: &Skipped) -> NextStep {
    if let Some(run) = input.maintenances.iter().find(|run| run.unrecovered().iter().any(|one| is_cause(one, request)))
    {
        return NextStep::for_unrecovered(run.name(), run.unrecovered());
    }

    match request.reported.reason.as_str() {
        "" => NextStep::required("To see what it waits for", command!("maint plan {}", quoted(&request.reported.node))),
        reason if reason == Reason::DaemonSetLastPodOnTarget.as_str() => NextStep::required(
            "Repair the DaemonSet, or go on without it",
            accept_command(&request.reported.maintenance),
        ),
        reason => NextStep::required("Fix the cause; see", Command::explain(reason)),
    }
}

fn is_cause(workload: &Regression, request: &Skipped) -> bool {
    workload.object == request.object && !workload.is_away_from_data()
}

fn run_line(WindowRun { reported: run, maintenance }: &WindowRun<'_>) -> String {
    let status = maintenance.status.clone().unwrap_or_default();
    let result = NodeResult::from_run(run);
    let (node, label, took) = (&run.node, result.label(), duration(run.seconds));
    let mut parts = vec![match result {
        NodeResult::Verified => format!("{node} {label} in {took}"),
        NodeResult::InProgress => format!("{node} {label} for {took} ({})", run.phase),
        NodeResult::Unverified => format!("{node} {label}: a user accepted it without verification"),
        _ => format!("{node} {label} ({}): {}", run.outcome, run.message),
    }];
    if run.was_held
        && let Some(held) = status.earlier_hold()
    {
        parts.push(format!("was {held}"));
    }
    if result == NodeResult::Verified {
        parts.extend(status.kernel_change());
        parts.extend(status.kubelet_change());
        if !status.warnings.is_empty() {
            parts.push(count(status.warnings.len(), "warning"));
        }
    }
    if let Some(jobs) = status.drain.as_ref().and_then(crate::api::v1alpha1::DrainStatus::interrupted_jobs) {
        parts.push(format!("interrupted {jobs}"));
    }
    let erased: usize = status.drain.iter().flat_map(|drain| &drain.erased).map(|pod| pod.volumes.len()).sum();
    if erased > 0 {
        parts.push(format!("erased {}", count(erased, "emptyDir volume")));
    }
    if maintenance.spec.own_cause().is_some()
        && let Some(by) = maintenance.spec.requester()
    {
        parts.push(format!("requested by {by}"));
    }
    parts.extend(run.dns.as_ref().filter(|dns| dns.had_outage()).map(ToString::to_string));
    parts.join(", ")
}

/// One line for each cause, with all the nodes that share it.
fn cause_lines<'a>(skipped: impl Iterator<Item = &'a Skipped>) -> Vec<String> {
    let mut causes: BTreeMap<(bool, &str, &str), Vec<&Skipped>> = BTreeMap::new();
    for request in skipped {
        let key = (!request.reported.needs_action, request.reported.reason.as_str(), request.object.as_str());
        causes.entry(key).or_default().push(request);
    }
    causes.values().filter_map(|group| cause_line(group)).collect()
}

fn cause_line(group: &[&Skipped]) -> Option<String> {
    let first = &group.first()?.reported;
    let nodes = list(group.iter().map(|skipped| &skipped.reported.node).collect::<BTreeSet<_>>(), MAX_NOTIFIED);
    Some(match first.reason.as_str() {
        _ if first.would_have_started => format!("{nodes} passed all gates, but the mode is observe"),
        "" => format!("{nodes} skipped: {}", first.message),
        reason => format!("{nodes} skipped ({reason}): {}", first.message),
    })
}

fn next_window(input: &WindowInput<'_>, next: &Occurrence) -> String {
    let blackout = input.settings.schedule().delaying_blackout(input.now, next);
    let after = blackout.map_or_default(|blackout| format!(", after blackout {}", blackout.name));
    format!("next window: {}{after}", windows::local(next.starts_at, &next.zone))
}

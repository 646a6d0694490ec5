//! Adds the present state of the cluster to a window's notification: a halt, what is down, and the kernels that are old.
//! None of it makes the report call, but the report never says that all is well beside it.

use super::regressions;
use crate::api::v1alpha1::ShortForm;
use crate::api::{Attention, Reason};
use crate::command;
use crate::facts::Facts;
use crate::facts::kernels::Kernels;
use crate::failures::{Failure, Failures, State};
use crate::messages::waiting::overdue_subject;
use crate::messages::window_results::{Results, WindowInput, WindowRun, window_report_name};
use crate::messages::{Notification, blockers};
use crate::text::{few, list};

/// The most nodes that a line names.
const MAX_NAMES: usize = 8;

pub(super) fn add(
    mut report: Notification,
    input: &WindowInput<'_>,
    results: &Results<'_>,
    failures: &Failures,
    facts: &Facts,
) -> Notification {
    let WindowInput { settings, now, .. } = *input;
    let halt = facts.user_halt(settings, now).ok().and_then(|halt| halt.active().cloned());
    let old = Kernels::stored(facts, settings).old(facts, now);
    let old = list(old.iter().map(|(node, days)| format!("{} for {days} days", node.metadata.name)), MAX_NAMES);
    let mut lines = Vec::new();
    if let Some(halt) = &halt {
        let since = settings.local_time(halt.since);
        lines.push(format!("maint is halted by {} since {since}: {}", halt.author(), halt.reason));
    }
    if !old.is_empty() {
        lines.push(format!("no new kernel: {old}"));
    }
    report.content.lines.splice(..0, lines.clone());

    let is_fine = failures.allow_no_action(facts, settings, now) && old.is_empty();
    if results.is_empty() && !is_fine {
        let state = failures.open().next().map(Failure::subject).or_else(|| halt.map(|_| "maint is halted".to_owned()));
        report.content.headline = format!("window report: {}", state.as_deref().unwrap_or("no reboot was requested"));
    }

    if !report.content.needs_action {
        if is_fine && results.skipped.is_empty() && results.last_runs().into_iter().all(WindowRun::is_verified) {
            report = report.attention(Attention::Never);
        }
        return failures.tell(report, |_| false);
    }

    let mut short = short_form(results).unwrap_or_else(|| report.take_short());
    short.lines.extend(lines);
    let short = short.step("Details", &command!("maint report {}", window_report_name(input.span)));
    failures.tell(report.short(short), |failure| is_subject(failure, results))
}

/// Whether a report that needs the user is about this failure.
fn is_subject(failure: &Failure, results: &Results<'_>) -> bool {
    (failure.stops_reboots && !failure.is_machine())
        || results.runs.iter().any(|run| failure.is_of_run(run.maintenance.name()))
        || (results.is_starting && failure.state == State::Stopped)
}

/// What the report needs the user for, unless that is a failure or its headline says it.
fn short_form(results: &Results<'_>) -> Option<ShortForm> {
    if results.is_shut_down || results.is_starting {
        return None;
    }

    let mut runs = results.last_runs().into_iter().map(|run| run.maintenance);
    if let Some((run, status)) = runs.find_map(|run| run.explain().and(Some((run, run.status.as_ref()?)))) {
        return Some(blockers::of_run(run, status, &[]));
    }

    if let Some(stuck) = results.skipped.iter().find(|request| request.is_stuck) {
        let (first, reason) = (&stuck.reported, stuck.reported.reason.parse::<Reason>().ok());
        let alike = results
            .skipped
            .iter()
            .filter(|other| other.reported.reason == first.reason && other.object == stuck.object);
        let nodes: Vec<&String> = alike.map(|other| &other.reported.node).collect();

        let mut short = ShortForm::new(blockers::subject(reason, &stuck.object, &first.node))
            .clause(format!(", so {} did not reboot", few(&nodes)));
        // The halt has a line of its own.
        if reason != Some(Reason::Halted) {
            short = short.line(&first.message);
        }
        return Some(blockers::with_way_out(short, reason, &first.maintenance));
    }

    let late: Vec<_> =
        results.skipped.iter().filter(|request| request.is_overdue).map(|request| &request.reported).collect();
    if let Some(first) = late.first() {
        let nodes: Vec<&str> = late.iter().map(|request| request.node.as_str()).collect();
        return Some(ShortForm::new(overdue_subject(&nodes)).line(&first.message));
    }

    if let Some((node, problem)) = regressions(results).next() {
        return Some(blockers::of_regression(problem, node));
    }
    let (_, why) = results.unread.first()?;
    let nodes: Vec<&String> = results.unread.iter().map(|(node, _)| node).collect();
    let short = ShortForm::new(format!("maint cannot see updates on {}", few(&nodes))).line(why);
    Some(short.step("To find the cause", &command!("maint doctor")))
}

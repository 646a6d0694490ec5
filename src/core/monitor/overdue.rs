//! Tells the user of the nodes that are overdue for their reboot, whatever blocks them.
//!
//! A report of kind `overdue` stores the reported nodes, so that no new leader or request repeats the call.

use super::Input;
use super::reports::{self, Update};
use crate::api::v1alpha1::{ShortForm, SkippedNode, open_entries};
use crate::api::{MessageKind, NextStep, Outcome, Phase, Reason, ReportKind, Verdict, accept_command, after};
use crate::command;
use crate::command::Command;
use crate::config::{Mode, Severity};
use crate::facts::MaintenanceSummary;
use crate::messages::blockers;
use crate::messages::{self, Notification, ProblemKey};
use crate::scheduling::backlog::{self, Overdue};
use crate::text::few;
use crate::text::{duration, list, plural, quoted};

/// The most nodes that a notification describes.
const MAX_LISTED: usize = 3;
/// How much earlier than its interval a reminder may follow a window.
const EARLY_SECONDS: i64 = 4 * 3_600;
const WEEK_SECONDS: i64 = 7 * 86_400;

/// The update of the report, if a node is or was overdue.
pub(super) fn step(input: &Input<'_>) -> Option<Update> {
    if !input.facts.maintenances.is_complete() || !input.facts.nodes.is_complete() {
        return None;
    }
    let late = backlog::overdue(input.facts, input.settings, input.now);
    if late.is_empty() {
        reports::open(input.reports, ReportKind::Overdue)?;
    }

    let mut update = reports::open_or_new(input, ReportKind::Overdue);
    let told = &mut update.status.check.get_or_insert_default().told;
    let new: Vec<&Overdue<'_>> = late.iter().filter(|one| !told.contains(&one.request.node_name)).collect();
    told.retain(|node| is_between_requests(input, node));
    told.extend(late.iter().map(|one| one.request.node_name.clone()));
    told.sort();
    told.dedup();
    if told.is_empty() {
        return Some(closed(update, input));
    }
    let Some(oldest) = late.first() else { return Some(update) };

    let alert = alert(input, oldest, &late);
    (update.status.verdict, update.status.message) = (Verdict::Blocked.to_string(), alert.content.headline.clone());
    if new.iter().any(|one| !was_cause_reported(input, one)) {
        reports::queue(&mut update, alert, input);
    } else if !new.is_empty() || is_reminder_due(&update, input, &late) {
        reports::queue(&mut update, alert.reminder(oldest.since, input.now), input);
    }
    Some(update)
}

/// Whether the node has not rebooted, and its latest attempt is in flight or has failed.
/// kured can take a week to ask again.
fn is_between_requests(input: &Input<'_>, node: &str) -> bool {
    let Some(boot) = input.facts.nodes.named(node).map(|node| &node.boot_id) else { return false };
    let runs = || input.facts.maintenances.valid().filter(|run| run.node_name == node);

    runs().any(|run| run.request.boot_id == *boot)
        && runs().max_by_key(|run| run.created).is_some_and(|run| {
            let is_withdrawn = run.outcome == Outcome::WishWithdrawn || run.request.is_cancelled;
            let is_manual_request = run.phase == Phase::Pending && run.request.boot_id.is_empty();
            let is_recent = run.ended() > Some(after(input.now, -WEEK_SECONDS));
            run.in_flight() || is_manual_request || (is_recent && !is_withdrawn)
        })
}

/// Reminders are daily, or weekly if a user has decided that all these nodes wait. Each follows a window, because until
/// then nothing shows whether the user has removed the cause.
fn is_reminder_due(update: &Update, input: &Input<'_>, late: &[Overdue<'_>]) -> bool {
    open_entries(&update.status.outbox).next_back().is_none_or(|last| {
        let mut seconds = messages::first_reminder_seconds(last, input.settings);
        if seconds > 0 && late.iter().all(|one| one.is_intended) {
            seconds = seconds.max(WEEK_SECONDS);
        }

        let windows = reports::of_kind(input.reports, ReportKind::Window).flat_map(|report| &report.status);
        match windows.filter_map(|status| status.made_at.instant()).max() {
            // Windows are not exactly a day apart.
            Some(ended) => {
                let due = last.created_at.instant().map(|at| after(at, seconds - EARLY_SECONDS));
                seconds > 0 && Some(ended) > due && !input.is_run_active()
            }
            None => messages::is_reminder_due(last, input.now, seconds, input.now),
        }
    })
}

/// Why the latest window that the request has waited in did not serve it.
fn last_skip<'a>(input: &Input<'a>, request: &MaintenanceSummary) -> Option<&'a SkippedNode> {
    let statuses = reports::of_kind(input.reports, ReportKind::Window).flat_map(|report| &report.status);
    let skips = statuses.filter_map(|status| {
        let skip = status.skipped.iter().find(|skip| skip.maintenance == request.metadata.name)?;
        Some((status.made_at.instant(), skip))
    });
    skips.max_by_key(|(at, _)| *at).map(|(_, skip)| skip)
}

/// Whether a window report or a run has asked the user for what this node needs. The alert then counts as a reminder,
/// which calls too.
fn was_cause_reported(input: &Input<'_>, late: &Overdue<'_>) -> bool {
    last_skip(input, late.request).is_some_and(|skip| skip.needs_action) || stopping_run(input).is_some()
}

/// A run that keeps the other nodes waiting until a user acts.
fn stopping_run<'a>(input: &Input<'a>) -> Option<&'a MaintenanceSummary> {
    input.facts.maintenances.valid().find(|run| run.phase == Phase::Held || !run.unrecovered.is_empty())
}

fn alert(input: &Input<'_>, oldest: &Overdue<'_>, late: &[Overdue<'_>]) -> Notification {
    let nodes = || late.iter().map(|one| one.request.node_name.as_str());
    let state = plural(late.len(), "is overdue for its reboot", "are overdue for their reboots");
    let waits = late.iter().take(MAX_LISTED).filter_map(|one| last_wait(input, one.request));
    let reason = last_skip(input, oldest.request).map(|skip| skip.reason.as_str()).unwrap_or_default();

    let step = way_out(input, oldest, reason.parse().ok());

    let names: Vec<&str> = nodes().collect();
    let age = duration(input.now.duration_since(oldest.since).as_secs());
    let cause = short_cause(input, oldest).map(|cause| format!(": {cause}")).unwrap_or_default();
    let (in_subject, all) = (few(&names), list(&names, MAX_LISTED));
    let short = ShortForm::new(format!("{in_subject} {state}"))
        .line(format!("{} has waited for {age}{cause}.", oldest.request.node_name))
        .lines((all != in_subject).then(|| format!("Overdue: {all}.")));
    let short = blockers::with_way_out(
        short,
        // The halt of the last window may have ended.
        reason.parse().ok().filter(|reason| *reason != Reason::Halted),
        &oldest.request.metadata.name,
    );

    Notification::new(MessageKind::Overdue, Severity::Warning, format!("{} {state}", list(nodes(), MAX_LISTED)))
        .short(short.step(if step.advice.contains('`') { "Details" } else { &step.advice }, &step.command))
        .lines(late.iter().take(MAX_LISTED).map(|one| describe(input, one)))
        .reason(reason)
        .about(nodes().map(ProblemKey::overdue).chain(waits))
        .next_step(step)
}

/// What keeps the node waiting, in a few words.
fn short_cause(input: &Input<'_>, late: &Overdue<'_>) -> Option<String> {
    let Input { facts, settings, now, .. } = *input;
    if facts.is_starting(settings) {
        return Some("pods have waited for their nodes since the shutdown".to_owned());
    }
    if facts.halt(settings, now).is_ok_and(|halt| halt.is_set()) {
        return Some(blockers::subject(Some(Reason::Halted), "", ""));
    }
    if let Some(run) = stopping_run(input) {
        return Some(format!("the run of {} stops all others", run.node_name));
    }

    let request = late.request;
    let wait = request.last_wait.as_ref();
    let of_window = wait.map(|wait| blockers::subject(Some(wait.reason), &wait.object, &request.node_name));
    of_window.or_else(|| request.is_finished().then(|| format!("its last run ended with {}", request.outcome)))
}

/// The problem that [`describe`] names, unless the request has met another one since.
fn last_wait(input: &Input<'_>, request: &MaintenanceSummary) -> Option<ProblemKey> {
    let wait = request.last_wait.as_ref().filter(|wait| wait.window_ends <= input.now)?;
    let reason = wait.reason.as_str();
    (last_skip(input, request)?.reason == reason).then(|| ProblemKey::new(reason, &wait.object))
}

fn describe(input: &Input<'_>, late: &Overdue<'_>) -> String {
    let request = late.request;
    let cause = match last_skip(input, request) {
        _ if request.is_finished() => format!("; its last run ended with {}", request.outcome),
        Some(skip) => format!("; in the last window: {}", skip.message),
        None => String::new(),
    };

    let age = duration(input.now.duration_since(late.since).as_secs());
    format!("{} first requested it {age} ago{cause}", request.node_name)
}

fn way_out(input: &Input<'_>, late: &Overdue<'_>, reason: Option<Reason>) -> NextStep {
    let node = quoted(&late.request.node_name);

    if input.settings.mode == Mode::Observe {
        NextStep::required("Leave mode observe, or reboot it yourself", command!("maint reboot {node}"))
    } else if late.is_intended {
        NextStep::required("To end its hold", command!("maint release {node}"))
    } else if input.facts.is_starting(input.settings) {
        NextStep::required("To see which pods wait", command!("maint status"))
    } else if input.facts.halt(input.settings, input.now).is_ok_and(|halt| halt.is_set()) {
        NextStep::required("To end the halt", input.facts.unhalt_command(input.settings))
    } else if let Some(run) = stopping_run(input) {
        let (name, accept) = (quoted(&run.metadata.name), accept_command(&run.metadata.name).code());
        let advice = format!("Fix what the run of {} waits for, or accept it with {accept}; see", run.node_name);
        NextStep::required(advice, command!("maint show {name}"))
    } else if let Some(reason) = reason {
        NextStep::required("Fix the cause; see", Command::explain(reason))
    } else {
        NextStep::required("To see what it waits for", command!("maint plan {node}"))
    }
}

fn closed(mut update: Update, input: &Input<'_>) -> Update {
    let message = "no node is overdue for its reboot";
    (update.status.verdict, update.status.message) = (Verdict::Clear.to_string(), message.to_owned());

    if !update.status.outbox.is_empty() {
        let resolved = Notification::new(MessageKind::Overdue, Severity::Info, format!("resolved: {message}"));
        reports::queue(&mut update, resolved, input);
    }
    update
}

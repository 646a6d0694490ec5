//! Watches for nodes that are overdue for their reboot, whatever blocks them. Their names are the keys, so that no new
//! request repeats the call.

use jiff::Timestamp;

use super::Input;
use super::reports::{self, AlertCause, Condition};
use crate::api::v1alpha1::SkippedNode;
use crate::api::{Outcome, Phase, ReportKind, after};
use crate::facts::MaintenanceSummary;
use crate::messages::ProblemKey;
use crate::messages::alerts::Repeat;
use crate::messages::waiting::{Late, MAX_LISTED, Stop, none_overdue, overdue};
use crate::scheduling::backlog::{self, Overdue};

const WEEK_SECONDS: i64 = 7 * 86_400;

pub(super) fn watch(input: &Input<'_>) -> Condition {
    let Input { facts, settings, now, .. } = *input;
    if !facts.maintenances.is_complete() || !facts.nodes.is_complete() {
        return Condition::Unknown;
    }
    let late: Vec<Late<'_>> =
        backlog::overdue(facts, settings, now).into_iter().map(|wait| explain(input, wait)).collect();
    let notified = &input.stored(ReportKind::Overdue).notified;
    let mut already_notified: Vec<String> =
        notified.iter().filter(|node| is_between_requests(input, node)).cloned().collect();
    let Some(oldest) = late.first() else {
        return if already_notified.is_empty() {
            Condition::Fine(none_overdue())
        } else {
            Condition::Unsettled(already_notified)
        };
    };

    // If a window report or a run has asked the user for what a node needs, its alert counts as a reminder, which calls too.
    let mut keys = Vec::new();
    for one in &late {
        let was_asked =
            one.skip.is_some_and(|skip| skip.needs_action) || stopping_run(input, one.wait.request).is_some();
        if was_asked { &mut already_notified } else { &mut keys }.push(one.wait.request.node_name.clone());
    }
    let has_news = already_notified.iter().any(|node| !notified.contains(node));
    let repeat = if has_news { Repeat::Now(oldest.wait.since) } else { schedule(input, &late, oldest.wait.since) };

    let nodes = late.iter().map(|one| ProblemKey::overdue(&one.wait.request.node_name));
    let waits = late.iter().take(MAX_LISTED).filter_map(|one| last_wait(input, one));
    let alert = overdue(oldest, &late, settings.mode, now).about(nodes.chain(waits));
    Condition::Wrong(AlertCause { already_notified, repeat: Some(repeat), ..AlertCause::new(alert, keys) })
}

fn explain<'a>(input: &Input<'a>, wait: Overdue<'a>) -> Late<'a> {
    let Input { facts, settings, now, .. } = *input;
    let stop = if facts.is_starting(settings) {
        Some(Stop::Start)
    } else if facts.halt(settings, now).is_ok_and(|halt| halt.is_set()) {
        Some(Stop::Halt(facts.unhalt_command(settings)))
    } else {
        stopping_run(input, wait.request)
    };
    Late { stop, skip: last_skip(input, wait.request), wait }
}

/// A run that keeps this request waiting until a user acts.
fn stopping_run<'a>(input: &Input<'a>, request: &MaintenanceSummary) -> Option<Stop<'a>> {
    let runs = || input.facts.maintenances.valid();
    let stops_all = |run: &&MaintenanceSummary| {
        run.phase == Phase::Held || run.unrecovered.iter().any(|workload| workload.software.is_none())
    };
    if let Some(run) = runs().find(stops_all) {
        return Some(Stop::Run(run));
    }
    let node = input.facts.nodes.named(&request.node_name)?;
    runs().find_map(|run| Some(Stop::Software(run, run.unrecovered.iter().find(|workload| workload.stops(node))?)))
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

/// Reminders are daily, or weekly if a user has decided that all these nodes wait.
fn schedule(input: &Input<'_>, late: &[Late<'_>], since: Timestamp) -> Repeat {
    let windows = reports::of_kind(input.reports, ReportKind::Window).flat_map(|report| &report.status);
    let last_window = windows.filter_map(|status| status.made_at.instant()).max();
    // The run may remove the cause.
    if last_window.is_some() && input.is_run_active() {
        return Repeat::Never;
    }
    Repeat::AfterWindow { since, is_weekly: late.iter().all(|one| one.wait.is_intended), last_window }
}

fn last_skip<'a>(input: &Input<'a>, request: &MaintenanceSummary) -> Option<&'a SkippedNode> {
    let statuses = reports::of_kind(input.reports, ReportKind::Window).flat_map(|report| &report.status);
    let skips = statuses.filter_map(|status| {
        let skip = status.skipped.iter().find(|skip| skip.maintenance == request.metadata.name)?;
        Some((status.made_at.instant(), skip))
    });
    skips.max_by_key(|(at, _)| *at).map(|(_, skip)| skip)
}

/// The problem of the last window, unless the request has met another one since.
fn last_wait(input: &Input<'_>, late: &Late<'_>) -> Option<ProblemKey> {
    let wait = late.wait.request.last_wait.as_ref().filter(|wait| wait.window_ends <= input.now)?;
    let reason = wait.reason.as_str();
    (late.skip?.reason == reason).then(|| ProblemKey::new(reason, &wait.object))
}

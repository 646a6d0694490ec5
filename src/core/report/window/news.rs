//! What a window report adds to the notifications that the receivers already have.
//!
//! A hold, a result, a failed post-check or a window report does not alert a chat that has accepted an alert for each
//! of its problems in the last 36 hours. After that time, it is a reminder. Of the window reports with nothing new, a
//! chat gets the first of each week. Webhooks, heartbeats and Alertmanager get every notification unchanged.

use std::collections::BTreeSet;

use jiff::Timestamp;
use jiff::civil::Weekday;

use super::{Results, WindowInput, belongs_to, night};
use crate::api::host::REBOOT_REQUIRED;
use crate::api::stored_text::lines_before_advice;
use crate::api::v1alpha1::{Content, Maintenance, MaintenanceReport};
use crate::api::{NamedObject, Phase, Reason, ReportKind};
use crate::config::{Severity, Zone};
use crate::failures::Failures;
use crate::messages::window_results::Skipped;
use crate::messages::{EarlierNotifications, Notification, ProblemKey};

/// Marks the receivers that the report does not call again, and the chats that do not need it at all.
pub(super) fn mark(
    report: Notification,
    input: &WindowInput<'_>,
    results: &Results<'_>,
    earlier: &[MaintenanceReport],
    failures: &Failures,
) -> Notification {
    let outboxes = input.maintenances.iter().flat_map(|run| &run.status).map(|status| status.outbox.as_slice());
    let earlier_notifications = outboxes.fold(EarlierNotifications::of_reports(earlier), EarlierNotifications::and);
    let mut report =
        report.about(problems(input, results, earlier, failures)).unless_notified(&earlier_notifications, input.now);

    let content = &mut report.content;
    let has_new_run = results.runs.iter().any(|run| belongs_to(input.span, run.maintenance));
    let is_empty = !content.needs_action && results.runs.is_empty() && results.skipped.is_empty();
    content.quiet = is_empty || (!has_new_run && !content.already_notified.is_empty());
    if content.quiet {
        announce_next(content, input);
        let served = served_this_week(input, earlier).into_iter();
        content.omitted_for = served.filter(|name| is_empty || content.already_notified.contains(name)).collect();
    } else if !content.already_notified.is_empty() {
        // A chat would get only the problem again. The night's message has the results.
        content.omitted_for = content.already_notified.clone();
    } else if report.severity == Severity::Info && !content.needs_action {
        content.omitted_for = night::informed_receivers(results, earlier);
    }
    report
}

/// Says when the next week's first report is due, so that a user can tell silence from a maint that has stopped.
fn announce_next(content: &mut Content, input: &WindowInput<'_>) {
    let zone = input.settings.display_zone();
    let today = input.now.to_zoned(zone.rules().clone());
    let monday = today.nth_weekday(1, Weekday::Monday).and_then(|monday| monday.start_of_day());
    let Some(next) = monday.ok().and_then(|monday| input.settings.schedule().next(monday.timestamp(), 1).pop()) else {
        return;
    };

    let day = next.ends_at.to_zoned(zone.rules().clone()).strftime("%a %Y-%m-%d").to_string();
    let line = format!("the next message is due by {day}");
    content.short.iter_mut().for_each(|short| short.lines.insert(short.lines.len().min(2), line.clone()));
    content.lines.insert(lines_before_advice(content), line);
}

/// Everything for which the report can need the user.
fn problems(
    input: &WindowInput<'_>,
    results: &Results<'_>,
    earlier: &[MaintenanceReport],
    failures: &Failures,
) -> Vec<ProblemKey> {
    let mut keys = Vec::new();
    for run in &results.runs {
        let has_step = !run.is_verified() && run.maintenance.next_steps().iter().any(|step| step.required);
        let mut status = run.maintenance.status.iter();
        if has_step || status.any(|status| !status.unrecovered.is_empty() || !status.regressions.is_empty()) {
            keys.push(of_run(run.maintenance));
        }
    }

    // During a start, that is all that the requests wait for.
    let stuck = results.skipped.iter().filter(|request| request.is_stuck && !results.is_starting);
    // A failure that stops all reboots makes gates block for many reasons, of which none is a problem of its own.
    let cause = failures.open().find(|failure| failure.is_machine() || failure.stops_reboots);
    let of_cause = cause.map(|failure| ProblemKey::of_failure(failure.key()));
    keys.extend(stuck.map(|request| of_cause.clone().unwrap_or_else(|| of_wait(request, input, earlier))));

    let overdue = results.skipped.iter().filter(|request| request.is_overdue);
    keys.extend(overdue.map(|request| ProblemKey::overdue(&request.reported.node)));

    keys.extend(results.unread.iter().map(|(node, _)| ProblemKey::new(REBOOT_REQUIRED, node)));
    if results.is_shut_down {
        keys.push(ProblemKey::new(Reason::ClusterShutDown.as_str(), "cluster"));
    }
    if results.is_starting {
        keys.push(of_start(earlier));
    }
    keys
}

/// The alert about the pods that wait after a shutdown.
fn of_start(earlier: &[MaintenanceReport]) -> ProblemKey {
    let report = crate::monitor::open(earlier, ReportKind::Shutdown);
    let of_call = report.and_then(|report| ProblemKey::of_outbox(&report.status.as_ref()?.outbox));
    of_call.unwrap_or_else(|| ProblemKey::new(Reason::ClusterShutDown.as_str(), "pods"))
}

fn of_run(run: &Maintenance) -> ProblemKey {
    let of_call = run.status.as_ref().and_then(|status| ProblemKey::of_outbox(&status.outbox));
    of_call.unwrap_or_else(|| ProblemKey::new(run.phase().as_str(), run.name()))
}

/// A request that waits for a held run or a failed check has no problem of its own.
fn of_wait(request: &Skipped, input: &WindowInput<'_>, earlier: &[MaintenanceReport]) -> ProblemKey {
    let reason = request.reported.reason.as_str();
    let mut held = input.maintenances.iter().filter(|run| run.phase() == Phase::Held);

    let of_cause = match NamedObject::parse(&request.object) {
        Some(NamedObject { kind: "Maintenance", full_name: name }) => held.find(|run| run.name() == name).map(of_run),
        Some(NamedObject { kind: "Node", full_name: name }) if reason == Reason::TooManyUnavailable.as_str() => {
            held.find(|run| run.spec.node_name == name).map(of_run)
        }
        Some(NamedObject { kind: "MaintenanceReport", full_name: name }) => {
            let check = earlier.iter().find(|report| report.metadata.name.as_deref() == Some(name));
            check.and_then(|check| ProblemKey::of_outbox(&check.status.as_ref()?.outbox))
        }
        _ => None,
    };
    of_cause.unwrap_or_else(|| ProblemKey::new(reason, &request.object))
}

/// The receivers that have got a quiet report in this calendar week.
fn served_this_week(input: &WindowInput<'_>, earlier: &[MaintenanceReport]) -> BTreeSet<String> {
    let zone = input.settings.display_zone();
    let this_week = week_of(input.now, &zone);

    let mut served = BTreeSet::new();
    for entry in earlier.iter().flat_map(|report| &report.status).flat_map(|status| &status.outbox) {
        let Some(content) = &entry.content else { continue };
        if content.quiet && entry.created_at.instant().is_some_and(|at| week_of(at, &zone) == this_week) {
            // A short retention deletes the first report of the week, so the later ones pass its receivers on.
            served.extend(entry.delivered_to.iter().chain(&content.omitted_for).cloned());
        }
    }
    served
}

/// The year and the number of the ISO week.
fn week_of(at: Timestamp, zone: &Zone) -> (i16, i8) {
    let date = at.to_zoned(zone.rules().clone()).date().iso_week_date();
    (date.year(), date.week())
}

//! Warns before a window that a node will not reboot in it, because a lasting blocker stops it.
//!
//! A cause is reported once two consecutive forecasts have found it. A report of kind `forecast` stores the reported
//! causes, so that no leader repeats one. There are no reminders, because each window's report names the waiting nodes.
//!
//! If a node needs a reboot and a blocker that does not resolve by itself will stop it, the leader warns you in the 24
//! hours before the window. It uses the forecast of `maint status`, and `maint report forecast` shows the latest
//! warning.
//!
//! - It warns between 09:00 and 21:00 in the window's zone, and at night only if the window opens before 09:00.
//! - It warns once for each node and reason, and once for a problem of the whole cluster, also across windows and
//!   leaders. A cause that returns within a day is reported once more.
//! - It does not warn of a node that a hold, a skip, a halt or a missing approval keeps from starting anyway, or of a
//!   problem that has its own notification.
//!
//! There is no warning in mode `observe`, or in a cluster of more than 250 nodes, whose pods might not fit in the
//! leader's memory.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::Input;
use super::reports::{self, AlertCause, Condition};
use crate::api::v1alpha1::FindingStatus;
use crate::api::{Reason, ReportKind, Verdict, after};
use crate::config::Mode;
use crate::facts::Facts;
use crate::messages::alerts::Repeat;
use crate::messages::waiting::{Blocked, MAX_LISTED, Unblocked, blocked, unblocked};
use crate::messages::{EarlierNotifications, ProblemKey};
use crate::preview::{Expectation, Forecast, Need, NodeForecast, needs_gates};
use crate::scheduling::windows::{Schedule, WindowState};

/// The largest cluster for which the service forecasts. A forecast holds the pods of all nodes in memory.
pub const MAX_FORECAST_NODES: usize = 250;
/// How long before a window a warning may be sent, in seconds.
const NOTICE_SECONDS: i64 = 86_400;
/// The seconds until the first forecast, so that a request that starts at once needs none, and between forecasts.
const FIRST_SECONDS: i64 = 300;
const INTERVAL_SECONDS: i64 = 600;

/// Whether the cluster is small enough for the leader to read all that a forecast needs.
pub fn can_forecast(facts: &Facts) -> bool {
    facts.nodes.known().is_some_and(|nodes| nodes.len() <= MAX_FORECAST_NODES)
}

/// The key of a cause has no message or object, because those change with ages and pod names.
fn key(cause: &Blocked<'_>) -> String {
    format!("{} {}", cause.node, cause.finding.reason)
}

fn parse_key(key: &str) -> (&str, Option<Reason>) {
    key.split_once(' ').map_or((key, None), |(node, reason)| (node, reason.parse().ok()))
}

/// Whether one of the keys stands for this cause.
fn is_among(cause: &Blocked<'_>, keys: &[String]) -> bool {
    keys.iter().map(|key| parse_key(key)).any(|(node, reason)| reason.is_some_and(|reason| cause.shares(node, reason)))
}

/// Whether the node is known to have no blocker but those that end in time or that a user has chosen.
fn is_free(node: &NodeForecast) -> bool {
    node.expected != Expectation::Unknown
        && node.blockers.iter().all(|blocker| blocker.ends_in_time || blocker.standing().is_chosen())
}

fn object_of<'a>(cause: &Blocked<'a>) -> &'a str {
    cause.finding.evidence.first().map_or(cause.node, |evidence| &evidence.object)
}

/// When the next forecast is due, and what the last one found.
#[derive(Debug, Clone, Default)]
pub(super) struct Warnings {
    due_at: Option<Timestamp>,
    suspected: BTreeSet<String>,
    was_clear: bool,
}

impl Warnings {
    /// Ends the warning once no node waits for a window. Also returns whether a forecast is due.
    pub(super) fn watch(&mut self, input: &Input<'_>) -> (Condition, bool) {
        let Input { facts, settings, now, .. } = *input;
        // During a run, many gates block for that reason alone. A held run has its own notification.
        let is_idle = facts.maintenances.is_complete() && input.in_flight().is_empty();
        let is_known = is_idle && facts.nodes.is_complete() && facts.daemon_sets.known().is_some();
        let has_need = is_known && needs_gates(facts, settings, now);
        let mut pools = settings.pools_and_rest();
        // An open warning is resolved as soon as its cause is fixed, also far from a window.
        let is_open = reports::open(input.reports, ReportKind::Forecast).is_some();
        let is_wanted = has_need
            && settings.monitor.is_enabled()
            && settings.mode != Mode::Observe
            && can_forecast(facts)
            && (is_open || pools.any(|pool| is_time_to_warn(&settings.schedule_of(pool), now)));
        if !is_wanted {
            *self = Self::default();
            let condition = match settings.mode {
                _ if is_known && !has_need => ended(input, Unblocked::NoRequest),
                Mode::Observe => ended(input, Unblocked::ObserveMode),
                _ => Condition::Unknown,
            };
            return (condition, false);
        }
        // The clock may have been set back.
        let due_at = self.due_at.unwrap_or_else(|| after(now, FIRST_SECONDS)).min(after(now, INTERVAL_SECONDS));
        self.due_at = Some(if now < due_at { due_at } else { after(now, INTERVAL_SECONDS) });
        (Condition::Unknown, now >= due_at)
    }

    pub(super) fn on_forecast(&mut self, input: &Input<'_>, forecast: &Forecast) -> Condition {
        let before = std::mem::take(&mut self.suspected);
        let was_clear = std::mem::take(&mut self.was_clear);
        if forecast.unknown.is_some() {
            return Condition::Unknown;
        }
        let mut causes: Vec<Blocked<'_>> = forecast.nodes.iter().filter_map(|node| cause_of(input, node)).collect();
        self.suspected = causes.iter().map(key).collect();
        causes.retain(|cause| before.contains(&key(cause)));
        let mut known = input.stored(ReportKind::Forecast).notified.clone();
        // A later request of a node that has rebooted is another case.
        known.retain(|key| forecast.node(parse_key(key).0).is_some_and(|node| node.need.is_some()));

        let new = causes.iter().find(|cause| !is_among(cause, &known));
        if let Some(first) = new.or(causes.first()) {
            let problems = causes.iter().map(|cause| ProblemKey::new(cause.finding.reason.as_str(), object_of(cause)));
            let alert = blocked(*first, &causes, &forecast.headline).about(problems);
            let object = object_of(first).to_owned();
            known.extend(causes.iter().map(key));
            return Condition::Wrong(AlertCause {
                already_notified: known,
                repeat: Some(Repeat::Never),
                is_subject: Box::new(move |failure| failure.is_machine() && failure.has_object_of(&object)),
                findings: causes.iter().take(MAX_LISTED).map(|cause| FindingStatus::from(cause.finding)).collect(),
                ..AlertCause::new(
                    alert.unless_notified(&EarlierNotifications::of_reports(input.reports), input.now),
                    Vec::from_iter(new.map(key)),
                )
            });
        }

        self.was_clear = self.suspected.is_empty()
            && known
                .iter()
                .all(|key| forecast.node(parse_key(key).0).is_some_and(is_free) && !has_returned(input, key));
        if self.was_clear && was_clear {
            ended(input, Unblocked::Forecast(&forecast.headline))
        } else {
            Condition::Unknown
        }
    }
}

fn ended(input: &Input<'_>, why: Unblocked<'_>) -> Condition {
    let nodes: BTreeSet<&str> =
        input.stored(ReportKind::Forecast).notified.iter().map(|key| parse_key(key).0).collect();
    Condition::Fine(unblocked(nodes, why))
}

/// Whether a window is near. Someone who is asleep is told only if the window opens before the day starts.
fn is_time_to_warn(schedule: &Schedule<'_>, now: Timestamp) -> bool {
    match schedule.state(now) {
        WindowState::Open(open) if now <= open.latest_start => open.occurrence.is_daytime(now),
        _ => schedule
            .next_start(now)
            .is_some_and(|(next, _)| next.starts_at <= after(now, NOTICE_SECONDS) && !next.can_wait_for_day(now)),
    }
}

/// What to warn about. Nothing if a user keeps the node from starting anyway, or waits for a manual run.
fn cause_of<'a>(input: &Input<'_>, node: &'a NodeForecast) -> Option<Blocked<'a>> {
    let finding = &node.needs_fix()?.finding;
    let is_intended = node.blockers.iter().any(|blocker| blocker.standing().is_chosen() && !blocker.ends_in_time);
    let schedule = input.settings.schedule_for(input.facts.nodes.named(&node.node)?);
    let is_due = !is_intended
        && !node.need.as_ref().is_some_and(Need::is_manual)
        && !has_own_notification(input, finding.reason)
        && is_time_to_warn(&schedule, input.now);
    let request = node.need.as_ref().and_then(|need| need.maintenance.as_deref());
    is_due.then_some(Blocked { node: &node.node, finding, request })
}

/// Whether another report of the monitor is about this problem.
fn has_own_notification(input: &Input<'_>, reason: Reason) -> bool {
    let checks = [ReportKind::PostCheck, ReportKind::Sweep, ReportKind::Dns].map(|kind| input.stored(kind));
    matches!(reason, Reason::BreakerOpen | Reason::PostCheckRed | Reason::KuredDoesNotDrain)
        || checks.iter().flat_map(|check| &check.findings).any(|finding| finding.reason.as_str() == reason.as_str())
}

/// Whether the cause was announced as resolved within the last day. It then stays open while its node waits, so that a
/// cause that comes and goes is not reported each time.
fn has_returned(input: &Input<'_>, key: &String) -> bool {
    reports::of_kind(input.reports, ReportKind::Forecast).flat_map(|report| &report.status).any(|status| {
        status.verdict == Verdict::Clear.as_str()
            && status.made_at.instant().is_some_and(|at| input.now < after(at, NOTICE_SECONDS))
            && status.check.as_ref().is_some_and(|check| check.notified.contains(key))
    })
}

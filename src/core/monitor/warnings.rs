//! Warns before a window that a node will not reboot in it, because a lasting blocker stops it.
//!
//! A cause is reported once two consecutive forecasts have found it. A report of kind `forecast` stores the reported
//! causes, so that no leader repeats one. There are no reminders, because each window's report names the waiting nodes.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::Input;
use super::reports::{self, Update};
use crate::api::v1alpha1::{FindingStatus, MaintenanceReport};
use crate::api::{Attention, Explanation, Extent, Finding, MessageKind, NextStep, Reason, ReportKind, Verdict, after};
use crate::command;
use crate::config::{Mode, Severity};
use crate::facts::Facts;
use crate::messages::blockers;
use crate::messages::{Calls, Notification, ProblemKey};
use crate::preview::{Expectation, Forecast, Need, NodeForecast, needs_gates};
use crate::text::few;
use crate::text::{list, quoted};
use crate::windows::{Schedule, WindowState};

/// The largest cluster for which the service forecasts. A forecast holds the pods of all nodes in memory.
pub const MAX_FORECAST_NODES: usize = 250;
/// How long before a window a warning may be sent, in seconds.
const NOTICE_SECONDS: i64 = 86_400;
/// The seconds until the first forecast, so that a request that starts at once needs none, and between forecasts.
const FIRST_SECONDS: i64 = 300;
const INTERVAL_SECONDS: i64 = 600;
/// The most nodes that a headline names, and the most findings that are stored.
const MAX_LISTED: usize = 3;

/// Whether the cluster is small enough for the leader to read all that a forecast needs.
pub fn can_forecast(facts: &Facts) -> bool {
    facts.nodes.known().is_some_and(|nodes| nodes.len() <= MAX_FORECAST_NODES)
}

/// A node, and the finding that it needs a user for.
#[derive(Clone, Copy)]
struct Cause<'a> {
    node: &'a str,
    finding: &'a Finding,
}

impl Cause<'_> {
    /// The entry in `status.check.told`. It has no message or object, because those change with ages and pod names.
    fn key(&self) -> String {
        format!("{} {}", self.node, self.finding.reason)
    }

    fn problem(&self) -> ProblemKey {
        let object = self.finding.evidence.first().map_or(self.node, |evidence| evidence.object.as_str());
        ProblemKey::new(self.finding.reason.as_str(), object)
    }

    /// A problem of the whole cluster is the same cause for every node.
    fn is_in(&self, told: &[String]) -> bool {
        let reason = self.finding.reason;
        let mut entries = told.iter().filter_map(|entry| entry.split_once(' '));
        entries
            .any(|(node, other)| other == reason.as_str() && (node == self.node || reason.extent() == Extent::Cluster))
    }
}

fn node_of(entry: &str) -> &str {
    entry.split_once(' ').map_or(entry, |(node, _)| node)
}

fn told(report: &MaintenanceReport) -> &[String] {
    report.status.as_ref().and_then(|status| status.check.as_ref()).map_or(&[], |check| &check.told)
}

/// When the next forecast is due, and what the last one found.
#[derive(Debug, Clone, Default)]
pub(super) struct Warnings {
    due_at: Option<Timestamp>,
    suspected: BTreeSet<String>,
    was_clear: bool,
}

impl Warnings {
    /// Returns whether a forecast is due, and closes the report once no node waits for a window.
    pub(super) fn step(&mut self, input: &Input<'_>) -> (bool, Option<Update>) {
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
            let outlook = match settings.mode {
                _ if is_known && !has_need => Some("no node waits for a reboot"),
                Mode::Observe => Some("no unattended run starts in mode observe"),
                _ => None,
            };
            return (false, outlook.and_then(|outlook| closed(input, outlook)));
        }
        // The clock may have been set back.
        let due_at = self.due_at.unwrap_or_else(|| after(now, FIRST_SECONDS)).min(after(now, INTERVAL_SECONDS));
        self.due_at = Some(if now < due_at { due_at } else { after(now, INTERVAL_SECONDS) });
        (now >= due_at, None)
    }

    /// The update of the report after a forecast.
    pub(super) fn on_forecast(&mut self, input: &Input<'_>, forecast: &Forecast) -> Option<Update> {
        let before = std::mem::take(&mut self.suspected);
        let was_clear = std::mem::take(&mut self.was_clear);
        if forecast.unknown.is_some() {
            return None;
        }
        let mut causes: Vec<Cause<'_>> = forecast.nodes.iter().filter_map(|node| cause_of(input, node)).collect();
        self.suspected = causes.iter().map(Cause::key).collect();
        causes.retain(|cause| before.contains(&cause.key()));
        let mut known = reports::open(input.reports, ReportKind::Forecast).map(told).unwrap_or_default().to_vec();
        // A later request of a node that has rebooted is another case.
        known.retain(|entry| forecast.node(node_of(entry)).is_some_and(|node| node.need.is_some()));
        if !causes.is_empty() {
            return Some(blocked(input, forecast, &causes, known));
        }
        let is_free = |node: &NodeForecast| {
            node.expected != Expectation::Unknown
                && node.blockers.iter().all(|blocker| blocker.ends_in_time || blocker.is_intended())
        };
        self.was_clear = self.suspected.is_empty()
            && known
                .iter()
                .all(|entry| forecast.node(node_of(entry)).is_some_and(is_free) && !has_returned(input, entry));
        (self.was_clear && was_clear).then(|| closed(input, &forecast.headline)).flatten()
    }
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
fn cause_of<'a>(input: &Input<'_>, node: &'a NodeForecast) -> Option<Cause<'a>> {
    let finding = &node.needs_fix()?.finding;
    let is_intended = node.blockers.iter().any(|blocker| blocker.is_intended() && !blocker.ends_in_time);
    let schedule = input.settings.schedule_for(input.facts.nodes.named(&node.node)?);
    let is_due = !is_intended
        && !node.need.as_ref().is_some_and(Need::is_manual)
        && !has_own_notification(input, finding.reason)
        && is_time_to_warn(&schedule, input.now);
    is_due.then_some(Cause { node: &node.node, finding })
}

/// Whether another report of the monitor is about this problem.
fn has_own_notification(input: &Input<'_>, reason: Reason) -> bool {
    let open =
        [ReportKind::PostCheck, ReportKind::Sweep, ReportKind::Dns].map(|kind| reports::open(input.reports, kind));
    let mut checks = open.into_iter().flatten().filter_map(|report| report.status.as_ref()?.check.as_ref());
    matches!(reason, Reason::BreakerOpen | Reason::PostCheckRed | Reason::KuredDoesNotDrain)
        || checks.any(|check| check.findings.iter().any(|finding| finding.reason.as_str() == reason.as_str()))
}

/// Whether the cause was announced as resolved within the last day. It then stays open while its node waits, so that a
/// cause that comes and goes is not reported each time.
fn has_returned(input: &Input<'_>, entry: &str) -> bool {
    let is_recent = |report: &&MaintenanceReport| {
        let closed_at = report.status.as_ref().and_then(|status| status.made_at.instant());
        reports::verdict_of(report) == Some(Verdict::Clear)
            && closed_at.is_some_and(|at| input.now < after(at, NOTICE_SECONDS))
    };
    let mut recent = reports::of_kind(input.reports, ReportKind::Forecast).filter(is_recent);
    recent.any(|report| told(report).iter().any(|other| other == entry))
}

/// Stores the causes, and notifies if one of them is not `known`.
fn blocked(input: &Input<'_>, forecast: &Forecast, causes: &[Cause<'_>], mut known: Vec<String>) -> Update {
    let mut update = reports::open_or_new(input, ReportKind::Forecast);
    let headline =
        format!("{} cannot reboot in the next window", list(causes.iter().map(|cause| cause.node), MAX_LISTED));
    if let Some(new) = causes.iter().find(|cause| !cause.is_in(&known)) {
        let warning = warning(&headline, forecast, new, causes).about(causes.iter().map(Cause::problem));
        reports::queue(&mut update, warning.following(&Calls::of_reports(input.reports), input.now), input);
    }
    known.extend(causes.iter().map(Cause::key));
    known.sort();
    known.dedup();
    let findings: Vec<FindingStatus> =
        causes.iter().take(MAX_LISTED).map(|cause| FindingStatus::from(cause.finding)).collect();
    update.status.verdict = Verdict::Blocked.to_string();
    update.status.message = headline;
    let check = update.status.check.get_or_insert_default();
    check.told = known;
    if !reports::same_findings(&check.findings, &findings) {
        check.findings = findings;
    }
    update
}

/// Explains the `new` cause, and names the others.
fn warning(headline: &str, forecast: &Forecast, new: &Cause<'_>, causes: &[Cause<'_>]) -> Notification {
    let explanation = Explanation { effect: forecast.headline.clone(), ..new.finding.explain() };
    let others: Vec<String> = causes
        .iter()
        .filter(|cause| !cause.is_in(&[new.key()]))
        .map(|cause| format!("{} ({})", cause.node, cause.finding.reason))
        .collect();
    let plan = command!("maint plan {}", quoted(new.node));
    let nodes: Vec<&str> = causes.iter().filter(|cause| cause.is_in(&[new.key()])).map(|cause| cause.node).collect();
    let short = blockers::of_finding(&FindingStatus::from(new.finding), new.node)
        .clause(format!(", so {} cannot reboot", few(&nodes)));
    let request = forecast.node(new.node).and_then(|node| node.need.as_ref()?.maintenance.as_deref());
    let short = blockers::with_way_out(short, request.and(Some(new.finding.reason)), request.unwrap_or_default());

    Notification::new(MessageKind::Forecast, Severity::Warning, headline)
        .short(short.step("Details", &plan))
        .attention(Attention::BeforeWindow)
        .explained(explanation.bounded())
        .lines((!others.is_empty()).then(|| format!("also blocked: {}", list(&others, MAX_LISTED))))
        .reason(new.finding.reason.as_str())
        .next_step(NextStep::required("Details", plan))
}

/// Closes the open report, if there is one.
fn closed(input: &Input<'_>, outlook: &str) -> Option<Update> {
    let nodes: BTreeSet<&str> =
        told(reports::open(input.reports, ReportKind::Forecast)?).iter().map(|entry| node_of(entry)).collect();
    let mut update = reports::open_or_new(input, ReportKind::Forecast);
    let headline = format!("resolved: the warning about {}", list(nodes, MAX_LISTED));
    update.status.verdict = Verdict::Clear.to_string();
    update.status.message = outlook.to_owned();
    update.status.check.get_or_insert_default().findings.clear();
    if !update.status.outbox.is_empty() {
        reports::queue(
            &mut update,
            Notification::new(MessageKind::Forecast, Severity::Info, headline).line(outlook),
            input,
        );
    }
    Some(update)
}

//! The one answer to "what happens in the next window?", for commands, the status page and notifications.
//!
//! Call [`forecast`] with the facts of [`super::sources`], read for all nodes. It evaluates gates only for the nodes
//! that need a reboot. A caller that runs often reads [`NEED_SOURCES`] first: unless [`needs_gates`], those facts give
//! the complete forecast.
//!
//! Windows, blackouts, the halt, holds, backoffs and kured's own window are evaluated for the time of the node's window.
//! All other gates see the cluster as it is now.
//!
//! `maint status`, `maint plan` without a node, the status page, `--tonight` and notifications share one forecast of
//! each pool's next or open window.
//!
//! It covers the nodes that have a request, or will get one from a trigger or as a retry. A node that kured has not
//! asked about yet is not covered, even with kured's annotation.
//!
//! It expects a node to start if whatever blocks it ends in time or resolves by itself. It leaves a node out if a
//! finding is unknown, is older than a day or may need you, or if an approval is missing.
//!
//! - The order and all limits apply as in the service. Runs of one `GROUP` overlap.
//! - A duration is the median of the last nine runs of that scope that succeeded without being Held: those of the node,
//!   or else of its pool, or else of any node. Without such runs it is `expected_duration_seconds`.
//! - A manual request ignores the windows. It is expected to start if the halt, holds and other runs allow that before
//!   its start timeout. In a rolling reboot, the timeout counts from the expected end of the previous run. A halt
//!   delays that end.
//! - The forecast assumes that the service is running, that every run succeeds and that pods stay where they are.
//! - The line of each node and the exit code of `plan` describe the present, in which a closed window blocks.

mod blocker;
mod headline;
mod outlook;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;

use super::need::{Need, unconfirmed_annotation};
use super::night::{Entry, NightWindow, night};
use super::{Candidates, Input, LeftOutCause, Night, Options, Preview, StartTime, candidates, nodes};
use crate::api::host::REBOOT_REQUIRED;
use crate::api::names::ANNOTATION_SURGE;
use crate::api::v1alpha1::{Maintenance as Stored, MaintenanceSpec};
use crate::api::{Lenient, Phase, Reason, SourceId, Status, UnknownName, after};
use crate::command;
use crate::config::{Settings, Zone};
use crate::facts::{Facts, Fields, Item, MaintenanceSummary, Observation, Source};
use crate::gates::host::unread_hosts;
use crate::scheduling::queue::Queue;
use crate::scheduling::windows::{local, local_and_utc};
use crate::text::{list, quoted};
use outlook::Outlook;

pub use blocker::Blocker;

/// The sources that say which nodes need a reboot.
pub const NEED_SOURCES: &[SourceId] =
    &[SourceId::Nodes, SourceId::DaemonSets, SourceId::Maintenances, SourceId::ConfigMaps];

/// The most pods that a message names.
const MAX_NAMED_PODS: usize = 3;
/// A start that is at most this much later than the earliest one is not called delayed.
const SAME_TIME_SECONDS: i64 = 59;

/// What is expected in the next window.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Forecast {
    /// One line, such as `Tonight 02:00-05:00 CET: n1 reboots. n2 cannot, and needs you.` It is not sanitized.
    pub headline: String,
    /// `block` if a node needs a user, `unknown` if anything is, `warn` if a node waits longer or may fail again,
    /// and otherwise `pass`.
    pub status: Status,
    /// The open window if a run can still start in it, and otherwise the next. With pools, the first of their windows.
    pub window: Option<NightWindow>,
    /// Why it is unknown which nodes need a reboot, if so. No node is then expected to start.
    pub unknown: Option<String>,
    /// Every node: those in a run, those that start in their order, the others with a need, and the rest by name.
    pub nodes: Vec<NodeForecast>,
    /// The timetable of the runs that start without a user.
    #[serde(skip)]
    pub night: Night,
    /// The timetable in mode `auto`, if the mode or a missing approval keeps any node from starting.
    #[serde(skip)]
    pub if_allowed: Option<Night>,
}

crate::api::names! {
    /// What is expected of a node.
    Expectation, "expectation", {
        /// It has a run in flight, which may be Held.
        InFlight = "in-flight",
        /// Its run starts in the window.
        Starts = "starts",
        /// It needs a reboot and does not start in the window.
        Waits = "waits",
        /// Something that decides it could not be read.
        Unknown = "unknown",
        /// Nothing requests a reboot.
        NotNeeded = "not-needed",
    }
}

/// The forecast for one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeForecast {
    /// The node.
    pub node: String,
    /// The category.
    pub expected: Expectation,
    /// Why it needs a reboot, and since when.
    pub need: Option<Need>,
    /// The phase of its run in flight.
    pub phase: Option<Lenient<Phase>>,
    /// Whether a halt has paused that run.
    #[serde(skip)]
    pub is_paused: bool,
    /// Its position among the nodes that start, from 1.
    pub order: Option<usize>,
    /// Its expected start. Set only if it [starts](Expectation::Starts).
    pub starts_at: Option<Timestamp>,
    /// Its expected start if all nodes were approved, or in mode `auto`. Set only if nothing else keeps it waiting.
    pub starts_if_allowed: Option<Timestamp>,
    /// The earliest start after a backoff, a hold, a halt or a window that it cannot use. `None` if a user must act.
    pub next_attempt: Option<Timestamp>,
    /// The earliest start that the windows, the stops and the backoff allow.
    #[serde(skip)]
    pub not_before: Option<Timestamp>,
    /// When a timeout is expected to end its manual request. Set only if it does not start.
    #[serde(skip)]
    pub times_out_at: Option<Timestamp>,
    /// Why it does not start.
    pub obstacle: Option<LeftOutCause>,
    /// What blocks it, the most lasting first. A node that starts has only blockers that are expected to end in time.
    pub blockers: Vec<Blocker>,
    /// The pods, as `namespace/name`, that surge although that failed in its last run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_surges: Vec<String>,
    /// A description for users, without the node's name. It is empty if there is nothing to say, and not sanitized.
    pub message: String,
}

impl NodeForecast {
    fn new(node: &str, expected: Expectation, need: Option<Need>, message: String) -> Self {
        Self {
            node: node.to_owned(),
            expected,
            need,
            phase: None,
            is_paused: false,
            order: None,
            starts_at: None,
            starts_if_allowed: None,
            next_attempt: None,
            not_before: None,
            times_out_at: None,
            obstacle: None,
            blockers: Vec::new(),
            failed_surges: Vec::new(),
            message,
        }
    }

    /// Records the timeout of a request that does not start. A blocker that outlasts it does not end in time.
    fn set_timeout(&mut self, at: Timestamp) {
        self.times_out_at = Some(at);
        for blocker in &mut self.blockers {
            blocker.ends_in_time &= blocker::wait_ends(&blocker.finding).is_none_or(|ends| ends <= at);
        }
        self.blockers.sort_by_key(Blocker::rank);
    }

    /// Why its run may fail like the last one, with the remedy.
    pub fn doubt(&self) -> Option<String> {
        if self.failed_surges.is_empty() {
            return None;
        }
        Some(format!(
            "the surge of {} failed in the last run, and may fail again; fix the cause, or annotate the pod \
             template with {ANNOTATION_SURGE}: \"false\"",
            list(&self.failed_surges, MAX_NAMED_PODS)
        ))
    }

    /// The leading blocker.
    pub fn blocker(&self) -> Option<&Blocker> {
        self.blockers.first()
    }

    /// The first blocker that lasts until a user fixes it. A halt, a hold and the mode are a user's choice.
    pub fn needs_fix(&self) -> Option<&Blocker> {
        self.blockers.iter().find(|blocker| blocker.standing().needs_fix())
    }

    /// Whether it needs a reboot, and cannot have one until a user fixes a blocker or the windows.
    pub fn needs_user(&self) -> bool {
        let is_chosen =
            [Reason::Halted, Reason::NodeOnHold, Reason::ObserveMode].map(|reason| self.is_blocked_by(reason));
        let lacks_window = self.obstacle == Some(LeftOutCause::NoWindow) && !is_chosen.contains(&true);
        self.expected == Expectation::Waits && (self.needs_fix().is_some() || lacks_window)
    }

    /// Corrects the earliest start that the windows allow. A node that is blocked gets no time.
    pub fn start_time(&self, earliest: &StartTime, zone: &Zone) -> StartTime {
        let stopping = self.blockers.iter().filter(|blocker| !blocker.ends_in_time && !blocker.standing().is_mode());
        let (named, others): (Vec<_>, Vec<_>) =
            stopping.enumerate().partition(|(position, blocker)| *position == 0 || blocker.standing().is_lasting());
        let mut causes: Vec<String> = named.iter().map(|(_, blocker)| blocker.describe()).collect();
        if !others.is_empty() {
            causes.push(format!("{} more ({})", others.len(), command!("maint plan {}", quoted(&self.node))));
        }
        let node = &self.node;
        let addition = match self.starts_at.or(self.starts_if_allowed) {
            Some(at) if Some(at) > earliest.at.max(earliest.opens).map(|first| after(first, SAME_TIME_SECONDS)) => {
                format!("; the turn of {node} is expected at {}", local_and_utc(at, zone))
            }
            Some(_) => String::new(),
            // The earliest start names the later window already.
            None if self.next_attempt.is_some() && self.next_attempt == earliest.at => String::new(),
            None if !causes.is_empty() => {
                return earliest.blocked(format!("only when this is resolved: {}", causes.join("; also ")));
            }
            None if self.obstacle.is_none_or(|obstacle| obstacle == LeftOutCause::Blocked) => {
                return earliest.blocked(format!("only when this is resolved: {}", self.message));
            }
            None => format!("; {node} is not expected in that window: {}", self.message),
        };
        let doubt = self.doubt().map_or_default(|doubt| format!("; {doubt}"));
        StartTime { message: format!("{}{addition}{doubt}", earliest.message), ..earliest.clone() }
    }

    /// The next attempt in words, if the node is in a backoff. A blocker may delay it further.
    pub fn after_backoff(&self, zone: &Zone) -> Option<String> {
        let end = self.need.as_ref()?.backoff_ends?;
        Some(match self.next_attempt {
            Some(at) => format!("next attempt at {}", local(at, zone)),
            None => format!("next attempt at {} or later", local(self.not_before.map_or(end, |at| at.max(end)), zone)),
        })
    }

    /// Whether a blocker has this reason.
    pub fn is_blocked_by(&self, reason: Reason) -> bool {
        self.blockers.iter().any(|blocker| blocker.finding.reason == reason)
    }
}

impl Forecast {
    /// The forecast for a node.
    pub fn node(&self, name: &str) -> Option<&NodeForecast> {
        self.nodes.iter().find(|node| node.node == name)
    }

    /// The time zone for the times of this forecast.
    pub fn time_zone(&self) -> Zone {
        self.window.as_ref().map_or(Zone::UTC, |window| window.time_zone.clone())
    }
}

/// Whether a node needs a reboot, so that [`forecast`] needs more than [`NEED_SOURCES`].
pub fn needs_gates(facts: &Facts, settings: &Settings, now: Timestamp) -> bool {
    !super::need::needs(&options(settings, None, now).with(facts)).is_empty()
}

/// Forecasts the next window. `settings` are the leader's, and `leader` is the node of its pod, if known. `facts` is
/// modified temporarily and restored before returning.
pub fn forecast(facts: &mut Facts, settings: &Settings, leader: Option<&str>, now: Timestamp) -> Forecast {
    let options = options(settings, leader, now);
    let candidates = candidates(&options.with(facts), &[]);
    match forecast_with(facts, options, &candidates, drop) {
        Ok((forecast, _)) => forecast,
        Err(error) => {
            let unknown = Some(format!("a pending request is invalid: {error}"));
            assemble(&options.with(facts), &Candidates { unknown, ..candidates }, Vec::new())
        }
    }
}

/// Like [`forecast`], and also returns what `convert` keeps of the current preview of each candidate. Candidates without
/// a need appear only in [`Forecast::if_allowed`].
/// Fails if a scope is not configured.
pub fn forecast_with<T>(
    facts: &mut Facts,
    options: Options<'_>,
    candidates: &Candidates,
    mut convert: impl FnMut(Preview) -> T,
) -> Result<(Forecast, Vec<T>), UnknownName> {
    let names: Vec<String> = candidates.nodes.iter().map(|candidate| candidate.node.clone()).collect();
    let needs: BTreeMap<&str, &Need> =
        candidates.nodes.iter().filter_map(|found| Some((found.node.as_str(), found.need.as_ref()?))).collect();
    let mut evaluator = outlook::Evaluator::new(&options.with(facts));
    let evaluated = nodes(facts, options, &names, |input, preview| {
        (evaluator.outlook(input, &preview, needs.get(preview.node.as_str()).copied()), convert(preview))
    })?;
    let (mut outlooks, converted): (Vec<Outlook>, Vec<T>) = evaluated.into_iter().unzip();
    let input = options.with(facts);
    outlook::add_restrictions(&input, &mut outlooks);
    Ok((assemble(&input, candidates, outlooks), converted))
}

/// Adds a request that has not been created yet to the facts. It replaces the node's pending requests.
pub fn assume_request(facts: &mut Facts, spec: &MaintenanceSpec, created: Timestamp) {
    let Observation::Known { value: items, .. } = &mut facts.maintenances else { return };
    let Ok(mut document) = serde_json::to_value(Stored::new(&spec.node_name, spec.clone())) else { return };
    if let Some(metadata) = document.get_mut("metadata").and_then(serde_json::Value::as_object_mut) {
        metadata.insert("creationTimestamp".to_owned(), created.to_string().into());
    }
    items.retain(
        |item| !matches!(item, Item::Valid(run) if run.node_name == spec.node_name && run.phase == Phase::Pending),
    );
    let decoded =
        Fields::root(MaintenanceSummary::SPEC.kind, &document).and_then(|root| MaintenanceSummary::decode(&root));
    items.push(decoded.map_or_else(Item::Malformed, Item::Valid));
}

const fn options<'a>(settings: &'a Settings, leader: Option<&'a str>, now: Timestamp) -> Options<'a> {
    Options { settings, leader, scope: None, manual: false, now, at: None }
}

/// Plays the night. The outlooks are in the order of the queue.
fn assemble(input: &Input<'_>, candidates: &Candidates, mut outlooks: Vec<Outlook>) -> Forecast {
    let at = input.at.unwrap_or(input.now);
    let unknown = candidates.unknown.clone().or_else(|| unreadable_nodes(input.facts));
    // The queue skips a request while it is blocked.
    outlooks.sort_by_key(|outlook| outlook.is_skipped_at(at));
    let queue = input.queue();
    let is_conditional = !candidates.requested || outlooks.iter().any(Outlook::needs_permission);
    let if_allowed = if is_conditional && !outlooks.is_empty() {
        Some(play(input, &queue, &outlooks, true, unknown.as_deref()))
    } else {
        None
    };
    if !candidates.requested {
        outlooks.clear();
    }
    let night = play(input, &queue, &outlooks, false, unknown.as_deref());
    let window = night.windows.first().cloned().or_else(|| next_window(input));
    // A failure can stop the first part of the window.
    let opens = outlooks.iter().filter_map(Outlook::opens).min().unwrap_or(Timestamp::MIN);
    let usable = window.clone().map(|window| NightWindow { starts_at: window.starts_at.max(opens), ..window });
    let zone = window.as_ref().map_or(Zone::UTC, |window| window.time_zone.clone());
    let mut found: BTreeMap<&str, NodeForecast> = BTreeMap::new();
    let unread: BTreeMap<&str, String> = unread_hosts(input.facts, input.settings).into_iter().collect();
    for node in input.facts.nodes.valid() {
        let name = node.metadata.name.as_str();
        let (expected, message) = match (&unknown, unread.get(name)) {
            (Some(why), _) => (Expectation::Unknown, why.clone()),
            (None, Some(why)) => (Expectation::Unknown, format!("{REBOOT_REQUIRED} cannot be read: {why}")),
            (None, None) => (Expectation::NotNeeded, unconfirmed_annotation(node, input.now).unwrap_or_default()),
        };
        found.insert(name, NodeForecast::new(name, expected, None, message));
    }
    for candidate in &candidates.nodes {
        let (Some(need), name) = (&candidate.need, candidate.node.as_str()) else { continue };
        let message = unknown.clone().unwrap_or_default();
        found.insert(name, NodeForecast::new(name, Expectation::Unknown, Some(need.clone()), message));
    }
    for outlook in outlooks {
        if let Some(node) = found.get_mut(outlook.node()) {
            (node.next_attempt, node.not_before) = (outlook.next_attempt(), outlook.earliest());
            node.failed_surges.clone_from(&outlook.failed_surges);
            node.blockers = outlook.into_blockers();
        }
    }
    describe(&mut found, &night, if candidates.requested { if_allowed.as_ref() } else { None }, &zone);
    for run in input.facts.maintenances.valid().filter(|run| run.in_flight()) {
        let message = format!("{} is {}", run.metadata.name, run.phase);
        let node = NodeForecast::new(&run.node_name, Expectation::InFlight, Some(Need::from_run(run)), message);
        let is_paused = run.halted_since.is_some();
        found.insert(&run.node_name, NodeForecast { phase: Some(run.phase.clone()), is_paused, ..node });
    }
    let mut nodes: Vec<NodeForecast> = found.into_values().collect();
    if unknown.is_some() {
        let waiting = nodes.iter_mut().filter(|node| node.expected == Expectation::Waits);
        waiting.for_each(|node| node.expected = Expectation::Unknown);
    }
    nodes.sort_by_key(|node| (node.expected, node.order));
    let (status, headline) = headline::summarize(input, usable.as_ref(), unknown.as_deref(), &nodes);
    Forecast { headline, status, window, unknown, nodes, night, if_allowed }
}

/// The timetable of these nodes. See [`Outlook::entry`] for `is_allowed` and `unknown`.
fn play(input: &Input<'_>, queue: &Queue<'_>, outlooks: &[Outlook], is_allowed: bool, unknown: Option<&str>) -> Night {
    let mut entries: Vec<Entry> = outlooks.iter().map(|outlook| outlook.entry(is_allowed, unknown)).collect();
    // Only the gates have shown which worker can start.
    queue.let_worker_go_first(&mut entries, |entry| {
        let can_start = entry.block.is_none();
        (can_start && !entry.manual).then_some(entry.node.as_str())
    });
    night(input, &entries)
}

/// Copies the results of the timetables to the nodes.
fn describe(found: &mut BTreeMap<&str, NodeForecast>, night: &Night, if_allowed: Option<&Night>, zone: &Zone) {
    for (run, order) in night.runs.iter().zip(1..) {
        let Some(node) = found.get_mut(run.node.as_str()) else { continue };
        let start = local(run.starts_at, zone);
        let is_retry = node.need.as_ref().is_some_and(|need| need.backoff_ends.is_some());
        let doubt = node.doubt().map_or_default(|doubt| format!("; {doubt}"));
        node.message = format!("{} {start}{doubt}", if is_retry { "next attempt at" } else { "starts at" });
        (node.expected, node.order, node.starts_at) = (Expectation::Starts, Some(order), Some(run.starts_at));
        node.next_attempt = is_retry.then_some(run.starts_at);
    }
    for left in &night.left_out {
        let Some(node) = found.get_mut(left.node.as_str()) else { continue };
        if let Some(at) = left.times_out_at {
            node.set_timeout(at);
        }
        let is_unknown = node.blocker().is_some_and(|blocker| blocker.finding.status == Status::Unknown);
        node.expected = if is_unknown { Expectation::Unknown } else { Expectation::Waits };
        (node.obstacle, node.message) = (Some(left.reason), left.message.clone());
        if !matches!(left.reason, LeftOutCause::Blocked | LeftOutCause::LaterWindow) {
            node.next_attempt = None;
        }
    }
    for run in if_allowed.iter().flat_map(|night| &night.runs) {
        if let Some(node) = found.get_mut(run.node.as_str()).filter(|node| node.obstacle == Some(LeftOutCause::Mode)) {
            node.starts_if_allowed = Some(run.starts_at);
        }
    }
}

fn unreadable_nodes(facts: &Facts) -> Option<String> {
    match &facts.nodes {
        Observation::Known { value, .. } => value.iter().find_map(|item| match item {
            Item::Malformed(malformed) => Some(format!("{} is malformed", malformed.object)),
            Item::Valid(_) => None,
        }),
        Observation::Failed { detail, .. } => Some(format!("cannot read the nodes: {detail}")),
        Observation::Absent { .. } | Observation::NotQueried => Some("the nodes were not read".to_owned()),
    }
}

/// The first window in which any node could start.
fn next_window(input: &Input<'_>) -> Option<NightWindow> {
    let opens = super::start::after_failures(input, None, input.at.unwrap_or(input.now), false).at?;
    NightWindow::at(&input.settings.schedule(), opens)
}

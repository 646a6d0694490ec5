//! Which nodes need a reboot: those that have a request, or for which the service will create one.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Serialize, Serializer};

use super::start::after_failures;
use super::{Input, NightWindow};
use crate::api::names::ANNOTATION_KURED_IN_PROGRESS;
use crate::api::{Phase, RequestCause, Trigger, after};
use crate::config::{Pool, Scope};
use crate::facts::{MaintenanceSummary, Node};
use crate::kured::backoff::Backoff;
use crate::kured::request::REQUESTED_BY;
use crate::kured::{Window, installations};
use crate::scheduling::fleet::Fleet;
use crate::scheduling::requests::{
    HeldBack, due, held_back, is_requested_by_kured, kured_silence, triggers_of, uptime_limit_at,
};
use crate::scheduling::roll::{StartTimeout, Turn, turn};
use crate::text::duration;

/// Who or what wants a node to reboot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requester {
    /// kured.
    Kured,
    /// A user, for a run that ignores the windows.
    Manual,
    /// A user or a trigger, for an unattended run.
    Other(RequestCause),
}

impl Requester {
    /// One word: `kured`, `manual`, `user`, `annotation`, `condition`, `label`, `uptime` or `reboot-required`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Kured => REQUESTED_BY,
            Self::Manual => Trigger::Manual.as_str(),
            Self::Other(cause) => cause.as_str(),
        }
    }

    fn from_run(run: &MaintenanceSummary) -> Self {
        if run.trigger == Trigger::Manual { Self::Manual } else { run.request.cause.map_or(Self::Kured, Self::Other) }
    }
}

impl Serialize for Requester {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

/// Why a node needs a reboot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Need {
    /// Who or what wants it.
    pub by: Requester,
    /// The request, for users.
    pub description: String,
    /// The scope of the request.
    pub scope: String,
    /// The first request for the current boot. `None` if there has been none.
    pub since: Option<Timestamp>,
    /// The name of the active Maintenance. `None` if the service has yet to create it.
    pub maintenance: Option<String>,
    /// When that Maintenance was created.
    pub created: Option<Timestamp>,
    /// The end of the backoff after a run that did not reboot the node.
    pub backoff_ends: Option<Timestamp>,
    /// When its trigger begins to apply, if that is in the future.
    pub applies_at: Option<Timestamp>,
    /// The node that precedes it in a rolling reboot, until that node's run has ended.
    pub follows: Option<String>,
    /// How long a pending manual request waits for its start.
    #[serde(skip)]
    pub(super) timeout: Option<StartTimeout>,
}

impl Need {
    /// Whether the request is manual, so that it is not queued.
    pub fn is_manual(&self) -> bool {
        self.by == Requester::Manual
    }

    /// The need behind an active Maintenance.
    pub(super) fn from_run(run: &MaintenanceSummary) -> Self {
        let by = run.request.description.as_ref().map_or_default(|by| format!(", by {by}"));
        let roll = run.request.roll.as_ref().map_or_default(|roll| format!(", {roll}"));
        Self {
            by: Requester::from_run(run),
            description: format!("{}, {}{by}{roll}", run.metadata.name, run.trigger),
            scope: if run.scope.is_empty() { Scope::DEFAULT.to_owned() } else { run.scope.clone() },
            since: run.created,
            maintenance: Some(run.metadata.name.clone()),
            created: run.created,
            backoff_ends: None,
            applies_at: None,
            follows: None,
            timeout: None,
        }
    }

    /// The need behind a pending Maintenance, unless its roll has stopped.
    pub(super) fn of_pending(input: &Input<'_>, run: &MaintenanceSummary) -> Option<Self> {
        let Input { facts, settings, now, .. } = *input;
        let (follows, turn_begins) = match run.request.roll.as_ref().map(|roll| turn(facts, roll, now)) {
            Some(Turn::Stopped(_)) => return None,
            Some(Turn::After(ahead)) => (Some(ahead.node_name.clone()), None),
            Some(Turn::Now(since)) => (None, since),
            Some(Turn::Incomplete) | None => (None, None),
        };

        let seconds = run.request.start_timeout_seconds.unwrap_or(settings.run.start_timeout_seconds);
        let timeout = match run.created {
            Some(since) if run.trigger == Trigger::Manual => {
                Some(StartTimeout { since, seconds }.counted_from(turn_begins))
            }
            _ => None,
        };
        Some(Self { follows, timeout, ..Self::from_run(run) })
    }

    fn expected(by: Requester, name: &str, held: Option<&HeldBack>) -> Self {
        Self {
            by,
            description: match held {
                Some(held) => format!("by {name}, {held}"),
                None => format!("{name}, no Maintenance yet"),
            },
            scope: Scope::DEFAULT.to_owned(),
            since: None,
            maintenance: None,
            created: None,
            backoff_ends: held.map(|held| held.until),
            applies_at: None,
            follows: None,
            timeout: None,
        }
    }
}

/// The needs of the nodes without a run in flight, by name.
pub(super) fn needs<'a>(input: &Input<'a>) -> BTreeMap<&'a str, Need> {
    let Input { facts, settings, now, .. } = *input;
    let mut by_node: BTreeMap<&str, Vec<&MaintenanceSummary>> = BTreeMap::new();
    for run in facts.maintenances.valid() {
        by_node.entry(&run.node_name).or_default().push(run);
    }
    let (held, silence) = (held_back(facts, settings, now), kured_silence(facts));
    let mut found = BTreeMap::new();
    // The uptime of a node may reach its limit until the latest start of its window.
    let fleet = Fleet::from_facts(facts, settings);
    let pools = settings.pools_and_rest();
    let horizons: BTreeMap<Option<&str>, Timestamp> =
        pools.map(|pool| (pool.map(|pool| pool.name.as_str()), horizon(input, &fleet, pool))).collect();
    for request in due(facts, settings, horizons.values().copied().max().unwrap_or(now)) {
        let name = request.node.metadata.name.as_str();
        let then = horizons.get(&fleet.topology(name).pool_name()).copied().unwrap_or(now);
        if !request.is_trigger() {
            found.insert(name, Need::expected(Requester::Other(RequestCause::User), "a user", held.get(name)));
        } else if let Some(trigger) = triggers_of(facts, request.node, settings, then).first() {
            let applies_at = uptime_limit_at(facts, request.node, settings)
                .filter(|at| trigger.cause == RequestCause::Uptime && now < *at);
            let need = Need::expected(Requester::Other(trigger.cause), &trigger.name, held.get(name));
            found.insert(name, Need { applies_at, ..need });
        }
    }
    for (name, runs) in by_node {
        if runs.iter().any(|run| run.in_flight()) {
            continue;
        }
        let node = facts.nodes.named(name);
        let standing = runs.iter().filter(|run| still_stands(run, node));
        let pending = standing.filter_map(|run| Need::of_pending(input, run));
        // A manual request supersedes an unattended one.
        if let Some(need) = pending.max_by_key(Need::is_manual) {
            found.insert(name, need);
        } else if let (Some(node), Some(silence)) = (node, silence)
            && kured_asks_again(node, &runs, silence, now)
        {
            found.entry(name).or_insert_with(|| Need::expected(Requester::Kured, REQUESTED_BY, held.get(name)));
        }
        if let Some(need) = found.get_mut(name) {
            let earlier = runs.iter().filter(|run| is_of_current_boot(run, node)).filter_map(|run| run.created);
            need.since = earlier.chain(need.since).min();
        }
    }
    found
}

fn is_of_current_boot(run: &MaintenanceSummary, node: Option<&Node>) -> bool {
    node.is_some_and(|node| node.boot_id == run.request.boot_id)
}

/// Whether the request is pending, and neither a cancellation nor a reboot has ended it.
fn still_stands(run: &MaintenanceSummary, node: Option<&Node>) -> bool {
    let is_served = node.is_some() && !run.request.boot_id.is_empty() && !is_of_current_boot(run, node);
    run.phase == Phase::Pending && !run.request.is_cancelled && !is_served
}

/// The latest start of the next window that a pool can use. Without such a window, it is the present.
fn horizon(input: &Input<'_>, fleet: &Fleet<'_>, pool: Option<&Pool>) -> Timestamp {
    let (at, schedule) = (input.at.unwrap_or(input.now), input.settings.schedule_of(pool));
    let is_full = match (NightWindow::at(&schedule, at), fleet.nodes_per_window(pool)) {
        (Some(open), Some(limit)) => {
            usize::try_from(limit).is_ok_and(|limit| fleet.started(pool, &open.occurrence).len() >= limit)
        }
        _ => false,
    };
    let window = after_failures(input, pool, at, is_full).at.and_then(|opens| NightWindow::at(&schedule, opens));
    window.map_or(at, |window| window.latest_start)
}

/// When kured can ask again, if its own window is closed. Until then, its need for a reboot is unknown.
pub(super) fn kured_silent_until(input: &Input<'_>) -> Option<Timestamp> {
    let daemon_sets: Vec<_> = input.facts.daemon_sets.valid().collect();
    let all = installations(&daemon_sets);
    let opens = all.iter().filter_map(|kured| Window::from_flags(&kured.template).ok()?.opens_at(input.now));
    opens.filter(|at| input.now < *at).min()
}

/// Whether kured requested a reboot of the current boot, did not get it, and has not fallen silent since.
fn kured_asks_again(node: &Node, runs: &[&MaintenanceSummary], silence: i64, now: Timestamp) -> bool {
    let backoff = Backoff::for_node(node, runs.iter().copied(), Timestamp::MIN);
    let queried = backoff.and_then(|backoff| backoff.requested_at());
    let ended =
        if is_requested_by_kured(node, runs) { runs.iter().map(|run| run.ended().unwrap_or(now)).max() } else { None };
    queried.max(ended).is_some_and(|last| now < after(last, silence))
}

/// Explains why kured's annotation on a node without a need requests nothing. It stays when the sentinel is removed.
pub(super) fn unconfirmed_annotation(node: &Node, now: Timestamp) -> Option<String> {
    let written = node.metadata.annotations.get(ANNOTATION_KURED_IN_PROGRESS)?.parse::<Timestamp>();
    let age = written.map_or("set".to_owned(), |at| format!("{} old", duration(now.duration_since(at).as_secs())));
    Some(format!("kured's annotation is {age}, but kured has no open request"))
}

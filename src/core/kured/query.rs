//! From what was read just now to what kured hears.
//!
//! Go needs everything at once, read in the same request: one active record of the node, action kured, in Acting, with
//! a grant that is valid, for the boot that the node has, not being withdrawn; the node cordoned and marked as that
//! record's; a lock that can be read, names neither the node nor us. All else is a no that says what helps whoever
//! reads kured's log. What a person said (halt, hold, cancel) counts here too, before the leader has seen it.

use jiff::{SignedDuration, Timestamp};

use super::alerts::Alerts;
use super::lock::Lock;
use super::response::QueryDecision;
use super::{LockLocations, find_locks, hold};
use crate::api::names::{ANNOTATION_ASKED, ANNOTATION_HOLD, CONTROL_CONFIG_MAP, CONTROL_HALT_KEY};
use crate::api::record::{Maintenance, MaintenanceStatus};
use crate::api::{Action, Document as _, Halt, Hold, LastQuery, Phase, Status, Trigger, is_expired};
use crate::config::Settings;
use crate::facts::{Facts, Item, Listed, Node, Observation};
use crate::mutant;

/// A grant must be valid for so long beyond now: the answer is on its way for a moment.
const MARGIN: SignedDuration = SignedDuration::from_secs(2);
/// No grant is valid for longer than this at a time, whatever the configuration says, in seconds.
const MAX_GRANT_SECONDS: i64 = 30;
/// A grant that ends later than its length and so much beyond now was written by a clock ahead of ours: by ours it would
/// be valid for too long.
const SKEW: SignedDuration = SignedDuration::from_secs(5);

/// What an answer is made from. All of it was read after the question came in.
#[derive(Debug, Clone, Copy)]
pub struct KuredQuery<'a> {
    /// The node that was asked for.
    pub node: &'a str,
    /// `nodes` (at least the one, or none of that name), `daemon_sets`, `config_maps`.
    pub facts: &'a Facts,
    /// All records of the node, ended ones too.
    pub records: &'a [Maintenance],
    /// The settings.
    pub settings: &'a Settings,
    /// What maint may do by itself: `auto`, `approve`, or `observe`; any other word counts as `observe`.
    pub mode: &'a str,
    /// Now.
    pub now: Timestamp,
}

/// What kured hears, as far as the cluster goes. A go still depends on the alerts of a Prometheus behind us, see
/// [`after_alerts`].
#[must_use]
pub fn decide(query: &KuredQuery<'_>) -> QueryDecision {
    mutant!(GoWithoutGrant => return QueryDecision::Allow);
    match evaluate(query) {
        Ok(()) => QueryDecision::Allow,
        Err(decision) => decision,
    }
}

/// A go, after the Prometheus behind us was asked in the same request; every other answer stays.
#[must_use]
pub fn apply_alerts(decision: QueryDecision, alerts: &Alerts) -> QueryDecision {
    match (decision, alerts) {
        (QueryDecision::Allow, Alerts::Failed(why)) => QueryDecision::error(why),
        (QueryDecision::Allow, Alerts::Known(names)) if !names.is_empty() => {
            QueryDecision::deny(format!("alerts of Prometheus: {}", Alerts::format_names(names)))
        }
        (decision, _) => decision,
    }
}

/// The node, where it was read. None: the API says that there is no such node.
///
/// # Errors
/// What kured hears where it could not be read.
pub fn node_of<'a>(facts: &'a Facts, name: &str) -> Result<Option<&'a Node>, QueryDecision> {
    let items = read(&facts.nodes, "the node")?;
    for item in items {
        match item {
            Item::Good(node) if node.metadata.name == name => return Ok(Some(node)),
            Item::Malformed(bad) if bad.object == format!("Node {name}") => {
                return Err(QueryDecision::error(bad.to_string()));
            }
            _ => {}
        }
    }
    Ok(None)
}

/// The records of the node that have not ended.
pub fn active(records: &[Maintenance]) -> impl Iterator<Item = &Maintenance> {
    records.iter().filter(|record| !record.phase().is_terminal())
}

/// The records of the node that a question of kured says something to: those that have not ended, and those that ended
/// while a go that was taken back may still be acted on. Only kured's next question ends that wait.
pub fn tracking_queries(records: &[Maintenance]) -> impl Iterator<Item = &Maintenance> {
    records.iter().filter(|record| tracks_queries(record))
}

/// Whether a question of kured says something to a record, see [`listening`].
#[must_use]
pub fn tracks_queries(record: &Maintenance) -> bool {
    let kured = record.status.as_ref().and_then(|status| status.kured.as_ref());
    !record.phase().is_terminal() || kured.is_some_and(|kured| kured.closing.is_some())
}

fn evaluate(query: &KuredQuery<'_>) -> Result<(), QueryDecision> {
    let name = query.node;
    let Some(node) = node_of(query.facts, name)? else {
        return Err(QueryDecision::error(format!("there is no node {name}: is kured's --node-id the node's name?")));
    };
    check_halt(query)?;
    check_hold(query, node)?;
    let mut active = active(query.records);
    let record = match (active.next(), active.next()) {
        (None, _) => {
            check_mode(query, None)?;
            return Err(QueryDecision::deny(format!("{name} was heard; nothing is planned for it yet")));
        }
        (Some(one), None) => one,
        (Some(one), Some(other)) => {
            let names = [one, other].map(|record| record.metadata.name.as_deref().unwrap_or_default());
            return Err(QueryDecision::deny(format!(
                "{name} has two records, {} and {}: one must be cancelled",
                names[0], names[1]
            )));
        }
    };
    check_mode(query, Some(record))?;
    check_canceled(record)?;
    if record.spec.action != Action::Kured {
        return Err(QueryDecision::deny(format!("{name} is being maintained by action {}", record.spec.action)));
    }
    let status = record.status.clone().unwrap_or_default();
    if record.phase() != Phase::Acting {
        return Err(deny_for_phase(name, record, &status));
    }
    check_grant(query, record, &status, node)?;
    check_locks(query, record)
}

fn read<'a, T>(listed: &'a Listed<T>, what: &str) -> Result<&'a [Item<T>], QueryDecision> {
    match listed {
        Observation::Known { value, .. } => Ok(value),
        Observation::Failed { detail, .. } => Err(QueryDecision::error(format!("{what} could not be read: {detail}"))),
        Observation::Absent { .. } | Observation::NotAsked => {
            Err(QueryDecision::error(format!("{what} could not be read: the API does not know the kind")))
        }
    }
}

fn check_halt(query: &KuredQuery<'_>) -> Result<(), QueryDecision> {
    let maps = read(&query.facts.config_maps, &format!("ConfigMap {CONTROL_CONFIG_MAP}"))?;
    for item in maps {
        let map = match item {
            Item::Good(map) => map,
            Item::Malformed(bad) => return Err(QueryDecision::error(bad.to_string())),
        };
        let text = map.data.get(CONTROL_HALT_KEY).filter(|_| map.metadata.name == CONTROL_CONFIG_MAP);
        let Some(text) = text else { continue };
        let halt = Halt::parse(text).map_err(|error| {
            QueryDecision::error(format!("ConfigMap {CONTROL_CONFIG_MAP}: halt {error}; maint unhalt"))
        })?;
        if !is_expired(halt.until, query.now) {
            return Err(QueryDecision::deny(format!("halted by {}: {}", halt.by, halt.reason)));
        }
    }
    Ok(())
}

fn check_hold(query: &KuredQuery<'_>, node: &Node) -> Result<(), QueryDecision> {
    let name = query.node;
    let Some(text) = node.metadata.annotations.get(ANNOTATION_HOLD) else { return Ok(()) };
    let hold = Hold::parse(text).map_err(|error| {
        QueryDecision::error(format!("annotation {ANNOTATION_HOLD} of {name} {error}; maint release {name}"))
    })?;
    if is_expired(hold.until, query.now) {
        return Ok(());
    }
    Err(QueryDecision::deny(format!("{} holds {name}: {}", hold.by, hold.reason)))
}

/// Modes bind what nobody asked for; a person's run goes on in any.
fn check_mode(query: &KuredQuery<'_>, record: Option<&Maintenance>) -> Result<(), QueryDecision> {
    if record.is_some_and(|record| record.spec.trigger == Trigger::Manual) {
        return Ok(());
    }
    match (query.mode, record) {
        ("auto", _) | ("approve", None) => Ok(()),
        ("approve", Some(record)) if record.spec.approved.is_some() => Ok(()),
        ("approve", Some(record)) => {
            let name = record.metadata.name.as_deref().unwrap_or_default();
            Err(QueryDecision::deny(format!("approve mode: {} waits for `maint approve {name}`", query.node)))
        }
        _ => Err(QueryDecision::deny(format!("observe mode: {} was heard, and nothing starts by itself", query.node))),
    }
}

/// What somebody said in the record, whether the leader has heard it or not.
fn check_canceled(record: &Maintenance) -> Result<(), QueryDecision> {
    let node = &record.spec.node_name;
    if record.phase().is_committed() {
        return Ok(());
    }
    if let Some(cancel) = &record.spec.cancel {
        return Err(QueryDecision::deny(format!("{node}: cancelled by {}", cancel.by)));
    }
    if let Some(newer) = &record.spec.superseded_by {
        return Err(QueryDecision::deny(format!("{node}: {newer} takes its place")));
    }
    if record.metadata.deletion_timestamp.is_some() {
        return Err(QueryDecision::deny(format!("{node}: its record is being deleted")));
    }
    Ok(())
}

/// Why a run that is not about to act says no.
fn deny_for_phase(node: &str, record: &Maintenance, status: &MaintenanceStatus) -> QueryDecision {
    let name = record.metadata.name.as_deref().unwrap_or_default();
    let phase = record.phase();
    let cause = blocking_finding(status).or_else(|| Some(status.message.clone()).filter(|message| !message.is_empty()));
    match phase {
        Phase::Pending => {
            let why = cause.map(|why| why.strip_prefix("waits: ").map(str::to_owned).unwrap_or(why));
            QueryDecision::deny(
                why.map_or_else(|| format!("{node} waits for its turn"), |why| format!("{node} waits: {why}")),
            )
        }
        Phase::Cordoning => QueryDecision::deny(format!("{node} is being cordoned; it is drained before it reboots")),
        Phase::Draining => {
            let left = status.drain.as_ref().map_or(0, |drain| drain.left);
            let why = blocking_finding(status).map_or_else(String::new, |why| format!("; waits: {why}"));
            QueryDecision::deny(format!("{node} is being drained, {left} pods left{why}"))
        }
        Phase::Returning => QueryDecision::deny(format!("{node} is committed: it reboots or comes back")),
        Phase::Verifying | Phase::Uncordoning | Phase::Settling => {
            QueryDecision::deny(format!("{node} is back and is being proven ({phase})"))
        }
        Phase::Held => QueryDecision::deny(format!("{node} is held, a person is needed: maint show {name}")),
        _ => {
            let why = cause.map_or_else(String::new, |why| format!(": {why}"));
            QueryDecision::deny(format!("{node} is being put back{why}"))
        }
    }
}

/// The worst finding that stops, as `gate Reason (message)`; the list has the worst first.
fn blocking_finding(status: &MaintenanceStatus) -> Option<String> {
    let blocks = |status: &str| status == Status::Block.as_str() || status == Status::Unknown.as_str();
    let found = status.findings.iter().find(|finding| blocks(&finding.status))?;
    Some(format!("{} {} ({})", found.gate, found.reason, found.message))
}

fn check_grant(
    query: &KuredQuery<'_>,
    record: &Maintenance,
    status: &MaintenanceStatus,
    node: &Node,
) -> Result<(), QueryDecision> {
    let (name, now) = (query.node, query.now);
    let kured = status.kured.clone().unwrap_or_default();
    if kured.closing.is_some() {
        return Err(QueryDecision::deny(format!("{name}: its go was withdrawn")));
    }
    let Some(intent) = &status.intent else {
        let annotation = record.metadata.annotations.as_ref().and_then(|all| all.get(ANNOTATION_ASKED));
        let query_epoch =
            annotation.and_then(|text| LastQuery::parse(text).ok()).map_or(0, |annotation| annotation.epoch);
        return Err(QueryDecision::deny(match blocking_finding(status) {
            Some(why) => format!("{name} is drained, waits: {why}"),
            None if query_epoch < kured.ask_epoch => {
                format!("{name} is drained, waits for the first question after the cordon")
            }
            None => format!("{name} is drained, waits for its go"),
        }));
    };
    let Some(until) = intent.valid_until.instant() else {
        return Err(QueryDecision::error(format!(
            "{name}: status.intent.validUntil is `{}`, no time",
            intent.valid_until
        )));
    };
    if until.duration_since(now) <= MARGIN {
        let why = blocking_finding(status).map_or_else(String::new, |why| format!(": {why}"));
        return Err(QueryDecision::deny(format!("{name}: its go ended at {until}{why}")));
    }
    let grant_seconds = query.settings.run.go_seconds.clamp(1, MAX_GRANT_SECONDS);
    let longest = SignedDuration::from_secs(grant_seconds).saturating_add(SKEW);
    if until.duration_since(now) > longest {
        return Err(QueryDecision::error(format!(
            "{name}: its go lasts until {until}, and here it is {now}: clocks differ"
        )));
    }
    if intent.boot_id.is_empty() || intent.boot_id != node.boot_id {
        return Err(QueryDecision::deny(format!("{name} booted since its go was given")));
    }
    let uid = record.metadata.uid.as_deref().unwrap_or_default();
    if status.node.as_ref().is_none_or(|known| known.uid != node.metadata.uid) {
        return Err(QueryDecision::deny(format!("{name} is another node than when its run began")));
    }
    let marked = !uid.is_empty() && node.owner().is_some_and(|owner| owner.maintenance == uid);
    if !(node.unschedulable && marked) {
        return Err(QueryDecision::deny(format!("{name} is not cordoned by its run any more")));
    }
    Ok(())
}

/// The lock names neither the node nor us, wherever a lock of kured is.
fn check_locks(query: &KuredQuery<'_>, record: &Maintenance) -> Result<(), QueryDecision> {
    let name = query.node;
    let found = match find_locks(query.facts) {
        LockLocations::Found(found) => found,
        LockLocations::NotInstalled => {
            return Err(QueryDecision::error("no DaemonSet runs kured, so there is no lock to look at"));
        }
        LockLocations::Unreadable(why) => return Err(QueryDecision::error(why)),
    };
    for location in found {
        let lock: Option<Lock> = hold::read(&location)
            .map_err(|error| QueryDecision::error(format!("{} lock {error}", location.object())))?;
        for entry in lock.iter().flat_map(|lock| &lock.entries) {
            // Expired or not: kured's own clock decides that, and the node may be half-way through.
            if entry.node_id == name {
                return Err(QueryDecision::deny(format!("{name} holds kured's lock: it is committed")));
            }
            if hold::is_maint_entry(entry) {
                let uid = record.metadata.uid.as_deref().unwrap_or_default();
                let of = if hold::belongs_to_run(entry, name, uid) { "" } else { " for another run" };
                return Err(QueryDecision::deny(format!("maint holds kured's lock{of} ({})", entry.node_id)));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;

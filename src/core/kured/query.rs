//! Decides the response to kured's query from freshly read facts.
//!
//! kured is allowed only if all of the following hold within one request:
//! - The node has exactly one active Maintenance, with action kured and in phase Acting.
//! - Its grant is valid, is for the node's current boot and is not being withdrawn.
//! - The node is cordoned and annotated for that Maintenance.
//! - The lock is readable and is held by neither the node nor maint.
//!
//! A grant in phase Returning is for a kured that already has its lock, so the node must then hold the lock.
//!
//! Anything else is a denial with a reason for kured's log. Operator commands (halt, hold, cancel) apply here even
//! before the leader has handled them.

use jiff::{SignedDuration, Timestamp};

use super::backoff::Backoff;
use super::lock::Lock;
use super::response::QueryDecision;
use super::{LockLocations, find_locks, hold};
use crate::api::names::{ANNOTATION_HOLD, CONTROL_CONFIG_MAP};
use crate::api::v1alpha1::{Maintenance, MaintenanceStatus};
use crate::api::{Action, Phase, Status, Time, Trigger};
use crate::config::{Mode, Settings};
use crate::facts::{Facts, Item, Listed, Node, Observation, Restriction, UnknownHalt};
use crate::mutant;
use crate::{code, command};

/// A grant must remain valid for this long, to cover the response's transit time.
const MARGIN: SignedDuration = SignedDuration::from_secs(2);
/// Upper limit on the duration of a grant, in seconds, regardless of the configuration.
const MAX_GRANT_SECONDS: i64 = 30;
/// Tolerated clock skew. A grant that ends later than now plus its duration plus this margin was written by a clock
/// that is ahead.
const SKEW: SignedDuration = SignedDuration::from_secs(5);

/// The input for a decision. All data was read after the query arrived.
#[derive(Debug, Clone, Copy)]
pub struct KuredQuery<'a> {
    /// The node that the query names.
    pub node: &'a str,
    /// Must include `nodes` (at least this node, if it exists), `daemon_sets` and `config_maps`.
    pub facts: &'a Facts,
    /// All Maintenances of the node, including finished ones.
    pub maintenances: &'a [Maintenance],
    /// The settings.
    pub settings: &'a Settings,
    /// The current time.
    pub now: Timestamp,
}

/// Decides from the cluster state.
pub fn decide(query: &KuredQuery<'_>) -> QueryDecision {
    mutant!(GoWithoutGrant => return QueryDecision::Allow);
    match evaluate(query) {
        Ok(()) => QueryDecision::Allow,
        Err(decision) => decision,
    }
}

/// Finds the node. Returns `None` if it does not exist.
///
/// # Errors
/// Returns the decision to send if the node cannot be read.
pub fn node_of<'a>(facts: &'a Facts, name: &str) -> Result<Option<&'a Node>, QueryDecision> {
    let items = read(&facts.nodes, "the node")?;
    for item in items {
        match item {
            Item::Valid(node) if node.metadata.name == name => return Ok(Some(node)),
            Item::Malformed(malformed) if malformed.object.is_named(name) => {
                return Err(QueryDecision::error(malformed.to_string()));
            }
            _ => {}
        }
    }
    Ok(None)
}

/// The unfinished Maintenances.
pub fn active(maintenances: &[Maintenance]) -> impl Iterator<Item = &Maintenance> {
    maintenances.iter().filter(|maintenance| !maintenance.phase().is_terminal())
}

/// The Maintenances that track kured's queries: unfinished ones, and finished ones with a withdrawn grant that kured
/// may still act on. Only kured's next query ends that wait.
pub fn tracking_queries(maintenances: &[Maintenance]) -> impl Iterator<Item = &Maintenance> {
    maintenances.iter().filter(|maintenance| tracks_queries(maintenance))
}

/// Whether a Maintenance tracks kured's queries. See [`tracking_queries`].
pub fn tracks_queries(maintenance: &Maintenance) -> bool {
    let kured = maintenance.status.as_ref().and_then(|status| status.kured.as_ref());
    !maintenance.phase().is_terminal() || kured.is_some_and(|kured| kured.closing.is_some())
}

fn evaluate(query: &KuredQuery<'_>) -> Result<(), QueryDecision> {
    let name = query.node;
    let Some(node) = node_of(query.facts, name)? else {
        return Err(QueryDecision::error(format!("node {name} not found; kured's --node-id must be the node name")));
    };
    check_halt(query)?;
    check_hold(query, node)?;
    let mut active = active(query.maintenances);
    let maintenance = match (active.next(), active.next()) {
        (None, _) => {
            check_mode(query, None)?;
            let when = match Backoff::for_node(node, query.maintenances, query.now) {
                Some(backoff) => {
                    format!("before {}, because the last run did not reboot it", Time::from(backoff.until))
                }
                None => "yet".to_owned(),
            };
            return Err(QueryDecision::deny(format!("reboot request for {name} received; no run is planned {when}")));
        }
        (Some(only), None) => only,
        (Some(only), Some(other)) => {
            let names = [only, other].map(|maintenance| maintenance.metadata.name.as_deref().unwrap_or_default());
            return Err(QueryDecision::deny(format!(
                "{name} has two active Maintenances, {} and {}; cancel one",
                names[0], names[1]
            )));
        }
    };
    check_mode(query, Some(maintenance))?;
    check_canceled(maintenance)?;
    if maintenance.spec.action != Action::Kured {
        return Err(QueryDecision::deny(format!(
            "{name} is under maintenance with action {}",
            maintenance.spec.action
        )));
    }
    let status = maintenance.status.clone().unwrap_or_default();
    if maintenance.phase() != Phase::Acting && !repeats_grant(maintenance) {
        return Err(deny_for_phase(name, maintenance, &status));
    }
    check_grant(query, maintenance, &status, node)?;
    check_locks(query, maintenance)
}

/// Whether the leader has granted the reboot again after the commit.
fn repeats_grant(maintenance: &Maintenance) -> bool {
    maintenance.phase() == Phase::Returning
        && maintenance.spec.action == Action::Kured
        && maintenance.status.as_ref().is_some_and(|status| status.intent.is_some())
}

fn read<'a, T>(listed: &'a Listed<T>, what: &str) -> Result<&'a [Item<T>], QueryDecision> {
    match listed {
        Observation::Known { value, .. } => Ok(value),
        Observation::Failed { detail, .. } => Err(QueryDecision::error(format!("cannot read {what}: {detail}"))),
        Observation::Absent { .. } | Observation::NotQueried => {
            Err(QueryDecision::error(format!("cannot read {what}: the API server does not serve this kind")))
        }
    }
}

fn check_halt(query: &KuredQuery<'_>) -> Result<(), QueryDecision> {
    read(&query.facts.config_maps, &format!("ConfigMap {CONTROL_CONFIG_MAP}"))?;
    Err(match query.facts.halt(query.settings, query.now) {
        Ok(Restriction::None | Restriction::Expired(_)) => return Ok(()),
        Ok(Restriction::Active(halt)) => QueryDecision::deny(format!("halted by {}: {}", halt.author(), halt.reason)),
        Ok(Restriction::Unreadable { error, .. }) => QueryDecision::error(format!(
            "ConfigMap {CONTROL_CONFIG_MAP}: halt {error}; run {}",
            query.facts.unhalt_command(query.settings).code()
        )),
        Err(UnknownHalt::Malformed(malformed)) => QueryDecision::error(malformed.to_string()),
        Err(unknown) => QueryDecision::error(unknown.to_string()),
    })
}

fn check_hold(query: &KuredQuery<'_>, node: &Node) -> Result<(), QueryDecision> {
    let name = query.node;
    Err(match node.hold(query.now) {
        Restriction::None | Restriction::Expired(_) => return Ok(()),
        // Any client of the Service can ask, so it learns neither who nor why.
        Restriction::Active(_) => QueryDecision::deny(format!("{name} is on hold")),
        Restriction::Unreadable { error, .. } => QueryDecision::error(format!(
            "annotation {ANNOTATION_HOLD} of {name} {error}; run {}",
            code!("maint release {name}")
        )),
    })
}

/// The mode applies only to unattended runs.
fn check_mode(query: &KuredQuery<'_>, maintenance: Option<&Maintenance>) -> Result<(), QueryDecision> {
    if maintenance.is_some_and(|maintenance| maintenance.spec.trigger == Trigger::Manual) {
        return Ok(());
    }
    if crate::facts::stop::is_forbidden_by_mode(Trigger::Unattended, query.settings) {
        let node = query.node;
        return Err(QueryDecision::deny(format!(
            "observe mode: reboot request for {node} received, but no run starts automatically"
        )));
    }
    match query.settings.mode {
        Mode::Auto | Mode::Observe => Ok(()),
        // Only the leader decides whether an approval is valid, and it starts no run without one.
        Mode::Approve => {
            maintenance.filter(|maintenance| maintenance.awaits_approval()).map_or(Ok(()), |maintenance| {
                let name = maintenance.metadata.name.as_deref().unwrap_or_default();
                Err(QueryDecision::deny(format!(
                    "approve mode: {} is waiting for {}",
                    query.node,
                    code!("maint approve {name}")
                )))
            })
        }
    }
}

/// Checks for a cancel, replacement or deletion, even if the leader has not handled it yet.
fn check_canceled(maintenance: &Maintenance) -> Result<(), QueryDecision> {
    let node = &maintenance.spec.node_name;
    if maintenance.phase().is_committed() && !repeats_grant(maintenance) {
        return Ok(());
    }
    if let Some((_, by)) = crate::facts::stop::ending(maintenance, None) {
        return Err(QueryDecision::deny(format!("{node}: cancelled by {by}")));
    }
    if let Some(newer) = &maintenance.spec.superseded_by {
        return Err(QueryDecision::deny(format!("{node}: superseded by {newer}")));
    }
    if maintenance.metadata.deletion_timestamp.is_some() {
        return Err(QueryDecision::deny(format!("{node}: its Maintenance is being deleted")));
    }
    Ok(())
}

/// The denial for a run that is not in phase Acting.
fn deny_for_phase(node: &str, maintenance: &Maintenance, status: &MaintenanceStatus) -> QueryDecision {
    let name = maintenance.metadata.name.as_deref().unwrap_or_default();
    let phase = maintenance.phase();
    let cause = blocking_finding(status).or_else(|| match status.unlabeled_message() {
        "" => None,
        message => Some(message.to_owned()),
    });
    match phase {
        Phase::Pending => match cause {
            Some(why) => QueryDecision::deny(format!("{node} is waiting: {why}")),
            None => QueryDecision::deny(format!("{node} is queued")),
        },
        Phase::Cordoning => {
            QueryDecision::deny(format!("{node} is being cordoned and will be drained before it reboots"))
        }
        Phase::Draining => {
            let left = status.drain.as_ref().map(|drain| format!(", {} left", crate::text::count(drain.left, "pod")));
            let why = blocking_finding(status).map_or_else(String::new, |why| format!("; waiting: {why}"));
            QueryDecision::deny(format!("{node} is being drained{}{why}", left.unwrap_or_default()))
        }
        Phase::Returning => QueryDecision::deny(format!("{node} is committed to its reboot and has not returned yet")),
        Phase::Verifying | Phase::Uncordoning | Phase::Settling => {
            QueryDecision::deny(format!("{node} has returned and is being verified ({phase})"))
        }
        Phase::Held => {
            QueryDecision::deny(format!("{node} is Held and needs operator action: {}", command!("maint show {name}")))
        }
        _ => {
            let why = cause.map_or_else(String::new, |why| format!(": {why}"));
            QueryDecision::deny(format!("{node} is being rolled back{why}"))
        }
    }
}

/// The most severe blocking finding, as `gate Reason (message)`. Findings are sorted by severity.
fn blocking_finding(status: &MaintenanceStatus) -> Option<String> {
    let blocking = [Status::Block.as_str(), Status::Unknown.as_str()];
    let found = status.findings.iter().find(|finding| blocking.contains(&finding.status.as_str()))?;
    Some(format!("{} {} ({})", found.gate, found.reason, found.message))
}

fn check_grant(
    query: &KuredQuery<'_>,
    maintenance: &Maintenance,
    status: &MaintenanceStatus,
    node: &Node,
) -> Result<(), QueryDecision> {
    let (name, now) = (query.node, query.now);
    let kured = status.kured.clone().unwrap_or_default();
    if kured.closing.is_some() {
        return Err(QueryDecision::deny(format!("{name}: its grant was withdrawn")));
    }
    let Some(intent) = &status.intent else {
        let query_epoch = maintenance.last_query().map_or(0, |query| query.epoch);
        return Err(QueryDecision::deny(match blocking_finding(status) {
            Some(why) => format!("{name} is drained and waiting: {why}"),
            None if query_epoch < kured.query_epoch => {
                format!("{name} is drained and waiting for kured's first query after the cordon")
            }
            None => format!("{name} is drained and waiting for a grant"),
        }));
    };
    let Some(until) = intent.valid_until.instant() else {
        return Err(QueryDecision::error(format!(
            "{name}: status.intent.validUntil `{}` is not a valid time",
            intent.valid_until
        )));
    };
    if until.duration_since(now) <= MARGIN {
        let why = blocking_finding(status).map_or_else(String::new, |why| format!(": {why}"));
        return Err(QueryDecision::deny(format!("{name}: its grant expired at {until}{why}")));
    }
    let grant_seconds = query.settings.run.go_seconds.clamp(1, MAX_GRANT_SECONDS);
    let longest = SignedDuration::from_secs(grant_seconds).saturating_add(SKEW);
    if until.duration_since(now) > longest {
        return Err(QueryDecision::error(format!(
            "{name}: clock skew: its grant lasts until {until}, but this replica's time is {now}"
        )));
    }
    if intent.boot_id.is_empty() || intent.boot_id != node.boot_id {
        return Err(QueryDecision::deny(format!("{name} has rebooted since its grant was issued")));
    }
    let uid = maintenance.metadata.uid.as_deref().unwrap_or_default();
    if status.node.as_ref().is_none_or(|known| known.uid != node.metadata.uid) {
        return Err(QueryDecision::deny(format!("{name} has been replaced since its run started")));
    }
    let marked = !uid.is_empty() && node.owner().is_some_and(|owner| owner.maintenance == uid);
    if !(node.unschedulable && marked) {
        return Err(QueryDecision::deny(format!("{name} is no longer cordoned by its run")));
    }
    Ok(())
}

/// Checks that maint holds no kured lock, and that the node holds one exactly if the grant is repeated.
fn check_locks(query: &KuredQuery<'_>, maintenance: &Maintenance) -> Result<(), QueryDecision> {
    let name = query.node;
    let found = match find_locks(query.facts) {
        LockLocations::Found(found) => found,
        LockLocations::NotInstalled => {
            return Err(QueryDecision::error("cannot find kured's lock: no DaemonSet runs kured"));
        }
        LockLocations::Unreadable(why) => return Err(QueryDecision::error(why)),
    };
    let mut is_holder = false;
    for location in found {
        let lock: Option<Lock> =
            location.lock().map_err(|error| QueryDecision::error(format!("{} lock {error}", location.object())))?;
        for entry in lock.iter().flat_map(|lock| &lock.entries) {
            // Expiry is ignored, because kured's clock decides it and the node may still be rebooting.
            is_holder |= entry.node_id == name;
            if hold::is_maint_entry(entry) {
                let uid = maintenance.metadata.uid.as_deref().unwrap_or_default();
                let of = if hold::belongs_to_run(entry, name, uid) { "" } else { " for another run" };
                return Err(QueryDecision::deny(format!("maint holds kured's lock{of} ({})", entry.node_id)));
            }
        }
    }
    match (is_holder, repeats_grant(maintenance)) {
        (true, false) => {
            Err(QueryDecision::deny(format!("{name} already holds kured's lock and is committed to its reboot")))
        }
        (false, true) => Err(QueryDecision::deny(format!("{name} no longer holds kured's lock"))),
        (true, true) | (false, false) => Ok(()),
    }
}

#[cfg(test)]
mod tests;

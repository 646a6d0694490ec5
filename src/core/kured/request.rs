//! Turns kured's query into a reboot request, and records the query on the Maintenance.
//!
//! Queries are not authenticated, so any pod can send one. A query counts as a request only if a Ready kured pod runs
//! on the node and a second signal, which the sender does not control, confirms it: the source address or
//! kured's metric. kured's node annotation is no such signal, because it stays when the sentinel is removed.

use std::fmt::Write as _;
use std::net::SocketAddr;

use jiff::{SignedDuration, Timestamp};

use super::backoff::{Attempt, Backoff};
use super::response::{GO, QueryDecision};
use super::{Flag, LockLocations, find_locks, query, template_flags};
use crate::api::names::{ANNOTATION_KURED_IN_PROGRESS, ANNOTATION_LAST_QUERY};
use crate::api::v1alpha1::{Maintenance, MaintenanceSpec};
use crate::api::{Action, Document as _, LastQuery, QueryOrigin, Time, Trigger};
use crate::config::Scope;
use crate::facts::{Facts, Item, Node, Observation, Pod};

/// The `requestedBy` value of a Maintenance that kured requested.
pub const REQUESTED_BY: &str = crate::api::names::REQUESTED_BY_KURED;
/// Minimum interval between annotation writes that carry no new information.
const REFRESH_INTERVAL: SignedDuration = SignedDuration::from_mins(10);
/// Maximum characters of the node name in a Maintenance name. With the boot ID, the counter and an action pod's
/// `maint-` prefix, the name fits the DNS subdomain limit of 253.
const MAX_NODE_CHARS: usize = 220;
/// Characters of the boot ID in a Maintenance name.
const BOOT_ID_CHARS: usize = 8;

impl Maintenance {
    /// The last recorded query from kured. An unparsable one is ignored.
    pub fn last_query(&self) -> Option<LastQuery> {
        LastQuery::parse(self.annotation(ANNOTATION_LAST_QUERY)?).ok()
    }
}

/// The node's pods that may take a kured lock.
///
/// # Errors
/// The DaemonSets or the node's pods cannot be read.
pub fn kured_pods(facts: &Facts) -> Result<Vec<&Pod>, String> {
    let locations = match find_locks(facts) {
        LockLocations::Found(locations) => locations,
        LockLocations::NotInstalled => return Ok(Vec::new()),
        LockLocations::Unreadable(why) => return Err(why),
    };
    let pods = match &facts.target_pods {
        Observation::Known { value, .. } => value,
        Observation::Failed { detail, .. } => return Err(format!("cannot read the node's pods: {detail}")),
        Observation::Absent { .. } | Observation::NotQueried => return Err("the node's pods were not read".to_owned()),
    };
    let valid = pods.iter().filter_map(|item| match item {
        Item::Valid(pod) => Some(pod),
        // If this is kured's pod, the query stays unconfirmed until the pod can be decoded.
        Item::Malformed(_) => None,
    });
    Ok(valid.filter(|pod| locations.iter().any(|location| location.is_taken_by(pod))).collect())
}

/// Classifies a query by the peer address of its connection. Headers are never used.
pub fn source_of(address: Option<&str>, node: &Node, pods: &[&Pod]) -> QueryOrigin {
    // Anything on the host network has the node's address, so it counts only if kured runs on the node.
    if pods.is_empty() {
        return QueryOrigin::Elsewhere;
    }
    let mut known = node.internal_ips.iter().chain(pods.iter().flat_map(|pod| &pod.ips));
    match address {
        Some(address) if known.any(|entry| entry == address) => QueryOrigin::Kured,
        _ => QueryOrigin::Elsewhere,
    }
}

/// Whether a query is confirmed as a reboot request. `required` is whether kured's `kured_reboot_required` is 1.
pub fn is_confirmed(pods: &[&Pod], source: QueryOrigin, required: bool) -> bool {
    pods.iter().any(|pod| pod.is_ready()) && (required || source == QueryOrigin::Kured)
}

/// The address of the metrics of the first Ready kured pod.
pub fn metrics_address(facts: &Facts, pods: &[&Pod]) -> Option<SocketAddr> {
    let pod = *pods.iter().find(|pod| pod.is_ready())?;
    let port = template_flags(facts, &[pod])?.int(Flag::MetricsPort).ok()?;
    Some(SocketAddr::new(pod.ips.first()?.parse().ok()?, port.try_into().ok()?))
}

/// Builds the Maintenance for kured's reboot request. Returns `None` if the node has an active Maintenance, its boot ID
/// is unknown, or the backoff has not elapsed.
pub fn maintenance_for_kured(node: &Node, maintenances: &[Maintenance], now: Timestamp) -> Option<Maintenance> {
    let since = node.metadata.annotations.get(ANNOTATION_KURED_IN_PROGRESS);
    let since = since.and_then(|text| text.parse::<Timestamp>().ok());
    let mut reason = "kured reports that a reboot is required".to_owned();
    if let Some(since) = since {
        let _ = write!(reason, " since {since}");
    }
    new_maintenance(node, maintenances, Action::Kured, REQUESTED_BY, &reason, now)
}

/// Builds the Maintenance for an unattended reboot request, given the requester and the reason. The name is
/// deterministic, so if two replicas create it at once, one gets a conflict.
pub fn new_maintenance(
    node: &Node,
    maintenances: &[Maintenance],
    action: Action,
    by: &str,
    why: &str,
    now: Timestamp,
) -> Option<Maintenance> {
    if query::active(maintenances).next().is_some() || maintenances.iter().any(still_has_sentinel) {
        return None;
    }
    let boot = node.boot_id.as_str();
    if Backoff::for_node(node, maintenances, now).is_some() {
        return None;
    }
    let earlier = maintenances.iter().filter(|maintenance| Attempt::from(*maintenance).boot_id == Some(boot)).count();
    let name = maintenance_name(&node.metadata.name, boot, earlier, maintenances)?;
    let spec = MaintenanceSpec {
        node_name: node.metadata.name.clone(),
        scope: Scope::DEFAULT.to_owned(),
        action: action.into(),
        trigger: Trigger::Unattended.into(),
        requested_by: by.to_owned(),
        reason: why.to_owned(),
        boot_id: Some(boot.to_owned()),
        ..MaintenanceSpec::default()
    };
    Some(Maintenance::new(&name, spec))
}

/// Whether a finished run is still removing its sentinel. kured's queries are then caused by maint, and a new run would
/// rely on a file that is about to disappear.
fn still_has_sentinel(maintenance: &Maintenance) -> bool {
    let sentinel = maintenance.status.as_ref().and_then(|status| status.kured.as_ref()?.sentinel.as_ref());
    let is_cleaning = maintenance.metadata.finalizers.as_ref().is_some_and(|all| !all.is_empty());
    is_cleaning && sentinel.is_some_and(|sentinel| sentinel.removed_at.is_empty())
}

/// The finished run in which to record a confirmed query that the backoff holds back, and the annotation for it. It is
/// refreshed every ten minutes, so that `maint status` and `maint plan` show the request for as long as it stands.
pub fn held_back_query<'a>(
    node: &Node,
    maintenances: &'a [Maintenance],
    decision: &QueryDecision,
    source: QueryOrigin,
    reboot_required: bool,
    now: Timestamp,
) -> Option<(&'a Maintenance, LastQuery)> {
    if query::tracking_queries(maintenances).next().is_some() || maintenances.iter().any(still_has_sentinel) {
        return None;
    }
    let backoff = Backoff::for_node(node, maintenances, now)?;
    if backoff.requested_at().is_some_and(|at| now.duration_since(at) < REFRESH_INTERVAL) {
        return None;
    }
    let maintenance = maintenances.iter().find(|maintenance| maintenance.name() == backoff.last.name)?;
    Some((maintenance, last_query(maintenance, decision, source, reboot_required, now)))
}

fn last_query(
    maintenance: &Maintenance,
    decision: &QueryDecision,
    source: QueryOrigin,
    reboot_required: bool,
    now: Timestamp,
) -> LastQuery {
    let epoch =
        maintenance.status.as_ref().and_then(|status| status.kured.as_ref()).map_or(0, |kured| kured.query_epoch);
    let at = Time::from(now).instant().unwrap_or(now);
    LastQuery { at, response: decision.message(), epoch, source, reboot_required }
}

/// Whether a Maintenance of this node affects a new request or the record of a query. The others need not be kept.
pub fn affects_requests(node: &Node, maintenance: &Maintenance) -> bool {
    query::tracks_queries(maintenance)
        || still_has_sentinel(maintenance)
        || Attempt::from(maintenance).boot_id == Some(node.boot_id.as_str())
        || maintenance.name().contains(&format!("-{}-", boot_in_name(&node.boot_id)))
}

fn boot_in_name(boot: &str) -> String {
    let characters = boot.chars().filter(char::is_ascii_alphanumeric).take(BOOT_ID_CHARS);
    characters.map(|character| character.to_ascii_lowercase()).collect()
}

/// Builds the DNS subdomain `<node>-<8 characters of the boot ID>-<n>`. `n` is the attempt number in this boot,
/// incremented while the name is taken.
fn maintenance_name(node: &str, boot: &str, attempts: usize, maintenances: &[Maintenance]) -> Option<String> {
    let boot = boot_in_name(boot);
    if boot.is_empty() {
        return None;
    }
    let cut: String = node.chars().take(MAX_NODE_CHARS).collect();
    let node = cut.trim_end_matches(['-', '.']);
    let mut names = (attempts + 1..=attempts + 1 + maintenances.len()).map(|n| format!("{node}-{boot}-{n}"));
    names.find(|name| maintenances.iter().all(|maintenance| maintenance.metadata.name.as_ref() != Some(name)))
}

/// The `maint.dev/asked` annotation to write, or `None` if no write is due. It is written immediately for a newer
/// epoch, for the first confirmed query and the first from kured itself in an epoch, and for a denial after an allow.
/// Otherwise it is refreshed at most every ten minutes.
pub fn query_annotation(
    maintenance: &Maintenance,
    decision: &QueryDecision,
    source: QueryOrigin,
    reboot_required: bool,
    now: Timestamp,
) -> Option<LastQuery> {
    if !query::tracks_queries(maintenance) || maintenance.spec.action != Action::Kured {
        return None;
    }
    let latest = last_query(maintenance, decision, source, reboot_required, now);
    let epoch = latest.epoch;
    let Some(before) = maintenance.last_query() else { return Some(latest) };
    let now_from_kured = before.source == QueryOrigin::Elsewhere && source == QueryOrigin::Kured;
    let now_confirmed = latest.is_confirmed() && !before.is_confirmed();
    let now_denied = before.response == GO && latest.response != GO && source == before.source;
    let old = now.duration_since(before.at) >= REFRESH_INTERVAL && (source == before.source || now_from_kured);
    // Another replica may have written a newer epoch since this Maintenance was read.
    let due = epoch > before.epoch || (epoch == before.epoch && (now_from_kured || now_confirmed || now_denied || old));
    due.then_some(latest)
}

#[cfg(test)]
mod tests;

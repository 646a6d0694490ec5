//! Gate `exclusive`: fewer other nodes are unavailable than the limit, and no other node holds kured's lock.
//!
//! Checks: a node is unavailable if it is NotReady, cordoned, being deleted, shutting down or under maintenance. The
//! target and `ignore_nodes` are not counted. A control-plane target is blocked by any other unavailable control-plane node,
//! regardless of the limit, because losing a second server can cost etcd its quorum (k3s#10942, k3s#2281).
//!
//! A node in a pool has the pool's limit, which counts the pool's nodes and the control-plane nodes. If runs may overlap,
//! the target must also be able to go down together with their nodes; see `parallel`.
//!
//! A lock entry that names an existing node blocks, even if it has expired. An entry that names a deleted node only
//! warns (kured#478). maint's own entry blocks only if it belongs to another run. The annotation
//! `weave.works/kured-reboot-in-progress` is ignored, because kured sets it before it is allowed to reboot.
//!
//! Why: kured treats an expired lock as free, so it can take down one node after another while the first is stuck
//! (kube-hetzner#1182, m-lab/k8s-support#476).

mod parallel;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::support::batch::{is_name_boundary, nodes_that};
use super::support::nodes;
use super::support::reading::{in_flight, installed, node_exists, required};
use super::{Batch, Check, GateInput, GateSpec, Options, Problem};
use crate::api::{Evidence, Finding, GateId, Moment, Outcome, Part, Policy, Reason, SourceId, Subject};
use crate::facts::{DaemonSet, MaintenanceSummary, Node};
use crate::kured::hold::{belongs_to_run, is_maint_entry, owner_of};
use crate::kured::lock::{Entry, Format, Lock, MANUAL};
use crate::kured::lock_annotations;
use crate::mutant;
use crate::scheduling::fleet::Fleet;

pub(crate) use parallel::retry_obstacle;

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Exclusive,
    moments: &[Moment::Start, Moment::Cordoned, Moment::Handover],
    reads: &[SourceId::Nodes, SourceId::DaemonSets, SourceId::Maintenances],
    reasons: &[
        Reason::TooManyUnavailable,
        Reason::ParallelRunConflict,
        Reason::KuredLockHeld,
        Reason::KuredLockHeldByMaint,
        Reason::KuredLockUnreadable,
    ],
    default_policy: Policy::Require,
    doc: "fewer other nodes are unavailable than the limit; no other node holds kured's lock",
    check,
    options: Options { batch: Batch::UniformExcept(outliers), ..Options::DEFAULT },
};

/// The workers whose finding at moment `start` may differ from that of the other workers.
fn outliers<'a>(input: &'a GateInput<'a>) -> BTreeSet<&'a str> {
    let facts = input.facts;
    let mut special = nodes_that(input, |node| node.is_cordoned() || node.departure().is_some());
    special.extend(nodes_that(input, |node| !node.is_ready()));
    special.extend(facts.maintenances.valid().filter(|run| run.in_flight()).map(|run| run.node_name.as_str()));
    // Include every possible holder of kured's lock, regardless of its location and format.
    let texts = facts.daemon_sets.valid().flat_map(|set| set.metadata.annotations.values());
    special.extend(texts.flat_map(|text| text.split(is_name_boundary)));
    special.extend(parallel::conflicting(input));
    special.extend(parallel::selected_by_hooks(input));
    special
}

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::Exclusive, input);
    let all = required(&mut check, SourceId::Nodes, &input.facts.nodes);
    let maintenances = installed(input, &mut check, SourceId::Maintenances, &input.facts.maintenances);
    let daemon_sets = required(&mut check, SourceId::DaemonSets, &input.facts.daemon_sets);
    let fleet = Fleet::from_facts(input.facts, input.settings);
    let topology = fleet.topology(input.target);
    let mut count = 0;
    if let Some(all) = &all {
        // If Maintenances are unreadable, the check already has an unknown. The remaining facts can still block.
        let runs = in_flight(&maintenances.unwrap_or_default());
        let mut unavailable = unavailable(input, all, &runs);
        unavailable.retain(|name, _| topology.counts(&fleet.topology(name)));
        count = unavailable.len();
        check_count(input, &mut check, &fleet, all, &unavailable);
        wait_for_unsettled_runs(input, &mut check, &runs);
        let (locks, hidden) = lock_annotations(&daemon_sets.unwrap_or_default());
        for (daemon_set, problem) in hidden {
            let object = daemon_set.metadata.subject("DaemonSet");
            let message = format!("cannot locate kured's lock: {problem} ({object})");
            let evidence = Evidence::new(object, "--lock-annotation", "not known", "an annotation key");
            check.unknown(Reason::KuredLockUnreadable, message, evidence);
        }
        for (daemon_set, key) in locks {
            check_lock(input, &mut check, daemon_set, &key, &runs);
        }
        if input.settings.is_parallel() {
            parallel::check(input, &mut check, &fleet);
        }
    }
    let limit = describe_limit(input, &fleet);
    check.finish(format!("{} (limit {limit}); kured's lock has no other holder", unavailable_count(count)))
}

/// The target's limit, with its pool if it has one.
fn describe_limit(input: &GateInput<'_>, fleet: &Fleet<'_>) -> String {
    match fleet.topology(input.target).pool {
        Some(pool) => format!("{} in pool {}", fleet.describe_limit(pool), pool.name),
        None => input.settings.limits.max_unavailable.to_string(),
    }
}

/// The target's limit. A pool that loses a few nodes must not roll back the runs that started within its percentage.
fn limit_of(input: &GateInput<'_>, fleet: &Fleet<'_>, unavailable: &BTreeMap<&str, Unavailable>) -> u32 {
    match fleet.topology(input.target).pool {
        Some(pool) if input.moment != Moment::Start && unavailable.keys().all(|name| has_active_run(fleet, name)) => {
            pool.max_unavailable.rounded_up(fleet.size(pool))
        }
        pool => fleet.limit(pool),
    }
}

fn has_active_run(fleet: &Fleet<'_>, node: &str) -> bool {
    fleet.active().any(|run| run.node_name == node)
}

/// Blocks a new run until the cluster has recovered from other runs, regardless of the limit.
fn wait_for_unsettled_runs(input: &GateInput<'_>, check: &mut Check<'_>, runs: &BTreeMap<&str, &MaintenanceSummary>) {
    if input.moment != Moment::Start || check.is_blocking() {
        return;
    }
    let unsettled =
        [Outcome::NotSettled.as_str(), Outcome::PostHookFailed.as_str(), Reason::WorkloadNotRecovered.as_str()];
    for (node, run) in
        runs.iter().filter(|(node, run)| **node != input.target && unsettled.contains(&run.outcome.as_str()))
    {
        let maintenance = Subject::new("Maintenance", &run.metadata.name);
        let message = format!("the cluster has not recovered from the maintenance of {node} ({maintenance})");
        check.block(
            Reason::TooManyUnavailable,
            message,
            Evidence::new(maintenance, "status.phase", run.phase.as_str(), "finished"),
        );
    }
}

fn unavailable_count(count: usize) -> String {
    if count == 1 { "1 other node is unavailable".to_owned() } else { format!("{count} other nodes are unavailable") }
}

/// Why one node is unavailable.
struct Unavailable {
    is_server: bool,
    why: Vec<String>,
    since: Option<Timestamp>,
    evidence: Evidence,
}

/// The other unavailable nodes, by name.
fn unavailable<'a>(
    input: &GateInput<'_>,
    all: &[&'a Node],
    runs: &BTreeMap<&'a str, &'a MaintenanceSummary>,
) -> BTreeMap<&'a str, Unavailable> {
    let mut found = BTreeMap::new();
    for node in nodes::others(input, all) {
        let (name, is_server) = (node.metadata.name.as_str(), node.is_server(input.settings));
        if let Some((_, since, evidence)) = nodes::not_ready(node) {
            mark_unavailable(&mut found, name, is_server, "NotReady".to_owned(), since, evidence);
        }
        let object = Subject::node(name);
        let cordoned = node.is_cordoned();
        mutant!(CountsNoCordons => let cordoned = false);
        if cordoned {
            let by = node.unschedulable_manager.as_ref().map_or_else(String::new, |by| format!(" by {by}"));
            let field = if node.unschedulable { "spec.unschedulable" } else { "spec.taints" };
            let seen = if node.unschedulable { format!("true{by}") } else { Node::UNSCHEDULABLE_TAINT.to_owned() };
            let evidence = Evidence::new(&object, field, seen, "not cordoned");
            mark_unavailable(&mut found, name, is_server, format!("cordoned{by}"), None, evidence);
        }
        if let Some((why, field, value)) = node.departure() {
            let evidence = Evidence::new(&object, field, value, format!("not {why}"));
            mark_unavailable(&mut found, name, is_server, why.to_owned(), None, evidence);
        }
    }
    for (&name, run) in runs {
        let node = all.iter().find(|node| node.metadata.name == name);
        let is_server = node.is_some_and(|node| node.is_server(input.settings));
        if name == input.target || node.is_some_and(|node| node.is_ignored(input.settings)) {
            continue;
        }
        let maintenance = Subject::new("Maintenance", &run.metadata.name);
        let evidence = Evidence::new(&maintenance, "status.phase", run.phase.as_str(), "finished");
        let why = format!("under maintenance ({maintenance}, {})", run.phase);
        mark_unavailable(&mut found, name, is_server, why, None, evidence);
    }
    found
}

fn mark_unavailable<'a>(
    found: &mut BTreeMap<&'a str, Unavailable>,
    name: &'a str,
    is_server: bool,
    why: String,
    since: Option<Timestamp>,
    evidence: Evidence,
) {
    let entry = found.entry(name).or_insert_with(|| Unavailable { is_server, why: Vec::new(), since, evidence });
    entry.why.push(why);
    entry.evidence.value = entry.why.join(", ");
}

fn check_count(
    input: &GateInput<'_>,
    check: &mut Check<'_>,
    fleet: &Fleet<'_>,
    all: &[&Node],
    unavailable: &BTreeMap<&str, Unavailable>,
) {
    let limit = limit_of(input, fleet, unavailable);
    let count = u32::try_from(unavailable.len()).unwrap_or(u32::MAX);
    mutant!(StartsTwo => let limit = u32::MAX);
    // A target that is not in the list is treated as a control-plane node.
    let target = all.iter().find(|node| node.metadata.name == input.target);
    let strict = target.is_none_or(|node| node.is_server(input.settings));
    mutant!(StartsTwo => let strict = false);
    let servers: Vec<&&str> = unavailable.iter().filter(|(_, node)| node.is_server).map(|(name, _)| name).collect();
    let message = if count >= limit {
        let listed = describe_unavailable(unavailable);
        let colon = if listed.is_empty() { "" } else { ": " };
        let counted = unavailable_count(unavailable.len());
        let limit = describe_limit(input, fleet);
        format!("{counted}, which reaches the limit of {limit} (max_unavailable){colon}{listed}")
    } else if strict && !servers.is_empty() {
        let listed = describe_unavailable(unavailable);
        format!(
            "{} is a control-plane node, so all other control-plane nodes must be available: {listed}",
            input.target
        )
    } else {
        return;
    };
    let since = unavailable.values().filter_map(|node| node.since).min();
    let mut evidence: Vec<Evidence> = unavailable.values().map(|node| node.evidence.clone()).collect();
    if evidence.is_empty() {
        evidence.push(Evidence::new(Part::Limits, "max_unavailable", limit.to_string(), "at least 1"));
    }
    check.push(Problem::block(Reason::TooManyUnavailable, message, evidence).since(since));
}

/// Says why the first five nodes are unavailable, and counts the rest.
fn describe_unavailable(unavailable: &BTreeMap<&str, Unavailable>) -> String {
    let mut described = unavailable.iter().map(|(name, node)| format!("{name} is {}", node.why.join(" and ")));
    let shown = described.by_ref().take(5).collect::<Vec<_>>().join("; ");
    match described.count() {
        0 => shown,
        more => format!("{shown}; and {more} more"),
    }
}

fn check_lock(
    input: &GateInput<'_>,
    check: &mut Check<'_>,
    daemon_set: &DaemonSet,
    key: &str,
    runs: &BTreeMap<&str, &MaintenanceSummary>,
) {
    let Some(text) = daemon_set.metadata.annotations.get(key) else { return };
    let object = daemon_set.metadata.subject("DaemonSet");
    let field = format!("metadata.annotations[{key}]");
    let lock = match Lock::parse(text) {
        Ok(lock) => lock,
        Err(error) => {
            let shown = crate::text::shorten(text, 80);
            check.unknown(
                Reason::KuredLockUnreadable,
                format!("kured's lock on {object} {error}; no node can acquire the lock until this is fixed"),
                Evidence::new(&object, &field, shown, "a valid kured lock"),
            );
            return;
        }
    };
    for entry in lock.entries.iter().filter(|entry| entry.node_id != input.target) {
        let holder = &entry.node_id;
        if input.run.is_some_and(|run| belongs_to_run(entry, input.target, &run.maintenance_uid)) {
            continue;
        }
        // A multi-owner lock has room for the entries of a concurrent run, whose node is already counted above.
        if lock.format == Format::Multi && runs.values().any(|run| is_entry_of(run, entry)) {
            continue;
        }
        if let Some(uid) = owner_of(entry) {
            let maintenances: Vec<&MaintenanceSummary> = input.facts.maintenances.valid().collect();
            let message = super::kured::describe_other_maintenance(&object, entry, uid, &maintenances);
            let evidence = Evidence::new(&object, &field, holder, "free, or held by this run");
            check.push(Problem::block(Reason::KuredLockHeldByMaint, message, evidence).since(entry.created));
            continue;
        }
        let age = describe_age(input, entry);
        let evidence = Evidence::new(&object, &field, format!("{holder}{age}"), format!("free, or {}", input.target));
        if holder == MANUAL {
            let message = format!("kured's lock on {object} is held manually (nodeID `{MANUAL}`){age}");
            check.push(Problem::block(Reason::KuredLockHeld, message, evidence).since(entry.created).lasting());
        } else if is_maint_entry(entry) {
            // kured drops the owner whenever it rewrites a multi-owner lock.
            let message = format!("a maint run holds kured's lock on {object} ({holder}){age}");
            check.push(Problem::block(Reason::KuredLockHeldByMaint, message, evidence).since(entry.created));
        } else if node_exists(input, holder) {
            let message = format!("node {holder} holds kured's lock on {object}{age}");
            check.push(Problem::block(Reason::KuredLockHeld, message, evidence).since(entry.created));
        } else {
            let message = format!("kured's lock on {object} is held by {holder}{age}, but that node does not exist");
            check.push(Problem::warn(Reason::KuredLockHeld, message, evidence).since(entry.created));
        }
    }
}

/// Whether the run holds the entry, or kured on its node does.
fn is_entry_of(run: &MaintenanceSummary, entry: &Entry) -> bool {
    run.node_name == entry.node_id || belongs_to_run(entry, &run.node_name, &run.metadata.uid)
}

/// Formats when the entry was created and whether it has expired. Expiry does not free the entry, but it explains
/// kured's behavior.
fn describe_age(input: &GateInput<'_>, entry: &Entry) -> String {
    let since = entry.created.map_or_else(|| ", no timestamp".to_owned(), |created| format!(", since {created}"));
    let expired = if entry.is_expired(input.now) { " (TTL expired, but the node may still be down)" } else { "" };
    format!("{since}{expired}")
}

#[cfg(test)]
mod tests;

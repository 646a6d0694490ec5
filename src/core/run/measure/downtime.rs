//! Measures how long the workloads of a run have no Ready pod, and its databases no primary. The result is
//! informational and affects no decision.
//!
//! The leader measures in memory, and the figures are stored with the next other change of the status. The pods of other
//! nodes are read only while a workload has no known Ready pod, now and then after that, and at the end of the run.
//!
//! A window report adds up each workload's time over its runs.
//!
//! | Text | Meaning |
//! |---|---|
//! | `12s` | the time from the deletion or failure of the last Ready pod until another was Ready |
//! | `9s (switchover)` | the time in which no Ready pod had the label of the primary. It is measured from the cordon |
//! | `25s to 1m15s`, `unknown (at most 40s)` | part or all of the time is unknown, as when a pod vanished while maint had no leader, or a clock was set back |
//! | `and still down when last observed` | it had not recovered when the run ended or became held |
//! | `(incomplete)` | a run has not ended, did not measure, or lost its measurement because a clock was set back |
//! | nothing | no run measured: it ended before the drain |
//!
//! A workload is measured even if it was already down, unless it is a DaemonSet or a bare pod. If you delete it or
//! scale it to zero during a run, its time without a pod counts until the run ends, but it is not reported as still
//! down.
//!
//! The times come from the pods' Ready conditions and deletions, so they are accurate to about a second if the clocks
//! agree. A pod that stays on the node keeps its Ready condition when that goes down. It counts as down from when the
//! kubelet stopped renewing its Lease, or the API went down with the node, which is accurate to about five seconds. If
//! maint saw neither, the time from the hand-over until Kubernetes marks the pod is unknown. So are the 55 seconds
//! before that mark if the node fails outside its reboot. A pod that becomes Ready while the API is down counts from
//! the API's return.

mod absence;
mod account;

use std::collections::{BTreeMap, BTreeSet};

use absence::Absence;
use account::{Account, DatabaseSighting, Listing, Reboot, Sighting};
use jiff::Timestamp;

use crate::api::v1alpha1::{DowntimeStatus, Maintenance, MaintenanceStatus, WorkloadDowntime};
use crate::api::{Phase, SourceId, Time, after};
use crate::config::Settings;
use crate::drain::{DATABASE_READS, EvictionHistory, EvictionResponse, workload_of};
use crate::facts::cnpg::{Cluster, Database};
use crate::facts::{Facts, Item, Listed, Pod, Source as _};
use crate::gates::follow_up::selections;
use crate::gates::recovery;
use crate::state::election::Outage;

/// Maximum number of workloads that a run measures. It is the kubelet's default limit of pods.
pub const MAX_MEASURED: usize = 110;
/// Maximum number of workloads in the result of a run.
const MAX_LISTED: usize = 50;
/// How often a workload that was down is checked again, because its replacement may crash after it became Ready.
const RECHECK_SECONDS: i64 = 30;
/// The kind of a CloudNativePG cluster. Other operators use it too.
pub const DATABASE_KIND: &str = Cluster::SPEC.kind;

/// Namespace, kind and name.
type Key = (String, String, String);

pub fn key(namespace: &str, kind: &str, name: &str) -> Key {
    (namespace.to_owned(), kind.to_owned(), name.to_owned())
}

/// Whether workloads of this kind are measured only if the node has their only Ready pod.
fn is_local(kind: &str) -> bool {
    matches!(kind, "DaemonSet" | "Pod")
}

/// What one leader has observed of the workloads during one run.
#[derive(Debug, Clone, Default)]
pub struct DowntimeTracker {
    /// `None` until this leader continues from the stored figures.
    accounts: Option<BTreeMap<Key, Account>>,
    left_out: i64,
    /// The measured workload of each ReplicaSet. `None` until the ReplicaSets were read.
    owners: Option<BTreeMap<Key, Key>>,
    /// When the pods of the workloads were last listed, and whether that is [`RECHECK_SECONDS`] ago.
    listed: Option<(Timestamp, bool)>,
    /// The workloads that were scaled to zero or deleted when their controllers were last read.
    unwanted: BTreeSet<Key>,
    absence: Absence,
    /// The latest outage that this replica has observed.
    outage: Option<Outage>,
}

impl DowntimeTracker {
    /// Passes on what the next step will store, because [`Self::observe`] comes before it.
    pub const fn note_outage(&mut self, outage: Option<Outage>) {
        self.outage = outage;
    }

    /// Whether a workload waits for a pod to become Ready.
    pub(in crate::run) fn awaits_pod(&self) -> bool {
        self.accounts.iter().flatten().any(|(_, account)| account.awaits_pod())
    }

    /// The sources that the measurement needs in the next step of the run.
    pub fn sources(&self, maintenance: &Maintenance) -> BTreeSet<SourceId> {
        let (phase, mut sources) = (maintenance.phase(), BTreeSet::new());
        let Some((status, stored)) = measured(maintenance) else { return sources };
        let stays_cordoned = status.node.as_ref().is_some_and(|node| node.was_unschedulable);
        let may_end = matches!(phase, Phase::Settling | Phase::BackingOut | Phase::Held)
            || (stays_cordoned && matches!(phase, Phase::Verifying | Phase::Uncordoning));
        // A pod's status has only its last crash, so only a list at the commit shows one from before the reboot.
        let committed = status.committed_at.as_ref().and_then(Time::instant);
        let is_list_due = self.listed.is_some_and(|(at, is_old)| is_old || Some(at) <= committed);

        for workload in &stored.workloads {
            let key = key(&workload.namespace, &workload.kind, &workload.name);
            let account = self.accounts.as_ref().and_then(|accounts| accounts.get(&key));
            if workload.kind == DATABASE_KIND {
                sources.extend(DATABASE_READS);
            }
            if account.is_some_and(Account::is_database) {
                continue;
            }
            if phase == Phase::Returning && status.reboots && account.is_none_or(Account::goes_down_with_node) {
                sources.insert(SourceId::Leases);
            }
            let is_rechecked = is_list_due && account.is_some_and(|account| account.record().is_affected());
            if is_local(&workload.kind) {
                sources.insert(SourceId::TargetPods);
            } else if may_end
                || is_rechecked
                || !account.is_some_and(|account| account.has_ready_pod(!phase.is_committed()))
            {
                // The Maintenances supply the namespaces to list.
                sources.extend([SourceId::WorkloadPods, SourceId::Maintenances]);
                if self.owners.is_none() {
                    sources.insert(SourceId::ReplicaSets);
                }
            }
        }
        sources
    }

    /// Records the facts of a step by the leader of `term`.
    pub fn observe(
        &mut self,
        (maintenance, term): (&Maintenance, i64),
        facts: &Facts,
        settings: &Settings,
        evictions: &EvictionHistory,
        now: Timestamp,
    ) {
        // Until the status has this term, the previous leader can still add to it.
        let Some((status, stored)) = measured(maintenance).filter(|(status, _)| status.term == term) else { return };
        self.left_out = stored.workloads_left_out;
        let listed_at = facts.workload_pods.at().or(self.listed.map(|(at, _)| at)).unwrap_or(now);
        self.listed = Some((listed_at, now >= after(listed_at, RECHECK_SECONDS)));

        self.absence.observe(status, facts, &maintenance.spec.node_name, self.outage);

        let accounts = self.accounts.get_or_insert_default();
        for one in &stored.workloads {
            accounts.entry(key(&one.namespace, &one.kind, &one.name)).or_insert_with(|| {
                self.owners = None;
                Account::resume(one, now)
            });
        }
        if let Some(started) = status.started_at() {
            for account in accounts.values_mut() {
                account.restart_if_ahead(started, now);
            }
        }

        if facts.replica_sets.known().is_some() {
            let owned = facts.replica_sets.valid().filter_map(|set| {
                let (owner, namespace) = (set.controller.as_ref()?, &set.metadata.namespace);
                Some((key(namespace, "ReplicaSet", &set.metadata.name), key(namespace, &owner.kind, &owner.name)))
            });
            self.owners = Some(owned.filter(|(_, owner)| accounts.contains_key(owner)).collect());
        }
        if let Some(unwanted) = unwanted(accounts.keys(), facts) {
            self.unwanted = unwanted;
        }
        let accepted = evictions.last().into_iter().filter(|result| result.response == EvictionResponse::Accepted);
        let evicted: BTreeMap<&str, Timestamp> =
            accepted.map(|result| (result.eviction.uid.as_str(), result.at)).collect();
        let (node, owners) = (maintenance.spec.node_name.as_str(), self.owners.as_ref());
        let reboot = reboot_of(status, facts, node);
        let lists = [&facts.target_pods, &facts.replica_pods, &facts.workload_pods];
        let lists = lists.map(|list| (list.at(), by_workload(list, owners)));
        let selected = selections(SourceId::WorkloadPods, facts, settings);
        for (key, account) in accounts {
            let reboot = account.begin_step(self.absence, reboot, now);
            let database = if key.1 == DATABASE_KIND { Database::named(facts, &key.0, &key.2) } else { Ok(None) };
            crate::mutant!(CountsStandbyAsUp => let database = Ok(None));
            if account.is_database() || !matches!(database, Ok(None)) {
                let sighting = match (database, complete_at(&facts.cnpg_pods, &key.0, now)) {
                    (Ok(Some(database)), Some(at)) => {
                        Some(DatabaseSighting { database, at, now, target: (node, reboot) })
                    }
                    _ => None,
                };
                account.count_database(sighting);
                continue;
            }
            for (at, pods) in lists.iter().filter_map(|(at, pods)| Some(((*at)?, pods.get(key)?))) {
                for pod in pods {
                    let is_on_target = pod.node_name.as_deref() == Some(node);
                    let evicted_at = evicted.get(pod.metadata.uid.as_str()).copied();
                    let reboot = if is_on_target { reboot } else { Reboot::NotStarted };
                    account.see(&Sighting { pod, at, now, is_on_target, reboot, evicted_at });
                }
            }
            let is_selected = selected.iter().any(|(namespace, _)| namespace.is_empty() || *namespace == key.0);
            let (at, pods) = if is_local(&key.1) {
                (complete_at(&facts.target_pods, &key.0, now), &lists[0].1)
            } else if is_selected && owners.is_some() {
                (complete_at(&facts.workload_pods, &key.0, now), &lists[2].1)
            } else {
                (None, &lists[2].1)
            };
            let pods = pods.get(key).map_or(&[][..], Vec::as_slice);
            account.count(&evicted, at.map(|at| Listing { at, pods }));
            account.count_unnoticed_silence(node, pods);
        }
    }

    /// The figures so far, or `None` before the first step of a measured run.
    pub fn record(&self) -> Option<DowntimeStatus> {
        let workloads = self.accounts.as_ref()?.iter().map(|(key, account)| named(key, account.record())).collect();
        Some(DowntimeStatus { complete: false, workloads, workloads_left_out: self.left_out }.truncated(MAX_MEASURED))
    }

    /// The figures of a run that ends in this step.
    pub fn result(&self, now: Timestamp) -> Option<DowntimeStatus> {
        let all = self.accounts.as_ref()?.iter().map(|(key, account)| {
            let figures = named(key, account.result(now));
            WorkloadDowntime { still_down: figures.still_down && !self.unwanted.contains(key), ..figures }
        });
        let workloads = all.filter(WorkloadDowntime::is_affected).collect();
        let complete = !self.accounts.as_ref()?.values().any(|account| account.is_ahead(now));
        Some(DowntimeStatus { complete, workloads, workloads_left_out: self.left_out }.truncated(MAX_LISTED))
    }
}

/// The status of a run in flight, and its figures. There are none before the drain, or if an older version began it.
pub fn measured(maintenance: &Maintenance) -> Option<(&MaintenanceStatus, &DowntimeStatus)> {
    if !maintenance.phase().is_in_flight() {
        return None;
    }
    let status = maintenance.status.as_ref()?;
    Some((status, status.downtime.as_ref()?))
}

fn named(key: &Key, figures: WorkloadDowntime) -> WorkloadDowntime {
    let (namespace, kind, name) = key.clone();
    WorkloadDowntime { kind, namespace, name, ..figures }
}

/// Those of the workloads that should have no pod. `None` if their controllers were not read.
fn unwanted<'a>(keys: impl Iterator<Item = &'a Key>, facts: &Facts) -> Option<BTreeSet<Key>> {
    if !facts.replica_sets.is_complete() || !facts.stateful_sets.is_complete() {
        return None;
    }

    let all = recovery::group(Vec::new(), facts);
    let mut unwanted = BTreeSet::new();
    for key in keys {
        let (namespace, kind, name) = key;
        let found = all.get(&(namespace.as_str(), kind.as_str(), name.as_str()));
        if found.unwrap_or(&recovery::Workload::default()).wanted(kind) == Some(0) {
            unwanted.insert(key.clone());
        }
    }
    Some(unwanted)
}

fn by_workload<'a>(list: &'a Listed<Pod>, owners: Option<&BTreeMap<Key, Key>>) -> BTreeMap<Key, Vec<&'a Pod>> {
    let mut groups: BTreeMap<Key, Vec<&Pod>> = BTreeMap::new();
    for pod in list.valid() {
        let Some((kind, name)) = workload_of(pod) else { continue };
        let namespace = &pod.metadata.namespace;
        let of_set = pod.controller.as_ref().and_then(|set| owners?.get(&key(namespace, &set.kind, &set.name)));
        groups.entry(of_set.cloned().unwrap_or_else(|| key(namespace, kind, name))).or_default().push(pod);
    }
    groups
}

/// When the pods were listed, if the list is current and has no malformed pod in the namespace.
fn complete_at(list: &Listed<Pod>, namespace: &str, now: Timestamp) -> Option<Timestamp> {
    if list.known()?.iter().any(|item| matches!(item, Item::Malformed(pod) if pod.object.may_be_in(namespace))) {
        return None;
    }
    list.at().filter(|at| now.duration_since(*at).as_secs() <= Pod::WORKLOADS.max_age_seconds)
}

fn reboot_of(status: &MaintenanceStatus, facts: &Facts, node: &str) -> Reboot {
    let before = status.node.as_ref().map_or("", |node| node.boot_id_before.as_str());
    let has_new_boot = facts.nodes.named(node).is_some_and(|node| !node.boot_id.is_empty() && node.boot_id != before);
    if has_new_boot || (status.reboots && status.phase.effective().is_committed()) {
        status.returned_at.as_ref().and_then(Time::instant).map_or(Reboot::Started, Reboot::ReturnedAt)
    } else if status.reboots && status.phase == Phase::Acting && status.offered_at.is_some() {
        Reboot::Offered
    } else {
        Reboot::NotStarted
    }
}

/// The figures at the start: the run's workloads, and the DaemonSets and bare pods whose only Ready pod is on the node.
pub fn initial(status: &MaintenanceStatus, facts: &Facts, node: &str, now: Timestamp) -> DowntimeStatus {
    let mut keys: BTreeSet<Key> =
        status.workloads.iter().map(|one| key(&one.namespace, &one.kind, &one.name)).collect();
    for pod in facts.target_pods.valid().filter(|pod| pod.is_ready() && pod.node_name.as_deref() == Some(node)) {
        if let Some((kind, name)) = workload_of(pod).filter(|(kind, _)| is_local(kind))
            && crate::drain::ready_daemon_pods(pod, facts).is_none_or(|ready| ready <= 1)
        {
            keys.insert(key(&pod.metadata.namespace, kind, name));
        }
    }
    let mut downtime = status.downtime.clone().unwrap_or_default();
    for known in &downtime.workloads {
        keys.remove(&key(&known.namespace, &known.kind, &known.name));
    }
    // A leader can have been away since the cordon. The pods show whether they have served since then.
    let since = status.started_at().unwrap_or(now).min(now);
    downtime.workloads.extend(keys.iter().map(|key| unaffected(key, since)));
    downtime.truncated(MAX_MEASURED)
}

/// The figures of a workload whose measurement begins at `since`.
pub fn unaffected(key: &Key, since: Timestamp) -> WorkloadDowntime {
    named(key, WorkloadDowntime { counted_until: Some(Time::from(since)), ..WorkloadDowntime::default() })
}

#[cfg(test)]
mod tests;

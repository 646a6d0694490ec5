//! Computes the next evictions from a view of the node and the eviction history.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};

use super::budgets::{EvictionCheck, check_eviction};
use super::dead_end::{self, DeadEnd};
use super::history::EvictionHistory;
use super::postponed::Replacements;
use super::triggers::DrainTriggers;
use super::{database, guard, returns, servers, surge};
use crate::config::Then;
use crate::drain::model::current::current;
use crate::drain::model::database_wait::DatabaseWait;
use crate::drain::model::eviction::{Eviction, EvictionQueue};
use crate::drain::model::refusal::Refusal;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::model::wait::{BlockedBy, SurgeWait, WaitReason, WaitingPod};
use crate::drain::model::workloads::StatefulSetLookup;
use crate::drain::pod::classify::Disposition;
use crate::drain::pod::obstacle::unknown_claims;
use crate::drain::pod::operator::{Operator, database_cluster};
use crate::drain::pod::waves::{Wave, WaveKind};
use crate::drain::pod::workload::cluster_of_instance;
use crate::facts::{Observation, PersistentVolumeClaim, Pod, Source as _};
use crate::mutant;

/// Seconds after its grace period ends at which a pod counts as stuck.
const STUCK_SECONDS: i64 = 60;

/// The maximum number of evictions in one step. The sender keeps far fewer in flight, and sends each queue
/// sequentially.
pub const MAX_EVICTIONS_PER_STEP: usize = 256;

/// The next step of a drain.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DrainStep {
    /// The evictions to send now. Those in one queue are sent sequentially in this order.
    pub send: Vec<Eviction>,
    /// All pods that must still leave the node, in eviction order, including those in `send`. They are followed by the
    /// pods that stay and cannot go down with the node.
    pub waiting: Vec<WaitingPod>,
    /// How many of them are terminating.
    pub terminating: usize,
    /// How many of them are kept, and so are never evicted.
    pub kept: usize,
    /// The changes that should trigger the next step.
    pub triggers: DrainTriggers,
    /// When to re-evaluate even if nothing changes. `None` means that only a change can help.
    pub wake_at: Option<Timestamp>,
    /// Set if no eviction can succeed, because a permission is missing or the request is invalid, or if one could
    /// bypass a budget.
    pub fatal: Option<String>,
    /// The waits that only a user can end.
    pub dead_ends: Vec<DeadEnd>,
}

impl DrainStep {
    /// The same step for a drain that ends without sending its evictions.
    #[must_use]
    pub fn unsent(self) -> Self {
        self.postponed(&WaitReason::Queued)
    }

    /// The same step without its evictions, whose pods wait for this reason instead.
    #[must_use]
    pub fn postponed(mut self, why: &WaitReason) -> Self {
        self.send.clear();
        for pod in self.waiting.iter_mut().filter(|pod| pod.why == WaitReason::Evicting) {
            pod.why = why.clone();
        }
        self
    }

    /// Whether the pods that can move have left: the node is drained, or the step evicts a pod of a late wave.
    pub fn follows_moves(&self, view: &DrainView<'_>) -> bool {
        self.waiting.is_empty() || self.evicts(view, Wave::is_late)
    }

    /// Whether the step evicts a pod that is then down until the node returns.
    pub fn stops_pinned_pod(&self, view: &DrainView<'_>) -> bool {
        self.evicts(view, |wave| wave.pinned)
    }

    fn evicts(&self, view: &DrainView<'_>, of: fn(Wave) -> bool) -> bool {
        let mut entries = view.to_evict().filter(|entry| of(entry.position()));
        entries.any(|entry| self.send.iter().any(|eviction| eviction.uid == uid(entry)))
    }
}

/// Whether a pod can be evicted, before waves and queues are considered.
enum Eligibility<'v, 'a> {
    Waiting(WaitReason),
    Eligible(&'v PodEntry<'a>, EvictionCheck),
}

/// Decides which evictions to send now, what the other pods wait for, and when to re-evaluate.
pub fn next_step(view: &DrainView<'_>, history: &EvictionHistory, now: Timestamp) -> DrainStep {
    let to_evict: Vec<&PodEntry<'_>> = view.to_evict().collect();
    let fatal = to_evict.iter().find_map(|entry| history.fatal(uid(entry))).or_else(|| surge::forbidden(view));
    let mut found = DrainStep { fatal, ..DrainStep::default() };
    found.terminating = to_evict.iter().filter(|entry| entry.pod.is_terminating()).count();
    let states: Vec<Eligibility<'_, '_>> =
        to_evict.iter().map(|entry| eligibility(entry, view, history, now)).collect();
    let active_wave = current_wave(&to_evict, &states);
    // Releases come first. Their replacements then get room, and a release that is denied has disrupted nothing.
    let releases =
        states.iter().any(|state| matches!(state, Eligibility::Waiting(WaitReason::Surge(SurgeWait::Release(_)))));
    let mut queues = Queues::new(view, history, now);
    let mut replacements = Replacements::default();
    let mut waits = Vec::new();
    for (entry, state) in to_evict.iter().zip(states) {
        let why = match state {
            Eligibility::Waiting(why) => why,
            Eligibility::Eligible(entry, check) => {
                let behind = active_wave.filter(|active_wave| entry.wave().is_some_and(|wave| wave > *active_wave));
                let behind = behind.or_else(|| replacements.before(entry.position()));
                match behind.or_else(|| first_client_wave(entry, &to_evict)) {
                    Some(first) => WaitReason::Wave { first },
                    None if found.fatal.is_some() || releases => WaitReason::Queued,
                    None => match queues.take(entry, &check) {
                        Ok(eviction) => {
                            found.send.push(eviction);
                            WaitReason::Evicting
                        }
                        Err(why) => why,
                    },
                }
            }
        };
        replacements.add(entry, &why);
        waits.push((*entry, why));
    }
    let is_drained = to_evict.is_empty();
    waits.extend(view.stopping_in_place().filter_map(|entry| Some((entry, queues.check_staying(entry, is_drained)?))));
    found.kept = waits.iter().filter(|(entry, _)| entry.is_kept()).count();
    let reasons: Vec<_> = waits.iter().map(|(entry, why)| (*entry, why)).collect();
    found.triggers = DrainTriggers::from_waits(&reasons, view.facts);
    found.dead_ends = dead_end::find(view, &reasons, now);
    for (entry, why) in waits {
        found.wake_at = earliest(found.wake_at, wake_time(&why));
        let metadata = &entry.pod.metadata;
        found.waiting.push(WaitingPod {
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
            uid: metadata.uid.clone(),
            why,
        });
    }
    found
}

fn uid<'e>(entry: &'e PodEntry<'_>) -> &'e str {
    &entry.pod.metadata.uid
}

fn earliest(a: Option<Timestamp>, b: Option<Timestamp>) -> Option<Timestamp> {
    match (a, b) {
        (Some(a), Some(b)) => Some(a.min(b)),
        (time, None) | (None, time) => time,
    }
}

fn after(at: Timestamp, seconds: i64) -> Timestamp {
    at.checked_add(SignedDuration::from_secs(seconds)).unwrap_or(Timestamp::MAX)
}

fn wake_time(why: &WaitReason) -> Option<Timestamp> {
    match why {
        // From then on the pod counts as stuck.
        WaitReason::Terminating { due, .. } => Some(after(*due, STUCK_SECONDS)),
        other => other.until(),
    }
}

/// Checks what blocks a pod, independently of the other pods.
fn eligibility<'v, 'a>(
    entry: &'v PodEntry<'a>,
    view: &DrainView<'a>,
    history: &EvictionHistory,
    now: Timestamp,
) -> Eligibility<'v, 'a> {
    let pod = entry.pod;
    if let Some(due) = pod.metadata.deletion_timestamp {
        return Eligibility::Waiting(termination_wait(pod, due, view.kubelet_unresponsive, now));
    }
    if let Disposition::Unevictable(why) = &entry.disposition {
        return Eligibility::Waiting(WaitReason::Unevictable(why.clone()));
    }
    if entry.treatment.then == Then::WaitForCompletion {
        return Eligibility::Waiting(WaitReason::Completion);
    }
    if history.is_in_flight(uid(entry)) {
        return Eligibility::Waiting(WaitReason::InFlight);
    }
    if let Some(why) = history.pod_wait(uid(entry), view.pods_at, now) {
        return Eligibility::Waiting(why);
    }
    if let Some(why) = surge::wait(view, entry, now) {
        return Eligibility::Waiting(WaitReason::Surge(why));
    }
    if let Some(why) = unknown_claims(pod, view.facts).or_else(|| outdated_claims(pod, view, now)) {
        return Eligibility::Waiting(WaitReason::ClaimsUnknown(why));
    }
    if let Some(why) =
        servers::wait(entry).or_else(|| servers::unknown_clients(view, pod).map(WaitReason::ClientsUnknown))
    {
        return Eligibility::Waiting(why);
    }
    if let Some(why) = database::wait(view, pod, now) {
        return Eligibility::Waiting(WaitReason::DatabaseOrder(why));
    }
    let check = check_eviction(entry);
    if let EvictionCheck::Refused(Refusal::NoneAllowed { operator: Some(operator), .. }) = &check
        && operator.moves_on_eviction()
        && history.is_signal_due(uid(entry), now)
    {
        return Eligibility::Eligible(entry, check);
    }
    if let EvictionCheck::Refused(why) = check {
        if let Refusal::NoneAllowed { budget, .. } = &why
            && let Some((replacement, message)) = view.unschedulable_sibling(pod)
        {
            return Eligibility::Waiting(unscheduled(BlockedBy::Budget(budget.clone()), replacement, message));
        }
        return Eligibility::Waiting(WaitReason::Budget(why));
    }
    // A budget can allow too much while it counts a released pod, so that pod goes first.
    if check == EvictionCheck::UsesBudget
        && !entry.surge.is_released()
        && let Some(budget) = entry.budgets.first()
        && view.to_evict().any(|other| other.surge.is_released() && other.queue == entry.queue)
    {
        return Eligibility::Waiting(WaitReason::Budget(Refusal::Spent(budget.metadata.full_name())));
    }
    let version = entry.budgets.first().map_or("", |budget| budget.metadata.resource_version.as_str());
    if let Some(why) = history.queue_wait(&entry.queue, version, now) {
        return Eligibility::Waiting(why);
    }
    Eligibility::Eligible(entry, check)
}

/// Why the pod's claims were not read recently enough for its eviction. [`unknown_claims`] judges a read that failed.
fn outdated_claims(pod: &Pod, view: &DrainView<'_>, now: Timestamp) -> Option<String> {
    pod.placement.lasting_claims().next()?;
    match &view.facts.persistent_volume_claims {
        Observation::Failed { .. } => None,
        claims => current(claims, now, PersistentVolumeClaim::SPEC.max_age_seconds).err(),
    }
}

fn unscheduled(held_by: BlockedBy, replacement: &str, message: &str) -> WaitReason {
    WaitReason::Unscheduled { blocked_by: held_by, replacement: replacement.to_owned(), message: message.to_owned() }
}

/// The wait of a pod that is kept or has returned, and with which the node cannot go down.
const fn staying_wait(entry: &PodEntry<'_>, why: String, is_lasting: bool) -> WaitReason {
    if entry.is_kept() { WaitReason::Kept { why, is_lasting } } else { WaitReason::Returned { why, is_lasting } }
}

fn termination_wait(pod: &Pod, due: Timestamp, kubelet_silent: bool, now: Timestamp) -> WaitReason {
    if now < after(due, STUCK_SECONDS) {
        let finalizers = if now < due { Vec::new() } else { pod.finalizers.clone() };
        return WaitReason::Terminating { due, finalizers };
    }
    WaitReason::Stuck { due, finalizers: pod.finalizers.clone(), kubelet_unresponsive: kubelet_silent }
}

/// Returns the first wave that has a pod that waits for more than a budget, its replacement or a database. The last
/// wave of maint's own pod starts only when no other pod is left.
fn current_wave(to_evict: &[&PodEntry<'_>], states: &[Eligibility<'_, '_>]) -> Option<Wave> {
    let mut first: Option<Wave> = None;
    let mut last_but_own: Option<Wave> = None;
    for (entry, state) in to_evict.iter().zip(states) {
        // An unevictable pod blocks the waves after the one it would belong to.
        let wave = entry.position();
        // The clients of a server hold an earlier wave, unless they wait for a budget too.
        let held = match state {
            Eligibility::Waiting(why) => {
                why.is_budget()
                    || why.is_replacement()
                    || matches!(why, WaitReason::Clients(_) | WaitReason::DatabaseOrder(_))
            }
            Eligibility::Eligible(..) => false,
        };
        if !held {
            first = Some(first.map_or(wave, |first| first.min(wave)));
        }
        if !wave.last {
            last_but_own = Some(last_but_own.map_or(wave, |last| last.max(wave)));
        }
    }
    match (first, last_but_own) {
        (Some(first), Some(last)) if first.last => Some(last),
        (None, last) => last,
        (first, _) => first,
    }
}

/// For a storage pod, returns the first earlier wave that still has a pod, even one that a budget holds. The storage
/// system's own pods do not count, because their budgets can wait for this pod.
fn first_client_wave(entry: &PodEntry<'_>, to_evict: &[&PodEntry<'_>]) -> Option<Wave> {
    let storage = entry.wave().filter(|wave| wave.kind == WaveKind::Storage)?;
    let clients = to_evict.iter().filter(|other| !matches!(other.operator, Some(Operator::Longhorn | Operator::Rook)));
    clients.filter_map(|other| other.wave()).filter(|wave| wave.kind != WaveKind::Storage && *wave < storage).min()
}

/// Whether the pod is terminating, or its eviction was sent and may have succeeded.
fn is_leaving(entry: &PodEntry<'_>, view: &DrainView<'_>, history: &EvictionHistory, now: Timestamp) -> bool {
    let uid = uid(entry);
    entry.pod.is_terminating()
        || matches!(history.pod_wait(uid, view.pods_at, now), Some(WaitReason::Accepted))
        || history.is_in_flight(uid)
        || history.may_be_evicted(uid, view.pods_at)
}

/// The remaining capacity of each queue in this step.
struct Queues<'v, 'a> {
    view: &'v DrainView<'a>,
    history: &'v EvictionHistory,
    throttled: Option<Timestamp>,
    /// Queues with an eviction in this step.
    sent: BTreeSet<EvictionQueue>,
    count: usize,
    /// The remaining disruptions of each budget.
    allowed: BTreeMap<EvictionQueue, i64>,
    /// StatefulSet queues with a pod that is terminating or being evicted.
    moving_sets: BTreeSet<EvictionQueue>,
    /// The database cluster with a pod that is terminating or is evicted in this step.
    moving_database: Option<String>,
    /// The clusters with such an instance.
    moving_instances: BTreeSet<String>,
    /// Whether a DNS pod is terminating or is evicted in this step.
    moving_dns: bool,
    now: Timestamp,
}

impl<'v, 'a> Queues<'v, 'a> {
    fn new(view: &'v DrainView<'a>, history: &'v EvictionHistory, now: Timestamp) -> Self {
        let moving: Vec<&PodEntry<'_>> =
            view.to_evict().filter(|entry| is_leaving(entry, view, history, now)).collect();
        Self {
            view,
            history,
            throttled: history.throttled_until(now),
            sent: BTreeSet::new(),
            count: 0,
            allowed: BTreeMap::new(),
            moving_sets: moving.iter().map(|entry| entry.queue.clone()).collect(),
            moving_database: moving.iter().find_map(|entry| database_cluster(entry.pod)),
            moving_instances: moving.iter().filter_map(|entry| cluster_of_instance(entry.pod)).collect(),
            moving_dns: moving.iter().any(|entry| entry.dns),
            now,
        }
    }

    /// Returns an eviction for this pod, or the reason why it must wait.
    fn take(&mut self, entry: &PodEntry<'_>, check: &EvictionCheck) -> Result<Eviction, WaitReason> {
        if let Some(until) = self.throttled {
            return Err(WaitReason::Throttled { until });
        }
        self.check_stateful_set(entry)?;
        if entry.dns && self.moving_dns {
            return Err(WaitReason::Dns);
        }
        let Self { view, history, now, .. } = *self;
        if let Some(why) = guard::wait(view, entry, |other| is_leaving(other, view, history, now), now) {
            return Err(why);
        }
        let database = database_cluster(entry.pod);
        if let (Some(own), Some(first)) = (&database, &self.moving_database)
            && own != first
        {
            return Err(WaitReason::Database { first: first.clone() });
        }
        let instance = cluster_of_instance(entry.pod);
        if let Some(cluster) = &instance
            && self.moving_instances.contains(cluster)
        {
            let (cluster, why) = (cluster.clone(), "another one is leaving".to_owned());
            return Err(WaitReason::DatabaseOrder(DatabaseWait::Instances { cluster, why }));
        }
        if self.count >= MAX_EVICTIONS_PER_STEP {
            return Err(WaitReason::Queued);
        }
        if *check == EvictionCheck::UsesBudget {
            self.spend(entry)?;
        }
        self.sent.insert(entry.queue.clone());
        self.count += 1;
        self.moving_dns |= entry.dns;
        self.moving_instances.extend(instance);
        if database.is_some() {
            self.moving_database = database;
        }
        let metadata = &entry.pod.metadata;
        let grace_seconds = entry.treatment.grace_seconds;
        mutant!(EvictsWithoutGrace => let grace_seconds = Some(0));
        Ok(Eviction {
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
            uid: metadata.uid.clone(),
            grace_seconds,
            queue: entry.queue.clone(),
            basis: self.basis(entry),
        })
    }

    /// Returns why the node cannot go down with a pod that stays. What only takes time matters once all other
    /// pods have left.
    fn check_staying(&self, entry: &PodEntry<'_>, is_drained: bool) -> Option<WaitReason> {
        if entry.pod.is_terminating() {
            return None;
        }

        if let Some(why) = returns::lasting_harm(self.view, entry) {
            return Some(staying_wait(entry, why, true));
        }
        if let Some(conflict) = returns::budget_conflict(self.view, entry)
            && (conflict.is_lasting || is_drained)
        {
            return Some(staying_wait(entry, format!("it {}", conflict.why), conflict.is_lasting));
        }
        if !is_drained {
            return None;
        }
        self.check_stateful_set(entry).err().or_else(|| guard::wait(self.view, entry, |_| false, self.now))
    }

    /// Returns the `resourceVersion` of the queue's budget or StatefulSet, which must change before a waiting queue
    /// continues.
    fn basis(&self, entry: &PodEntry<'_>) -> String {
        if let Some(budget) = entry.budgets.first() {
            return budget.metadata.resource_version.clone();
        }
        match (&entry.queue, self.view.workloads.stateful_set(entry.pod)) {
            (EvictionQueue::StatefulSet(_), StatefulSetLookup::Found(set)) => set.metadata.resource_version.clone(),
            _ => String::new(),
        }
    }

    /// Uses one of the budget's disruptions. The budget might not yet reflect evictions that are in flight or were
    /// accepted since it was read.
    fn spend(&mut self, entry: &PodEntry<'_>) -> Result<(), WaitReason> {
        let Some(budget) = entry.budgets.first() else { return Ok(()) };
        let since = self.view.budgets_at.unwrap_or(Timestamp::MIN);
        let left = self
            .allowed
            .entry(entry.queue.clone())
            .or_insert_with(|| budget.disruptions_allowed - self.history.taken_since(&entry.queue, since));
        if *left < 1 {
            return Err(WaitReason::Budget(Refusal::Spent(budget.metadata.full_name())));
        }
        *left -= 1;
        Ok(())
    }

    /// Without a budget, a StatefulSet's pods are evicted one at a time, each once all of its pods on other nodes are
    /// Ready.
    fn check_stateful_set(&self, entry: &PodEntry<'_>) -> Result<(), WaitReason> {
        if entry.treatment.force || !matches!(entry.queue, EvictionQueue::StatefulSet(_)) {
            return Ok(());
        }
        let name = entry.pod.controller.as_ref().map_or_default(|owner| owner.name.clone());
        let wait = |why: String| Err(WaitReason::StatefulSet { name: name.clone(), why });
        if self.moving_sets.contains(&entry.queue) || self.sent.contains(&entry.queue) {
            return wait("another of its pods is evicted first".to_owned());
        }
        match self.view.workloads.stateful_set(entry.pod) {
            StatefulSetLookup::Unknown => wait("it could not be read".to_owned()),
            // None of its pods will become Ready.
            StatefulSetLookup::Deleted => Ok(()),
            // The status predates the last eviction, so it still counts that pod as Ready.
            StatefulSetLookup::Found(set)
                if self.history.is_unchanged_since_eviction(&entry.queue, &set.metadata.resource_version) =>
            {
                wait("its status is older than the last eviction".to_owned())
            }
            StatefulSetLookup::Found(set) => {
                // A member that stays counts as one on another node until it is the one to go down.
                let mut here: Vec<_> = self.view.to_evict().collect();
                if entry.stops_in_place() {
                    here.extend(self.view.stopping_in_place());
                }
                here.retain(|other| other.queue == entry.queue);
                let (count, ready) = here
                    .iter()
                    .fold((0, 0), |(count, ready), other| (count + 1, ready + i64::from(other.pod.is_ready())));
                let healthy = set.ready_replicas.min(set.non_terminating_replicas);
                let (expected, mut found) = (set.replicas - count, healthy - ready);
                match guard::count_during_other_runs(self.view, entry.pod, self.now) {
                    Err(node) if expected > 0 => {
                        return wait(format!("{node} is also being drained, and its pods are evicted first"));
                    }
                    Ok(Some(listed)) => {
                        let returned = self.view.stopping_in_place().filter(|other| {
                            !entry.stops_in_place() && other.queue == entry.queue && other.pod.is_ready()
                        });
                        found = found.min(i64::try_from(listed + returned.count()).unwrap_or(i64::MAX));
                    }
                    _ => {}
                }
                // On a single node, no replacement can start before the drain ends.
                if found >= expected || self.view.is_only_node() {
                    return Ok(());
                }
                match self.view.unschedulable_sibling(entry.pod) {
                    Some((replacement, message)) => {
                        Err(unscheduled(BlockedBy::StatefulSet(name.clone()), replacement, message))
                    }
                    None => wait(format!("{found} of {expected} pods on other nodes are Ready")),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;

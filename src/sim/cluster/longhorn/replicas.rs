//! The replicas of a volume: how they fail, and how they are rebuilt, evicted and removed.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::{DrainPolicy, Input, Member, Members};

/// `staleReplicaTimeout`: how long a failed replica is kept.
const STALE: SignedDuration = SignedDuration::from_mins(30);
/// From `degraded` until a deleted replica is replaced (10 s from the deletion).
const REPLACE_DELAY: SignedDuration = SignedDuration::from_secs(6);

/// The state of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Replica {
    /// Healthy since this time.
    Healthy(Timestamp),
    /// The failure time, and since when it had been healthy (`None` if it failed while rebuilding).
    Failed(Timestamp, Option<Timestamp>),
    /// Created or reused at this time. The engine does not list it yet.
    Starting(Timestamp),
    /// The progress in percent.
    Rebuilding(u8),
}

impl Replica {
    pub const fn has_failed(self) -> bool {
        matches!(self, Self::Failed(..))
    }
}

/// At most one replica per node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Replicas {
    pub desired: usize,
    pub by_node: BTreeMap<String, Replica>,
    /// The nodes whose replica has `evictionRequested`, and since when.
    pub evicting: BTreeMap<String, Timestamp>,
    /// A new replica is needed, but no node accepts it.
    pub unschedulable: bool,
}

impl Replicas {
    pub fn on(nodes: &[&str], now: Timestamp) -> Self {
        let by_node = nodes.iter().map(|node| ((*node).to_owned(), Replica::Healthy(now))).collect();
        Self { desired: nodes.len(), by_node, evicting: BTreeMap::new(), unschedulable: false }
    }

    pub fn is_on(&self, node: &str) -> bool {
        self.by_node.contains_key(node)
    }

    /// The nodes of the healthy replicas.
    pub fn healthy(&self) -> impl Iterator<Item = &str> {
        let healthy = self.by_node.iter().filter(|(_, replica)| matches!(replica, Replica::Healthy(_)));
        healthy.map(|(node, _)| node.as_str())
    }

    pub fn have_all_failed(&self) -> bool {
        self.healthy().next().is_none()
    }

    /// Whether a healthy replica is on an uncordoned node, whose instance manager therefore has a budget.
    pub fn has_protected(&self, members: &Members) -> bool {
        self.healthy().filter_map(|node| members.get(node)).any(|member| member.is_running() && !member.cordoned)
    }

    /// Fails the selected replicas. Returns whether any changed.
    pub fn fail(&mut self, selected: impl Fn(&str, Replica) -> bool, now: Timestamp) -> bool {
        let mut failed = false;
        for (node, replica) in &mut self.by_node {
            if !replica.has_failed() && selected(node, *replica) {
                let since = if let Replica::Healthy(since) = *replica { Some(since) } else { None };
                (*replica, failed) = (Replica::Failed(now, since), true);
            }
        }
        failed
    }

    /// `auto-salvage`: restores the replica that failed last, once its node is back.
    pub fn salvage(&mut self, input: Input<'_>) {
        let had_data = self.by_node.iter().filter_map(|(node, replica)| match replica {
            Replica::Failed(at, Some(since)) => Some((*at, input.is(node, Member::responds), node.clone(), *since)),
            _ => None,
        });
        if let Some((_, true, node, since)) = had_data.max() {
            self.by_node.insert(node, Replica::Healthy(since));
        }
    }

    /// Deletes stale and evicted replicas, and requests or cancels evictions. A surplus replica is deleted only while
    /// its eviction is requested, and a failed one only when it is stale.
    pub fn clean_up(&mut self, input: Input<'_>) {
        if !self.have_all_failed() {
            self.by_node.retain(|_, replica| !matches!(*replica, Replica::Failed(at, _) if input.now >= at + STALE));
        }
        if self.healthy().count() > self.desired
            && let Some((node, _)) = self.evicting.pop_first()
        {
            self.by_node.remove(&node);
        }
        let evicts = match input.settings.policy {
            DrainPolicy::BlockForEviction => true,
            DrainPolicy::BlockForEvictionIfLast => !self.has_protected(input.members),
            _ => false,
        };
        let leaving =
            self.by_node.keys().filter(|node| evicts && input.is(node, |member| member.cordoned && member.is_ready()));
        self.evicting = leaving.map(|node| (node.clone(), *self.evicting.get(node).unwrap_or(&input.now))).collect();
    }

    /// Advances the rebuild, if there is one.
    pub fn rebuild(&mut self, input: Input<'_>) {
        for (_, replica) in self.by_node.iter_mut().filter(|(node, _)| input.is(node, Member::responds)) {
            *replica = match *replica {
                Replica::Starting(at) if input.now >= at + input.settings.delays.sync => Replica::Rebuilding(0),
                Replica::Rebuilding(done) => match done.saturating_add(input.settings.rebuild_step) {
                    100.. => Replica::Healthy(input.now),
                    done => Replica::Rebuilding(done),
                },
                same => same,
            };
        }
    }

    /// Starts one rebuild at a time. A failed replica is reused as soon as its node accepts it; a new one is created
    /// after the replenishment wait.
    pub fn replenish(&mut self, degraded_at: Option<Timestamp>, input: Input<'_>) {
        self.unschedulable = false;
        let Input { settings, now, .. } = input;
        let stays = |node: &str| !self.evicting.contains_key(node);
        let is_busy =
            self.by_node.values().any(|replica| matches!(replica, Replica::Starting(_) | Replica::Rebuilding(_)));
        if is_busy || !settings.rebuilds || self.healthy().filter(|node| stays(node)).count() >= self.desired {
            return;
        }
        let reusable = || {
            self.by_node.iter().filter(|(node, replica)| replica.has_failed() && stays(node)).map(|replica| replica.0)
        };
        let wait = if reusable().next().is_some() { settings.replenishment } else { REPLACE_DELAY };
        let waits = degraded_at.is_some_and(|at| now <= at + wait);
        let free = input.members.keys().filter(|node| !waits && !self.is_on(node));
        let accepts = |node: &&String| input.is(node, |member| member.accepts_replicas(settings.delays, now));
        let host = reusable().chain(free).find(accepts).cloned();
        self.unschedulable = host.is_none() && !waits;
        self.by_node.extend(host.map(|node| (node, Replica::Starting(now))));
    }
}

//! A Longhorn volume: its attachment, and how its replicas fail and are rebuilt.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{DrainPolicy, Members, Settings};

/// `status.state`, with the node of the engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Attachment {
    Detached,
    Attaching(String),
    Attached(String),
    Detaching(String),
}

/// The state of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Replica {
    /// Healthy since this time.
    Healthy(Timestamp),
    /// The failure time, and since when it had been healthy (`None` if it failed while rebuilding).
    Failed(Timestamp, Option<Timestamp>),
    /// The progress in percent.
    Rebuilding(u8),
}

/// A volume with at most one replica per node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Volume {
    pub(super) desired_replicas: usize,
    pub(super) attachment: Attachment,
    pub(super) replicas: BTreeMap<String, Replica>,
    pub(super) degraded_at: Option<Timestamp>,
    /// A new replica is needed, but no node accepts it.
    pub(super) unschedulable: bool,
}

impl Volume {
    /// A detached volume with a healthy replica on each of these nodes.
    pub fn on(nodes: &[&str], now: Timestamp) -> Self {
        let replicas = nodes.iter().map(|node| ((*node).to_owned(), Replica::Healthy(now))).collect();
        Self {
            desired_replicas: nodes.len(),
            attachment: Attachment::Detached,
            replicas,
            degraded_at: None,
            unschedulable: false,
        }
    }

    /// Whether it has the desired number of healthy replicas.
    pub fn is_fully_replicated(&self) -> bool {
        self.healthy().count() >= self.desired_replicas
    }

    /// The node whose pods can use it.
    pub fn attached_to(&self) -> Option<&str> {
        self.engine().filter(|_| matches!(self.attachment, Attachment::Attached(_)))
    }

    /// Fails the replicas on the selected nodes. Returns whether any replica changed.
    pub fn fail(&mut self, selected: impl Fn(&str) -> bool, now: Timestamp) -> bool {
        let (was_replicated, mut failed) = (self.is_fully_replicated(), false);
        for (_, replica) in self.replicas.iter_mut().filter(|(node, _)| selected(node)) {
            *replica = match *replica {
                Replica::Healthy(since) => Replica::Failed(now, Some(since)),
                Replica::Rebuilding(_) => Replica::Failed(now, None),
                Replica::Failed(..) => continue,
            };
            failed = true;
        }
        // Set on the transition only: a second failure does not prolong the wait.
        if was_replicated && !self.is_fully_replicated() {
            self.degraded_at = Some(now);
        }
        failed
    }

    /// Fails the replicas on all other nodes, if this node has a healthy one.
    pub fn fail_all_but(&mut self, node: &str, now: Timestamp) {
        if self.healthy().any(|one| one == node) {
            self.fail(|other| other != node, now);
        }
    }

    pub(super) fn engine(&self) -> Option<&str> {
        match &self.attachment {
            Attachment::Detached => None,
            Attachment::Attaching(node) | Attachment::Attached(node) | Attachment::Detaching(node) => Some(node),
        }
    }

    pub(super) fn has_replica_on(&self, node: &str) -> bool {
        self.replicas.contains_key(node)
    }

    /// The number of healthy replicas on ready, uncordoned nodes.
    pub(super) fn safe_replicas(&self, members: &Members) -> usize {
        self.healthy().filter(|node| accepts_replicas(members, node)).count()
    }

    /// `status.robustness`
    pub(super) fn robustness(&self, members: &Members) -> &'static str {
        match self.attached_to() {
            _ if self.is_faulted() => "faulted",
            Some(node) if is_running(members, node) && self.is_fully_replicated() => "healthy",
            Some(node) if is_running(members, node) => "degraded",
            _ => "unknown",
        }
    }

    fn healthy(&self) -> impl Iterator<Item = &str> {
        let healthy = self.replicas.iter().filter(|(_, replica)| matches!(replica, Replica::Healthy(_)));
        healthy.map(|(node, _)| node.as_str())
    }

    fn is_faulted(&self) -> bool {
        self.healthy().next().is_none()
    }

    /// Takes one step toward being fully replicated and attached to its pod's node.
    pub(super) fn advance(&mut self, claim: Option<&str>, members: &Members, settings: Settings, now: Timestamp) {
        match self.attachment.clone() {
            Attachment::Detached if self.is_faulted() => self.salvage(members),
            Attachment::Detached => {
                let served = self.healthy().any(|node| is_running(members, node));
                if let Some(node) = claim.filter(|node| served && is_running(members, node)) {
                    self.attachment = Attachment::Attaching(node.to_owned());
                }
            }
            Attachment::Attaching(node) => {
                self.attachment = Attachment::Attached(node);
                self.fail(|node| !is_running(members, node), now);
            }
            Attachment::Attached(node) if claim != Some(&node) || self.is_faulted() => {
                self.attachment = Attachment::Detaching(node);
                for replica in self.replicas.values_mut().filter(|one| matches!(one, Replica::Rebuilding(_))) {
                    *replica = Replica::Failed(now, None);
                }
            }
            Attachment::Attached(node) => {
                if !self.fail(|node| !is_running(members, node), now) && is_running(members, &node) {
                    self.rebuild(members, settings, now);
                }
            }
            Attachment::Detaching(_) => self.attachment = Attachment::Detached,
        }
    }

    /// `auto-salvage`: restores the replica that failed last, once its node is back.
    fn salvage(&mut self, members: &Members) {
        let had_data = self.replicas.iter().filter_map(|(node, replica)| match replica {
            Replica::Failed(at, Some(since)) => Some((*at, is_running(members, node), node.clone(), *since)),
            _ => None,
        });
        if let Some((_, true, node, since)) = had_data.max() {
            self.replicas.insert(node, Replica::Healthy(since));
        }
    }

    /// Rebuilds one replica at a time. A failed replica is reused as soon as its node accepts it; a new one is created
    /// after the replenishment wait.
    fn rebuild(&mut self, members: &Members, settings: Settings, now: Timestamp) {
        self.unschedulable = false;
        for replica in self.replicas.values_mut() {
            if let Replica::Rebuilding(done) = *replica {
                let done = done.saturating_add(settings.rebuild_step);
                *replica = if done < 100 { Replica::Rebuilding(done) } else { Replica::Healthy(now) };
                return;
            }
        }
        let stays = |node: &str| settings.policy != DrainPolicy::BlockForEviction || accepts_replicas(members, node);
        if self.healthy().filter(|node| stays(node)).count() >= self.desired_replicas {
            return self.replicas.retain(|node, replica| matches!(replica, Replica::Healthy(_)) && stays(node));
        }
        if !settings.rebuilds {
            return;
        }
        let failed =
            || self.replicas.iter().filter(|(_, one)| matches!(one, Replica::Failed(..))).map(|(node, _)| node);
        let waits = failed().next().is_some() && self.degraded_at.is_some_and(|at| now < at + settings.replenishment);
        let free = members.keys().filter(|node| !waits && !self.has_replica_on(node));
        let place = failed().chain(free).find(|node| accepts_replicas(members, node)).cloned();
        self.unschedulable = place.is_none() && !waits;
        self.replicas.extend(place.map(|node| (node, Replica::Rebuilding(0))));
    }
}

fn is_running(members: &Members, node: &str) -> bool {
    members.get(node).is_some_and(|member| member.is_running())
}

fn accepts_replicas(members: &Members, node: &str) -> bool {
    members.get(node).is_some_and(|member| member.accepts_replicas())
}

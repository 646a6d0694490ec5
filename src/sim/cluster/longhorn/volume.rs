//! A Longhorn volume: its attachment, and what its engine reports.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::member::Manager;
use super::replicas::{Replica, Replicas};
use super::{Input, Member};

/// From an attach until the engine reports its replicas.
const FIRST_POLL: SignedDuration = SignedDuration::from_secs(5);
/// From the request of an eviction until Longhorn attaches a detached volume for it.
const EVICTION_DELAY: SignedDuration = SignedDuration::from_secs(21);

/// `status.state`, with the node of the engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Attachment {
    Detached,
    Attaching(String),
    Attached(String, Engine),
    Detaching(String),
    /// Detaching and faulted, because the engine died or did not start.
    Crashed(String),
}

/// The engine of an attached volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Engine {
    /// Running since this time, and without a `replicaModeMap`.
    Started(Timestamp),
    /// The modes by node. They follow a failure one reconcile later.
    Polled(BTreeMap<String, Mode>),
    /// Its node is not Ready.
    Unknown,
}

/// The mode of a replica in its engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    ReadWrite,
    /// With the progress in percent.
    WriteOnly(u8),
    /// Since this time.
    Error(Timestamp),
}

/// A request to attach a volume to a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Ticket {
    Pod(String),
    Eviction(String),
}

impl Ticket {
    pub(super) fn node(&self) -> &str {
        let (Self::Pod(node) | Self::Eviction(node)) = self;
        node
    }
}

/// A volume with its engine and replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Volume {
    pub(super) attachment: Attachment,
    pub(super) ticket: Option<Ticket>,
    pub(super) replicas: Replicas,
    /// Set only while the volume is degraded.
    pub(super) degraded_at: Option<Timestamp>,
    /// When it last recovered from a fault.
    pub(super) remount_requested_at: Option<Timestamp>,
}

impl Volume {
    /// A detached volume with a healthy replica on each of these nodes.
    pub fn on(nodes: &[&str], now: Timestamp) -> Self {
        Self {
            attachment: Attachment::Detached,
            ticket: None,
            replicas: Replicas::on(nodes, now),
            degraded_at: None,
            remount_requested_at: None,
        }
    }

    /// Whether it has the desired number of healthy replicas.
    pub fn is_fully_replicated(&self) -> bool {
        self.replicas.healthy().count() >= self.replicas.desired
    }

    /// The node whose pods can use it.
    pub fn attached_to(&self) -> Option<&str> {
        self.engine_node().filter(|_| matches!(self.attachment, Attachment::Attached(..)))
    }

    /// Fails the replicas on the selected nodes. Returns whether any replica changed.
    pub fn fail(&mut self, selected: impl Fn(&str) -> bool, now: Timestamp) -> bool {
        self.replicas.fail(|node, _| selected(node), now)
    }

    /// Fails the replicas on all other nodes, if this node has a healthy one.
    pub fn fail_all_but(&mut self, node: &str, now: Timestamp) {
        if self.replicas.healthy().any(|host| host == node) {
            self.fail(|other| other != node, now);
        }
    }

    /// Deletes the replica on a node.
    #[cfg(test)]
    pub fn delete_replica(&mut self, node: &str) {
        self.replicas.by_node.remove(node);
    }

    pub(super) fn engine_node(&self) -> Option<&str> {
        match &self.attachment {
            Attachment::Detached => None,
            Attachment::Attaching(node)
            | Attachment::Attached(node, _)
            | Attachment::Detaching(node)
            | Attachment::Crashed(node) => Some(node),
        }
    }

    /// An engine stops at the beginning of a detach, before the replicas.
    pub(super) fn runs_engine_on(&self, node: &str) -> bool {
        matches!(&self.attachment, Attachment::Attaching(host) | Attachment::Attached(host, _) if host == node)
    }

    pub(super) fn runs_replica_on(&self, node: &str) -> bool {
        self.engine_node().is_some() && self.replicas.by_node.get(node).is_some_and(|replica| !replica.has_failed())
    }

    /// The engine's `replicaModeMap`, if it has one.
    pub(super) const fn modes(&self) -> Option<&BTreeMap<String, Mode>> {
        if let Attachment::Attached(_, Engine::Polled(modes)) = &self.attachment { Some(modes) } else { None }
    }

    /// `status.robustness`
    pub(super) fn robustness(&self) -> &'static str {
        match self.modes() {
            _ if self.replicas.have_all_failed() || matches!(self.attachment, Attachment::Crashed(_)) => "faulted",
            None => "unknown",
            Some(_) if self.degraded_at.is_some() => "degraded",
            Some(_) => "healthy",
        }
    }

    /// Takes one step toward being fully replicated and attached to its pod's node.
    pub(super) fn advance(&mut self, claim: Option<&str>, input: Input<'_>) {
        let was_faulted = self.robustness() == "faulted";
        self.replicas.clean_up(input);
        self.update_ticket(claim, input.now);
        self.attachment = match std::mem::replace(&mut self.attachment, Attachment::Detached) {
            Attachment::Detached => self.attach(input),
            Attachment::Attaching(node) => self.run(node, None, input),
            Attachment::Attached(node, engine) => self.run(node, Some(engine), input),
            Attachment::Detaching(_) | Attachment::Crashed(_) => {
                self.replicas.fail(|_, replica| !matches!(replica, Replica::Healthy(_)), input.now);
                Attachment::Detached
            }
        };
        if self.modes().is_none() {
            self.degraded_at = None;
        }
        if was_faulted && self.robustness() != "faulted" {
            self.remount_requested_at = Some(input.now);
        }
    }

    /// A pod takes precedence over an eviction. Another node is requested only once the volume is detached.
    fn update_ticket(&mut self, claim: Option<&str>, now: Timestamp) {
        let due = self.replicas.evicting.iter().find(|(_, since)| now >= **since + EVICTION_DELAY);
        let wanted = claim.map(|node| Ticket::Pod(node.to_owned()));
        let wanted = wanted.or_else(|| due.map(|(node, _)| Ticket::Eviction(node.clone())));
        self.ticket = wanted.filter(|ticket| self.engine_node().is_none_or(|node| node == ticket.node()));
    }

    /// A detached volume notices the loss of a replica only here.
    fn attach(&mut self, input: Input<'_>) -> Attachment {
        if self.replicas.have_all_failed() {
            if input.salvages {
                self.replicas.salvage(input);
            }
            return Attachment::Detached;
        }
        let served = self.replicas.healthy().any(|node| input.is(node, Member::responds));
        let node = self.ticket.as_ref().map(Ticket::node).filter(|node| served && input.is(node, Member::responds));
        let Some(node) = node.map(str::to_owned) else { return Attachment::Detached };
        self.fail_lost(input);
        Attachment::Attaching(node)
    }

    fn fail_lost(&mut self, input: Input<'_>) {
        self.fail(|node| !input.is(node, Member::is_running), input.now);
    }

    /// One step of a volume that is attaching (no engine yet) or attached.
    fn run(&mut self, node: String, engine: Option<Engine>, input: Input<'_>) -> Attachment {
        if self.ticket.is_none() || self.replicas.have_all_failed() {
            return Attachment::Detaching(node);
        }
        let engine = match (input.members.get(&node).map(|member| member.manager), engine) {
            (Some(Manager::Silent | Manager::Unknown), None) => return Attachment::Attaching(node),
            (Some(Manager::Silent), Some(same)) => return Attachment::Attached(node, same),
            (Some(Manager::Unknown), Some(_)) => return Attachment::Attached(node, Engine::Unknown),
            (Some(Manager::Running), None) if !input.without_iscsi.contains(&node) => Some(Engine::Started(input.now)),
            (Some(Manager::Running), Some(Engine::Started(at))) if input.now < at + FIRST_POLL => {
                Some(Engine::Started(at))
            }
            (Some(Manager::Running), Some(Engine::Started(_))) => Some(self.poll(&BTreeMap::new(), input)),
            (Some(Manager::Running), Some(Engine::Polled(modes))) => Some(self.poll(&modes, input)),
            _ => None,
        };
        self.fail_lost(input);
        match engine {
            Some(engine) => Attachment::Attached(node, engine),
            None => Attachment::Crashed(node),
        }
    }

    /// Reads the modes. No rebuild starts while one of them is `ERR` (`hasEngineStatusSynced`).
    fn poll(&mut self, before: &BTreeMap<String, Mode>, input: Input<'_>) -> Engine {
        self.replicas.rebuild(input);
        let mode = |(node, replica): (&String, &Replica)| {
            let mode = match (*replica, before.get(node)) {
                (Replica::Healthy(_), _) => Mode::ReadWrite,
                (Replica::Rebuilding(done), _) => Mode::WriteOnly(done),
                (Replica::Starting(_), _) | (Replica::Failed(..), None) => return None,
                (Replica::Failed(..), Some(&Mode::Error(at))) => {
                    (input.now < at + input.settings.delays.error).then_some(Mode::Error(at))?
                }
                (Replica::Failed(..), Some(_)) => Mode::Error(input.now),
            };
            Some((node.clone(), mode))
        };
        let modes: BTreeMap<String, Mode> = self.replicas.by_node.iter().filter_map(mode).collect();
        // A second failure does not prolong the wait.
        self.degraded_at = (!self.is_fully_replicated()).then(|| self.degraded_at.unwrap_or(input.now));
        if !modes.values().any(|mode| matches!(mode, Mode::Error(_))) {
            self.replicas.replenish(self.degraded_at, input);
        }
        Engine::Polled(modes)
    }
}

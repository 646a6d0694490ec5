//! What only the simulator knows, because no object shows it: the real state of the API servers and of their paths to
//! the kubelets, how long it kept each client waiting, which reboots maint caused, who sent kured's query, when a
//! replica was stopped, and when it sent a notification.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use jiff::{SignedDuration, Timestamp};

use crate::apiserver::proxy::KubeletPath;

/// How an API server has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerFailure {
    /// It responds, but `/readyz` fails.
    NotReady,
    /// It does not respond.
    Unreachable,
}

/// The failures of API servers and paths at one moment. An API server has the name of its node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Network {
    /// The API servers that have failed.
    pub servers: BTreeMap<String, ServerFailure>,
    /// The unhealthy paths, by API server and node.
    pub paths: BTreeMap<(String, String), KubeletPath>,
    /// The nodes whose kubelet is down.
    pub kubelets_down: BTreeSet<String>,
}

impl Network {
    /// Whether an API server responds.
    pub fn responds(&self, server: &str) -> bool {
        self.servers.get(server) != Some(&ServerFailure::Unreachable)
    }

    /// The state of the path from an API server to a node's kubelet.
    pub fn path(&self, server: &str, node: &str) -> KubeletPath {
        if !self.responds(server) || self.kubelets_down.contains(node) {
            return KubeletPath::Cut;
        }
        self.paths.get(&(server.to_owned(), node.to_owned())).copied().unwrap_or_default()
    }

    /// Whether an API server can open a new connection to a healthy kubelet.
    pub fn reaches(&self, server: &str, node: &str) -> bool {
        self.path(server, node) == KubeletPath::Healthy
    }
}

/// Who sent kured's query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sender {
    /// The node's kured.
    Kured,
    /// A tenant's pod on the node.
    Tenant,
}

/// What a command has told its user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Statement {
    /// No node but these reboots during the halt with this reason.
    Halted {
        /// Identifies the halt.
        reason: String,
        /// The nodes that the command named as exceptions.
        except: Vec<String>,
    },
    /// A node does not reboot during the hold with this reason.
    OnHold {
        /// Identifies the hold.
        reason: String,
        /// The node.
        node: String,
    },
    /// No unattended run evicts or acts while the mode is `observe`.
    Observes {
        /// From the end of the replicas with the earlier mode, until the mode is restored.
        during: std::ops::Range<Timestamp>,
        /// The nodes whose action had been offered.
        except: Vec<String>,
    },
    /// The nodes can be switched off in any order.
    Stopped,
    /// A run ends without its action.
    Ends {
        /// The UID of its Maintenance.
        uid: String,
        /// Its node.
        node: String,
    },
}

/// A notification that a replica sent to the receiver, which may have been down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SentNotification {
    /// When.
    pub at: Timestamp,
    /// Whether it is critical.
    pub is_critical: bool,
    /// Its first line.
    pub headline: String,
}

/// The part of a history that is outside the store.
#[derive(Debug, Clone, Default)]
pub struct Truth {
    /// What the commands have said, each with the number of the last step before the command.
    pub statements: Vec<(Statement, u64)>,
    /// Each node that an action pod really rebooted, with the number of the last step before that.
    pub reboots: Vec<(String, u64)>,
    /// The boots that a user has ended with the power switch.
    pub switched_off: Vec<String>,
    /// When all nodes were without power. Nothing could update the statuses of their pods.
    pub power_cuts: Vec<RangeInclusive<Timestamp>>,
    /// Who has sent kured's query for which node, and in which of its boots.
    pub queries: BTreeSet<(Sender, String, String)>,
    /// The attempts to deliver a notification, in order.
    pub attempts: Vec<SentNotification>,
    /// Whether the receiver is a chat, which does not get every notification.
    pub has_chat: bool,
    /// When a replica was killed, was frozen or lost its pod. One that exits by itself is not listed.
    pub interruptions: Vec<(String, Timestamp)>,
    /// Each state of the network, with its start. The first applies from the beginning.
    networks: Vec<(Timestamp, Network)>,
    /// The periods in which a client waited for a response.
    waits: Vec<(String, RangeInclusive<Timestamp>)>,
    /// The client, API server and time of each readiness check that met an injected fault.
    failed_checks: Vec<(String, String, Timestamp)>,
}

impl Truth {
    /// Records the current state of the network.
    pub fn record_network(&mut self, now: Timestamp, network: Network) {
        if self.networks.is_empty() {
            self.networks.push((Timestamp::MIN, Network::default()));
        }
        if self.networks.last().is_some_and(|(_, last)| *last != network) {
            self.networks.push((now, network));
        }
    }

    /// Records that a client had to wait.
    pub fn record_wait(&mut self, client: &str, period: RangeInclusive<Timestamp>) {
        self.waits.push((client.to_owned(), period));
    }

    /// Records that a client's readiness check of an API server met a fault.
    pub fn record_failed_check(&mut self, client: &str, server: String, now: Timestamp) {
        self.failed_checks.push((client.to_owned(), server, now));
    }

    /// Takes everything. Only the current state of the network remains.
    #[must_use]
    pub fn take(&mut self) -> Self {
        let networks = self.networks.last().cloned().into_iter().collect();
        std::mem::replace(self, Self { networks, ..Self::default() })
    }

    /// The time that is `duration` before `at`, if the time in which the client waited does not count.
    pub fn before(&self, client: &str, at: Timestamp, duration: SignedDuration) -> Timestamp {
        let mut waits: Vec<_> = self.waits.iter().filter(|(other, _)| other == client).map(|(_, wait)| wait).collect();
        waits.sort_by_key(|wait| std::cmp::Reverse(*wait.end()));
        let (mut since, mut left) = (at, duration);
        for wait in waits {
            let gap = since.duration_since(*wait.end()).max(SignedDuration::ZERO);
            if gap > left {
                break;
            }
            (since, left) = (since.min(*wait.start()), left - gap);
        }
        since - left
    }

    /// The periods in which a condition was true. The last one ends at `end` if it still is.
    pub fn periods(&self, end: Timestamp, condition: impl Fn(&Network) -> bool) -> Vec<RangeInclusive<Timestamp>> {
        let (mut periods, mut start) = (Vec::new(), None);
        for (since, network) in &self.networks {
            if condition(network) {
                start.get_or_insert(*since);
            } else {
                periods.extend(start.take().map(|start| start..=*since));
            }
        }
        periods.extend(start.map(|start| start..=end));
        periods
    }

    /// Whether a condition was true at any moment of a period.
    pub fn was_ever(&self, period: &RangeInclusive<Timestamp>, condition: impl Fn(&Network) -> bool) -> bool {
        if self.networks.is_empty() {
            return condition(&Network::default());
        }
        let first = self.networks.partition_point(|(since, _)| since < period.start()).saturating_sub(1);
        let states = self.networks.iter().skip(first).take_while(|(since, _)| since <= period.end());
        states.map(|(_, network)| network).any(condition)
    }

    /// Whether a client's readiness check of an API server met a fault in a period.
    pub fn has_failed_check(&self, client: &str, server: &str, period: &RangeInclusive<Timestamp>) -> bool {
        self.failed_checks.iter().any(|(by, of, at)| by == client && of == server && period.contains(at))
    }
}

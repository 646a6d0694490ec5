//! Why a pod is still on the node. Each reason has a summary that stays the same while the pod waits for the same
//! thing.

use jiff::Timestamp;

use super::database_wait::DatabaseWait;
use super::refusal::Refusal;
use super::release::LabelMove;
use crate::drain::pod::classify::UnevictableReason;
use crate::drain::pod::waves::Wave;

/// Maximum number of clients that a wait names.
const MAX_NAMED_CLIENTS: usize = 5;

/// What a pod that surges waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SurgeWait {
    /// It must be released.
    Release(Box<LabelMove>),
    /// Its Deployment wants no pods any more, so its ReplicaSet must adopt and delete it.
    Restore(Box<LabelMove>),
    /// It is unknown whether it can surge, for this reason.
    Unknown(String),
    /// No replacement serves yet, for this reason.
    Replacement(String),
}

impl SurgeWait {
    /// The part of the message that stays the same while the pod waits for the same thing.
    pub const fn summary(&self) -> &'static str {
        match self {
            Self::Release(_) | Self::Replacement(_) => "waits for its replacement",
            Self::Restore(_) => "is returned to its ReplicaSet, which is scaled to zero",
            Self::Unknown(_) => "is waiting because it may not be able to surge",
        }
    }

    /// The rest of the message, which can be empty.
    pub fn detail(&self) -> &str {
        match self {
            Self::Release(_) | Self::Restore(_) => "",
            Self::Unknown(why) | Self::Replacement(why) => why,
        }
    }
}

/// A pod that must leave the node and is still there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitingPod {
    /// Namespace of the pod.
    pub namespace: String,
    /// Name of the pod.
    pub name: String,
    /// UID of the pod.
    pub uid: String,
    /// What the pod is waiting for.
    pub why: WaitReason,
}

/// What blocks a pod until a replacement is scheduled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BlockedBy {
    /// Its budget, by `namespace/name`.
    Budget(String),
    /// Its StatefulSet, by name.
    StatefulSet(String),
}

/// Why a pod is still on the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WaitReason {
    /// The pod is terminating.
    Terminating {
        /// When its grace period ends.
        due: Timestamp,
        /// Its finalizers, listed only once the grace period has ended.
        finalizers: Vec<String>,
    },
    /// The grace period ended at least a minute ago.
    Stuck {
        /// When its grace period ended.
        due: Timestamp,
        /// Its finalizers.
        finalizers: Vec<String>,
        /// The kubelet is not responding, so it cannot terminate the pod.
        kubelet_unresponsive: bool,
    },
    /// The eviction request is in flight.
    InFlight,
    /// The eviction was accepted, but the pod list does not show it yet.
    Accepted,
    /// The pod is evicted in this step.
    Evicting,
    /// Another wave comes first.
    Wave {
        /// The current wave.
        first: Wave,
    },
    /// The pod cannot be evicted.
    Unevictable(UnevictableReason),
    /// The claims could not be read, so one of them may be being deleted.
    ClaimsUnknown(String),
    /// These pods on the node, as `namespace/name`, mount a volume from this one.
    Clients(Vec<String>),
    /// The volumes or Services could not be read, so the pod may serve a volume.
    ClientsUnknown(String),
    /// The drain waits for the pod to complete.
    Completion,
    /// A budget blocks the eviction.
    Budget(Refusal),
    /// The API server refused the eviction because of a budget that appeared to allow it.
    Refused {
        /// The budget, if the response names it.
        budget: Option<String>,
        /// The API server's message.
        message: String,
        /// The latest time of the next attempt.
        until: Timestamp,
    },
    /// Another pod of the same StatefulSet is being evicted or is not Ready yet.
    StatefulSet {
        /// Name of the StatefulSet.
        name: String,
        /// What the pod is waiting for.
        why: String,
    },
    /// The pod is the last Ready replica of a workload that no budget protects.
    LastReplica {
        /// Name of the Deployment or ReplicaSet.
        workload: String,
        /// Why no other replica counts.
        why: String,
        /// All other replicas have been crashing for so long that the drain should give up.
        is_hopeless: bool,
    },
    /// The pod's replacement starts first.
    Surge(SurgeWait),
    /// The replacements of the other pods must first be stable on other software. The text says which one is not.
    NewKernel(String),
    /// The pod is pinned, and the action would have to wait for something else. The text says for what.
    NodeNotDue(String),
    /// Another DNS pod is being evicted.
    Dns,
    /// A replacement pod cannot be scheduled, so the budget or StatefulSet allows no further eviction.
    Unscheduled {
        /// What blocks the pod.
        blocked_by: BlockedBy,
        /// Name of the replacement.
        replacement: String,
        /// The scheduler's message.
        message: String,
    },
    /// The pod has returned and stays, but the node cannot go down with it.
    Returned {
        /// What prevents that.
        why: String,
        /// Waiting does not help.
        is_lasting: bool,
    },
    /// The pod stays because a move would harm it, but the node cannot go down with it.
    Kept {
        /// What prevents that.
        why: String,
        /// Waiting does not help.
        is_lasting: bool,
    },
    /// Pods of another database cluster are being evicted.
    Database {
        /// The other cluster.
        first: String,
    },
    /// The pod is an instance of a database or its operator, and it is not its turn.
    DatabaseOrder(DatabaseWait),
    /// The API server is shedding load.
    Throttled {
        /// When the eviction is retried.
        until: Timestamp,
    },
    /// The pod is being deleted with its namespace.
    NamespaceTerminating,
    /// The eviction failed for another reason.
    Failed {
        /// A short summary.
        summary: String,
        /// The API server's message.
        message: String,
        /// When the eviction is retried.
        until: Timestamp,
    },
    /// The limit of evictions per step has been reached, or other pods are released first.
    Queued,
}

impl WaitReason {
    /// Whether only a budget blocks the pod. The next wave does not wait for such a pod.
    pub const fn is_budget(&self) -> bool {
        matches!(self, Self::Budget(refusal) if !matches!(refusal, Refusal::TwoBudgets(_) | Refusal::Unknown(_)))
            || matches!(self, Self::Refused { .. } | Self::Unscheduled { blocked_by: BlockedBy::Budget(_), .. })
    }

    /// Whether the pod is released and waits for its replacement. The next wave does not wait for it either.
    pub const fn is_replacement(&self) -> bool {
        matches!(self, Self::Surge(SurgeWait::Replacement(_)))
    }

    /// Whether a budget change could unblock the pod.
    pub const fn depends_on_budget(&self) -> bool {
        matches!(
            self,
            Self::Budget(_)
                | Self::Refused { .. }
                | Self::Returned { .. }
                | Self::Kept { .. }
                | Self::Unscheduled { blocked_by: BlockedBy::Budget(_), .. }
        )
    }

    /// Whether the pod is being evicted or is terminating.
    pub const fn is_leaving(&self) -> bool {
        self.is_evicting() || matches!(self, Self::Terminating { .. } | Self::Stuck { .. })
    }

    /// Whether an eviction was requested and the pod list does not show the result yet.
    pub const fn is_evicting(&self) -> bool {
        matches!(self, Self::Evicting | Self::InFlight | Self::Accepted)
    }

    /// Returns the part of the message that stays the same while the pod waits for the same thing.
    pub fn summary(&self) -> String {
        match self {
            Self::Terminating { due, .. } => format!("is terminating, due {due}"),
            Self::Stuck { due, .. } => format!("is stuck terminating, due {due}"),
            Self::InFlight | Self::Evicting => "is being evicted".to_owned(),
            Self::Accepted => "was evicted".to_owned(),
            Self::Wave { first } => format!("waits for the pods before it ({first})"),
            Self::Unevictable(why) => format!("is not evicted: it {why}"),
            Self::ClaimsUnknown(_) => "is waiting because its claims are unknown".to_owned(),
            Self::Clients(_) => "waits for the pods that mount its volumes".to_owned(),
            Self::ClientsUnknown(_) => "is waiting because it may serve a volume".to_owned(),
            Self::Completion => "is left to run to completion".to_owned(),
            Self::Budget(refusal) => refusal.summary(),
            Self::Refused { budget: Some(budget), .. } => format!("was refused by budget {budget}"),
            Self::Refused { budget: None, .. } => "was refused by its budget".to_owned(),
            Self::StatefulSet { name, .. } => format!("waits for StatefulSet {name}"),
            Self::Unscheduled { blocked_by: BlockedBy::Budget(name), .. } => format!("is blocked by budget {name}"),
            Self::Unscheduled { blocked_by: BlockedBy::StatefulSet(name), .. } => {
                format!("is blocked by StatefulSet {name}")
            }
            Self::Returned { .. } => "is on the node again after its eviction".to_owned(),
            Self::Kept { .. } => "stays for the reboot".to_owned(),
            Self::LastReplica { workload, .. } => format!("is the last Ready replica of {workload}"),
            Self::Surge(wait) => wait.summary().to_owned(),
            Self::NewKernel(_) => "waits for the replacements on other software".to_owned(),
            Self::NodeNotDue(_) => "keeps running until the node can go down".to_owned(),
            Self::Dns => "waits for another DNS pod to leave".to_owned(),
            Self::Database { first } => format!("waits for database cluster {first}"),
            Self::DatabaseOrder(wait) => wait.summary(),
            Self::Throttled { .. } => "is waiting because the API server is throttling requests".to_owned(),
            Self::NamespaceTerminating => "waits for its namespace to be deleted".to_owned(),
            Self::Failed { summary, .. } => summary.clone(),
            Self::Queued => "waits for its turn".to_owned(),
        }
    }

    /// Returns the rest of the message, which can be empty.
    pub fn detail(&self) -> String {
        match self {
            Self::Terminating { finalizers, .. } if !finalizers.is_empty() => describe_finalizers(finalizers),
            Self::Stuck { finalizers, kubelet_unresponsive, .. } => {
                let mut causes = Vec::new();
                if !finalizers.is_empty() {
                    causes.push(describe_finalizers(finalizers));
                }
                if *kubelet_unresponsive {
                    causes.push("the kubelet is not responding, so the pod might still be running".to_owned());
                }
                if causes.is_empty() {
                    causes.push("its containers have not stopped, or their volumes are still mounted".to_owned());
                }
                causes.join("; ")
            }
            Self::Budget(refusal) => refusal.detail(),
            Self::DatabaseOrder(wait) => wait.detail().to_owned(),
            Self::Surge(wait) => wait.detail().to_owned(),
            Self::Refused { message, .. } | Self::Failed { message, .. } => message.trim_end_matches('.').to_owned(),
            Self::StatefulSet { why, .. }
            | Self::LastReplica { why, .. }
            | Self::Returned { why, .. }
            | Self::Kept { why, .. }
            | Self::NewKernel(why)
            | Self::NodeNotDue(why)
            | Self::ClientsUnknown(why)
            | Self::ClaimsUnknown(why) => why.clone(),
            Self::Clients(names) => crate::text::list(names, MAX_NAMED_CLIENTS),
            Self::Unscheduled { replacement, message, .. } => {
                format!("its replacement {replacement} cannot be scheduled: {}", message.trim_end_matches('.'))
            }
            _ => String::new(),
        }
    }

    /// Returns when to re-evaluate the pod even if nothing changes.
    pub const fn until(&self) -> Option<Timestamp> {
        match self {
            Self::Refused { until, .. } | Self::Throttled { until } | Self::Failed { until, .. } => Some(*until),
            _ => None,
        }
    }
}

fn describe_finalizers(finalizers: &[String]) -> String {
    format!("waiting for finalizers ({})", finalizers.join(", "))
}

impl std::fmt::Display for WaitReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (summary, detail) = (self.summary(), self.detail());
        if detail.is_empty() { f.write_str(&summary) } else { write!(f, "{summary}: {detail}") }
    }
}

impl WaitingPod {
    /// `namespace/name`
    pub fn full_name(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }
}

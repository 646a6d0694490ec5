//! Whether a pod surges, and why not.

use crate::api::names::{ANNOTATION_SURGE, LABEL_RELEASED, LABEL_TEMPLATE_HASH};
use crate::facts::{LastingVolume, NetworkIdentity};

/// The most pods of one node that surge. Each has an entry in the status of the run, whose size is limited.
pub(in crate::drain) const MAX_SURGES: usize = 100;

/// Whether a pod's replacement starts before its eviction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Surge {
    /// No rule asks for it, or the pod is not the only pod of a Deployment, or it is not Ready.
    NotNeeded,
    /// The drain releases the pod from its ReplicaSet.
    Possible,
    /// The pod has been released.
    Released,
    /// The pod has been released, and no ReplicaSet is left to replace or adopt it.
    Abandoned,
    /// The pod is evicted without it.
    Impossible(NoSurge),
    /// It cannot be decided now, for this reason. The pod is not evicted meanwhile.
    Unknown(String),
}

impl Surge {
    /// Whether the pod is evicted only after its replacement serves.
    pub const fn is_planned(&self) -> bool {
        matches!(self, Self::Possible | Self::Released)
    }

    /// Whether the pod has no owner, so that a budget counts it as healthy but not as expected.
    pub const fn is_released(&self) -> bool {
        matches!(self, Self::Released | Self::Abandoned)
    }

    /// Why the pod does not surge although a rule asks for it, as an explanation that follows its name.
    pub fn obstacle(&self) -> Option<String> {
        match self {
            Self::Impossible(why) => Some(format!("does not surge, because {why}")),
            Self::Unknown(why) => Some(format!("may not surge: {why}")),
            Self::NotNeeded | Self::Possible | Self::Released | Self::Abandoned => None,
        }
    }
}

impl From<NoSurge> for Surge {
    fn from(why: NoSurge) -> Self {
        Self::Impossible(why)
    }
}

/// Why a pod cannot surge.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoSurge {
    /// The pod has the annotation.
    #[error("it has the annotation {ANNOTATION_SURGE}: \"false\"")]
    OptedOut,
    /// The label that would hold the hash is in use.
    #[error("it already has the label {LABEL_RELEASED}")]
    Labelled,
    /// Nothing would create a replacement.
    #[error("its Deployment or ReplicaSet is deleted")]
    Deleted,
    /// The strategy is `Recreate`, or `maxSurge` is zero.
    #[error("the strategy of its Deployment never runs two pods at once")]
    Strategy,
    /// The Deployment is paused.
    #[error("its Deployment is paused")]
    Paused,
    /// The Deployment has pods of two templates, or is about to.
    #[error("its Deployment is in a rollout")]
    Rollout,
    /// This claim or its volume is `ReadWriteOnce`, `ReadWriteOncePod` or a host path.
    #[error("only one node can use its claim {0}")]
    Volume(String),
    /// Two nodes would mount this volume for writing.
    #[error("its {0} is a block device")]
    BlockDevice(LastingVolume),
    /// This volume has a type or driver that maint does not know.
    #[error("its {0} is not known to be ephemeral or a shared file system")]
    UnknownStorage(LastingVolume),
    /// Both pods would have the same address.
    #[error("it {}", NetworkIdentity::Address)]
    Address,
    /// No rule for the workload accepts these risks.
    #[error("{}; if two pods can run at once, select it with `pods` in a rule that sets surge", describe(.0))]
    NotOptedIn(Vec<Risk>),
    /// Another controller selects the released pod.
    #[error("{kind} {name} would adopt it")]
    Adopted {
        /// The controller's kind.
        kind: &'static str,
        /// The controller, as `namespace/name`.
        name: String,
    },
    /// It has a `hostPath` volume, a device or privileges.
    #[error("it may use files or devices of its node")]
    Host,
    /// Its selectors, affinity, tolerations or volumes admit no other node.
    #[error("it can run only on this node")]
    Pinned,
    /// The replacement could start on the cordoned node.
    #[error("it tolerates the cordon")]
    ToleratesCordon,
    /// It has a required pod affinity on the host name.
    #[error("it must share a node with other pods")]
    Companions,
    /// It has a required anti-affinity to other pods, or beyond its node.
    #[error("its anti-affinity may leave no node for a second pod")]
    AntiAffinity,
    /// The port may be in use on every other node.
    #[error("it listens on a port of its node")]
    HostPort,
    /// No Ready, schedulable node admits it and has the resources that it requests.
    #[error("no other node has room for it")]
    NoRoom,
    /// This budget has `maxUnavailable: 0` or `minAvailable: 100%`.
    #[error("budget {0} forbids all evictions")]
    Forbidden(String),
    /// This Service or budget would treat the released pod differently.
    #[error("{0} selects pods by {LABEL_TEMPLATE_HASH}")]
    SelectedByHash(String),
    /// The limit of surges is reached.
    #[error("{MAX_SURGES} other pods of the node do")]
    TooMany,
}

/// What is safe for some applications only, so that a rule for the workload must accept it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Risk {
    /// Both pods could write to the same files.
    #[error("two pods could write to its {0}")]
    Writers(LastingVolume),
    /// Both pods may have the same identity.
    #[error("it {0}")]
    Identity(NetworkIdentity),
    /// The new pod may become Ready only after the old one has stopped.
    #[error("its Deployment's maxUnavailable lets a rollout stop the old pod first")]
    Rollout,
}

fn describe(risks: &[Risk]) -> String {
    risks.iter().map(ToString::to_string).collect::<Vec<_>>().join(", and ")
}

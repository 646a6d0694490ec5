//! The pods that a start keeps pending, and what keeps each from its node.

use std::collections::{BTreeMap, BTreeSet};

use super::pod_names::{of_successor, one_of};
use crate::api::StoppedPod;
use crate::messages::shutdown::Remedy;
use crate::text::list;

/// The most pods or mounts that a line names.
const MAX_NAMES: usize = 10;
/// The most causes that are described.
const MAX_LINES: usize = 10;

/// Why a pod cannot return to its node now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum WaitCause {
    NodeDeleted,
    NodeNotReady,
    /// The node's status says Ready, but its kubelet has not been seen to renew its Lease.
    NodeSilent {
        is_lasting: bool,
    },
    MissingDisk {
        mounts: Vec<String>,
        is_lasting: bool,
    },
    HostNotExamined,
    /// The key of a taint that the node did not have at the shutdown.
    Taint(String),
    /// A device whose plugin has not registered.
    Device(String),
    NotCreated,
    /// It is created only when another pod of its workload runs, which waits.
    EarlierMember,
    PredecessorTerminating,
    /// What only the scheduler can arrange.
    NeedsScheduler(&'static str),
    NoRoom,
    /// It does not fit beside the pod that it is to take over from.
    RollingUpdate,
    /// The pod that has one of its host ports, or that an anti-affinity separates from it.
    Conflict(String),
    /// It would take the place of a pod that returns later.
    Reserved,
    /// Its Bindings keep failing, as when it is newer than the service's right.
    Refused,
}

impl WaitCause {
    /// Whether it is common in the first minutes after a boot, and then ends by itself.
    pub(super) const fn follows_boot(&self) -> bool {
        matches!(
            self,
            Self::NodeNotReady | Self::Taint(_) | Self::Device(_) | Self::MissingDisk { is_lasting: false, .. }
        )
    }

    /// Whether it is a normal step of a start.
    pub(super) const fn is_brief(&self) -> bool {
        matches!(
            self,
            Self::NodeSilent { is_lasting: false }
                | Self::HostNotExamined
                | Self::NotCreated
                | Self::PredecessorTerminating
        )
    }

    pub(super) const fn is_absence(&self) -> bool {
        matches!(self, Self::NodeNotReady | Self::NodeSilent { .. })
    }

    pub(super) fn describe(&self, node: &str) -> String {
        match self {
            Self::NodeDeleted => format!("node {node} no longer exists"),
            Self::NodeNotReady => format!("not Ready: {node}"),
            Self::NodeSilent { .. } => format!("no heartbeat from {node} yet"),
            Self::MissingDisk { mounts, .. } => format!("missing or read-only: {} on {node}", list(mounts, MAX_NAMES)),
            Self::HostNotExamined => format!("the disks of {node} have not been examined yet"),
            Self::Taint(key) => format!("{node} has the taint {key}"),
            Self::Device(name) => format!("{node} offers no {name}"),
            Self::NotCreated => format!("the pod for {node} has not been created yet"),
            Self::EarlierMember => "another pod of the workload must start first".to_owned(),
            Self::PredecessorTerminating => format!("the old pod on {node} is still terminating"),
            Self::NeedsScheduler(what) => {
                format!("maint cannot bind a pod with {what}, so give it a nodeSelector for {node}")
            }
            Self::RollingUpdate => {
                format!("the new pod of a rollout does not fit beside the old one on {node}; set the strategy Recreate")
            }
            Self::NoRoom => format!("{node} has no room"),
            Self::Conflict(pod) => format!("a host port or an anti-affinity conflicts with pod {pod} on {node}"),
            Self::Reserved => format!("the room on {node} is kept for a pod with data there"),
            Self::Refused => format!("the API server does not accept the Binding to {node}"),
        }
    }
}

/// The stopped pods that only a user may leave to the scheduler.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Waiting(pub(super) Vec<(StoppedPod, WaitCause)>);

impl Waiting {
    /// Whether no pod waits.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn pods(&self) -> impl Iterator<Item = &StoppedPod> {
        self.0.iter().map(|(stopped, _)| stopped)
    }

    /// The names of their workloads.
    pub fn workloads(&self) -> Vec<&str> {
        self.pods().map(|pod| pod.workload.name.as_str()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// A regular expression for `NAMESPACE/NAME` of their replacements.
    pub fn pattern(&self) -> String {
        one_of(&self.pods().map(of_successor).collect::<BTreeSet<_>>())
    }

    /// What the user should do first.
    pub(crate) fn remedy(&self) -> Remedy {
        let remedies = self.0.iter().map(|(_, obstacle)| match obstacle {
            WaitCause::Refused => Remedy::Bind,
            WaitCause::MissingDisk { .. } => Remedy::MountDisk,
            _ if obstacle.is_absence() => Remedy::ReturnNode,
            _ => Remedy::Other,
        });
        remedies.min().unwrap_or(Remedy::Other)
    }

    /// A line for each cause, with its pods.
    pub fn describe(&self) -> Vec<String> {
        let mut causes = BTreeMap::<String, BTreeSet<String>>::new();
        for (stopped, obstacle) in &self.0 {
            causes.entry(obstacle.describe(&stopped.node)).or_default().insert(stopped.display_name());
        }

        let described = causes.iter().map(|(cause, pods)| format!("{cause}; waiting: {}", list(pods, MAX_NAMES)));
        let mut lines: Vec<String> = described.take(MAX_LINES).collect();
        if causes.len() > MAX_LINES {
            lines.push(format!("and {} more", causes.len() - MAX_LINES));
        }
        lines
    }

    /// A sentence for each pod that its release can harm.
    pub fn risks(&self) -> Vec<String> {
        let risks: BTreeSet<String> = self.0.iter().filter_map(|(stopped, obstacle)| risk(stopped, obstacle)).collect();
        risks.into_iter().collect()
    }
}

/// How a release can harm the pod, if at all.
fn risk(stopped: &StoppedPod, obstacle: &WaitCause) -> Option<String> {
    let (name, node) = (stopped.display_name(), &stopped.node);
    match obstacle {
        WaitCause::MissingDisk { mounts, .. } => {
            Some(format!("{name} starts without {} on {node}", list(mounts, MAX_NAMES)))
        }
        _ if !stopped.data_paths.is_empty() && stopped.needs_node => {
            Some(format!("{name} starts on another node, without its data on {node}"))
        }
        _ if stopped.needs_node => Some(format!("{name} starts on another node, without what it has on {node}")),
        _ if obstacle.is_absence() => Some(format!("{name} can start without its disk on {node}")),
        _ => None,
    }
}

//! What the deletion of one pod costs, by the checks of a drain. A shutdown deletes the pods of all nodes, and so has no
//! [view](super::DrainView) of one.

use jiff::Timestamp;

use super::classify::DaemonSets;
use super::node_content::{data_paths, device_paths};
use super::obstacle::{Obstacle, unknown_claims};
use super::pinning::is_pinned;
use super::replacement::pod_security;
use super::rules::Treatment;
use super::view::Workloads;
use super::warnings::loses_data;
use crate::config::Settings;
use crate::facts::{Constraints, Facts, Node, Pod, Taints};
use crate::text::excerpt;

/// Applies the checks to any pod of the cluster.
#[derive(Debug)]
pub struct DeletionCheck<'a> {
    facts: &'a Facts,
    settings: &'a Settings,
    workloads: Workloads<'a>,
    daemon_sets: DaemonSets,
}

/// Why a pod's replacement may not be created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rejection {
    /// The pod violates the Pod Security level of its namespace.
    PodSecurity(Obstacle),
    /// Its ReplicaSet cannot create pods now, for this cause.
    ReplicaFailure(String),
    /// Its DaemonSet creates no pod for this node, which has a taint that the pod does not tolerate.
    Tainted(String),
}

/// An explanation that follows the pod's name.
impl std::fmt::Display for Rejection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::PodSecurity(obstacle) => write!(f, "{obstacle}; {}", obstacle.remedy()),
            Self::Tainted(node) => {
                write!(f, "is not replaced on {node}, whose taint it does not tolerate; add a toleration")
            }
            Self::ReplicaFailure(cause) => {
                write!(f, "may not be replaced, because its ReplicaSet cannot create pods ({})", excerpt(cause))
            }
        }
    }
}

impl<'a> DeletionCheck<'a> {
    /// Prepares the checks. `target_pods` has the pods of all nodes.
    pub fn new(facts: &'a Facts, settings: &'a Settings) -> Self {
        let workloads = Workloads::of(facts, facts.target_pods.at().unwrap_or(Timestamp::MIN));
        Self { facts, settings, workloads, daemon_sets: DaemonSets::of(&facts.daemon_sets) }
    }

    /// The claim, volume or controller of the pod that is being deleted.
    pub fn obstacle(&self, pod: &Pod) -> Option<Obstacle> {
        let controller = self.workloads.controller(pod).map(|set| set.metadata);
        Obstacle::of(pod, controller, &Treatment::of(pod, &self.settings.drain), self.facts, false)
    }

    /// Whether it is unknown if the pod's claims are being deleted.
    pub fn has_unknown_claims(&self, pod: &Pod) -> bool {
        !pod.is_terminating() && unknown_claims(pod, self.facts).is_some()
    }

    /// Whether anything would create a replacement.
    pub fn has_controller(&self, pod: &Pod) -> bool {
        pod.controller.is_some() && !(pod.is_controlled_by("DaemonSet") && self.daemon_sets.is_orphan(pod))
    }

    /// Whether the pod's template sets `nodeName`, so that its replacement bypasses the scheduler.
    pub fn names_its_node(&self, pod: &Pod) -> bool {
        let is_in_set = self.workloads.controller(pod).is_some_and(|set| set.node_name.is_some());
        let is_in_job = self.facts.jobs.controlling(pod).is_some_and(|job| job.node_name.is_some());
        (is_in_set && !pod.is_terminating()) || is_in_job
    }

    /// Why the pod's replacement may not be created.
    pub fn rejection(&self, pod: &Pod) -> Option<Rejection> {
        let owner = pod.controller.as_ref().filter(|_| pod.is_recreated())?;
        let failing = self.facts.replica_sets.valid().filter(|set| set.failure.is_some() && !set.exceeds_quota());
        let failure = failing.filter(|set| set.metadata.uid == owner.uid).find_map(|set| set.failure.clone());

        let node = pod.node_name.as_deref().and_then(|name| self.facts.nodes.named(name));
        let is_left_out = |node: &&Node| !Constraints::of(pod, self.facts).allow(node, Taints::Lasting);
        let tainted = node.filter(|_| pod.is_controlled_by("DaemonSet")).filter(is_left_out);
        failure
            .map(Rejection::ReplicaFailure)
            .or_else(|| tainted.map(|node| Rejection::Tainted(node.metadata.name.clone())))
            .or_else(|| pod_security(self.facts, pod, false).map(Rejection::PodSecurity))
    }
}

/// The names of the volumes on a disk that are deleted with the pod. One in memory does not survive a reboot either.
pub fn lost_volumes(pod: &Pod) -> Vec<&str> {
    let directories = pod.placement.empty_dirs.iter().filter(|one| !one.in_memory && loses_data(pod));
    directories.map(|one| &one.name).chain(pod.placement.ephemeral_volumes()).map(String::as_str).collect()
}

/// What a pod has on its node, and its replacement would lack on another. The scheduler considers none of it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeDependencies {
    /// The host paths in which it writes data.
    pub data_paths: Vec<String>,
    /// The paths of its serial and USB devices.
    pub devices: Vec<String>,
    /// The images that no node pulls.
    pub images: Vec<String>,
}

impl NodeDependencies {
    /// There are none if the replacement cannot go to another node.
    pub fn of(pod: &Pod, facts: &Facts) -> Self {
        let images = pod.node_content.images.iter().cloned().collect();
        let found = Self { data_paths: data_paths(pod, facts), devices: device_paths(pod), images };

        let can_move = |node| pod.would_move() && !is_pinned(pod, node, facts);
        if !found.is_empty() && pod.node_name.as_deref().is_some_and(can_move) { found } else { Self::default() }
    }

    /// Whether the replacement works on any node that admits it.
    pub const fn is_empty(&self) -> bool {
        self.data_paths.is_empty() && self.devices.is_empty() && self.images.is_empty()
    }
}

/// All of them, as in `host path /srv/photos, device /dev/ttyUSB0`.
impl std::fmt::Display for NodeDependencies {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let kinds = [("host path", &self.data_paths), ("device", &self.devices), ("image", &self.images)];
        let all = kinds.into_iter().flat_map(|(kind, names)| names.iter().map(move |name| format!("{kind} {name}")));
        f.write_str(&crate::text::list(all, usize::MAX))
    }
}

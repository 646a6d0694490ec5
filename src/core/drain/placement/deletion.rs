//! What the deletion of one pod costs, by the checks of a drain. A shutdown deletes the pods of all nodes, and so has no
//! [view](crate::drain::DrainView) of one.

use jiff::Timestamp;

use crate::config::Settings;
use crate::drain::model::workloads::Workloads;
use crate::drain::pod::classify::DaemonSets;
use crate::drain::pod::obstacle::{EvictionHarm, pod_security, unknown_claims};
use crate::drain::pod::rules::Treatment;
use crate::facts::{Constraints, Facts, Pod, Taints};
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
    PodSecurity(EvictionHarm),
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
        let workloads = Workloads::from_facts(facts, facts.target_pods.at().unwrap_or(Timestamp::MIN));
        Self { facts, settings, workloads, daemon_sets: DaemonSets::from_list(&facts.daemon_sets) }
    }

    /// The claim, volume or controller of the pod that is being deleted.
    pub fn obstacle(&self, pod: &Pod) -> Option<EvictionHarm> {
        let controller = self.workloads.controller(pod).map(|set| set.metadata);
        EvictionHarm::find(pod, controller, &Treatment::for_pod(pod, &self.settings.drain), self.facts, false)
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
        if !pod.is_recreated() {
            return None;
        }
        let owner = pod.controller.as_ref()?;
        let failing = self.facts.replica_sets.valid().filter(|set| set.failure.is_some() && !set.exceeds_quota());
        let failure = failing.filter(|set| set.metadata.uid == owner.uid).find_map(|set| set.failure.clone());
        if let Some(cause) = failure {
            return Some(Rejection::ReplicaFailure(cause));
        }

        if pod.is_controlled_by("DaemonSet")
            && let Some(name) = &pod.node_name
            && let Some(node) = self.facts.nodes.named(name)
            && !Constraints::for_pod(pod, self.facts).allow(node, Taints::Lasting)
        {
            return Some(Rejection::Tainted(node.metadata.name.clone()));
        }
        pod_security(self.facts, pod, false).map(Rejection::PodSecurity)
    }
}

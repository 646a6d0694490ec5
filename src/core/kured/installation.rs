//! kured installations: each DaemonSet that runs kured, and its pods.

use super::flags::Flags;
use super::location::{container_of, kured_container};
use crate::api::Subject;
use crate::config::Settings;
use crate::facts::{DaemonSet, Facts, KuredPod, Pod};

/// One DaemonSet that runs kured.
#[derive(Debug)]
pub struct Installation<'a> {
    /// The DaemonSet.
    pub daemon_set: &'a DaemonSet,
    /// The flags in its pod template. Running pods may have older flags.
    pub template: Flags,
}

/// Every DaemonSet that runs kured, in the order given.
pub fn installations<'a>(daemon_sets: &[&'a DaemonSet]) -> Vec<Installation<'a>> {
    let mut found = Vec::new();
    for &daemon_set in daemon_sets {
        if let Some(container) = kured_container(daemon_set) {
            found.push(Installation { daemon_set, template: Flags::from_container(container, None) });
        }
    }
    found
}

impl Installation<'_> {
    /// `DaemonSet namespace/name`
    pub fn object(&self) -> Subject {
        self.daemon_set.metadata.subject("DaemonSet")
    }
}

/// The unfinished pods of a DaemonSet, in the order given.
pub fn pods_of<'a>(daemon_set: &'a DaemonSet, pods: &'a [&'a KuredPod]) -> impl Iterator<Item = &'a KuredPod> {
    pods.iter().copied().filter(|pod| !pod.is_finished() && pod.is_of(daemon_set))
}

/// Whether the DaemonSet's rollout waits only for ignored nodes that are down. No other kured restarts because of it.
pub fn lags_only_away(daemon_set: &DaemonSet, pods: &[&KuredPod], facts: &Facts, settings: &Settings) -> bool {
    let is_away = |pod: &KuredPod| pod.node_name.as_deref().is_some_and(|node| facts.is_away(node, settings));
    daemon_set.lags_only_away(pods_of(daemon_set, pods).map(|pod| (&pod.metadata, is_away(pod))))
}

/// The flags in the template of the DaemonSet that owns one of these kured pods. Node pools can differ in their flags.
pub fn template_flags(facts: &Facts, pods: &[&Pod]) -> Option<Flags> {
    pods.iter().find_map(|pod| {
        let mut owners = facts.daemon_sets.valid().filter(|set| super::pods::is_pod_of(set, pod));
        let container = owners.find_map(kured_container)?;
        Some(Flags::from_container(container, pod.node_name.as_deref()))
    })
}

impl KuredPod {
    /// The flags of the pod's kured container, or `None` if it has none.
    pub fn flags(&self) -> Option<Flags> {
        container_of(&self.containers).map(|container| Flags::from_container(container, self.node_name.as_deref()))
    }
}

//! When the pods on other nodes are listed, and so can be checked.

use std::collections::BTreeSet;

use crate::config::Settings;
pub(crate) use crate::drain::is_small_cluster;
use crate::facts::{Facts, Pod, Resources};

/// Returns a test of whether another pod of a pod's ReplicaSet may have been failing for minutes. A large cluster relies
/// on the status of a ReplicaSet whose pods are all Ready, and does not list them. The drain always counts the pods.
pub(crate) fn may_have_failing_replica<'a>(facts: &'a Facts, settings: &Settings) -> impl Fn(&Pod) -> bool + use<'a> {
    let is_large = !is_small_cluster(facts, settings);
    let ready = facts.replica_sets.valid().filter(|set| is_large && set.is_ready() && !set.metadata.uid.is_empty());
    let ready: BTreeSet<&str> = ready.map(|set| set.metadata.uid.as_str()).collect();
    move |pod: &Pod| pod.controller.as_ref().is_none_or(|owner| !ready.contains(owner.uid.as_str()))
}

/// Whether a pod would be recreated on another node and may request resources there.
pub(crate) fn needs_capacity(pod: &Pod) -> bool {
    pod.would_move() && pod.requests != Some(Resources::default())
}

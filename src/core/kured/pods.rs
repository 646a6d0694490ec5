//! The flags with which kured protects the pods of a node. maint drains the node before kured looks at it, so maint
//! must apply them itself.

use super::{Flag, FlagProblem, Flags, kured_container};
use crate::config::PodSelection;
use crate::facts::{DaemonSet, Facts, Pod};

/// The flags in the templates of [`daemon_sets_for_node`].
pub fn flags_for_node(facts: &Facts, node: &str) -> Vec<Flags> {
    let containers = daemon_sets_for_node(facts, node).into_iter().filter_map(kured_container);
    containers.map(|container| Flags::from_container(container, Some(node))).collect()
}

/// Each kured that is responsible for a node. While no pod of kured is known there, that is every kured.
pub(super) fn daemon_sets_for_node<'a>(facts: &'a Facts, node: &str) -> Vec<&'a DaemonSet> {
    let mut sets: Vec<&DaemonSet> = facts.daemon_sets.valid().filter(|set| kured_container(set).is_some()).collect();
    if sets.len() > 1 && sets.iter().any(|set| runs_on_node(set, facts, node)) {
        sets.retain(|set| runs_on_node(set, facts, node));
    }
    sets
}

fn runs_on_node(set: &DaemonSet, facts: &Facts, node: &str) -> bool {
    facts.target_pods.valid().any(|pod| pod.node_name.as_deref() == Some(node) && is_pod_of(set, pod))
}

pub(crate) fn is_pod_of(set: &DaemonSet, pod: &Pod) -> bool {
    set.metadata.namespace == pod.metadata.namespace
        && pod.controller.as_ref().is_some_and(|owner| owner.name == set.metadata.name)
}

impl Flags {
    /// The selectors of `--blocking-pod-selector`. A pod blocks if it matches any of them.
    ///
    /// # Errors
    /// The flag is unknown, or a selector is invalid. kured reboots no node with an invalid one.
    pub fn blocking_selectors(&self) -> Result<Vec<PodSelection>, FlagProblem> {
        self.list(Flag::BlockingPodSelector)?.into_iter().map(parse_blocking_selector).collect()
    }
}

fn parse_blocking_selector(text: String) -> Result<PodSelection, FlagProblem> {
    text.parse().map_err(|why| FlagProblem {
        flag: Flag::BlockingPodSelector.as_str().to_owned(),
        problem: format!("is invalid: {why}"),
        value: text,
    })
}

/// The longest `--drain-grace-period` for the pods of a node, in seconds, if one is set.
pub fn drain_grace_seconds(facts: &Facts, node: &str) -> Option<i64> {
    let periods = flags_for_node(facts, node).into_iter().filter_map(|flags| flags.int(Flag::DrainGracePeriod).ok());
    periods.max().filter(|seconds| *seconds > 0)
}

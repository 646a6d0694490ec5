//! Notices the controllers whose pods are scheduled despite the policy, so that they are not deleted for ever.

use std::collections::{BTreeMap, BTreeSet};

use crate::facts::{Facts, Pod};

/// How many such pods of a controller are deleted. An API server can lag behind.
const MAX_REPLACEMENTS: usize = 3;

/// The pods that have got a node since the policy was confirmed.
#[derive(Debug, Clone)]
pub(super) struct Replacements {
    /// The UIDs of the pods that had one then.
    original: BTreeSet<String>,
    /// The first few of the others, by the UID of their controller.
    seen: BTreeMap<String, BTreeSet<String>>,
}

fn scheduled(facts: &Facts) -> impl Iterator<Item = &Pod> {
    facts.target_pods.valid().filter(|pod| pod.node_name.is_some())
}

impl Replacements {
    pub(super) fn since(facts: &Facts) -> Self {
        Self { original: scheduled(facts).map(|pod| pod.metadata.uid.clone()).collect(), seen: BTreeMap::new() }
    }

    pub(super) fn count(&mut self, facts: &Facts) {
        for pod in scheduled(facts).filter(|pod| !self.original.contains(&pod.metadata.uid)) {
            let Some(controller) = &pod.controller else { continue };
            let seen = self.seen.entry(controller.uid.clone()).or_default();
            if seen.len() < MAX_REPLACEMENTS {
                seen.insert(pod.metadata.uid.clone());
            }
        }
    }

    /// Whether the pod is one too many.
    pub(super) fn keeps_returning(&self, pod: &Pod) -> bool {
        let seen = pod.controller.as_ref().and_then(|controller| self.seen.get(&controller.uid));
        !self.original.contains(&pod.metadata.uid) && seen.is_some_and(|seen| !seen.contains(&pod.metadata.uid))
    }
}

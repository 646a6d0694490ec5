//! Finds the surges that failed in a node's last run, and that its next run would try again.

use std::collections::BTreeMap;

use crate::api::Phase;
use crate::facts::{Facts, Maintenance};
use crate::preview::{Drain, Preview};

/// By node, the pods whose surge failed in its last run that was not cancelled.
pub(super) struct FailedSurges(BTreeMap<String, Vec<String>>);

impl FailedSurges {
    pub(super) fn of(facts: &Facts) -> Self {
        let has_result = |run: &&Maintenance| run.is_finished() && run.phase != Phase::Cancelled;
        let mut runs: Vec<&Maintenance> = facts.maintenances.valid().filter(has_result).collect();
        runs.sort_by_key(|run| run.ended());
        Self(runs.into_iter().map(|run| (run.node_name.clone(), run.failed_surges.clone())).collect())
    }

    /// The pods that surge in the preview, and have the same template as one that failed.
    pub(super) fn repeated_in(&self, preview: &Preview) -> Vec<String> {
        let (Some(failed), Some(Drain::Planned(plan))) = (self.0.get(&preview.node), &preview.drain) else {
            return Vec::new();
        };
        let surging = plan.waves.iter().flat_map(|wave| &wave.pods).filter(|pod| pod.surge);
        let names = surging.map(|pod| format!("{}/{}", pod.namespace, pod.name));
        names.filter(|name| failed.iter().any(|other| replica_set(other) == replica_set(name))).collect()
    }
}

/// A ReplicaSet names its pods after itself.
fn replica_set(pod: &str) -> &str {
    pod.rsplit_once('-').map_or(pod, |(set, _)| set)
}

//! What a move of a node's pods costs. The queue begins with the node where it costs least.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::config::Settings;
use crate::drain::model::view::{DrainInput, DrainView, PodEntry};
use crate::drain::placement::destination::Destination;
use crate::facts::cnpg::Database;
use crate::facts::{Facts, Observation};

/// How many pods of the node cannot move without an outage. `None` if its pods are unknown.
///
/// These are the pods with a volume that only one node can mount, and the only replicas that do not surge. A pod that
/// no other node admits does not move, so it does not count.
pub fn pods_with_outage(facts: &Facts, settings: &Settings, node: &str, now: Timestamp) -> Option<i64> {
    let view = DrainView::build(facts, &DrainInput::new(node, settings, now)).ok()?;
    let count = view.to_evict().filter(|entry| moves_with_outage(&view, entry)).count();
    count.try_into().ok()
}

fn moves_with_outage(view: &DrainView<'_>, entry: &PodEntry<'_>) -> bool {
    let has_volume = view.facts.volumes_of(entry.pod).any(|volume| volume.exclusive);
    let is_only_replica = view.workloads.replicas(entry.pod) == Some(1) && !entry.surge.is_planned();
    entry.pod.would_move() && (has_volume || is_only_replica) && view.destination(entry) == Destination::OtherNode
}

/// How many databases with a standby have their primary on each node. `None` if the databases are unknown.
pub fn primaries(facts: &Facts) -> Option<BTreeMap<&str, i64>> {
    let is_absent = matches!(facts.cnpg_clusters, Observation::Absent { .. });
    if !is_absent && !facts.cnpg_clusters.known()?.is_empty() {
        facts.cnpg_pods.known()?;
    }
    let mut counts = BTreeMap::new();
    let replicated = Database::all(facts).filter(|database| database.cluster.instances > 1);
    for node in replicated.filter_map(|database| database.primary()?.node_name.as_deref()) {
        *counts.entry(node).or_default() += 1;
    }
    Some(counts)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::drain::testing::{Cluster, NODE, now, pod_document, settings, workload};
    use crate::facts::{PersistentVolume, Source};

    #[test]
    fn counts_the_pods_that_move_with_an_outage() {
        let claim = json!({"spec": {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]}});
        let skip = json!({"metadata": {"labels": {"cluster.x-k8s.io/drain": "skip"}}});
        let rows = [
            ("one of two replicas", 2, json!({}), "ReadWriteOnce", 0),
            ("the only replica", 1, json!({}), "ReadWriteOnce", 1),
            ("a volume for one node", 2, claim.clone(), "ReadWriteOnce", 1),
            ("a volume for all nodes", 2, claim.clone(), "ReadWriteMany", 0),
            ("both count once", 1, claim, "ReadWriteOnce", 1),
            ("pinned", 1, json!({"spec": {"nodeSelector": {"kubernetes.io/hostname": NODE}}}), "ReadWriteOnce", 0),
            ("skipped", 1, skip, "ReadWriteOnce", 0),
            ("on another node", 1, json!({"spec": {"nodeName": "n2"}}), "ReadWriteOnce", 0),
        ];
        for (row, replicas, over, mode, expected) in rows {
            let (pods, replica_sets) = (vec![pod_document("a", over)], vec![workload("web", replicas, replicas)]);
            let mut facts = Cluster { pods, replica_sets, ..Cluster::default() }.facts(now());
            let volume = json!({"metadata": {"name": "pv"},
                "spec": {"accessModes": [mode], "claimRef": {"namespace": "shop", "name": "data"}}});
            facts.persistent_volumes = Observation::Known { value: vec![PersistentVolume::item(&volume)], at: now() };
            assert_eq!(pods_with_outage(&facts, &settings(""), NODE, now()), Some(expected), "{row}");
        }
        assert_eq!(pods_with_outage(&Facts::default(), &settings(""), NODE, now()), None);
    }
}

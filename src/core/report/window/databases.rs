//! Names the databases whose instances have ended up on one node. The scheduler does not move them back.

use crate::api::SourceId;
use crate::command;
use crate::facts::cnpg::Database;
use crate::facts::{Constraints, Facts, Node, Pod, Taints};

/// What a window report reads of the cluster.
pub const WINDOW_READS: [SourceId; 6] = [
    SourceId::Nodes,
    SourceId::LonghornVolumes,
    SourceId::ConfigMaps,
    SourceId::Maintenances,
    SourceId::CnpgPods,
    SourceId::PersistentVolumes,
];

/// One line for each healthy cluster with a standby whose deletion spreads its instances.
pub fn shared_nodes(facts: &Facts) -> impl Iterator<Item = String> {
    Database::all(facts).filter(is_healthy).filter_map(|database| {
        let standby = database.surplus_standbys().into_iter().find(|pod| would_spread(pod, &database, facts))?;
        let together = database.instances.iter().filter(|pod| pod.node_name == standby.node_name).count();
        Some(format!(
            "database {} has {together} of its {} instances on {}; to spread them, run: {}",
            database.cluster.metadata.full_name(),
            database.instances.len(),
            standby.node_name.as_deref()?,
            command!("kubectl -n {} delete pod {}", standby.metadata.namespace, standby.metadata.name)
        ))
    })
}

fn is_healthy(database: &Database<'_>) -> bool {
    database.serving_primary().is_some()
        && database.has_all_pods()
        && database.instances.iter().all(|pod| pod.is_ready())
}

/// Whether the pod avoids the other instances, and a node without one admits it and its volumes.
fn would_spread(pod: &Pod, database: &Database<'_>, facts: &Facts) -> bool {
    let constraints = Constraints::for_pod(pod, facts);
    pod.spreading.terms.iter().any(|term| term.selector.matches(&pod.metadata.labels))
        && facts.knows_volumes_of(pod)
        && facts.nodes.valid().any(|node| is_free(node, database) && constraints.allow(node, Taints::Lasting))
}

/// Whether the node takes pods, and has no instance of the database.
fn is_free(node: &Node, database: &Database<'_>) -> bool {
    let has_instance = database.instances.iter().any(|pod| pod.node_name.as_ref() == Some(&node.metadata.name));
    !has_instance && node.is_ready() && !node.is_cordoned()
}

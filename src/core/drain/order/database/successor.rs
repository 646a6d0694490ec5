//! Predicts whether another instance can replace the primary on a node.

use crate::config::{Settings, Then};
use crate::drain::placement::capacity::FreeCapacity;
use crate::drain::pod::pinning::is_pinned;
use crate::drain::pod::rules::Treatment;
use crate::facts::cnpg::Database;
use crate::facts::{Facts, Node, Pod};

/// Whether the operator promotes an instance on this node.
pub(super) fn is_fit(node: &Node) -> bool {
    node.is_ready() && !node.is_cordoned()
}

/// Whether the operator would promote this instance if the primary were on `node`.
pub(super) fn may_take_over(pod: &Pod, node: &str, facts: &Facts) -> bool {
    let elsewhere = pod.node_name.as_deref().filter(|name| *name != node);
    pod.is_ready() && elsewhere.and_then(|name| facts.nodes.named(name)).is_some_and(is_fit)
}

/// Whether a standby is Ready on another node, or the drain moves the standbys to one. `evicts` is false for strategy
/// cordon-only.
pub fn has_successor(database: &Database<'_>, node: &str, facts: &Facts, settings: &Settings, evicts: bool) -> bool {
    let has_candidate = database.standbys().any(|pod| may_take_over(pod, node, facts));
    let is_possible = if evicts {
        has_candidate || standbys_can_leave(database, node, facts, settings)
    } else {
        has_candidate && !database.has_standby_beside_primary()
    };
    database.cluster.instances > 1 && is_possible
}

/// Whether all standbys are on the node, and other nodes admit them and have room.
fn standbys_can_leave(database: &Database<'_>, node: &str, facts: &Facts, settings: &Settings) -> bool {
    let mut leaving = Vec::new();
    for pod in database.standbys() {
        match pod.requests {
            Some(requests) if can_leave(pod, node, facts, settings) => leaving.push((pod, requests)),
            _ => return false,
        }
    }
    if leaving.is_empty() {
        return false;
    }

    let free =
        FreeCapacity::on_other_nodes(facts.nodes.valid(), node).and_then(|free| free.without(facts.other_pods.valid()));
    free.is_some_and(|mut free| free.place(leaving, facts).is_empty())
}

/// Whether the standby is Ready on the node, and is known to go to another one if that has room.
fn can_leave(pod: &Pod, node: &str, facts: &Facts, settings: &Settings) -> bool {
    pod.node_name.as_deref() == Some(node)
        && pod.is_ready()
        && pod.would_move()
        && !pod.placement.tolerates_cordon()
        && !pod.placement.has_anti_affinity()
        && pod.placement.companions.is_empty()
        && Treatment::for_pod(pod, &settings.drain).then == Then::Evict
        && facts.knows_volumes_of(pod)
        && !is_pinned(pod, node, facts)
}

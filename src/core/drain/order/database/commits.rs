//! Predicts whether a database keeps the synchronous standbys that its commits wait for.

use crate::drain::model::down_until::DownUntil;
use crate::drain::pod::pinning::is_pinned;
use crate::facts::cnpg::Database;
use crate::facts::{Facts, Pod};

/// Until when commits wait because the node's instances are down. `None` if enough standbys remain, or if no instance
/// does, which is an outage of the primary. `evicts` is false for strategy cordon-only.
pub fn commits_wait_until(
    database: &Database<'_>,
    node: &str,
    facts: &Facts,
    evicts: bool,
    reboots: bool,
) -> Option<DownUntil> {
    let here = || database.instances.iter().filter(|pod| pod.node_name.as_deref() == Some(node));
    let stays_down = |pod: &Pod| if evicts { is_pinned(pod, node, facts) } else { reboots };
    let until_return: i64 = here().map(|pod| i64::from(stays_down(pod))).sum();
    // A drain moves the other instances one at a time, and before those that wait for the node.
    let moving = i64::from(evicts && here().next().is_some());

    // One of the instances that remain is the primary.
    let has_too_few =
        |down: i64| down > 0 && (1..=database.cluster.required_standbys).contains(&(database.cluster.instances - down));
    if has_too_few(until_return) {
        Some(DownUntil::NodeReturns)
    } else {
        has_too_few(moving).then_some(DownUntil::Replaced)
    }
}

//! Predicts whether a database keeps the synchronous standbys that its commits wait for.

use crate::drain::model::down_until::DownUntil;
use crate::drain::pod::pinning::is_pinned;
use crate::facts::Facts;
use crate::facts::cnpg::Database;

/// Until when commits wait because the node's instances are down. `None` if enough standbys remain, or if no instance
/// does, which is an outage of the primary. `evicts` is false for strategy cordon-only.
pub fn commits_wait_until(
    database: &Database<'_>,
    node: &str,
    facts: &Facts,
    evicts: bool,
    reboots: bool,
) -> Option<DownUntil> {
    let (mut has_instance, mut until_return) = (false, 0);
    for pod in database.instances.iter().filter(|pod| pod.node_name.as_deref() == Some(node)) {
        let stays_down = if evicts { is_pinned(pod, node, facts) } else { reboots };
        has_instance = true;
        until_return += i64::from(stays_down);
    }
    // A drain moves the other instances one at a time, and before those that wait for the node.
    let moving = i64::from(evicts && has_instance);

    if has_too_few_standbys(database, until_return) {
        Some(DownUntil::NodeReturns)
    } else if has_too_few_standbys(database, moving) {
        Some(DownUntil::Replaced)
    } else {
        None
    }
}

/// Whether commits wait while this many instances are down. One of those that remain is the primary.
fn has_too_few_standbys(database: &Database<'_>, down: i64) -> bool {
    down > 0 && (1..=database.cluster.required_standbys).contains(&(database.cluster.instances - down))
}

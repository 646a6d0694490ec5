//! The order of unattended requests that are not blocked.
//!
//! The oldest request starts first, so none starves. The leader's node is last, because it needs a leader change. A
//! blocked request is skipped until it is unblocked, so that one unhealthy node does not delay all others. This module
//! does not limit how many nodes may be unavailable.

use super::run::Run;
use crate::api::{Phase, Trigger};
use crate::facts::{Item, Maintenance, Source};

/// The sort key of a request: the leader's node last, then by age, then by name.
pub(crate) type QueueKey<'a> = (bool, Option<jiff::Timestamp>, &'a str);

/// Why this request must wait in the queue, if so. Manual requests never wait.
pub(super) fn wait_reason(run: &Run<'_>) -> Option<String> {
    if run.trigger() == Trigger::Manual {
        return None;
    }
    let Some(items) = run.current(&run.input.facts.maintenances, Maintenance::SPEC.max_age_seconds) else {
        return Some("cannot read the other requests".to_owned());
    };
    let leader = run.input.placement.map(|seat| seat.node.as_str());
    let mut own = None;
    let mut first: Option<&Maintenance> = None;
    for item in items {
        let one = match item {
            Item::Good(one) => one,
            Item::Malformed(bad) => return Some(format!("{} is malformed and may be ahead in the queue", bad.object)),
        };
        if one.metadata.name == run.name() {
            own = Some(key_of(one, leader));
        } else if is_queued(one) && first.is_none_or(|first| key_of(one, leader) < key_of(first, leader)) {
            first = Some(one);
        }
    }
    let Some(own) = own else { return Some("this Maintenance is not listed by the API yet".to_owned()) };
    first.filter(|first| key_of(first, leader) < own).map(|first| {
        let (node, name) = (&first.node_name, &first.metadata.name);
        format!("{node} is ahead in the queue ({name})")
    })
}

fn key_of<'a>(one: &'a Maintenance, leader: Option<&str>) -> QueueKey<'a> {
    queue_key(&one.node_name, one.created, &one.metadata.name, leader)
}

/// The sort key of a request. `leader` is the node that runs the leader's pod.
pub(crate) fn queue_key<'a>(
    node: &str,
    created: Option<jiff::Timestamp>,
    name: &'a str,
    leader: Option<&str>,
) -> QueueKey<'a> {
    (leader == Some(node), created, name)
}

/// Whether this is an unattended request that is not blocked.
fn is_queued(one: &Maintenance) -> bool {
    one.phase == Phase::Pending && one.trigger == Trigger::Unattended && !one.blocked
}

//! The order of unattended requests that are not blocked.
//!
//! The oldest request starts first, so none starves. The leader's node is last, because it needs a leader change. A
//! blocked request is skipped until it is unblocked, so that one unhealthy node does not delay all others. A request
//! that a run blocked keeps its place until it has been evaluated after that run. This module does not limit how
//! many nodes may be unavailable. If runs may overlap, `parallel` decides.

mod parallel;

use super::run::Run;
use crate::api::{GateId, Phase, Reason, Trigger, after};
use crate::facts::{Item, Maintenance, Source};
use crate::repeats::{Rank, Repeats};

/// How long after the end of a run its block can still be in another request's status. Two polls in an open window.
const STALE_BLOCK_SECONDS: i64 = 60;

/// The sort key of a request: nodes that repeat last, before them the leader's node, then by age, then by name.
pub(crate) type QueueKey<'a> = (Rank, bool, Option<jiff::Timestamp>, &'a str);

/// Why a request waits in the queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Wait {
    pub why: String,
    /// It waits for another stage, a slot or the leader's node, and counts as blocked meanwhile.
    pub is_long: bool,
}

impl Wait {
    const fn short(why: String) -> Self {
        Self { why, is_long: false }
    }

    fn behind(first: &Maintenance) -> Self {
        Self::short(format!("{} is ahead in the queue ({})", first.node_name, first.metadata.name))
    }
}

/// Why this request must wait in the queue, if so. Manual requests never wait.
pub(super) fn wait_reason(run: &Run<'_>) -> Option<Wait> {
    if run.trigger() == Trigger::Manual {
        return None;
    }
    let Some(items) = run.current(&run.input.facts.maintenances, Maintenance::SPEC.max_age_seconds) else {
        return Some(Wait::short("cannot read the other requests".to_owned()));
    };
    let leader = run.input.placement.map(|seat| seat.node.as_str());
    let ended = run.input.facts.maintenances.good().filter(|one| one.phase.get().is_ok_and(Phase::is_terminal));
    let just_ended = ended.filter_map(|one| one.step_started).any(|at| run.input.now < after(at, STALE_BLOCK_SECONDS));
    let repeats = Repeats::of(run.input.facts, run.input.now);
    let key_of = |one| key_of(one, leader, &repeats);
    let mut own = None;
    let mut first: Option<&Maintenance> = None;
    for item in items {
        let one = match item {
            Item::Good(one) => one,
            Item::Malformed(bad) => {
                return Some(Wait::short(format!("{} is malformed and may be ahead in the queue", bad.object)));
            }
        };
        if one.metadata.name == run.name() {
            own = Some(one);
        } else if is_queued(one, just_ended) && first.is_none_or(|first| key_of(one) < key_of(first)) {
            first = Some(one);
        }
    }
    let Some(own) = own else { return Some(Wait::short("this Maintenance is not listed by the API yet".to_owned())) };
    if run.input.settings.is_parallel() {
        return parallel::wait(run, own, |one| key_of(one) < key_of(own));
    }
    let first = first.filter(|first| key_of(*first) < key_of(own))?;
    // The leader must hand over first, perhaps to the replica on this node. That one takes the Lease only while the
    // request of its node counts as blocked.
    Some(Wait { is_long: leader == Some(first.node_name.as_str()), ..Wait::behind(first) })
}

fn key_of<'a>(one: &'a Maintenance, leader: Option<&str>, repeats: &Repeats<'_>) -> QueueKey<'a> {
    queue_key(&one.node_name, one.created, &one.metadata.name, leader, repeats)
}

/// The sort key of a request. `leader` is the node that runs the leader's pod.
pub(crate) fn queue_key<'a>(
    node: &str,
    created: Option<jiff::Timestamp>,
    name: &'a str,
    leader: Option<&str>,
    repeats: &Repeats<'_>,
) -> QueueKey<'a> {
    (repeats.rank(node), leader == Some(node), created, name)
}

/// Whether this is an unattended request that is not blocked, or whose status still shows a run that has just ended.
fn is_queued(one: &Maintenance, just_ended: bool) -> bool {
    let waited_for_run = one.waits_since.iter().any(|((gate, reason, _), _)| {
        gate == GateId::Exclusive.as_str() || reason == Reason::KuredLockHeldByMaint.as_str()
    });
    one.phase == Phase::Pending
        && one.trigger == Trigger::Unattended
        && (!one.blocked || (just_ended && waited_for_run))
}

//! Whether it is a request's turn, and how long it may wait for it.

use crate::api::{Time, Trigger};
use crate::mutant;
use crate::run::input::StepInput;
use crate::run::state::{self, Run};
use crate::scheduling::queue::{Queue, Wait};
use crate::scheduling::roll::{StartTimeout, Turn};

/// How long a request may start whatever its start timeout, because the leader needs a few steps even if nothing blocks.
const MIN_LIFE_SECONDS: i64 = 15;
/// How long a request of a roll may start after its timeout, because the leader may notice its turn late.
const LATE_TURN_SECONDS: i64 = 300;

/// Why this request must wait in the queue, if so. A manual request waits only for its roll.
pub fn queue_wait(run: &Run<'_>) -> Option<Wait> {
    let StepInput { facts, settings, placement, now, .. } = *run.input;
    if run.trigger() == Trigger::Manual {
        return run.roll_wait();
    }
    let own = match state::listed(run) {
        Ok(own) => own,
        Err(wait) => return Some(wait),
    };
    let queue = Queue::new(facts, settings, placement.map(|leader| leader.node.as_str()), now);
    queue.wait(own, run.status.healthy_since.as_ref().and_then(Time::instant))
}

pub fn start_timeout(run: &Run<'_>) -> i64 {
    run.input.maintenance.spec.start_timeout_seconds.unwrap_or(run.settings().start_timeout_seconds)
}

/// Whether a manual request has waited for its start timeout.
pub fn has_timed_out(run: &Run<'_>) -> bool {
    has_waited(run, start_timeout(run))
}

/// Whether a manual request is too old to start, even if nothing blocks it.
pub fn has_expired(run: &Run<'_>) -> bool {
    mutant!(StartsExpiredRequests => return false);
    let follows_another = run.roll().is_some_and(|roll| roll.position > 1);
    let late = if follows_another { LATE_TURN_SECONDS } else { 0 };
    has_waited(run, start_timeout(run).saturating_add(late).max(MIN_LIFE_SECONDS))
}

/// Whether a manual request has waited this long since its creation, with or without a leader. In a roll, the time
/// counts from its turn. An unparsable start time counts as timed out.
fn has_waited(run: &Run<'_>, seconds: i64) -> bool {
    let turn = match run.turn() {
        None => None,
        Some(Ok(Turn::Now(since))) => since,
        Some(Err(_)) if run.roll().is_some_and(|roll| roll.position == 1) => None,
        Some(_) => return false,
    };
    let seen = run.status.step_started_at.as_ref().and_then(Time::instant);
    let created = seen.map(|seen| run.input.maintenance.created().map_or(seen, |created| created.min(seen)));
    run.trigger() == Trigger::Manual
        && created.is_none_or(|since| run.input.now >= StartTimeout { since, seconds }.counted_from(turn).ends())
}

//! Checks from a few sources whether a run must keep waiting, which saves a full step (decision 0013).
//!
//! A check only sets the time of a step. Whatever a run does next is decided by [`crate::run::step`] on all of its facts.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::required::{self, QUEUE_GATES};
use crate::api::v1alpha1::Maintenance;
use crate::api::{Finding, GateId, Moment, Phase, Reason, SourceId, Status, Time, after};
use crate::facts::Item;
use crate::gates::{self, GateSpec};
use crate::run::input::StepInput;
use crate::run::queue::turn;
use crate::run::state::Run;

/// How long Acting and Settling check their gates between steps. Seconds hardly count in a longer wait, such as for a
/// rebuild.
const EARLY_SECONDS: i64 = 120;

/// Why it is not a request's turn.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueWait {
    /// The reasons of the blocking [`QUEUE_GATES`].
    reasons: Vec<Reason>,
    /// The runs in flight, and whether each is held.
    runs: Vec<(String, bool)>,
    queue: Option<String>,
    /// When a soak or another wait that a gate has scheduled ends.
    pub ends_at: Option<Timestamp>,
    /// The number of pending requests.
    pub requests: u32,
    /// A gate blocks the request, but its status still claims a place in the queue.
    pub blocks_queue: bool,
    /// The request must end: it has exceeded its start timeout, or its roll has stopped.
    pub timed_out: bool,
}

impl QueueWait {
    /// Whether a status that was written during `other` still describes this wait.
    pub fn has_causes_of(&self, other: &Self) -> bool {
        (&self.reasons, &self.runs, &self.queue) == (&other.reasons, &other.runs, &other.queue)
    }

    /// Whether a run is in flight, whose end may bring the request's turn.
    pub const fn is_behind_run(&self) -> bool {
        !self.runs.is_empty()
    }
}

/// Why a pending request cannot start whatever its other gates say: too many nodes are unavailable, or another request
/// is ahead. `None` if it may be its turn.
pub fn queue_wait(input: &StepInput<'_>) -> Option<QueueWait> {
    let run = Run::new(input);
    let maintenances = input.facts.maintenances.known()?;
    let block = |id| gates::spec_of(id).and_then(|gate| blocking(&run, gate, Moment::Start));
    let exclusive = block(GateId::Exclusive);
    let queue = if exclusive.is_some() { None } else { Some(turn::queue_wait(&run)?.why) };
    let blocks_queue = exclusive.is_some() && run.status.blocked_since.is_none();
    let others = QUEUE_GATES.into_iter().filter(|id| *id != GateId::Exclusive).filter_map(block);
    let findings: Vec<Finding> = exclusive.into_iter().chain(others).collect();
    let ends = findings.iter().filter_map(|finding| finding.outlook.as_ref()?.wait_ends);
    let in_flight = input.facts.maintenances.valid().filter(|maintenance| maintenance.in_flight());
    let requests =
        maintenances.iter().filter(|item| matches!(item, Item::Valid(request) if request.phase == Phase::Pending));
    Some(QueueWait {
        reasons: findings.iter().map(|finding| finding.reason).collect(),
        runs: in_flight.map(|run| (run.metadata.name.clone(), run.phase == Phase::Held)).collect(),
        queue,
        ends_at: ends.filter(|end| *end > input.now).min(),
        requests: u32::try_from(requests.count()).unwrap_or(u32::MAX),
        blocks_queue,
        timed_out: turn::has_timed_out(&run) || run.roll_stop().is_some(),
    })
}

/// The sources of [`is_still_blocked`], if gates that need no sweep blocked the last step.
pub fn blocker_sources(maintenance: &Maintenance, now: Timestamp) -> Option<BTreeSet<SourceId>> {
    let (moment, gates) = blockers(maintenance, now)?;
    let mut sources: BTreeSet<SourceId> = gates.iter().flat_map(|gate| gate.reads_at(moment)).collect();
    if moment == Moment::Settle && gates.iter().any(|gate| gate.id == GateId::Workloads) {
        sources.extend(gates::recovery::READS.into_iter().chain([SourceId::Nodes]));
    }
    (!sources.is_empty()).then_some(sources)
}

/// Whether one of those gates still blocks, and the phase has time left.
pub fn is_still_blocked(input: &StepInput<'_>) -> bool {
    let run = Run::new(input);
    let Some((moment, gates)) = blockers(input.maintenance, input.now) else { return false };
    !run.is_past_deadline() && gates.iter().any(|gate| blocking(&run, gate, moment).is_some())
}

/// The blocking gates that are cheapest to evaluate, and their moment. Gate `control` pauses a run rather than blocks
/// it, only a step changes what gate `host` sees, and a watch reports the release of kured's lock.
fn blockers(maintenance: &Maintenance, now: Timestamp) -> Option<(Moment, Vec<&'static GateSpec>)> {
    let (phase, status) = (maintenance.phase(), maintenance.status.as_ref()?);
    let started = status.step_started_at.as_ref().and_then(Time::instant);
    let is_early = started.is_some_and(|started| now < after(started, EARLY_SECONDS));
    let is_checked = phase == Phase::Verifying || (matches!(phase, Phase::Acting | Phase::Settling) && is_early);
    if !is_checked {
        return None;
    }

    let moment = required::moment_of(phase)?;
    let reads = |gate: &GateSpec, source| gate.reads_at(moment).any(|read| read == source);
    let (with_probes, without): (Vec<_>, Vec<_>) = status
        .findings
        .iter()
        .filter(|finding| finding.status == Status::Block)
        .filter(|finding| finding.reason != Reason::KuredLockNotReleased)
        .filter_map(|finding| gates::spec_of(finding.gate.parse().ok()?))
        .filter(|gate| ![GateId::Control, GateId::Host].contains(&gate.id) && !reads(gate, SourceId::Matrix))
        .partition(|gate| reads(gate, SourceId::ApiServers));
    Some((moment, if without.is_empty() { with_probes } else { without }))
}

/// The gate's finding if it blocks. An unknown result needs a full step, which reports it.
fn blocking(run: &Run<'_>, gate: &GateSpec, moment: Moment) -> Option<Finding> {
    run.with_gate_input(moment, |input| gate.evaluate(input)).filter(|finding| finding.status == Status::Block)
}

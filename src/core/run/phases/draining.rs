//! The Draining phase: evicts the pods of the node while the gates pass.

use crate::api::{Moment, Outcome, Phase, Reason};
use crate::run::actions::kured::commit;
use crate::run::state::{FAST_POLL_SECONDS, POLL_SECONDS, Run};
use crate::run::steps::drain::progress::DrainState;
use crate::run::steps::drain::storage::{self, Recheck};
use crate::run::steps::drain::{self, surge};
use crate::run::steps::{cordon, preconditions, tolerations};
use crate::run::transition::{Next, back_out, enter, leaves, stay};

/// The message of the run while a gate blocks.
const PAUSED: &str = "cordoned; evictions are paused until the gates pass";

pub fn step(run: &mut Run<'_>) -> Next {
    commit::commit_if_locked(run)?;
    let checked = preconditions::check(run, Moment::Cordoned, true);
    if leaves(&checked) {
        drain::update_final_counts(run);
    }
    let (node, mut findings) = checked?;
    cordon::update_owner_term(run, node)?;
    let mut drained = drain::evaluate(run);
    if run.is_past_deadline() {
        if findings.iter().any(|finding| finding.blocks() && finding.reason == Reason::KuredBlockingPod) {
            preconditions::require_gates(run, &findings)?;
        }
        let why = format!("timed out evicting pods: {}", drain::waiting_line(run));
        return back_out(Outcome::DrainDeadline, Phase::Failed, why);
    }
    if let DrainState::InProgress(next, awaits) = &mut drained
        && Run::worst(&findings).is_none()
    {
        match storage::recheck(run, next) {
            Recheck::Proceed if awaits.storage => storage::report_cause(run, &findings),
            Recheck::Proceed => {}
            // A step that awaits nothing is followed by a full refresh that includes the volumes.
            Recheck::NeedsFacts => return run.wait(0),
            Recheck::Blocked(finding) => storage::report(run, &mut findings, *finding),
        }
    }
    let gates = preconditions::require_gates(run, &findings);
    run.status.message = match &drained {
        _ if gates.is_break() => PAUSED.to_owned(),
        DrainState::Postponed(why) => format!("cordoned; {why}"),
        _ => drain::EVICTING.to_owned(),
    };
    gates?;

    match drained {
        DrainState::Empty => return enter(Phase::Acting, "drained"),
        DrainState::Impossible(outcome, why) => return back_out(outcome, Phase::Failed, why),
        // A step that awaits nothing is followed by a full refresh, which includes those sources.
        DrainState::NeedsFacts => run.requeue_in(1),
        DrainState::Unknown => run.requeue_in(FAST_POLL_SECONDS),
        // No pod is down for this wait, and each step reads all sources.
        DrainState::Postponed(_) => run.requeue_in(POLL_SECONDS),
        // The next poll is already scheduled.
        DrainState::InProgress(next, awaits) => drain::evict(run, next, awaits),
        DrainState::Surging(moves) => surge::move_labels(run, moves),
    }
    // Doing this beside the evictions keeps it from delaying the reboot.
    if run.status.node.as_ref().is_some_and(|node| node.stays.values().any(|stays| *stays)) {
        tolerations::raise(run);
    }
    stay()
}

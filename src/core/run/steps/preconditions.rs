//! The checks of every step before commit. Any failure leads to BackingOut.

use std::ops::ControlFlow::{Break, Continue};

use super::{cordon, drain, hooks, verification};
use crate::api::{Finding, GateId, Moment, Outcome, Phase, Problem, Reason, Status, Strategy, Time, after};
use crate::facts::Node;
use crate::mutant;
use crate::run::actions::kured::{closing, commit};
use crate::run::input::StepInput;
use crate::run::state::placement::LeaderPosition;
use crate::run::state::stops::Restriction;
use crate::run::state::{FAST_POLL_SECONDS, POLL_SECONDS, Run};
use crate::run::transition::{Flow, back_out, enter, stay};

/// Maximum number of pods that a message names.
const MAX_NAMED_PODS: usize = 20;

/// Continues if the gates pass and the node is still drained.
pub fn allow_hand_over(run: &mut Run<'_>, findings: &[Finding]) -> Flow {
    mutant!(SkipsGatesAtHandover => { let _ = require_gates(run, findings); return require_drained(run); });
    require_gates(run, findings)?;
    require_drained(run)
}

/// Why a run in Acting could not start its action now. Discards the rollback or the wait that would follow.
pub fn hand_over_blocker<'a>(input: &'a StepInput<'a>) -> Option<String> {
    let run = &mut Run::new(input);
    run.status.message.clear();
    let findings = match check(run, Moment::Handover, true) {
        Continue((_, findings)) => findings,
        Break(transition) => return Some(transition.why().unwrap_or(&run.status.message).to_owned()),
    };
    let gate = Run::worst(&findings).map(|worst| format!("{} ({})", worst.gate, worst.reason));
    if allow_hand_over(run, &findings).is_continue() {
        return None;
    }
    Some(gate.unwrap_or_else(|| "the node may no longer be drained".to_owned()))
}

/// Pods that appear after the drain and cannot stay block the run like a gate.
fn require_drained(run: &mut Run<'_>) -> Flow {
    if run.strategy() != Strategy::Drain {
        return Continue(());
    }
    let why = match drain::remaining_pods(run) {
        None => "cannot confirm that the node is still drained".to_owned(),
        Some(names) if names.is_empty() => return Continue(()),
        Some(names) => format!("pods returned to the node: {}", format_names(&names)),
    };
    wait_while_blocked(run, &why)
}

/// Lists the first names and counts the rest.
fn format_names(names: &[String]) -> String {
    let more = names.len().saturating_sub(MAX_NAMED_PODS);
    let more = if more > 0 { format!(", and {more} more") } else { String::new() };
    format!("{}{more}", names[..names.len().min(MAX_NAMED_PODS)].join(", "))
}

/// Checks what ends or pauses a run before commit, in order of precedence.
pub fn check<'a>(run: &mut Run<'a>, moment: Moment, cordoned: bool) -> Flow<(&'a Node, Vec<Finding>)> {
    if run.is_deleted() {
        return back_out(Outcome::RecordDeleted, Phase::Cancelled, "the Maintenance was deleted");
    }
    run.back_out_if_stopped(None)?;
    if run.boot_id_before().is_empty() {
        let why = "the node's boot ID is missing from the Maintenance status";
        return back_out(Outcome::ActionNotStarted, Phase::Failed, why);
    }
    if let Some(why) = run.early_command_error() {
        return back_out(Outcome::ActionNotStarted, Phase::Failed, why);
    }
    let node = run.require_node()?;
    commit::commit_if_rebooted(run, node)?;
    if run.has_new_boot(node) {
        return rebooted_elsewhere(run, node);
    }
    let findings = run.findings(moment);
    run.store_findings(&findings);
    run.store_overridden();
    run.back_out_if_stopped(Some(node))?;
    back_out_if_observing(run)?;
    pause_if_halted(run)?;
    if cordoned && !cordon::is_in_place(run, node) {
        return cordon::back_out_for_loss(node);
    }
    if cordoned && !hooks::are_in_effect(&run.status) {
        return back_out(Outcome::ActionNotStarted, Phase::Failed, "the pre-hooks are no longer in effect");
    }
    if let Some(finding) = findings.iter().find(|finding| is_other_node_failure(finding)) {
        run.blocker = Some(finding.into());
        return back_out(Outcome::OtherNodeUnavailable, Phase::Failed, &finding.message);
    }
    if let Some(problem) = findings.iter().find_map(suspected_software) {
        // This run has not failed, and waiting with the node drained would gain nothing.
        return back_out(problem.reason, Phase::Cancelled, &problem.message);
    }
    if let Some(finding) = findings.iter().find(|finding| is_window_closed(finding)) {
        return back_out(Outcome::WindowClosed, Phase::Failed, &finding.message);
    }
    leave_to_other_replica(run, node)?;
    Continue((node, findings))
}

fn back_out_if_observing(run: &Run<'_>) -> Flow {
    mutant!(ChecksModeOnce => return Continue(()));
    if crate::facts::stop::is_forbidden_by_mode(run.trigger(), run.input.settings) {
        return back_out(Reason::ObserveMode, Phase::Cancelled, "the mode was changed to observe");
    }
    Continue(())
}

fn rebooted_elsewhere<T>(run: &mut Run<'_>, node: &Node) -> Flow<T> {
    run.status.intent = None;
    run.warn("the node rebooted before the action started (power loss or manual reboot)");
    verification::record_return(run, node);
    // In Cordoning the cordon may not exist yet. Avoid a warning that it was removed.
    if !run.owns_node(node) {
        run.status.cordon_off_at = Some(Time::from(run.input.now));
    }
    run.status.outcome = Outcome::RebootedElsewhere.into();
    enter(Phase::Verifying, "rebooted outside maint; verifying the node")
}

/// Whether another node is unavailable or failing, which causes an immediate rollback. A foreign or unreadable lock,
/// node pressure and unknown results wait until the hand-over timeout like any other block.
fn is_other_node_failure(finding: &Finding) -> bool {
    finding.status == Status::Block
        && matches!(
            finding.reason,
            Reason::TooManyUnavailable | Reason::NodeNotReady | Reason::NodeLeaseStale | Reason::NodeNetworkUnavailable
        )
        && matches!(finding.gate, GateId::Exclusive | GateId::NodesReady)
}

/// The problem that keeps the node from getting newer software, if the finding has one.
fn suspected_software(finding: &Finding) -> Option<&Problem> {
    if finding.gate != GateId::Workloads || finding.status != Status::Block {
        return None;
    }
    let mut blocking = finding.problems.iter().filter(|part| part.status == Status::Block);
    blocking.find(|part| matches!(part.reason, Reason::WorkloadNotRecovered | Reason::KernelSuspected))
}

/// Whether the window's hard stop has passed. With clock skew the result is unknown, and the run waits.
fn is_window_closed(finding: &Finding) -> bool {
    finding.status == Status::Block && finding.gate == GateId::Window
}

/// Pauses the run under a halt. Afterwards, extends the deadlines by the duration of the halt.
fn pause_if_halted(run: &mut Run<'_>) -> Flow {
    let now = run.input.now;
    if let Restriction::SetBy(by) = run.halt() {
        run.withdraw();
        if run.status.halted_since.is_none() {
            run.status.halted_since = Some(Time::from(now));
            run.status.message = format!("halted by {by}: the node is left unchanged until unhalt or cancel");
            run.note(run.status.message.clone());
        }
        return run.wait(POLL_SECONDS);
    }
    if let Some(since) = run.status.halted_since.take().as_ref().and_then(Time::instant) {
        let pause = now.duration_since(since).as_secs().max(0);
        for text in [&mut run.status.deadline, &mut run.status.blocked_since] {
            if let Some(at) = text.as_ref().and_then(Time::instant) {
                *text = Some(Time::from(after(at, pause)));
            }
        }
        run.note(format!("resumed after a halt of {}", crate::text::duration(pause)));
    }
    Continue(())
}

/// Continues if the gates pass. While they do not, no eviction or action starts. After the timeout the run backs out.
pub fn require_gates(run: &mut Run<'_>, findings: &[Finding]) -> Flow {
    if let Some(worst) = Run::worst(findings) {
        run.blocker = Some(worst.into());
        return wait_while_blocked(run, &format!("{} ({}): {}", worst.gate, worst.reason, worst.cause()));
    }
    // Gate `control` reads the same documents. If the two results ever differ, the safer one applies.
    if let Restriction::Unreadable(why) = run.halt() {
        return wait_while_blocked(run, &why);
    }
    if let Err(why) = run.hold_lock() {
        run.requeue_in(FAST_POLL_SECONDS);
        return wait_while_blocked(run, &why);
    }
    run.status.blocked_since = None;
    Continue(())
}

pub fn wait_while_blocked<T>(run: &mut Run<'_>, why: &str) -> Flow<T> {
    let now = run.input.now;
    let limit = run.status.limits.as_ref().map_or(0, |limits| limits.handover_seconds);
    let since = run.status.blocked_since.as_ref().and_then(Time::instant).unwrap_or(now);
    run.status.blocked_since = Some(Time::from(since));
    if now >= after(since, limit) || run.is_past_deadline() {
        let text = format!("gates did not pass within {}: {why}", crate::text::duration(limit));
        // A pod that the user protects is no failure, so the other nodes continue.
        if run.blocker.as_ref().is_some_and(|by| by.reason == Reason::KuredBlockingPod.as_str()) {
            return back_out(Reason::KuredBlockingPod, Phase::Cancelled, text);
        }
        return back_out(Outcome::HandoverTimeout, Phase::Failed, text);
    }
    run.wait(POLL_SECONDS)
}

/// Before commit, a leader on the target leaves the run to another replica, and rolls it back if none takes over in
/// time.
pub fn leave_to_other_replica(run: &mut Run<'_>, node: &Node) -> Flow {
    let position = run.leader_position();
    if run.settings().allow_self || position == LeaderPosition::Elsewhere {
        return Continue(());
    }
    let (now, name) = (run.input.now, &node.metadata.name);
    let limit = run.status.limits.as_ref().map_or(0, |limits| limits.handover_seconds);
    let since = run.status.blocked_since.as_ref().and_then(Time::instant).unwrap_or(now);
    run.status.blocked_since = Some(Time::from(since));
    let why = format!("the leader's pod runs on {name}, and no other replica has taken over");
    // A gate may have used up the limit. The next leader then names that gate as the cause.
    if position == LeaderPosition::HandsOver && now < after(since, limit.saturating_mul(2)) {
        run.status.message = format!("the leader's pod was on {name}, so the run needs another leader");
        run.note(run.status.message.clone());
        run.hand_over = true;
    } else if now >= after(since, limit) || run.is_past_deadline() {
        return back_out(Reason::LeaderOnTarget, Phase::Failed, why);
    } else {
        run.withdraw();
        closing::is_closed(run, Some(node));
        run.status.set_wait(&why);
        run.requeue_in(POLL_SECONDS);
    }
    stay()
}

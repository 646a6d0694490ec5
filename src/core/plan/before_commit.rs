//! The phases before commit: Cordoning, Draining and Acting. Any failure in them leads to BackingOut.

use super::commands::Restriction;
use super::drain::{self, DrainState};
use super::run::{ActionPod, FAST_POLL_SECONDS, POLL_SECONDS, Run, Target};
use super::storage::{self, Recheck};
use super::{Effect, StepInput, closing, failure, grant, hooks, host, kured_commit, placement, preflight, surge};
use crate::api::v1alpha1::Intent;
use crate::api::{
    Action, Finding, GateId, Lenient, Moment, Outcome, Owner, Phase, Reason, Status, Strategy, Time, after,
};
use crate::facts::Node;
use crate::gates::recovery;
use crate::mutant;

/// Maximum number of pods that a message names.
const MAX_NAMED_PODS: usize = 20;

pub(super) fn cordoning(run: &mut Run<'_>) {
    if kured_commit::commit_if_locked(run) {
        return;
    }
    let Some((node, findings)) = check_preconditions(run, Moment::Cordoned, false) else { return };
    let (marked, was) = (run.owns_node(node), run.was_unschedulable());
    if marked && !still_cordoned(run, node) {
        return cordon_lost(run, node);
    }
    if !marked && node.unschedulable != was {
        // After the gates passed, another client cordoned the node or removed a cordon that the operator had allowed.
        let (outcome, why) = if was {
            (Outcome::CordonRemoved.as_str(), "the node's existing cordon was removed")
        } else {
            (Reason::TargetCordonedByOther.as_str(), "another client cordoned the node first")
        };
        return run.back_out_for(outcome, Phase::Failed, why);
    }
    if !gates_pass(run, &findings) {
        return;
    }
    if marked && node.owner().is_some_and(|owner| owner == current_owner(run)) {
        if !hooks::prepare(run, node) {
            return;
        }
        match run.with_gate_input(Moment::Cordoned, recovery::affected) {
            Ok(workloads) => run.status.workloads = workloads,
            Err(why) => return wait_while_blocked(run, &why),
        }
        run.start_downtime();
        // From here on, kured has observed the cordon when it queries.
        run.raise_epoch();
        mutant!(CordonOnlyEvicts => return run.enter(Phase::Draining, "cordoned"));
        return match run.strategy() {
            Strategy::Drain => run.enter(Phase::Draining, "cordoned; evicting pods"),
            Strategy::CordonOnly => run.enter(Phase::Acting, "cordoned; no pods will be evicted"),
        };
    }
    if !marked && !preflight::has_passed(run, node) {
        return;
    }
    if run.is_past_deadline() {
        return run.back_out(Outcome::HandoverTimeout, Phase::Failed, "timed out cordoning the node");
    }
    run.start_database_downtime();
    run.emit(cordon(run, node));
    run.requeue_in(FAST_POLL_SECONDS);
}

pub(super) fn draining(run: &mut Run<'_>) {
    if kured_commit::commit_if_locked(run) {
        return;
    }
    let Some((node, mut findings)) = check_preconditions(run, Moment::Cordoned, true) else {
        if run.status.phase != Phase::Draining {
            drain::update_final_counts(run);
        }
        return;
    };
    if update_owner_term(run, node) {
        return;
    }
    let mut drained = drain::evaluate(run);
    if run.is_past_deadline() {
        let why = format!("timed out evicting pods: {}", drain::waiting_line(run));
        return run.back_out(Outcome::DrainDeadline, Phase::Failed, why);
    }
    if let DrainState::InProgress(next, awaits) = &mut drained
        && Run::worst(&findings).is_none()
    {
        match storage::recheck(run, next) {
            Recheck::Proceed if awaits.storage => storage::report_cause(run, &findings),
            Recheck::Proceed => {}
            // A step that awaits nothing is followed by a full refresh that includes the volumes.
            Recheck::NeedsFacts => return run.requeue_in(0),
            Recheck::Blocked(finding) => storage::report(run, &mut findings, *finding),
        }
    }
    if !gates_pass(run, &findings) {
        return;
    }
    match drained {
        DrainState::Empty => run.enter(Phase::Acting, "drained"),
        DrainState::Unknown => run.requeue_in(FAST_POLL_SECONDS),
        // The next poll is already scheduled.
        DrainState::InProgress(next, awaits) => drain::evict(run, next, awaits),
        DrainState::Surging(moves) => surge::move_labels(run, moves),
        DrainState::Impossible(outcome, why) => run.back_out(outcome, Phase::Failed, why),
    }
}

pub(super) fn acting(run: &mut Run<'_>) {
    // Check for a commit first, because nothing is rolled back after it.
    if kured_commit::commit_if_locked(run) {
        return;
    }
    match run.action() {
        Ok(Action::Pod) => match run.action_pod() {
            ActionPod::Unreadable => return run.requeue_in(FAST_POLL_SECONDS),
            ActionPod::Found(_) if run.status.offered_at.is_some() => return commit(run, "the action pod was created"),
            ActionPod::Found(pod) => {
                let why = format!("pod {} already exists and was not created by this run", pod.metadata.full_name());
                return run.back_out(Outcome::ActionNotStarted, Phase::Failed, why);
            }
            ActionPod::Missing => {}
        },
        Ok(Action::External) if run.was_claimed() => return commit(run, "the command was claimed"),
        Ok(Action::External | Action::Kured) => {}
        Err(error) => return run.back_out(Outcome::ActionNotStarted, Phase::Failed, error.to_string()),
    }
    let Some((node, findings)) = check_preconditions(run, Moment::Handover, true) else {
        if run.status.halted_since.is_some() && run.status.phase == Phase::Acting {
            // Close the grant even under a halt: kured must not act on it, and closing does not change the node.
            if let Target::Found(node) = run.target() {
                let why = run.status.message.clone();
                closing::is_closed(run, Some(node));
                run.status.message = why;
            }
        }
        return;
    };
    if update_owner_term(run, node) {
        return;
    }
    if !may_hand_over(run, &findings) || !host::has_result(run) {
        // Withdraw an unclaimed intent. The same write makes a concurrent claim fail.
        run.withdraw();
        if run.status.phase == Phase::Acting {
            closing::is_closed(run, Some(node));
        }
        return;
    }
    if run.is_past_deadline() {
        let limit = run.status.limits.as_ref().map_or(0, |limits| limits.handover_seconds);
        let why = match run.action() {
            Ok(Action::Kured) => grant::timeout_message(run, limit),
            Ok(Action::External) => format!("the command was not claimed within {}", crate::text::duration(limit)),
            _ => format!("the action pod could not be created within {}", crate::text::duration(limit)),
        };
        return run.back_out(Outcome::ActionNotStarted, Phase::Failed, why);
    }
    if run.uses_kured() {
        return grant::hand_over(run, node);
    }
    hand_over(run, node);
}

fn may_hand_over(run: &mut Run<'_>, findings: &[Finding]) -> bool {
    let gates_pass = gates_pass(run, findings);
    mutant!(SkipsGatesAtHandover => let gates_pass = true);
    gates_pass && stays_drained(run)
}

/// Why a run in Acting could not start its action now. Discards the rollback or the wait that would follow.
pub(super) fn hand_over_blocker<'a>(input: &'a StepInput<'a>) -> Option<String> {
    let run = &mut Run::new(input);
    run.status.message.clear();
    let Some((_, findings)) = check_preconditions(run, Moment::Handover, true) else {
        return Some(std::mem::take(&mut run.status.message));
    };
    let gate = Run::worst(&findings).map(|worst| format!("{} ({})", worst.gate, worst.reason));
    (!may_hand_over(run, &findings)).then(|| gate.unwrap_or_else(|| "the node may no longer be drained".to_owned()))
}

/// Pods that appear after the drain and cannot stay block the run like a gate.
fn stays_drained(run: &mut Run<'_>) -> bool {
    if run.strategy() != Strategy::Drain {
        return true;
    }
    let why = match drain::remaining_pods(run) {
        None => "cannot confirm that the node is still drained".to_owned(),
        Some(names) if names.is_empty() => return true,
        Some(names) => format!("pods returned to the node: {}", format_names(&names)),
    };
    wait_while_blocked(run, &why);
    false
}

/// Lists the first names and counts the rest.
fn format_names(names: &[String]) -> String {
    let more = names.len().saturating_sub(MAX_NAMED_PODS);
    let more = if more > 0 { format!(", and {more} more") } else { String::new() };
    format!("{}{more}", names[..names.len().min(MAX_NAMED_PODS)].join(", "))
}

/// Writes the intent. The action starts in the next step, once the intent is persisted.
fn hand_over(run: &mut Run<'_>, node: &Node) {
    let now = run.input.now;
    let intended = run.status.intent.as_ref().is_some_and(|intent| intent.boot_id == node.boot_id);
    let external = matches!(run.action(), Ok(Action::External));
    mutant!(ActsBeforeIntent => let intended = intended || !external);
    if !intended || external {
        let first = !intended;
        let at =
            run.status.intent.as_ref().filter(|_| intended).map_or_else(|| Time::from(now), |intent| intent.at.clone());
        run.status.intent = Some(Intent {
            boot_id: node.boot_id.clone(),
            at,
            valid_until: Time::from(after(now, run.settings().go_seconds)),
        });
        if first {
            if external {
                run.status.offered_at = Some(Time::from(now));
            }
            let boot = if run.status.reboots { format!(" on boot {}", node.boot_id) } else { String::new() };
            run.note(format!("gates passed: the action may start{boot}"));
            if external && !run.input.maintenance.spec.command_waits {
                // The operator may act at any time after this notification.
                commit(run, "the operator was notified to proceed");
                return run.notify_go();
            }
        }
        run.requeue_in(if external { POLL_SECONDS.min(run.settings().go_seconds / 3) } else { 0 });
        return;
    }
    if failure::back_out_on_failure(run, &run.action_pod_name(), "the action pod could not be created") {
        return;
    }
    // This status write follows the last gate check and precedes the pod. It conflicts if a stop was written first.
    run.status.offered_at.get_or_insert_with(|| Time::from(now));
    let boot_id = node.boot_id.clone();
    run.emit(Effect::CreateActionPod { name: run.action_pod_name(), node: run.node_name().to_owned(), boot_id });
    run.requeue_in(FAST_POLL_SECONDS);
}

pub(super) fn commit(run: &mut Run<'_>, why: &str) {
    // Clear the result of a rollback that the commit interrupts.
    run.status.outcome.clear();
    run.status.ends_as = Lenient::default();
    run.status.ends_because.clear();
    run.status.committed_at = Some(Time::from(run.input.now));
    run.enter(Phase::Returning, format!("committed: {why}"));
}

fn current_owner(run: &Run<'_>) -> Owner {
    let term = run.input.term;
    mutant!(WritesTermZero => let term = 0);
    Owner { maintenance: run.uid().to_owned(), term }
}

fn cordon(run: &Run<'_>, node: &Node) -> Effect {
    Effect::Cordon {
        node: node.metadata.name.clone(),
        resource_version: node.metadata.resource_version.clone(),
        owner: current_owner(run),
    }
}

/// Writes a new leader's term into the owner annotation before the run continues. Skips the write under a halt. An
/// unreadable halt also blocks all other effects, but does not pause deadlines.
fn update_owner_term(run: &mut Run<'_>, node: &Node) -> bool {
    if node.owner().is_some_and(|owner| owner.term != run.input.term) && run.halt().is_free() {
        run.emit(cordon(run, node));
        run.requeue_in(FAST_POLL_SECONDS);
        return true;
    }
    false
}

/// Checks what ends or pauses a run before commit, in order of precedence. Returns `None` if that decided the step.
fn check_preconditions<'a>(run: &mut Run<'a>, moment: Moment, cordoned: bool) -> Option<(&'a Node, Vec<Finding>)> {
    if run.is_deleted() {
        run.back_out(Outcome::RecordDeleted, Phase::Cancelled, "the Maintenance was deleted");
        return None;
    }
    if run.back_out_if_stopped(None) {
        return None;
    }
    if run.boot_id_before().is_empty() {
        run.back_out(
            Outcome::ActionNotStarted,
            Phase::Failed,
            "the node's boot ID is missing from the Maintenance status",
        );
        return None;
    }
    if let Some(why) = run.early_command_error() {
        run.back_out(Outcome::ActionNotStarted, Phase::Failed, why);
        return None;
    }
    let node = run.require_node()?;
    if kured_commit::commit_if_rebooted(run, node) {
        return None;
    }
    if run.has_new_boot(node) {
        rebooted_elsewhere(run, node);
        return None;
    }
    let findings = run.findings(moment);
    run.store_findings(&findings);
    run.store_overridden();
    if run.back_out_if_stopped(Some(node)) || pause_if_halted(run) {
        return None;
    }
    if cordoned && !still_cordoned(run, node) {
        cordon_lost(run, node);
        return None;
    }
    if cordoned && !hooks::are_in_effect(&run.status) {
        run.back_out(Outcome::ActionNotStarted, Phase::Failed, "the pre-hooks are no longer in effect");
        return None;
    }
    if let Some(finding) = findings.iter().find(|finding| is_other_node_failure(finding)) {
        let why = finding.message.clone();
        run.back_out(Outcome::OtherNodeUnavailable, Phase::Failed, why);
        return None;
    }
    if let Some(finding) = findings.iter().find(|finding| is_window_closed(finding)) {
        run.back_out(Outcome::WindowClosed, Phase::Failed, finding.message.clone());
        return None;
    }
    if placement::leave_to_other_replica(run, node) {
        return None;
    }
    Some((node, findings))
}

fn rebooted_elsewhere(run: &mut Run<'_>, node: &Node) {
    run.status.intent = None;
    run.warn("the node rebooted before the action started (power loss or manual reboot)");
    record_return(run, node);
    // In Cordoning the cordon may not exist yet. Avoid a warning that it was removed.
    if !run.owns_node(node) {
        run.status.cordon_off_at = Some(Time::from(run.input.now));
    }
    run.enter(Phase::Verifying, "rebooted outside maint; verifying the node");
    Outcome::RebootedElsewhere.as_str().clone_into(&mut run.status.outcome);
}

/// Whether the node has this run's cordon, or an earlier cordon that the operator allowed.
fn still_cordoned(run: &Run<'_>, node: &Node) -> bool {
    run.owns_cordon(node) || (run.was_unschedulable() && node.unschedulable && run.owns_node(node))
}

fn cordon_lost(run: &mut Run<'_>, node: &Node) {
    let why =
        if node.unschedulable { "another client took over the cordon" } else { "another client uncordoned the node" };
    run.back_out(Outcome::CordonRemoved, Phase::Failed, why);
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

/// Whether the window's hard stop has passed. With clock skew the result is unknown, and the run waits.
fn is_window_closed(finding: &Finding) -> bool {
    finding.status == Status::Block && finding.gate == GateId::Window
}

/// Pauses the run under a halt. Afterwards, extends the deadlines by the duration of the halt.
fn pause_if_halted(run: &mut Run<'_>) -> bool {
    let now = run.input.now;
    if let Restriction::SetBy(by) = run.halt() {
        run.withdraw();
        if run.status.halted_since.is_none() {
            run.status.halted_since = Some(Time::from(now));
            run.status.message = format!("halted by {by}: the node is left unchanged until unhalt or cancel");
            run.note(run.status.message.clone());
        }
        run.requeue_in(POLL_SECONDS);
        return true;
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
    false
}

/// Whether the gates pass. While they do not, no eviction or action starts. After the timeout the run backs out.
fn gates_pass(run: &mut Run<'_>, findings: &[Finding]) -> bool {
    if let Some(worst) = Run::worst(findings) {
        let why = format!("{} ({}): {}", worst.gate, worst.reason, worst.cause());
        wait_while_blocked(run, &why);
        return false;
    }
    // Gate `control` reads the same documents. If the two results ever differ, the safer one applies.
    if let Restriction::Unreadable(why) = run.halt() {
        wait_while_blocked(run, &why);
        return false;
    }
    if let Err(why) = run.hold_lock() {
        wait_while_blocked(run, &why);
        run.requeue_in(FAST_POLL_SECONDS);
        return false;
    }
    run.status.blocked_since = None;
    true
}

fn wait_while_blocked(run: &mut Run<'_>, why: &str) {
    let now = run.input.now;
    let limit = run.status.limits.as_ref().map_or(0, |limits| limits.handover_seconds);
    let since = run.status.blocked_since.as_ref().and_then(Time::instant).unwrap_or(now);
    run.status.blocked_since = Some(Time::from(since));
    if now >= after(since, limit) || run.is_past_deadline() {
        let text = format!("gates did not pass within {}: {why}", crate::text::duration(limit));
        run.back_out(Outcome::HandoverTimeout, Phase::Failed, text);
    } else {
        run.requeue_in(POLL_SECONDS);
    }
}

/// Records the node's return.
pub(super) fn record_return(run: &mut Run<'_>, node: &Node) {
    run.status.returned_at = Some(Time::from(run.input.now));
    if let Some(stored) = &mut run.status.node {
        stored.boot_id_after.clone_from(&node.boot_id);
        stored.kernel_after.clone_from(&node.kernel_version);
    }
}

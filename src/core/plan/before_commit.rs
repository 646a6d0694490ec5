//! Cordoning, Draining, Acting: whatever goes wrong here ends in BackingOut.

use super::commands::Restriction;
use super::drain::{self, DrainState};
use super::run::{ActionPod, FAST_POLL_SECONDS, POLL_SECONDS, Run, Target};
use super::{Effect, closing, failure, grant, kured_commit, preflight};
use crate::api::record::Intent;
use crate::api::{
    Action, Finding, GateId, Lenient, MessageKind, Moment, Outcome, Owner, Phase, Reason, Status, Strategy, Time, after,
};
use crate::facts::Node;
use crate::gates::recovery;
use crate::mutant;

/// Pods that are named of those that came back.
const MAX_NAMED_PODS: usize = 20;

pub(super) fn cordoning(run: &mut Run<'_>) {
    if kured_commit::commit_if_locked(run) {
        return;
    }
    let Some((node, mut findings)) = check_preconditions(run, Moment::Cordoned, false) else { return };
    let (marked, was) = (run.owns_node(node), run.was_unschedulable());
    if marked && !still_cordoned(run, node) {
        return cordon_lost(run, node);
    }
    if !marked && node.unschedulable != was {
        // Since the gates agreed somebody else cordoned it, or lifted the cordon that a person had let stay.
        let (outcome, why) = if was {
            (Outcome::CordonRemoved.as_str(), "somebody took off the cordon that was there")
        } else {
            (Reason::TargetCordonedByOther.as_str(), "somebody else cordoned the node first")
        };
        return run.back_out_for(outcome, Phase::Failed, why);
    }
    // Gate `target` asks for the cordon that this phase is about to write; it is judged above.
    findings.retain(|finding| finding.gate != GateId::Target);
    if !gates_pass(run, &findings) {
        return;
    }
    if marked && node.owner().is_some_and(|owner| owner == current_owner(run)) {
        match run.with_gate_input(Moment::Cordoned, recovery::affected) {
            Ok(workloads) => run.status.workloads = workloads,
            Err(why) => return wait_while_blocked(run, &why),
        }
        // What kured asks from now on, it asks with the cordon seen.
        run.raise_epoch();
        mutant!(CordonOnlyEvicts => return run.enter(Phase::Draining, "cordoned"));
        return match run.strategy() {
            Strategy::Drain => run.enter(Phase::Draining, "cordoned; pods are evicted"),
            Strategy::CordonOnly => run.enter(Phase::Acting, "cordoned; no pod is evicted"),
        };
    }
    if !marked && !preflight::has_passed(run, node) {
        return;
    }
    if run.is_past_deadline() {
        return run.back_out(Outcome::HandoverTimeout, Phase::Failed, "the cordon could not be written in time");
    }
    run.emit(cordon(run, node));
    run.requeue_in(FAST_POLL_SECONDS);
}

pub(super) fn draining(run: &mut Run<'_>) {
    if kured_commit::commit_if_locked(run) {
        return;
    }
    let Some((node, findings)) = check_preconditions(run, Moment::Cordoned, true) else {
        if run.status.phase != Phase::Draining {
            drain::update_final_counts(run);
        }
        return;
    };
    if update_owner_term(run, node) {
        return;
    }
    let drained = drain::evaluate(run);
    if run.is_past_deadline() {
        let why = format!("pods did not go in time: {}", drain::waiting_line(run));
        return run.back_out(Outcome::DrainDeadline, Phase::Failed, why);
    }
    if !gates_pass(run, &findings) {
        return;
    }
    match drained {
        DrainState::Empty => run.enter(Phase::Acting, "drained"),
        DrainState::Unknown => run.requeue_in(FAST_POLL_SECONDS),
        // When to look again is said already.
        DrainState::InProgress(next, awaits) => drain::evict(run, next, awaits),
        DrainState::Impossible(why) => run.back_out(Outcome::EvictionsRefused, Phase::Failed, why),
    }
}

pub(super) fn acting(run: &mut Run<'_>) {
    // Whether it is committed comes first: after commit nothing is put back.
    if kured_commit::commit_if_locked(run) {
        return;
    }
    match run.action() {
        Ok(Action::Pod) => match run.action_pod() {
            ActionPod::Unreadable => return run.requeue_in(FAST_POLL_SECONDS),
            ActionPod::Found(_) if run.status.offered_at.is_some() => return commit(run, "the action pod was created"),
            ActionPod::Found(pod) => {
                let why = format!("there is a pod {} that this run did not create", pod.metadata.full_name());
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
            // Closing is no new act on the node: under a halt too nobody may act on what was granted.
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
    let gates_pass = gates_pass(run, &findings);
    mutant!(SkipsGatesAtHandover => let gates_pass = true);
    if !gates_pass || !stays_drained(run) {
        // A go that was given and not taken is withdrawn: the same write makes the claim fail.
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
            Ok(Action::External) => format!("nobody claimed the command within {limit} s"),
            _ => format!("the action pod could not be created within {limit} s"),
        };
        return run.back_out(Outcome::ActionNotStarted, Phase::Failed, why);
    }
    if run.uses_kured() {
        return grant::hand_over(run, node);
    }
    hand_over(run, node);
}

/// Pods that came back after the drain are as good as a gate that blocks.
fn stays_drained(run: &mut Run<'_>) -> bool {
    if run.strategy() != Strategy::Drain {
        return true;
    }
    let why = match drain::returned_pods(run) {
        None => "whether the node is still drained could not be read".to_owned(),
        Some(names) if names.is_empty() => return true,
        Some(names) => format!("pods are on the node again: {}", format_names(&names)),
    };
    wait_while_blocked(run, &why);
    false
}

/// The first of them, and how many more.
fn format_names(names: &[String]) -> String {
    let more = names.len().saturating_sub(MAX_NAMED_PODS);
    let more = if more > 0 { format!(", and {more} more") } else { String::new() };
    format!("{}{more}", names[..names.len().min(MAX_NAMED_PODS)].join(", "))
}

/// The intent is written first; with it in the record, the act follows in the next step.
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
            run.status.offered_at = Some(Time::from(now));
            run.note(format!("gates agree: boot {} may be replaced", node.boot_id));
            if external && !run.input.record.spec.command_waits {
                // It is told to a person, and from then on he may have acted.
                let text = format!("GO: act on {} now, then: maint done {}", run.node_name(), run.name());
                run.notify(MessageKind::Go, "info", text);
                return commit(run, "a person was told to act");
            }
        }
        run.requeue_in(if external { POLL_SECONDS.min(run.settings().go_seconds / 3) } else { 0 });
        return;
    }
    if failure::back_out_on_failure(run, &run.action_pod_name(), "the action pod could not be created") {
        return;
    }
    let boot_id = node.boot_id.clone();
    mutant!(ActsOnAnyBoot => let boot_id = String::new());
    run.emit(Effect::CreateActionPod { name: run.action_pod_name(), node: run.node_name().to_owned(), boot_id });
    run.requeue_in(FAST_POLL_SECONDS);
}

pub(super) fn commit(run: &mut Run<'_>, why: &str) {
    // It may have been about to end otherwise.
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

/// A new leader writes its term into the owner annotation before it goes on. Under a halt that waits, and under one that
/// cannot be read too: then nothing else is done either, and deadlines run on.
fn update_owner_term(run: &mut Run<'_>, node: &Node) -> bool {
    if node.owner().is_some_and(|owner| owner.term != run.input.term) && run.halt().is_free() {
        run.emit(cordon(run, node));
        run.requeue_in(FAST_POLL_SECONDS);
        return true;
    }
    false
}

/// What ends a run before commit, in order of precedence. `None`: it was decided here.
fn check_preconditions<'a>(run: &mut Run<'a>, moment: Moment, cordoned: bool) -> Option<(&'a Node, Vec<Finding>)> {
    if run.is_deleted() {
        run.back_out(Outcome::RecordDeleted, Phase::Cancelled, "the record was deleted");
        return None;
    }
    if let Some(command) = &run.input.record.spec.cancel {
        let why = format!("cancelled by {}", command.by);
        run.back_out(Outcome::Cancelled, Phase::Cancelled, why);
        return None;
    }
    if run.boot_id_before().is_empty() {
        run.back_out(Outcome::ActionNotStarted, Phase::Failed, "the record has lost what it knew of the node");
        return None;
    }
    if let Some(why) = run.early_command_error() {
        run.back_out(Outcome::ActionNotStarted, Phase::Failed, why);
        return None;
    }
    let node = match run.target() {
        Target::Found(node) => node,
        Target::Gone => {
            run.back_out(Outcome::NodeReplaced, Phase::Failed, "the Node object is gone or another one");
            return None;
        }
        Target::Unknown => {
            // Nothing is written on what is not known; deadlines run on.
            run.requeue_in(FAST_POLL_SECONDS);
            return None;
        }
    };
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
    if pause_if_halted(run) {
        return None;
    }
    if run.must_back_out_of_own_node() {
        let why = "the pod of the leader that took over runs on the node: it only puts back";
        run.back_out_for(Reason::LeaderOnTarget.as_str(), Phase::Failed, why);
        return None;
    }
    if let Restriction::SetBy(by) = run.hold_on(node) {
        let cordon = if node.unschedulable { "its cordon stays" } else { "it is not cordoned" };
        let why = format!("{by} holds the node; {cordon}");
        run.back_out(Outcome::NodeOnHold, Phase::Cancelled, why);
        return None;
    }
    if cordoned && !still_cordoned(run, node) {
        cordon_lost(run, node);
        return None;
    }
    if let Some(finding) = findings.iter().find(|finding| is_other_node_failure(finding)) {
        let why = finding.message.clone();
        run.back_out(Outcome::OtherNodeUnavailable, Phase::Failed, why);
        return None;
    }
    if let Some(finding) = findings.iter().find(|finding| is_window_closed(finding)) {
        let why = format!("{}; the next try is the next window", finding.message);
        run.back_out(Outcome::WindowClosed, Phase::Failed, why);
        return None;
    }
    Some((node, findings))
}

fn rebooted_elsewhere(run: &mut Run<'_>, node: &Node) {
    run.status.intent = None;
    run.warn("the node booted anew before we acted (power loss, or a person)");
    record_return(run, node);
    // In Cordoning there may be no cordon of ours yet: nobody took it off.
    if !run.owns_node(node) {
        run.status.cordon_off_at = Some(Time::from(run.input.now));
    }
    run.enter(Phase::Verifying, "rebooted elsewhere; it is proven all the same");
    Outcome::RebootedElsewhere.as_str().clone_into(&mut run.status.outcome);
}

/// Our cordon, or the one that was there before and that a person had let stay.
fn still_cordoned(run: &Run<'_>, node: &Node) -> bool {
    run.owns_cordon(node) || (run.was_unschedulable() && node.unschedulable && run.owns_node(node))
}

fn cordon_lost(run: &mut Run<'_>, node: &Node) {
    let why = if node.unschedulable { "somebody took the cordon over" } else { "somebody took our cordon off" };
    run.back_out(Outcome::CordonRemoved, Phase::Failed, why);
}

/// Another node is away or going: only this puts everything back at once. A foreign or unreadable lock, pressure, and
/// whatever is unknown wait until the handover timeout like any other block.
fn is_other_node_failure(finding: &Finding) -> bool {
    finding.status == Status::Block
        && matches!(
            finding.reason,
            Reason::TooManyUnavailable | Reason::NodeNotReady | Reason::NodeLeaseStale | Reason::NodeNetworkUnavailable
        )
        && matches!(finding.gate, GateId::Exclusive | GateId::NodesReady)
}

/// The window's hard stop has passed. Whether it has while clocks differ is not known, and waits like any unknown.
fn is_window_closed(finding: &Finding) -> bool {
    finding.status == Status::Block && finding.gate == GateId::Window
}

/// Under a halt nothing of ours happens, and no deadline passes: they are moved by the length of the halt.
fn pause_if_halted(run: &mut Run<'_>) -> bool {
    let now = run.input.now;
    if let Restriction::SetBy(by) = run.halt() {
        run.withdraw();
        if run.status.halted_since.is_none() {
            run.status.halted_since = Some(Time::from(now));
            run.status.message = format!("halted by {by}: the node is left as it is until unhalt or cancel");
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
        run.note(format!("goes on after a halt of {pause} s"));
    }
    false
}

/// Whether the gates agree. While they do not: no eviction, no act; after the limit everything is put back.
fn gates_pass(run: &mut Run<'_>, findings: &[Finding]) -> bool {
    if let Some(worst) = Run::worst(findings) {
        let why = format!("{} ({}): {}", worst.gate, worst.reason, worst.message);
        wait_while_blocked(run, &why);
        return false;
    }
    // The gate reads the same documents; should the two ever differ, the careful one counts.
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
        let text = format!("gates did not agree within {limit} s: {why}");
        run.back_out(Outcome::HandoverTimeout, Phase::Failed, text);
    } else {
        run.requeue_in(POLL_SECONDS);
    }
}

/// Records the node's return.
pub(super) fn record_return(run: &mut Run<'_>, node: &Node) {
    run.status.returned_at = Some(Time::from(run.input.now));
    if let Some(record) = &mut run.status.node {
        record.boot_id_after.clone_from(&node.boot_id);
        record.kernel_after.clone_from(&node.kernel_version);
    }
}

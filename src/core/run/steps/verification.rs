//! The return of the node, and the conditions of its verification.
//!
//! If the node reboots again before the run has ended, maint verifies it from the start, with a new deadline. An
//! acceptance of the earlier boot no longer applies. The third such boot holds the run as `NotVerified`.
//!
//! After the uncordon, maint does not cordon the node again, and repeats no hook. The gates at `verify` then run
//! without the effects of the pre-hooks, and a hold on the node holds the run.

use std::ops::ControlFlow::Continue;

use super::cordon;
use crate::api::v1alpha1::MatrixStatus;
use crate::api::{Action, Author, Finding, GateId, Outcome, Phase, Status, Time, after};
use crate::config::Severity;
use crate::facts::{Node, PodPhase};
use crate::mutant;
use crate::run::state::{OwnPod, Run};
use crate::run::transition::{Flow, Next, enter, hold};

/// How long after the deadline a check without a result is repeated.
const RETRY_SECONDS: i64 = 30;
/// A path that has failed for longer before the deadline is not just a lost probe.
const LOST_PROBE_SECONDS: i64 = 10;
/// This many boots after the return hold the run. Each renews the deadline, so a boot loop would never reach that.
const MAX_LATER_BOOTS: i64 = 3;

/// Records the node's return.
pub fn record_return(run: &mut Run<'_>, node: &Node) {
    run.status.returned_at = Some(Time::from(run.input.now));
    if let Some(stored) = &mut run.status.node {
        stored.boot_id_after.clone_from(&node.boot_id);
        stored.kernel_after.clone_from(&node.kernel_version);
    }
    record_kubelet(run, node);
}

/// Records the kubelet's version, which can change in any phase: a restarted kubelet can report it after the return,
/// and a user can replace it while the run is held. Before the return, only a change is recorded.
pub fn record_kubelet(run: &mut Run<'_>, node: &Node) {
    let has_returned = run.status.returned_at.is_some();
    if let Some(stored) = &mut run.status.node {
        let version = node.kubelet_version.to_string();
        stored.kubelet_after = if has_returned || version != stored.kubelet_before { version } else { String::new() };
    }
}

/// Whether the node is Ready after the reboot or action that the scope requires.
pub fn is_back(run: &Run<'_>, node: &Node) -> bool {
    let acted = if run.status.reboots { run.has_new_boot(node) } else { has_succeeded(run) };
    mutant!(TakesOldBoot => let acted = true);
    acted && node.is_ready()
}

fn has_succeeded(run: &Run<'_>) -> bool {
    match run.action() {
        Ok(Action::External) => run.input.maintenance.spec.action_done.as_ref().is_some_and(|done| !done.failed),
        Ok(Action::Pod) => matches!(run.action_pod(), OwnPod::Found(pod) if pod.phase == PodPhase::Succeeded),
        Ok(Action::Kured) | Err(_) => false,
    }
}

/// Restarts verification if the node rebooted again, or holds the run if it keeps rebooting.
pub fn restart_if_rebooted(run: &mut Run<'_>, node: &Node) -> Flow {
    if !run.has_another_boot(node) {
        return Continue(());
    }
    run.warn("the node rebooted again during verification");
    record_return(run, node);
    // An acceptance applies only to the previous boot.
    run.status.accepted_by.clear();

    if let Some(stored) = &mut run.status.node {
        stored.later_boots = stored.later_boots.saturating_add(1);
        if stored.later_boots >= MAX_LATER_BOOTS {
            stored.later_boots = 0;
            return hold_for_reboots(run, node);
        }
    }
    enter(Phase::Verifying, "rebooted again; restarting verification")
}

fn hold_for_reboots(run: &mut Run<'_>, node: &Node) -> Flow {
    // They are those of an earlier boot.
    run.status.findings.clear();
    cordon::note_loss(run, node);

    let why = format!("{} keeps rebooting: it has booted {MAX_LATER_BOOTS} more times", run.node_name());
    hold(Outcome::NotVerified, Severity::Critical, why)
}

pub fn note_matrix(run: &mut Run<'_>) {
    if let Some((after, broken)) = run.matrix_line() {
        let before = run.status.matrix.as_ref().map_or_default(|matrix| matrix.before.clone());
        run.status.matrix = Some(MatrixStatus { before, after, broken });
    }
}

/// Whether verification passes. A hold or halt does not fail it, and only keeps the cordon.
pub fn all_pass(findings: &[Finding]) -> bool {
    mutant!(RedTunnelPasses => return failed(findings).all(|finding| finding.gate == GateId::KubeletReachability));
    failed(findings).next().is_none()
}

/// The findings that fail verification. A hold or halt is none of them.
pub fn failed(findings: &[Finding]) -> impl DoubleEndedIterator<Item = &Finding> {
    findings.iter().filter(|finding| finding.blocks() && finding.gate != GateId::Control)
}

/// Whether the time for these findings, which are stored already, is over. One failed read or lost probe at the deadline
/// is repeated, because it would become the cause of the hold, and alert the user as a further problem.
pub fn is_hold_due(run: &Run<'_>, findings: &[Finding]) -> bool {
    let deadline = run.status.deadline.as_ref().and_then(Time::instant);
    let Some(deadline) = deadline.filter(|deadline| run.input.now < after(*deadline, RETRY_SECONDS)) else {
        return run.is_past_deadline();
    };

    let has_new_broken_path = run.status.findings.iter().any(|stored| {
        let is_new = stored.since.as_ref().and_then(Time::instant) >= Some(after(deadline, -LOST_PROBE_SECONDS));
        stored.gate == GateId::KubeletReachability.as_str() && stored.blocks() && is_new
    });
    let may_pass = has_new_broken_path || findings.iter().any(|finding| finding.blocks() && is_unknown(finding));
    run.is_past_deadline() && !may_pass
}

/// Whether the finding or one of its parts has no result.
fn is_unknown(finding: &Finding) -> bool {
    finding.status == Status::Unknown || finding.problems.iter().any(|part| part.status == Status::Unknown)
}

/// Continues as if verification had passed.
pub fn accept_unverified(run: &mut Run<'_>, by: &Author) -> Next {
    run.warn(format!("{by} accepted the node without verification"));
    by.by.clone_into(&mut run.status.accepted_by);
    enter(Phase::Uncordoning, format!("{by} accepted the node without verification"))
}

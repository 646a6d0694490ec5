//! Uncordoning and Settling: the cluster becomes whole again and stays so; only then the run is over.

use super::Effect;
use super::before_commit::record_return;
use super::held;
use super::ownership::is_verified;
use super::run::{FAST_POLL_SECONDS, POLL_SECONDS, Run, Target};
use super::verify::{all_pass, restart_if_rebooted, update_owner_term};
use crate::api::{Finding, GateId, Moment, Outcome, Phase, Time, after};
use crate::facts::Node;

pub(super) fn uncordoning(run: &mut Run<'_>) {
    let node = match run.target() {
        Target::Found(node) => node,
        Target::Gone => return held::back_out_for_missing_node(run),
        Target::Unknown => return run.requeue_in(FAST_POLL_SECONDS),
    };
    if restart_if_rebooted(run, node) || update_owner_term(run, node) {
        return;
    }
    if run.was_unschedulable() {
        if !held::hold_if_node_on_hold(run, node, "proven") && !run.waits_for_unhalt("proven") {
            finish_with_existing_cordon(run, node);
        }
        return;
    }
    if !run.owns_node(node) {
        // In the next step, with the facts that Settling asks for.
        run.status.cordon_off_at.get_or_insert_with(|| Time::from(run.input.now));
        if node.unschedulable {
            run.warn("the node is cordoned by somebody else; that cordon stays");
        }
        return run.enter(Phase::Settling, "our cordon is off");
    }
    if held::hold_if_node_on_hold(run, node, "proven") {
        return;
    }
    if run.waits_for_unhalt("proven") {
        return run.requeue_in(POLL_SECONDS);
    }
    // It may be long ago that it was proven: another leader, an API that was away.
    if run.status.accepted_by.is_empty() && !all_pass(&run.findings(Moment::Verify)) {
        return run.enter(Phase::Verifying, "no longer green: proven anew");
    }
    held::release_node(run, node, false);
}

/// Says once that our cordon is off although we did not take it off. A cordon that was there before is its owner's
/// to take off.
pub(super) fn note_cordon(run: &mut Run<'_>, node: &Node) {
    if run.may_uncordon(node) || run.status.cordon_off_at.is_some() || (run.was_unschedulable() && node.unschedulable) {
        return;
    }
    run.status.cordon_off_at = Some(Time::from(run.input.now));
    run.warn(match (run.was_unschedulable(), node.unschedulable) {
        (true, _) => "somebody took off the cordon that was there before",
        (false, true) => "somebody took our cordon over before the node was proven; that cordon stays",
        (false, false) => "somebody took our cordon off before the node was proven",
    });
}

pub(super) fn settling(run: &mut Run<'_>) {
    let node = match run.target() {
        Target::Found(node) => node,
        Target::Gone => return held::back_out_for_missing_node(run),
        Target::Unknown => return run.requeue_in(FAST_POLL_SECONDS),
    };
    // A canary speaks for one boot, and only Verifying starts one.
    if run.status.canary.is_some() && restart_if_rebooted(run, node) {
        return;
    }
    if run.has_another_boot(node) {
        // Its gates ask all that Verifying asks: no need to go back, but it begins anew.
        run.warn("the node booted once more while the cluster settled");
        record_return(run, node);
        run.status.green_since = None;
        run.status.accepted_by.clear();
    }
    let findings = run.findings(Moment::Settle);
    let progressed = note_progress(run, &findings);
    run.store_findings(&findings);
    super::verify::note_matrix(run);
    if let Some(worst) = findings.iter().find(|finding| finding.blocks() && finding.gate != GateId::Control) {
        run.status.green_since = None;
        if progressed {
            let limit = run.status.limits.as_ref().map_or(0, |limits| limits.settle_seconds);
            run.status.deadline = Some(Time::from(after(run.input.now, limit)));
        }
        if run.is_past_deadline() {
            let why = format!("{} ({}): {}", worst.gate, worst.reason, worst.message);
            return run.hold(Outcome::NotSettled.as_str(), "critical", why);
        }
        return run.requeue_in(POLL_SECONDS);
    }
    let since = run.status.green_since.as_ref().and_then(Time::instant).unwrap_or(run.input.now);
    run.status.green_since = Some(Time::from(since));
    if run.input.now < after(since, run.settings().settle_for_seconds) {
        return run.requeue_in(POLL_SECONDS.min(run.settings().settle_for_seconds.max(1)));
    }
    if held::hold_if_node_on_hold(run, node, "proven and settled") {
        return;
    }
    if run.waits_for_unhalt("settled") {
        return run.requeue_in(POLL_SECONDS);
    }
    if mark_verified(run, node) {
        return;
    }
    if let Some(warning) = super::grant::leftover_warning(node).filter(|_| run.uses_kured()) {
        run.warn(warning);
    }
    succeed(run);
}

/// Whether it became more whole than it ever was in this phase: fewer gates that stop, or more of Longhorn's copies
/// rebuilt. What merely changes, gets worse, or comes and goes is no progress; else the deadline would never come.
fn note_progress(run: &mut Run<'_>, findings: &[Finding]) -> bool {
    let is_storage = |finding: &&Finding| finding.gate == GateId::LonghornVolumes;
    let blocking = || findings.iter().filter(|finding| finding.blocks() && finding.gate != GateId::Control);
    let gates = blocking().filter(|finding| !is_storage(finding)).count();
    let broken: usize = blocking().filter(is_storage).map(|one| one.evidence.len() + one.evidence_left_out).sum();
    let engines = run.input.facts.longhorn_engines.good();
    let rebuilt: i64 = engines
        .flat_map(|engine| &engine.rebuilds)
        .filter(|one| one.is_rebuilding)
        .filter_map(|one| one.progress)
        .sum();
    // In hundredths of a thing that is broken.
    let broken = i64::try_from(broken).unwrap_or(i64::MAX).saturating_mul(100).saturating_sub(rebuilt).max(0);
    let gates = i64::try_from(gates).unwrap_or(i64::MAX);
    let best = run
        .status
        .progress_mark
        .split_once(' ')
        .and_then(|(gates, broken)| Some((gates.parse::<i64>().ok()?, broken.parse::<i64>().ok()?)));
    let Some((least_gates, least_broken)) = best else {
        run.status.progress_mark = format!("{gates} {broken}");
        return false;
    };
    run.status.progress_mark = format!("{} {}", least_gates.min(gates), least_broken.min(broken));
    gates < least_gates || broken < least_broken
}

/// Writes down that the present boot is proven; true while that is still to be done. A boot that a person accepted
/// was not found good by anybody.
fn mark_verified(run: &mut Run<'_>, node: &Node) -> bool {
    if is_verified(node) || !run.status.accepted_by.is_empty() {
        return false;
    }
    run.emit(Effect::MarkVerified {
        node: node.metadata.name.clone(),
        resource_version: node.metadata.resource_version.clone(),
        boot_id: node.boot_id.clone(),
        at: run.input.now,
    });
    run.requeue_in(FAST_POLL_SECONDS);
    true
}

fn succeed(run: &mut Run<'_>) {
    let outcome = if !run.status.accepted_by.is_empty() {
        Outcome::AcceptedUnproven
    } else if run.status.committed_at.is_none() {
        Outcome::RebootedElsewhere
    } else {
        Outcome::Proven
    };
    let why = success_summary(run);
    run.end(Phase::Succeeded, outcome.as_str(), why);
}

/// Success carries its proof.
fn success_summary(run: &Run<'_>) -> String {
    let mut parts = Vec::new();
    if let Some(node) = &run.status.node {
        if run.status.reboots {
            parts.push(format!(
                "boot {} -> {}",
                short_boot_id(&node.boot_id_before),
                short_boot_id(&node.boot_id_after)
            ));
        }
        if node.kernel_before != node.kernel_after && !node.kernel_after.is_empty() {
            parts.push(format!("kernel {} -> {}", node.kernel_before, node.kernel_after));
        }
    }
    if let Some(matrix) = &run.status.matrix {
        parts.push(format!("matrix {} -> {}", matrix.before, matrix.after));
    }
    if let Some(drain) = &run.status.drain {
        parts.push(format!("{} {} moved", drain.evicted, if drain.evicted == 1 { "pod" } else { "pods" }));
    }
    if let Some(dns) = &run.status.dns {
        parts.push(dns.to_string());
    }
    parts.extend(run.status.canary.iter().map(|canary| canary.message.clone()));
    parts.join(", ")
}

fn short_boot_id(boot_id: &str) -> &str {
    boot_id.split('-').next().unwrap_or(boot_id)
}

/// A manual run on a node that somebody else had cordoned ends after Verifying; the cordon is theirs.
pub(super) fn finish_with_existing_cordon(run: &mut Run<'_>, node: &Node) {
    if mark_verified(run, node) || held::release_node(run, node, true) {
        return;
    }
    if node.unschedulable {
        run.warn("the node was cordoned before; that cordon stays, and storage heals only after it is taken off");
    }
    succeed(run);
}

//! The Uncordoning and Settling phases. A run ends only after the cluster has recovered and stayed healthy.

use super::before_commit::record_return;
use super::ownership::is_verified;
use super::run::{FAST_POLL_SECONDS, POLL_SECONDS, Run};
use super::verify::{all_pass, restart_if_rebooted, update_owner_term};
use super::{Effect, held, hooks, host};
use crate::api::v1alpha1::DowntimeStatus;
use crate::api::{Finding, GateId, Moment, Outcome, Phase, Reason, Time, after};
use crate::config::Severity;
use crate::facts::Node;

pub(super) fn uncordoning(run: &mut Run<'_>) {
    let Some(node) = run.require_node() else { return };
    if restart_if_rebooted(run, node) || update_owner_term(run, node) {
        return;
    }
    if run.was_unschedulable() {
        if !held::hold_if_node_on_hold(run, node, "verified") && !run.waits_for_unhalt("verified") {
            finish_with_existing_cordon(run, node);
        }
        return;
    }
    if !run.owns_node(node) {
        // Settling starts in the next step, which reads the facts that it needs.
        run.status.cordon_off_at.get_or_insert_with(|| Time::from(run.input.now));
        if node.unschedulable {
            run.warn("the node stays cordoned because another client cordoned it");
        }
        return run.enter(Phase::Settling, "maint's cordon was removed");
    }
    if held::hold_if_node_on_hold(run, node, "verified") {
        return;
    }
    if run.waits_for_unhalt("verified") {
        return run.requeue_in(POLL_SECONDS);
    }
    // The verification may be stale after a leader change or an API outage.
    if run.status.accepted_by.is_empty() && !all_pass(&run.findings(Moment::Verify)) {
        return run.enter(Phase::Verifying, "the gates no longer pass: verifying again");
    }
    held::release_node(run, node, false);
}

/// Warns once if another client removed or took over the cordon. A cordon that existed before the run is left to its
/// owner.
pub(super) fn note_cordon(run: &mut Run<'_>, node: &Node) {
    if run.may_uncordon(node) || run.status.cordon_off_at.is_some() || (run.was_unschedulable() && node.unschedulable) {
        return;
    }
    run.status.cordon_off_at = Some(Time::from(run.input.now));
    run.warn(match (run.was_unschedulable(), node.unschedulable) {
        (true, _) => "the node's existing cordon was removed",
        (false, true) => "another client took over the cordon before verification; the node stays cordoned",
        (false, false) => "another client uncordoned the node before verification",
    });
}

pub(super) fn settling(run: &mut Run<'_>) {
    let Some(node) = run.require_node() else { return };
    // The results of a canary and of the host's examination are valid for one boot, and only Verifying gets them.
    if (run.status.canary.is_some() || host::is_enabled(&run.status)) && restart_if_rebooted(run, node) {
        return;
    }
    if run.has_another_boot(node) {
        // The gates of Settling include those of Verifying, so restarting this phase is enough.
        run.warn("the node rebooted again while the cluster was settling");
        record_return(run, node);
        run.status.healthy_since = None;
        run.status.accepted_by.clear();
    }
    // The gates of this phase may wait for what only a post-hook undoes.
    if hooks::must_revert(run, Some(node)) {
        if !run.waits_for_unhalt("uncordoned") {
            hooks::revert(run, Some(node));
        }
        return;
    }
    let findings = run.findings(Moment::Settle);
    let progressed = note_progress(run, &findings);
    run.store_findings(&findings);
    super::verify::note_matrix(run);
    let blocking = || findings.iter().filter(|finding| finding.blocks() && finding.gate != GateId::Control);
    // kured's lock says nothing of health, so the soak overlaps the wait for it.
    let is_healthy = blocking().all(|finding| finding.reason == Reason::KuredLockNotReleased);
    let since = run.status.healthy_since.as_ref().and_then(Time::instant).unwrap_or(run.input.now);
    run.status.healthy_since = is_healthy.then(|| Time::from(since));
    if let Some(worst) = blocking().next() {
        if progressed {
            let limit = run.status.limits.as_ref().map_or(0, |limits| limits.settle_seconds);
            run.status.deadline = Some(Time::from(after(run.input.now, limit)));
        }
        if run.is_past_deadline() {
            let why = format!("{} ({}): {}", worst.gate, worst.reason, worst.cause());
            return run.hold(Outcome::NotSettled.as_str(), Severity::Critical, why);
        }
        return run.requeue_in(POLL_SECONDS);
    }
    if run.input.now < after(since, run.settings().settle_for_seconds) {
        return run.requeue_in_soak();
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

/// Whether the cluster is healthier than at any earlier point in this phase: fewer gates block, or Longhorn has rebuilt
/// more. Other changes and flapping do not count, or the deadline would never be reached.
fn note_progress(run: &mut Run<'_>, findings: &[Finding]) -> bool {
    let is_storage = |finding: &&Finding| finding.gate == GateId::LonghornVolumes;
    let blocking = || findings.iter().filter(|finding| finding.blocks() && finding.gate != GateId::Control);
    let gates = blocking().filter(|finding| !is_storage(finding)).count();
    let broken: usize =
        blocking().filter(is_storage).map(|finding| finding.evidence.len() + finding.evidence_left_out).sum();
    let engines = run.input.facts.longhorn_engines.valid();
    let rebuilt: i64 = engines
        .flat_map(|engine| &engine.rebuilds)
        .filter(|progress| progress.is_rebuilding)
        .filter_map(|progress| progress.progress)
        .sum();
    // In hundredths of a broken item.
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

/// Marks the current boot as verified. Returns true while the write is pending. A boot that an operator accepted is not
/// marked.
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
    run.end_downtime();
    host::warn_of_changes(run);
    let why = success_summary(run);
    run.end(Phase::Succeeded, outcome.as_str(), why);
}

/// Summarizes the evidence for a successful run.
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
        parts.push(format!("{} {} evicted", drain.evicted, if drain.evicted == 1 { "pod" } else { "pods" }));
    }
    if let Some(dns) = &run.status.dns {
        parts.push(dns.to_string());
    }
    parts.push(host::summary(&run.status));
    parts.extend(run.status.canary.iter().map(|canary| canary.message.clone()));
    parts.extend(run.status.downtime.as_ref().and_then(DowntimeStatus::summary));
    parts.join(", ")
}

fn short_boot_id(boot_id: &str) -> &str {
    boot_id.split('-').next().unwrap_or(boot_id)
}

/// Ends a manual run on a previously cordoned node after Verifying, and leaves that cordon in place.
pub(super) fn finish_with_existing_cordon(run: &mut Run<'_>, node: &Node) {
    if hooks::must_revert(run, Some(node)) {
        return hooks::revert(run, Some(node));
    }
    if mark_verified(run, node) || held::release_node(run, node, true) {
        return;
    }
    if node.unschedulable {
        run.warn(
            "the node was cordoned before the run and stays cordoned; storage recovers only after it is uncordoned",
        );
    }
    succeed(run);
}

//! Uncordons a node ahead of its verification, for the applications that can run nowhere else.
//!
//! After a drain, maint uncordons the node before the sweeps have passed if a workload that worked is down, and its pod
//! can be scheduled only there. A database counts as down without its primary. All other gates, the host and the canary
//! must pass first, and a halt or a hold keeps the cordon. Of the node's DaemonSets, only those of the network, DNS,
//! storage and devices must be Ready.
//!
//! The canary then starts as soon as the node and its network agent are Ready, beside the examination of the host. If
//! it fails, it is repeated once those checks have passed, and again after the sweeps.
//!
//! The run stays in Verifying. The post-hooks, the mark of the boot and the next node still wait for all sweeps and
//! DaemonSets, and a fault of either still holds the run.

use std::ops::ControlFlow::Continue;

use super::{canary, cordon, host};
use crate::api::v1alpha1::{MaintenanceStatus, WorkloadStatus};
use crate::api::{Finding, GateId, Moment, Phase, Reason, SourceId, Strategy, Time, after};
use crate::drain::is_only_node;
use crate::facts::{Constraints, Facts, Node, Pod, Source as _, Taints, cnpg};
use crate::gates::{pod_services, recovery, spec_of};
use crate::mutant;
use crate::run::state::Run;
use crate::run::transition::Flow;
use crate::text::list;

/// The most workloads that the timeline names.
const MAX_NAMED: usize = 5;
/// For how long after the node's return the gates are evaluated every second while a workload waits. Most pass by then.
const HURRY_SECONDS: i64 = 60;

/// Uncordons the only node before any gate has passed. Its cordon protects nothing, because pods have no other place, and it
/// keeps DNS and all other evicted pods Pending. Gates, the canary and notifications can depend on those.
pub fn of_only_node(run: &mut Run<'_>, node: &Node) -> Flow {
    if !is_only_node(run.input.facts) || !is_allowed(run, node) || run.is_past_deadline() || !host::allows_pods(run) {
        return Continue(());
    }

    if run.status.cordon_off_at.is_none() {
        host::warn_of_early_uncordon(run);
    }
    uncordon(run, node, "uncordoning the only node first, so that its pods can start")
}

/// While a workload waits for the node, runs the canary beside the examination of the host and the other gates.
pub fn hurry(run: &mut Run<'_>, node: &Node, findings: &[Finding]) {
    if run.is_past_deadline() || waiting_workloads(run, node).is_empty() {
        return;
    }

    // A pod that starts before the node's network agent waits for the kubelet's back-off.
    let mut blocking = findings.iter().filter(|finding| finding.blocks());
    if !blocking.any(|finding| matches!(finding.gate, GateId::Target | GateId::NetworkAgent)) {
        canary::start_ahead(run, node);
    }

    // No watch reports that a gate has begun to pass, or that the canary has ended.
    let returned = run.status.returned_at.as_ref().and_then(Time::instant);
    let is_near = is_blocked(run, findings) || canary::is_in_progress(&run.status);
    if is_near && returned.is_some_and(|returned| run.input.now < after(returned, HURRY_SECONDS)) {
        run.require_step_in(1);
    }
}

/// Uncordons the node for the workloads that wait for it, once all that pods need to start and to serve is verified.
pub fn for_waiting_workloads(run: &mut Run<'_>, node: &Node, findings: &[Finding]) -> Flow {
    let waiting = workloads_to_release(run, node, findings);
    if waiting.is_empty() || run.is_past_deadline() || !host::allows_pods(run) || !canary::passes_early(run, node) {
        return Continue(());
    }

    let names = list(waiting, MAX_NAMED);
    uncordon(
        run,
        node,
        &format!("uncordoning before the node is fully verified, because only this node admits {names}"),
    )
}

/// Whether a workload is down until the run removes its cordon.
pub fn is_awaited(run: &Run<'_>, node: &Node) -> bool {
    run.status.cordon_off_at.is_none() && !waiting_workloads(run, node).is_empty()
}

/// Whether a held run would uncordon its node if it were Verifying, and has not tried that yet.
pub fn has_become_due(run: &Run<'_>, node: &Node, findings: &[Finding]) -> bool {
    run.status.cordon_off_at.is_none()
        && canary::can_pass_early(run, node)
        && !workloads_to_release(run, node, findings).is_empty()
}

/// Whether a workload may be waiting for the run's cordon, so that the pods must be read. One with a Ready replica elsewhere
/// rarely loses that during the sweeps, so it counts only once the run has been held.
pub fn needs_pods(status: &MaintenanceStatus) -> bool {
    let was_held = status.held_at.is_some() || status.phase == Phase::Held;
    let mut worked = status.workloads.iter().filter(|workload| workload.ready > 0);
    status.drain.is_some() && worked.any(|workload| was_held || workload.ready <= workload.on_node)
}

/// Whether the run still has its cordon, and a workload may be down until that ends.
pub fn may_be_awaited(status: &MaintenanceStatus) -> bool {
    status.cordon_off_at.is_none() && needs_pods(status)
}

/// The sources of the gates that keep such a cordon. A shared read of them would show late that they pass.
pub fn awaited_sources(status: &MaintenanceStatus) -> Vec<SourceId> {
    if status.phase != Phase::Verifying || !may_be_awaited(status) {
        return Vec::new();
    }

    let awaited =
        GateId::ALL.iter().copied().filter(|gate| *gate != GateId::KubeletReachability && status.is_blocked_by(*gate));
    awaited.filter_map(spec_of).flat_map(|gate| gate.reads_at(Moment::Verify)).collect()
}

fn is_allowed(run: &Run<'_>, node: &Node) -> bool {
    run.strategy() == Strategy::Drain && run.may_uncordon(node) && run.halt().is_free() && run.hold_on(node).is_free()
}

/// Whether a gate keeps the cordon.
fn is_blocked(run: &Run<'_>, findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.blocks() && keeps_cordon(run, finding))
}

/// Whether a blocking finding keeps the cordon.
fn keeps_cordon(run: &Run<'_>, finding: &Finding) -> bool {
    match finding.gate {
        GateId::KubeletReachability => false,
        GateId::Workloads => {
            mutant!(WaitsForAllDaemons => return true);
            run.with_gate_input(Moment::Verify, pod_services::keeps_pods_waiting)
        }
        // One pod without its data is no reason to keep the other applications down.
        _ => finding.reason != Reason::PodAwayFromData,
    }
}

fn workloads_to_release(run: &Run<'_>, node: &Node, findings: &[Finding]) -> Vec<String> {
    if is_blocked(run, findings) { Vec::new() } else { waiting_workloads(run, node) }
}

/// The names of the waiting workloads. There are none while a stop keeps the cordon.
fn waiting_workloads(run: &Run<'_>, node: &Node) -> Vec<String> {
    mutant!(KeepsPinnedPodsWaiting => return Vec::new());
    let pods = &run.input.facts.workload_pods;
    if !is_allowed(run, node) || !pods.is_current(run.input.now, Pod::SPEC.max_age_seconds) {
        return Vec::new();
    }

    let waiting = run.status.workloads.iter().filter(|workload| waits_for_node(run, workload, node));
    waiting.map(|workload| format!("{}/{}", workload.namespace, workload.name)).collect()
}

/// Whether a workload that worked before the run is down, and has a pod that the scheduler can place on no other node. That
/// covers every cause, such as a local volume, a device or a lack of room.
fn waits_for_node(run: &Run<'_>, workload: &WorkloadStatus, node: &Node) -> bool {
    let facts = run.input.facts;
    let pods = recovery::live_pods(workload, facts);

    // A database is down without its primary, and is up without a standby.
    let is_up = pods.iter().any(|pod| pod.is_ready() && !is_standby(pod));
    workload.ready > 0 && !is_up && pods.iter().any(|pod| needs_node(pod, node, facts))
}

fn is_standby(pod: &Pod) -> bool {
    cnpg::instance_of(pod).is_some() && !cnpg::has_primary_role(pod)
}

/// Whether the scheduler has found no node for the pod, and this one would admit it.
fn needs_node(pod: &Pod, node: &Node, facts: &Facts) -> bool {
    pod.unschedulable().is_some() && Constraints::for_pod(pod, facts).allow(node, Taints::Lasting)
}

fn uncordon(run: &mut Run<'_>, node: &Node, why: &str) -> Flow {
    if run.status.cordon_off_at.is_none() {
        run.note(why);
    }
    // The time is that of the last attempt.
    run.status.cordon_off_at = Some(Time::from(run.input.now));
    cordon::release_node(run, node, false)
}

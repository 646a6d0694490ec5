//! Gate `workloads`: the drain loses no pod, leaves no pod behind, and the workloads recover. Verify and settle apply
//! to all scopes. Start and handover apply only to strategy drain, except for the first four checks.
//!
//! Checks:
//! - Start: no finished run has left a workload down.
//! - Start and handover: the node would get no software that has broken another node or its workloads.
//! - Start: a reboot does not take the last working pod of a DaemonSet that was accepted with some.
//! - Start: a pod that is evicted or goes down with the node blocks if its claim, volume, controller or namespace is
//!   being deleted.
//! - Handover: so does a pod that goes down with the node, if its claim is being deleted.
//! - Start: an evicted pod warns if it violates its namespace's Pod Security level, shares a `ReadWriteOnce` claim, or
//!   can be scheduled on a node without its CSI driver. It blocks if it can be scheduled only on such nodes.
//! - Start: a pod that cannot stay blocks or warns, by [what it would lose](crate::drain::Loss). One that can move away
//!   from another long-running pod on its claim blocks.
//! - Start: a Ready pod that no node could start again blocks an unattended run, and warns a manual one.
//! - Start of a request: an image that could not be pulled in advance blocks.
//! - Start: a pod that goes down with the node also warns if it violates its Pod Security level.
//! - Start: a running pod that no controller would recreate blocks, unless a rule or the annotation `maint.dev/evict:
//!   "true"` allows its eviction. A skipped pod blocks if kured's own drain would evict it.
//! - Start: a StatefulSet that is short of members blocks if it has no budget and would be left without a majority.
//! - Start, warnings only: pods pinned to the node, grace periods longer than the drain timeout, volumes that no other
//!   node can mount, pods that fit on no other node, selected running Jobs, and identity providers or fail-closed
//!   webhooks for evicted pods or Nodes that run only on the target.
//! - Start: a pod that can return to the cordoned node warns, and blocks if the run could then not finish.
//! - Start: a pod that serves a volume to others on the node warns. So does one that cannot move and has clients
//!   on other nodes.
//! - Handover: only pods that stay remain, and the budgets of those that have returned or are kept allow their loss.
//!   kured's own drain selects none that is kept.
//! - Verify: each DaemonSet that had a Ready pod on the target at the start has one again.
//! - Settle: each other workload that had a Ready pod on the target has recovered. If the node stays cordoned, the run
//!   does not settle and checks this at verify.
//!
//! Why: an evicted pod without a controller is lost (`kubectl drain` requires `--force`, and kured always forces). A
//! node whose network or storage agent does not restart is Ready but unusable (terraform-hcloud-kube-hetzner#270).
//!
//! Source of truth: the target's pods, their owners, `apps/v1` DaemonSets, and the state stored in the Maintenance at
//! the start.
//!
//! When unknown: the target's pods, their controllers or their volumes cannot be read, or one is malformed. An
//! unreadable source that only a warning depends on causes a warning, and so do claims that the roles or a dump do not
//! cover.
//!
//! Runbooks: `runbooks/reasons/PodWithoutController.md`, `PodSkippedWithKured.md`, `PodsRemaining.md`,
//! `DaemonSetPodNotReady.md`, `PodPinnedToNode.md`, `GraceTooLong.md`, `NoRoomElsewhere.md`, `JobRunningOnTarget.md`,
//! `WebhookOnlyOnTarget.md`, `IdentityProviderOnlyOnTarget.md`, `WorkloadNotRecovered.md`,
//! `StatefulSetDegraded.md`, `PodReturnsToNode.md`, `OwnPodCannotRestart.md`, `ClaimBeingDeleted.md`,
//! `VolumeBeingDeleted.md`, `ControllerBeingDeleted.md`, `VolumeDriverMissing.md`, `ClaimShared.md`,
//! `PodSecurityViolated.md`, `VolumeServerOnTarget.md`, `ImageMissingElsewhere.md`, `HostPathDataLeftBehind.md`,
//! `HostDeviceLeftBehind.md`, `ImagePullFailed.md`, `EmptyDirDataLost.md`, `PodAddressChanges.md`,
//! `SystemPathLeftBehind.md`, `TaintNotTolerated.md`, `PodAwayFromData.md`, `DaemonSetLastPodOnTarget.md`,
//! `PodMatchesNoNode.md`, `KernelSuspected.md`

pub(crate) mod bystanders;
mod capacity;
pub(crate) mod earlier_runs;
mod impact;
mod last_daemon_pod;
mod left_running;
mod members;
mod obstacles;
pub(crate) mod pod_services;
pub(crate) mod pulls;
pub(crate) mod recovery;
#[cfg(test)]
mod tests;
mod volume_servers;

use std::collections::{BTreeMap, BTreeSet};

use super::support::drain;
use super::support::listing::read_built_in;
use super::{Check, GateInput, GateSpec, Options, Problem};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Strategy, Subject};
use crate::drain::{DrainPlan, Warning, WarningKind, allow_eviction};
use crate::facts::{Item, Listed, Pod};

/// The registry entry of this gate.
pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Workloads,
    moments: &[Moment::Start, Moment::Handover, Moment::Verify, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::TargetPods,
        SourceId::PodDisruptionBudgets,
        SourceId::DaemonSets,
        SourceId::PersistentVolumes,
        SourceId::PersistentVolumeClaims,
        SourceId::ValidatingWebhooks,
        SourceId::MutatingWebhooks,
        SourceId::WebhookEndpoints,
        SourceId::OtherPods,
        SourceId::VolumeServices,
        SourceId::VolumeEndpoints,
        SourceId::LoadBalancers,
        SourceId::StatefulSets,
        SourceId::ReplicaSets,
        SourceId::Jobs,
        SourceId::Namespaces,
        SourceId::Maintenances,
        SourceId::DaemonPods,
        SourceId::KuredPods,
    ],
    reasons: &[
        Reason::PodWithoutController,
        Reason::ClaimBeingDeleted,
        Reason::VolumeBeingDeleted,
        Reason::ControllerBeingDeleted,
        Reason::VolumeDriverMissing,
        Reason::ImageMissingElsewhere,
        Reason::ImagePullFailed,
        Reason::HostPathDataLeftBehind,
        Reason::HostDeviceLeftBehind,
        Reason::ClaimShared,
        Reason::SystemPathLeftBehind,
        Reason::TaintNotTolerated,
        Reason::PodMatchesNoNode,
        Reason::EmptyDirDataLost,
        Reason::PodAddressChanges,
        Reason::PodSecurityViolated,
        Reason::PodSkippedWithKured,
        Reason::PodPinnedToNode,
        Reason::PodReturnsToNode,
        Reason::OwnPodCannotRestart,
        Reason::GraceTooLong,
        Reason::VolumeServerOnTarget,
        Reason::NoRoomElsewhere,
        Reason::JobRunningOnTarget,
        Reason::WebhookOnlyOnTarget,
        Reason::IdentityProviderOnlyOnTarget,
        Reason::PodsRemaining,
        Reason::DaemonSetPodNotReady,
        Reason::DaemonSetLastPodOnTarget,
        Reason::WorkloadNotRecovered,
        Reason::KernelSuspected,
        Reason::PodAwayFromData,
        Reason::DeviceMissing,
        Reason::StatefulSetDegraded,
    ],
    default_policy: Policy::Require,
    doc: "no pod on the node is lost, and its DaemonSets and evicted workloads recover",
    check,
    options: Options { unused_at, ..Options::DEFAULT },
};

fn unused_at(moment: Moment) -> &'static [SourceId] {
    match moment {
        Moment::Start => &[],
        // At settle, only a run with workloads to recover reads anything. See `recovery::READS`.
        Moment::Settle => GATE.reads,
        Moment::Handover => AT_START_ONLY,
        _ => BEFORE_ACTION,
    }
}

/// Sources that only the checks at the start need.
const AT_START_ONLY: &[SourceId] = BEFORE_ACTION.split_at(3).1;

/// Sources that only the checks before the action need. The hand-over needs only the first three.
const BEFORE_ACTION: &[SourceId] = &[
    SourceId::PersistentVolumeClaims,
    SourceId::KuredPods,
    SourceId::Maintenances,
    SourceId::PersistentVolumes,
    SourceId::ValidatingWebhooks,
    SourceId::MutatingWebhooks,
    SourceId::WebhookEndpoints,
    SourceId::OtherPods,
    SourceId::VolumeServices,
    SourceId::VolumeEndpoints,
    SourceId::LoadBalancers,
    SourceId::StatefulSets,
    SourceId::ReplicaSets,
    SourceId::Jobs,
    SourceId::Namespaces,
    SourceId::DaemonPods,
];

/// Maximum number of DaemonSets recorded at the start.
pub const MAX_DAEMON_SETS: usize = 100;

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::Workloads, input);
    if matches!(input.moment, Moment::Start | Moment::Handover) {
        earlier_runs::check(&mut check, input);
    }
    if input.moment == Moment::Start {
        last_daemon_pod::check(&mut check, input);
    }
    match (input.moment, input.strategy) {
        (Moment::Verify, _) => return check_daemon_sets(check, input),
        (Moment::Settle, _) => {
            recovery::check(&mut check, input);
            return check.finish(format!("the workloads of {} have recovered", input.target));
        }
        (_, Strategy::CordonOnly) => {
            if input.scope.reboots
                && let Some(view) = drain::classify_pods(&mut check, input)
            {
                obstacles::report(&mut check, input, &view);
                if input.moment == Moment::Start {
                    volume_servers::report(&mut check, input, &view);
                }
                obstacles::require_sources(&mut check, input, &view);
            }
            return check.not_applicable(Reason::Passed, "cordon-only evicts no pods, so none is lost");
        }
        _ => {}
    }
    let Some(view) = drain::classify_pods(&mut check, input) else { return check.finish_early() };
    if input.moment == Moment::Handover {
        for entry in view.to_evict() {
            let name = entry.pod.metadata.full_name();
            let evidence =
                Evidence::new(Subject::new("Pod", &name), "spec.nodeName", input.target, "another node, or deleted");
            check.block(Reason::PodsRemaining, format!("pod {name} is still on {}", input.target), evidence);
        }
        left_running::check_handover(&mut check, input, &view);
        obstacles::report(&mut check, input, &view);
        obstacles::require_sources(&mut check, input, &view);
        return check.finish(format!("no pods are left to evict on {}", input.target));
    }
    obstacles::report(&mut check, input, &view);
    let plan = DrainPlan::from_view(&view, input.settings.run.drain_timeout_seconds);
    for pod in &plan.never {
        if matches!(pod.reason, Reason::PodWithoutController | Reason::PodSkippedWithKured) {
            let name = format!("{}/{}", pod.namespace, pod.name);
            let (field, expected) = match pod.reason {
                Reason::PodWithoutController => ("metadata.ownerReferences", "an existing controller"),
                _ => ("drain behavior", "evicted"),
            };
            let value = if pod.reason == Reason::PodWithoutController { "none" } else { "skipped" };
            let evidence = Evidence::new(Subject::new("Pod", &name), field, value, expected);
            let fix = (pod.reason == Reason::PodWithoutController).then(|| allow_eviction(&pod.namespace, &pod.name));
            check.push(
                Problem::block(pod.reason, format!("pod {name} {}", pod.why), evidence).advising(&pod.remedy, fix),
            );
        }
    }
    left_running::check_start(&mut check, input, &view, &plan);
    for warning in &plan.warnings {
        warn(&mut check, input, warning);
    }
    volume_servers::report(&mut check, input, &view);
    members::check(&mut check, input, &view);
    let note = if impact::report(&mut check, input, &view) { "" } else { "; capacity on other nodes was not checked" };
    obstacles::require_sources(&mut check, input, &view);
    check.finish(format!("no pod on {} would be lost{note}", input.target))
}

/// Reports a drain plan warning, except for the routine kinds that most drains produce.
fn warn(check: &mut Check<'_>, input: &GateInput<'_>, warning: &Warning) {
    let (reason, field, value, expected) = match warning.kind {
        WarningKind::Pinned => (Reason::PodPinnedToNode, "eligible nodes", input.target, "at least one other node"),
        WarningKind::LongGrace => {
            (Reason::GraceTooLong, "terminationGracePeriodSeconds", "longer than the drain timeout", "shorter")
        }
        WarningKind::SingleReplica
        | WarningKind::AllReplicasHere
        | WarningKind::EmptyDir
        | WarningKind::Finalizers
        | WarningKind::ToleratesCordon
        | WarningKind::NodeName
        | WarningKind::WaitsForCompletion
        | WarningKind::PrimaryMoves
        | WarningKind::KubeletSilent
        | WarningKind::DaemonSetStays
        | WarningKind::InjectorDown
        | WarningKind::JobInterrupted
        | WarningKind::SurgeFailed => return,
    };
    check.warn(
        reason,
        format!("{} {}", warning.object, warning.message),
        Evidence::new(Subject::verbatim(&warning.object), field, value, expected),
    );
}

/// Checks that each DaemonSet that had a Ready pod on the node has one again.
fn check_daemon_sets<'a>(mut check: Check<'a>, input: &'a GateInput<'a>) -> Finding {
    let Some(pods) = read_built_in(&mut check, SourceId::TargetPods, &input.facts.target_pods) else {
        return check.finish_early();
    };
    let Some(daemon_sets) = read_built_in(&mut check, SourceId::DaemonSets, &input.facts.daemon_sets) else {
        return check.finish_early();
    };
    let expected = input.run.map_or_default(|run| run.daemon_sets.as_slice());
    let ready = ready_daemon_sets(pods.items.iter().copied(), input.target);
    for name in expected {
        let deleted = daemon_sets.complete
            && !daemon_sets
                .items
                .iter()
                .any(|item| item.metadata.namespace.is_empty() || item.metadata.full_name() == *name);
        // A deleted DaemonSet needs no pod. A malformed pod may be the missing one and is already recorded as an
        // unknown.
        if deleted || ready.contains(name) || !pods.complete {
            continue;
        }
        let message = format!("DaemonSet {name} had a Ready pod on {} at the start and has none now", input.target);
        let evidence = Evidence::new(Subject::new("DaemonSet", name), "Ready pods on the node", "0", "1");
        check.block(Reason::DaemonSetPodNotReady, message, evidence);
    }
    if input.run.is_some_and(|run| run.was_unschedulable) {
        recovery::check(&mut check, input);
    }
    let count = expected.len();
    check.finish(match count {
        0 => format!("no DaemonSet had a Ready pod on {} at the start", input.target),
        1 => "the DaemonSet that had a Ready pod on the node at the start has one again".to_owned(),
        _ => format!("all {count} DaemonSets that had a Ready pod on the node at the start have one again"),
    })
}

/// The DaemonSets with a Ready pod on the node, as sorted `namespace/name`, to be stored in the Maintenance status.
/// The namespaces share the limit equally, so that one of them cannot displace the DaemonSets of the others.
pub fn daemon_sets_of(pods: &Listed<Pod>, node: &str) -> Vec<String> {
    let valid = pods.known().into_iter().flatten().filter_map(|item| match item {
        Item::Valid(pod) => Some(pod),
        Item::Malformed(_) => None,
    });
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    let mut in_turns = BTreeSet::new();
    for name in ready_daemon_sets(valid, node) {
        let count = counts.entry(name.split('/').next().unwrap_or_default().to_owned()).or_default();
        *count += 1;
        in_turns.insert((*count, name));
    }
    let mut names: Vec<String> = in_turns.into_iter().take(MAX_DAEMON_SETS).map(|(_, name)| name).collect();
    names.sort();
    names
}

fn ready_daemon_sets<'a>(pods: impl Iterator<Item = &'a Pod>, node: &str) -> BTreeSet<String> {
    let here = pods
        .filter(|pod| pod.node_name.as_deref() == Some(node) && pod.is_controlled_by("DaemonSet") && pod.is_ready());
    here.filter_map(|pod| Some(format!("{}/{}", pod.metadata.namespace, pod.controller.as_ref()?.name))).collect()
}

//! Gate `workloads`: no pod of the target is lost, none is left, and its workloads recover.
//!
//! # Checks
//! - Start, strategy drain: a running pod that nothing would bring back blocks, unless a rule or its annotation
//!   `maint.dev/evict: "true"` lets it go; so does one that is to be skipped while kured, which skips nothing, drains.
//!   What is told and stops nothing: pods that may run here only, pods that may take longer to end than the drain may,
//!   volumes that no other node can mount, pods without room elsewhere, selected Jobs that run, and webhooks that fail
//!   closed or identity providers with all their pods here.
//! - Handover, strategy drain: only pods of DaemonSets, static, finished and skipped ones are left.
//! - Verify: each DaemonSet that had a Ready pod here at the start has one again.
//! - Settle: each other workload that had a Ready pod here has recovered. A run on a node that stays cordoned does not
//!   settle, and checks this at verify.
//!
//! # Why
//! An evicted pod without a controller is gone for good (kubectl drain asks for `--force`, and kured always forces). A
//! network or storage agent that does not come back makes a node that is Ready and useless
//! (terraform-hcloud-kube-hetzner#270).
//!
//! # Source of truth
//! The target's pods, their owners, `apps/v1` DaemonSets; what the record kept of the start.
//!
//! # Blocks which scopes
//! All at verify and settle, those whose strategy is drain before.
//!
//! # When unknown
//! The target's pods could not be read, or one of them could not be understood. What only a warning rests on and could
//! not be read is a warning itself.
//!
//! # Runbook
//! `runbooks/PodWithoutController.md`, `PodSkippedWithKured.md`, `PodsRemaining.md`, `DaemonSetPodNotReady.md`,
//! `PodPinnedToNode.md`, `GraceTooLong.md`, `NoRoomElsewhere.md`, `JobRunningOnTarget.md`, `WebhookOnlyOnTarget.md`,
//! `IdentityProviderOnlyOnTarget.md`, `WorkloadNotRecovered.md`

mod capacity;
mod impact;
pub(crate) mod recovery;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::support::drain;
use super::support::listing::read_built_in;
use super::{Draft, GateInput, GateSpec, Options};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Strategy};
use crate::drain::{DrainPlan, Warning, WarningKind};
use crate::facts::{Item, Listed, Pod};

/// The row of this gate.
pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Workloads,
    moments: &[Moment::Start, Moment::Handover, Moment::Verify, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::TargetPods,
        SourceId::PodDisruptionBudgets,
        SourceId::DaemonSets,
        SourceId::PersistentVolumes,
        SourceId::ValidatingWebhooks,
        SourceId::MutatingWebhooks,
        SourceId::WebhookEndpoints,
        SourceId::OtherPods,
    ],
    reasons: &[
        Reason::PodWithoutController,
        Reason::PodSkippedWithKured,
        Reason::PodPinnedToNode,
        Reason::GraceTooLong,
        Reason::NoRoomElsewhere,
        Reason::JobRunningOnTarget,
        Reason::WebhookOnlyOnTarget,
        Reason::IdentityProviderOnlyOnTarget,
        Reason::PodsRemaining,
        Reason::DaemonSetPodNotReady,
        Reason::WorkloadNotRecovered,
    ],
    default_policy: Policy::Require,
    doc: "no pod of the node is lost; its DaemonSets and evicted workloads recover",
    check,
    options: Options { unused_at, ..Options::DEFAULT },
};

fn unused_at(moment: Moment) -> &'static [SourceId] {
    match moment {
        Moment::Start => &[],
        // Only a run with workloads to recover reads anything then; see `recovery::READS`.
        Moment::Settle => GATE.reads,
        _ => AT_START_ONLY,
    }
}

/// What only the warnings of the start read.
const AT_START_ONLY: &[SourceId] = &[
    SourceId::PersistentVolumes,
    SourceId::ValidatingWebhooks,
    SourceId::MutatingWebhooks,
    SourceId::WebhookEndpoints,
    SourceId::OtherPods,
];

/// DaemonSets kept of the start.
pub const MAX_DAEMON_SETS: usize = 100;

fn check(input: &GateInput<'_>) -> Finding {
    let mut draft = Draft::new(GateId::Workloads, input);
    match (input.moment, input.strategy) {
        (Moment::Verify, _) => return check_daemon_sets(draft, input),
        (Moment::Settle, _) => {
            recovery::check(&mut draft, input);
            return draft.finish(format!("the workloads of {} have recovered", input.target));
        }
        (_, Strategy::CordonOnly) => {
            return draft.not_applicable(Reason::Passed, "cordon-only evicts no pod, so none is lost");
        }
        _ => {}
    }
    let Some(view) = drain::classify_pods(&mut draft, input) else { return draft.finish("") };
    if input.moment == Moment::Handover {
        for entry in view.to_evict() {
            let name = entry.pod.metadata.full_name();
            let evidence = Evidence::new(format!("Pod {name}"), "spec.nodeName", input.target, "another node, or gone");
            draft.block(Reason::PodsRemaining, format!("pod {name} is still on {}", input.target), evidence);
        }
        return draft.finish(format!("only pods that stay are left on {}", input.target));
    }
    let plan = DrainPlan::of(&view, input.settings.run.drain_timeout_seconds);
    for pod in &plan.never {
        if matches!(pod.reason, Reason::PodWithoutController | Reason::PodSkippedWithKured) {
            let name = format!("{}/{}", pod.namespace, pod.name);
            let (field, expected) = match pod.reason {
                Reason::PodWithoutController => ("metadata.ownerReferences", "a controller that is there"),
                _ => ("what becomes of it", "evicted"),
            };
            let value = if pod.reason == Reason::PodWithoutController { "none" } else { "skipped" };
            let evidence = Evidence::new(format!("Pod {name}"), field, value, expected);
            draft.block(pod.reason, format!("pod {name} {}; {}", pod.why, pod.remedy), evidence);
        }
    }
    for warning in &plan.warnings {
        warn(&mut draft, input, warning);
    }
    let note = if impact::report(&mut draft, input, &view) { "" } else { "; room on other nodes was not counted" };
    draft.finish(format!("no pod of {} would be lost{note}", input.target))
}

/// What is told of the plan's warnings: not what every night has.
fn warn(draft: &mut Draft<'_>, input: &GateInput<'_>, warning: &Warning) {
    let (reason, field, value, expected) = match warning.kind {
        WarningKind::Pinned => (Reason::PodPinnedToNode, "nodes that it may run on", input.target, "another one, too"),
        WarningKind::LongGrace => {
            (Reason::GraceTooLong, "terminationGracePeriodSeconds", "longer than the drain may take", "shorter")
        }
        WarningKind::SingleReplica
        | WarningKind::AllReplicasHere
        | WarningKind::EmptyDir
        | WarningKind::Finalizers
        | WarningKind::ToleratesCordon
        | WarningKind::WaitsForCompletion
        | WarningKind::PrimaryMoves
        | WarningKind::KubeletSilent
        | WarningKind::DaemonSetStays => return,
    };
    draft.warn(
        reason,
        format!("{} {}", warning.object, warning.message),
        Evidence::new(&warning.object, field, value, expected),
    );
}

/// The DaemonSets that had a Ready pod on the node have one again.
fn check_daemon_sets<'a>(mut draft: Draft<'a>, input: &'a GateInput<'a>) -> Finding {
    let Some(pods) = read_built_in(&mut draft, SourceId::TargetPods, &input.facts.target_pods) else {
        return draft.finish("");
    };
    let Some(daemon_sets) = read_built_in(&mut draft, SourceId::DaemonSets, &input.facts.daemon_sets) else {
        return draft.finish("");
    };
    let expected = input.run.map(|run| run.daemon_sets.as_slice()).unwrap_or_default();
    let ready = ready_daemon_sets(pods.items.iter().copied(), input.target);
    for name in expected {
        let deleted = daemon_sets.complete
            && !daemon_sets
                .items
                .iter()
                .any(|one| one.metadata.namespace.is_empty() || one.metadata.full_name() == *name);
        // Who deleted it since wants no pod of it; a malformed pod may be the one, and is an unknown already.
        if deleted || ready.contains(name) || !pods.complete {
            continue;
        }
        let message = format!("DaemonSet {name} had a Ready pod on {} at the start and has none now", input.target);
        let evidence = Evidence::new(format!("DaemonSet {name}"), "Ready pods on the node", "0", "1");
        draft.block(Reason::DaemonSetPodNotReady, message, evidence);
    }
    if input.run.is_some_and(|run| run.was_unschedulable) {
        recovery::check(&mut draft, input);
    }
    let count = expected.len();
    draft.finish(match count {
        0 => format!("no DaemonSet had a Ready pod on {} at the start", input.target),
        1 => "the DaemonSet that had a Ready pod here at the start has one again".to_owned(),
        _ => format!("all {count} DaemonSets that had a Ready pod here at the start have one again"),
    })
}

/// `namespace/name` of the DaemonSets with a Ready pod on the node, in order, for the record.
#[must_use]
pub fn daemon_sets_of(pods: &Listed<Pod>, node: &str) -> Vec<String> {
    let good = pods.known().into_iter().flatten().filter_map(|item| match item {
        Item::Good(pod) => Some(pod),
        Item::Malformed(_) => None,
    });
    ready_daemon_sets(good, node).into_iter().take(MAX_DAEMON_SETS).collect()
}

fn ready_daemon_sets<'a>(pods: impl Iterator<Item = &'a Pod>, node: &str) -> BTreeSet<String> {
    let here = pods
        .filter(|pod| pod.node_name.as_deref() == Some(node) && pod.is_controlled_by("DaemonSet") && pod.is_ready());
    let name = |pod: &Pod| pod.controller.as_ref().map(|owner| format!("{}/{}", pod.metadata.namespace, owner.name));
    here.filter_map(name).collect()
}

//! Checks the pods that still run on the node when it goes down, although `kubectl drain` would evict them.

use crate::api::{Evidence, Reason, SourceId, Subject};
use crate::drain::{Disposition, DrainPlan, DrainView, ReturnCause, StayReason, budget_conflict};
use crate::facts::Observation;
use crate::gates::support::drain::drain_input;
use crate::gates::support::listing::read_built_in;
use crate::gates::support::reading::require_readable;
use crate::gates::{Check, GateInput};

pub(super) fn check_start<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, view: &DrainView<'a>, plan: &DrainPlan) {
    if view.to_evict().any(|entry| entry.returns.is_some() && !entry.pod.placement.claims.is_empty()) {
        read_built_in(check, SourceId::PersistentVolumes, &input.facts.persistent_volumes);
    }
    read_replica_sets(check, input, view);
    for entry in &view.entries {
        let metadata = &entry.pod.metadata;
        let name = metadata.full_name();
        if entry.disposition == Disposition::Stays(StayReason::Own) && !entry.pod.placement.tolerates_cordon() {
            let message = format!(
                "maint's pod {name} stays, because no other node admits it; if the reboot ends it, its replacement \
                 cannot start on the cordoned node"
            );
            let evidence = Evidence::new(Subject::new("Pod", &name), "tolerates the cordon", "no", "yes");
            check.warn(Reason::OwnPodCannotRestart, message, evidence);
        }
        let Some(cause) = entry.returns else { continue };
        let evidence = if cause == ReturnCause::NodeName {
            Evidence::new(Subject::new("Pod", &name), "nodeName in its template", input.target, "none")
        } else {
            Evidence::new(Subject::new("Pod", &name), "tolerates the cordon", "yes", "no")
        };
        let harmful = plan.never.iter().find(|pod| {
            pod.reason == Reason::PodReturnsToNode && pod.namespace == metadata.namespace && pod.name == metadata.name
        });
        match harmful {
            Some(pod) => check.block(pod.reason, format!("pod {name} {}; {}", pod.why, pod.remedy), evidence),
            None => check.warn(Reason::PodReturnsToNode, format!("pod {name} {cause}; it is evicted once"), evidence),
        }
    }
}

/// A ReplicaSet shows whether its template sets `nodeName`, and whether all its replicas are on the node. A dump may lack
/// ReplicaSets unless several pods of one can return.
fn read_replica_sets<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, view: &DrainView<'a>) {
    let sets = &input.facts.replica_sets;
    let replicas = || view.to_evict().filter(|entry| entry.pod.is_controlled_by("ReplicaSet"));
    if replicas().next().is_none() {
        return;
    }
    let returning = || replicas().filter(|entry| entry.guarded && entry.returns == Some(ReturnCause::Toleration));
    let is_crowded = returning()
        .any(|replica| returning().filter(|other| other.pod.controller == replica.pod.controller).count() > 1);
    if is_crowded || sets.known().is_some() {
        read_built_in(check, SourceId::ReplicaSets, sets);
    } else {
        require_readable(check, SourceId::ReplicaSets, sets);
    }
}

pub(super) fn check_handover<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, view: &DrainView<'_>) {
    let drain = drain_input(input);
    for entry in view.kept().filter(|entry| drain.is_evicted_by_kured(entry.pod, input.facts)) {
        let name = entry.pod.metadata.full_name();
        let evidence =
            Evidence::new(Subject::new("Pod", &name), "kured's --drain-pod-selector", "may match", "no match");
        let message = format!("pod {name} stays for the reboot, but kured on {} may evict it", input.target);
        check.block(Reason::PodSkippedWithKured, message, evidence);
    }

    // Without the budgets, each pod would seem to be refused by its own.
    let (budgets, has_pods) = (&input.facts.pod_disruption_budgets, view.kept().count() + view.returned().count() > 0);
    if has_pods && matches!(budgets, Observation::Failed { .. }) {
        read_built_in(check, SourceId::PodDisruptionBudgets, budgets);
        return;
    }

    for entry in view.kept() {
        let Some(conflict) = budget_conflict(view, entry) else { continue };
        let name = entry.pod.metadata.full_name();
        let evidence = Evidence::new(Subject::new("Pod", &name), "disruption", "refused by its budget", "allowed");
        check.block(Reason::PodsRemaining, format!("pod {name} stays for the reboot, and {}", conflict.why), evidence);
    }

    for entry in view.returned() {
        let name = entry.pod.metadata.full_name();
        let evidence =
            Evidence::new(Subject::new("Pod", &name), "spec.nodeName", input.target, "another node, or deleted");
        let message = format!("pod {name} started on {} after the drain began", input.target);
        match budget_conflict(view, entry) {
            Some(conflict) => check.block(Reason::PodsRemaining, format!("{message}, and {}", conflict.why), evidence),
            None => check.warn(Reason::PodReturnsToNode, format!("{message}, and is not evicted"), evidence),
        }
    }
}

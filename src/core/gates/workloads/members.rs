//! Checks that the drain does not take a member from a StatefulSet that is already short of members.
//!
//! maint cannot see whether the members form a quorum, so it assumes that they need a majority (vault#17470). If a
//! PodDisruptionBudget covers the pod, the budget decides instead.

use crate::api::{Evidence, Reason, SourceId};
use crate::drain::{DrainView, PodEntry};
use crate::gates::support::reading::required;
use crate::gates::{Check, GateInput};

pub(super) fn check<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, view: &DrainView<'a>) {
    let members: Vec<&PodEntry<'_>> =
        view.disrupted().filter(|entry| entry.pod.is_controlled_by("StatefulSet") && entry.pod.is_ready()).collect();
    if members.is_empty() {
        return;
    }
    let sets = required(check, SourceId::StatefulSets, &input.facts.stateful_sets).unwrap_or_default();
    for set in sets.into_iter().filter(|set| set.replicas > 1 && set.ready_replicas < set.replicas) {
        let found = members.iter().find(|entry| {
            entry.pod.metadata.namespace == set.metadata.namespace
                && entry.pod.controller.as_ref().is_some_and(|owner| owner.name == set.metadata.name)
        });
        let Some(member) = found else { continue };
        // The drain evicts the pods of a StatefulSet one at a time.
        let (ready, replicas, left) = (set.ready_replicas, set.replicas, set.ready_replicas.saturating_sub(1).max(0));
        let object = set.metadata.subject("StatefulSet");
        let message = format!(
            "{object} has only {ready} of {replicas} pods Ready, and {} {} leaves {left}",
            if member.is_kept() { "stopping" } else { "evicting" },
            member.pod.metadata.name
        );
        let evidence = Evidence::new(object, "status.readyReplicas", ready.to_string(), replicas.to_string());
        if left <= replicas / 2 && member.budgets.is_empty() {
            check.block(Reason::StatefulSetDegraded, format!("{message}, which is not a majority"), evidence);
        } else {
            check.warn(Reason::StatefulSetDegraded, message, evidence);
        }
    }
}

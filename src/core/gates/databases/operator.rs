//! Checks that the CloudNativePG operator and its plugins run.
//!
//! Only the operator switches a primary over and recreates an evicted instance. It also writes the Cluster's status,
//! which therefore stays healthy while the operator is down.

use std::collections::BTreeSet;

use crate::api::names::LABEL_SERVICE_NAME;
use crate::api::{Evidence, Reason, SourceId, Status, Strategy, Subject};
use crate::facts::cnpg::{self, Cluster};
use crate::facts::{Pod, ReplicaSet, Source as _};
use crate::gates::support::listing::read_built_in;
use crate::gates::support::reading::require_readable;
use crate::gates::{Check, GateInput, Problem};

pub(crate) fn resembles_cnpg_operator(set: &ReplicaSet) -> bool {
    cnpg::is_operator(&set.metadata)
}

/// Reports an operator, or one of these plugins, without a Ready pod. An operator that lacks the standard label or is not
/// trusted is not checked.
pub(super) fn check<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, plugins: &BTreeSet<&String>) {
    let Some(current) = current(check, input) else { return };
    if current.ready_replicas > 0 {
        check_plugins(check, input, &current.metadata.namespace, plugins);
    } else {
        report(check, input, "the CloudNativePG operator", "it", evidence(current));
    }
}

/// Whether the run's drain has taken an instance of a database that is meant to stay up.
pub(super) fn has_moved_instance(input: &GateInput<'_>, cluster: &Cluster) -> bool {
    let key = (cluster.metadata.namespace.as_str(), Cluster::SPEC.kind, cluster.metadata.name.as_str());
    let is_of_run = input.run.is_some_and(|run| run.workloads.iter().any(|workload| workload.key() == key));
    is_of_run && input.strategy == Strategy::Drain && cluster.instances > 1
}

/// Keeps the node up while nothing could fail over such a database. The drain may have evicted the operator itself.
pub(super) fn check_handover<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) {
    let Some(current) = current(check, input).filter(|set| set.ready_replicas == 0) else { return };
    let evidence = evidence(current);
    let message = format!(
        "the CloudNativePG operator ({}) has no Ready pod, so no database can fail over while {} is down",
        evidence.object, input.target
    );

    // An operator that no other node takes returns only after the reboot, so waiting would fail every run.
    let was_on_target = input.run.is_some_and(|run| run.workloads.iter().any(|one| one.to_string() == evidence.object));
    let waits_for_target = was_on_target
        && read_built_in(check, SourceId::CnpgOperatorPods, &input.facts.cnpg_operator_pods)
            .is_some_and(|pods| pods.items.iter().any(|pod| is_unschedulable_in(&current.metadata.namespace, pod)));

    let problem = Problem::block(Reason::DatabaseOperatorNotReady, message, evidence);
    check.push(if waits_for_target { problem.excused("no other node takes its pod") } else { problem });
}

fn is_unschedulable_in(namespace: &str, pod: &Pod) -> bool {
    pod.metadata.namespace == namespace && pod.unschedulable().is_some()
}

/// The operator's ReplicaSet with a Ready pod, or else the one that should have the most.
fn current<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<&'a ReplicaSet> {
    let listed = read_built_in(check, SourceId::CnpgOperators, &input.facts.cnpg_operators)?;
    if !listed.complete {
        return None;
    }
    let sets = listed.items.into_iter().filter(|set| resembles_cnpg_operator(set) && !set.metadata.is_untrusted);
    sets.rev().max_by_key(|set| (set.ready_replicas > 0, set.replicas))
}

fn evidence(set: &ReplicaSet) -> Evidence {
    Evidence::new(workload(set), "status.readyReplicas", "0", ">= 1")
}

/// A plugin has its Service in the operator's namespace. One without a Service runs in the operator's pod.
fn check_plugins<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, namespace: &str, plugins: &BTreeSet<&String>) {
    if plugins.is_empty() {
        return;
    }
    require_readable(check, SourceId::CnpgPlugins, &input.facts.cnpg_plugins);

    for plugin in plugins {
        let beside = input.facts.cnpg_plugins.valid().filter(|slice| slice.metadata.namespace == namespace);
        let slices: Vec<_> =
            beside.filter(|slice| slice.metadata.labels.get(cnpg::PLUGIN_LABEL) == Some(*plugin)).collect();
        let is_ready = slices.iter().flat_map(|slice| &slice.endpoints).any(|endpoint| endpoint.ready);
        if !is_ready && let Some(slice) = slices.first() {
            let service = slice.metadata.labels.get(LABEL_SERVICE_NAME).unwrap_or(&slice.metadata.name);
            let evidence = Evidence::new(
                Subject::new("Service", &format!("{namespace}/{service}")),
                "ready endpoints",
                "0",
                ">= 1",
            );
            report(check, input, &format!("plugin {plugin}"), "the CloudNativePG operator", evidence);
        }
    }
}

fn report(check: &mut Check<'_>, input: &GateInput<'_>, part: &str, operator: &str, evidence: Evidence) {
    let message = format!(
        "{part} ({}) has no Ready pod, so {operator} cannot switch over or recreate the instances on {}",
        evidence.object, input.target
    );
    // Without a drain, the instances restart with their node.
    let status = if input.strategy == Strategy::Drain { Status::Block } else { Status::Warn };
    check.push(Problem::new(status, Reason::DatabaseOperatorNotReady, message, evidence));
}

fn workload(set: &ReplicaSet) -> Subject {
    match &set.controller {
        Some(owner) => Subject::new(&owner.kind, &format!("{}/{}", set.metadata.namespace, owner.name)),
        None => set.metadata.subject("ReplicaSet"),
    }
}

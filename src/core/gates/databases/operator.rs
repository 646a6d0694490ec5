//! Checks that the CloudNativePG operator and its plugins run.
//!
//! Only the operator switches a primary over and recreates an evicted instance. It also writes the Cluster's status,
//! which therefore stays healthy while the operator is down.

use std::collections::BTreeSet;

use crate::api::names::LABEL_SERVICE_NAME;
use crate::api::{Evidence, Reason, SourceId, Status, Strategy};
use crate::facts::{ReplicaSet, cnpg};
use crate::gates::support::listing::read_built_in;
use crate::gates::support::reading::require_readable;
use crate::gates::{Draft, GateInput, Problem};

pub(crate) fn resembles_cnpg_operator(set: &ReplicaSet) -> bool {
    cnpg::is_operator(&set.metadata)
}

/// Reports an operator, or one of these plugins, without a Ready pod. An operator that lacks the standard label or is not
/// trusted is not checked.
pub(super) fn check<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>, plugins: &BTreeSet<&String>) {
    let listed = read_built_in(draft, SourceId::CnpgOperators, &input.facts.cnpg_operators);
    let Some(mut sets) = listed.filter(|listed| listed.complete).map(|listed| listed.items) else { return };
    sets.retain(|set| resembles_cnpg_operator(set) && !set.metadata.is_untrusted);

    if let Some(running) = sets.iter().find(|set| set.ready_replicas > 0) {
        check_plugins(draft, input, &running.metadata.namespace, plugins);
    } else if let Some(current) = sets.into_iter().max_by_key(|set| set.replicas) {
        let evidence = Evidence::new(workload(current), "status.readyReplicas", "0", ">= 1");
        report(draft, input, "the CloudNativePG operator", "it", evidence);
    }
}

/// A plugin has its Service in the operator's namespace. One without a Service runs in the operator's pod.
fn check_plugins<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>, namespace: &str, plugins: &BTreeSet<&String>) {
    if plugins.is_empty() {
        return;
    }
    require_readable(draft, SourceId::CnpgPlugins, &input.facts.cnpg_plugins);

    for plugin in plugins {
        let slices = || {
            let beside = input.facts.cnpg_plugins.valid().filter(|slice| slice.metadata.namespace == namespace);
            beside.filter(|slice| slice.metadata.labels.get(cnpg::PLUGIN_LABEL) == Some(*plugin))
        };
        let is_ready = slices().flat_map(|slice| &slice.endpoints).any(|endpoint| endpoint.ready);
        if let Some(slice) = slices().next().filter(|_| !is_ready) {
            let service = slice.metadata.labels.get(LABEL_SERVICE_NAME).unwrap_or(&slice.metadata.name);
            let evidence = Evidence::new(format!("Service {namespace}/{service}"), "ready endpoints", "0", ">= 1");
            report(draft, input, &format!("plugin {plugin}"), "the CloudNativePG operator", evidence);
        }
    }
}

fn report(draft: &mut Draft<'_>, input: &GateInput<'_>, part: &str, operator: &str, evidence: Evidence) {
    let message = format!(
        "{part} ({}) has no Ready pod, so {operator} cannot switch over or recreate the instances on {}",
        evidence.object, input.target
    );
    // Without a drain, the instances restart with their node.
    let status = if input.strategy == Strategy::Drain { Status::Block } else { Status::Warn };
    draft.push(Problem::new(status, Reason::DatabaseOperatorNotReady, message, evidence));
}

fn workload(set: &ReplicaSet) -> String {
    match &set.controller {
        Some(owner) => format!("{} {}/{}", owner.kind, set.metadata.namespace, owner.name),
        None => format!("ReplicaSet {}", set.metadata.full_name()),
    }
}

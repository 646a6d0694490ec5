//! Checks that the CloudNativePG operator runs.
//!
//! Only the operator switches a primary over and recreates an evicted instance. It also writes the Cluster's status,
//! which therefore stays healthy while the operator is down.

use crate::api::{Evidence, Reason, SourceId, Status, Strategy};
use crate::facts::{ReplicaSet, cnpg};
use crate::gates::support::listing::read_built_in;
use crate::gates::{Draft, GateInput, Problem};

pub(crate) fn resembles_cnpg_operator(set: &ReplicaSet) -> bool {
    cnpg::is_operator(&set.metadata)
}

/// Reports an operator without a Ready pod. An operator that lacks the standard label or is not trusted is not checked.
pub(super) fn check<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) {
    let listed = read_built_in(draft, SourceId::CnpgOperators, &input.facts.cnpg_operators);
    let Some(mut sets) = listed.filter(|listed| listed.complete).map(|listed| listed.items) else { return };
    sets.retain(|set| resembles_cnpg_operator(set) && !set.metadata.is_untrusted);
    if sets.iter().any(|set| set.ready_replicas > 0) {
        return;
    }
    let Some(current) = sets.into_iter().max_by_key(|set| set.replicas) else { return };
    let object = workload(current);
    let message = format!(
        "the CloudNativePG operator ({object}) has no Ready pod, so it cannot switch over or recreate the instances on {}",
        input.target
    );
    // Without a drain, the instances restart with their node.
    let status = if input.strategy == Strategy::Drain { Status::Block } else { Status::Warn };
    let evidence = Evidence::new(object, "status.readyReplicas", "0", ">= 1");
    draft.push(Problem::new(status, Reason::DatabaseOperatorNotReady, message, evidence));
}

fn workload(set: &ReplicaSet) -> String {
    match &set.controller {
        Some(owner) => format!("{} {}/{}", owner.kind, set.metadata.namespace, owner.name),
        None => format!("ReplicaSet {}", set.metadata.full_name()),
    }
}

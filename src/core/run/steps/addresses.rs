//! Reports the single replicas that served at the address of the node, and that run elsewhere at the end of the run.
//!
//! Such a pod is Ready, but its clients do not find it. It holds no run, since only its user knows whether any client
//! uses that address.

use crate::api::v1alpha1::{Regression, Remedy};
use crate::api::{GateId, Reason, WorkloadName};
use crate::drain::pin_to_node;
use crate::facts::RunRecord;
use crate::failures::host_data::was_moved_by_user;
use crate::run::state::Run;

const REASON: Reason = Reason::PodAddressChanges;

/// Whether an earlier run answers for the workload: it has left the address of another node, or a user has accepted that.
pub fn is_known(run: &Run<'_>, workload: &WorkloadName) -> bool {
    let mut movers = RunRecord::all(run.input.facts).into_iter().filter(|earlier| earlier.moved.contains(workload));
    movers.any(|earlier| earlier.node != run.node_name() || earlier.accepted_by.is_some())
}

/// Stores them while the run is held, which can last for days. Its end replaces them.
pub fn observe(run: &mut Run<'_>) {
    if run.input.facts.workload_pods.is_complete() {
        run.status.regressions = lost(run);
    }
}

/// The workloads that have left their address.
pub fn lost(run: &Run<'_>) -> Vec<Regression> {
    let served_at = run.status.node.iter().flat_map(|node| &node.served_at);
    served_at.filter_map(|(object, address)| examine(run, object, address)).collect()
}

/// The regression of a workload that served on this address, if it has left it.
fn examine(run: &Run<'_>, object: &str, address: &str) -> Option<Regression> {
    let (facts, settings, node) = (run.input.facts, run.input.settings, run.node_name());

    let workload = WorkloadName::parse(object)?;
    let mut pods = facts.workload_pods.valid().filter(|pod| pod.is_live() && pod.belongs_to(&workload));
    let pod = pods.find(|pod| pod.node_name.as_deref().is_some_and(|other| other != node))?;
    if was_moved_by_user(pod, node, facts, settings) {
        return None;
    }

    let WorkloadName { kind, namespace, name } = &workload;
    let pin = pin_to_node(kind, namespace, name, node, facts, settings);
    Some(Regression {
        gate: GateId::Workloads.as_str().to_owned(),
        reason: REASON.as_str().to_owned(),
        object: object.to_owned(),
        message: format!(
            "{namespace}/{name} served on {address}, and clients that use the address of {node} no longer reach it"
        ),
        needs: format!("a node selector for {node}, or an address that follows the pod"),
        remedy: pin.map(|pin| Remedy { advice: format!("Pin it to {node}"), command: pin.command.line().to_owned() }),
        ..Regression::default()
    })
}

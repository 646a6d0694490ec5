//! Injects a kernel on which one application crashes. The node and all other pods work on it.

use std::time::Duration;

use serde_json::{Value, json};

use super::hosts::goes_down;
use super::readiness::{on_node, reaches};
use super::seconds;
use crate::apiserver::object;
use crate::clock::sleep;
use crate::cluster::{HostFault, KERNEL_SENSITIVE, bad_kernel};
use crate::faults::FaultKind;
use crate::random::Random;
use crate::scenarios::{Simulation, TARGET};

/// The condition that this module injects.
pub const KIND: FaultKind = FaultKind::BadKernel;
/// How long it waits for the target's reboot before it is skipped.
const MAX_WAIT: Duration = Duration::from_mins(20);

/// The Deployment of that application. It can run only on this node, so it meets the kernel at the node's reboot.
pub fn application(node: &str) -> Value {
    let mut deployment = on_node(KERNEL_SENSITIVE, node);
    deployment["spec"]["strategy"] = json!({"type": "Recreate"});
    deployment["spec"]["template"]["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": node});
    deployment
}

/// The same on a node that reboots later. Its drain can move the pod only to the node that has rebooted first.
pub fn movable_application(node: &str, avoided: &str) -> Value {
    let mut deployment = on_node(KERNEL_SENSITIVE, node);
    let field = json!({"key": "metadata.name", "operator": "NotIn", "values": [avoided]});
    let affinity = &mut deployment["spec"]["template"]["spec"]["affinity"]["nodeAffinity"];
    affinity["requiredDuringSchedulingIgnoredDuringExecution"] =
        json!({"nodeSelectorTerms": [{"matchFields": [field]}]});
    deployment
}

/// The application of a plan with [`KIND`], by its seed.
pub fn application_of(seed: u64) -> Value {
    if seed.is_multiple_of(2) { application(TARGET) } else { movable_application("n2", "n3") }
}

/// Installs the kernel for the next boot of every node, or repairs all nodes.
pub fn set_installed(sim: &Simulation, is_installed: bool) {
    sim.with(|_, inner, now| {
        for node in inner.store.all("", "nodes").cloned().collect::<Vec<_>>() {
            if is_installed {
                inner.store.seed(bad_kernel(&node), now);
            } else {
                inner.store.remove(&HostFault::BadKernel.key(object::name(&node)));
            }
        }
    });
}

/// Lets the target boot into the kernel if the plan has [`KIND`], and repairs it later.
pub async fn run(sim: &Simulation) {
    if sim.plan.conditions.contains(&KIND) && reaches(sim, &["Returning"], MAX_WAIT).await && goes_down(sim).await {
        sim.record_fault(KIND, true);
        set_installed(sim, true);
        // A movable application meets the kernel only in a later drain.
        let least = if sim.plan.seed.is_multiple_of(2) { 150 } else { 400 };
        sleep(seconds(&mut Random::new(sim.plan.seed ^ 0x0bad_c02e), least, 150)).await;
        set_installed(sim, false);
    }
}

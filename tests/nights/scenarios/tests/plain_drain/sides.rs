//! Reboots the target without maint, and reads from the pods what a reboot has done to each workload.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::site::{Site, name_of};
use crate::apiserver::{Context, ObjectKey, object};
use crate::clock::sleep;
use crate::invariants::recovery::is_serving;
use crate::invariants::views::{label, node_of};
use crate::sample;
use crate::scenarios::{Simulation, TARGET};

/// The time in which pods start, and that a reboot takes.
const SETTLE: Duration = Duration::from_secs(20);

/// The pods at one moment.
#[derive(Default)]
pub(super) struct Pods(Vec<Arc<Value>>);

impl Pods {
    pub(super) fn now(sim: &Simulation) -> Self {
        Self(sim.cluster.lock().store.all("", "pods").cloned().collect())
    }

    /// Those of a workload, and of the one that shares its disk.
    fn of(&self, index: usize) -> impl Iterator<Item = &Value> {
        let name = name_of(index);
        self.0.iter().map(AsRef::as_ref).filter(move |pod| object::name(pod).starts_with(&name))
    }

    /// The UIDs of those on the target.
    pub(super) fn on_target(&self, index: usize) -> BTreeSet<&str> {
        self.of(index).filter(|pod| node_of(pod) == TARGET).map(object::uid).collect()
    }

    /// The node of each that is Ready, sorted.
    fn serving_nodes(&self, index: usize) -> Vec<&str> {
        let mut nodes: Vec<&str> = self.of(index).filter(|pod| is_serving(pod)).map(node_of).collect();
        nodes.sort_unstable();
        nodes
    }
}

/// What a workload lacks after a reboot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    Readiness,
    /// Its host path, its device or its image.
    NodeContent,
    /// Its pods are on two nodes, and only one can attach the volume.
    SharedDisk,
    EmptyDir,
    Address,
}

/// The pods before and after a reboot.
#[derive(Default)]
pub(super) struct Night {
    pub before: Pods,
    pub after: Pods,
}

impl Night {
    /// Whether a pod of the workload has been on the target all along.
    pub(super) fn has_stayed(&self, index: usize) -> bool {
        !self.before.on_target(index).is_disjoint(&self.after.on_target(index))
    }

    pub(super) fn loss(&self, site: &Site, index: usize) -> Option<Loss> {
        let workload = &site.workloads[index];
        let (before, after) = (self.before.serving_nodes(index), self.after.serving_nodes(index));
        let is_replaced = self.before.on_target(index) != self.after.on_target(index);
        let losses = [
            (Loss::Readiness, after.len() < before.len()),
            (Loss::NodeContent, workload.bound_by().is_some() && before != after),
            (Loss::SharedDisk, workload.shares_disk() && after.first() != after.last()),
            (Loss::EmptyDir, workload.has_state_in_pod() && is_replaced),
            (Loss::Address, workload.has_node_address() && before != after),
        ];
        losses.into_iter().find_map(|(loss, applies)| applies.then_some(loss))
    }
}

/// A reboot without maint.
pub(super) struct Side {
    pub night: Night,
    at_reboot: Pods,
}

impl Side {
    pub(super) fn plain_reboot(site: &Site) -> Self {
        Self::simulate(site, async |_| {})
    }

    pub(super) fn plain_drain(site: &Site) -> Self {
        Self::simulate(site, drain)
    }

    fn simulate(site: &Site, prepare: impl AsyncFnOnce(&Simulation)) -> Self {
        sample::block_on(async {
            let sim = site.simulation(false);
            let script = async {
                sleep(SETTLE).await;
                let before = Pods::now(&sim);
                prepare(&sim).await;

                let at_reboot = Pods::now(&sim);
                sim.with(|world, inner, now| world.reboot(inner, TARGET, SETTLE, now));
                sleep(SETTLE).await;
                set_cordon(&sim, false);
                sleep(SETTLE).await;
                Self { night: Night { before, after: Pods::now(&sim) }, at_reboot }
            };
            tokio::select! {
                biased;
                () = crate::cluster::drive(Arc::clone(&sim.cluster), Arc::clone(&sim.world)) => unreachable!(),
                side = script => side,
            }
        })
    }

    /// Whether the loss of the target breaks the workload's budget. If the cluster has other nodes, it must also not take
    /// down several members of a StatefulSet without a budget, or all of several replicas of a Deployment that could run
    /// there.
    pub(super) fn disrupts(&self, site: &Site, index: usize) -> bool {
        let (workload, name) = (&site.workloads[index], name_of(index));
        let own = self.at_reboot.of(index).filter(|pod| label(pod, "app") == Some(name.as_str()));
        let serving = own.filter(|pod| object::is_true(pod, "Ready") && node_of(pod) != TARGET);
        let down = workload.replicas - i64::try_from(serving.count()).expect("few");

        let limit = workload.budget.or_else(|| (workload.kind == "StatefulSet" && site.nodes > 1).then_some(1));
        let is_lost = workload.kind == "Deployment" && site.can_move(workload) && down > 1 && down == workload.replicas;
        is_lost || limit.is_some_and(|limit| down > limit)
    }
}

fn set_cordon(sim: &Simulation, on: bool) {
    sim.with(|_, inner, _| {
        inner.store.edit(&ObjectKey::node(TARGET), |node| node["spec"]["unschedulable"] = json!(on))
    });
}

/// Like `kubectl drain`: cordons the target, lists its pods once, and evicts them until they are gone, or for three
/// minutes. Then it lets the replacements start.
async fn drain(sim: &Simulation) {
    set_cordon(sim, true);
    let Pods(mut pods) = Pods::now(sim);
    pods.retain(|pod| node_of(pod) == TARGET && object::text(pod, "/metadata/ownerReferences/0/kind") != "DaemonSet");

    for _ in 0..36 {
        sleep(Duration::from_secs(5)).await;
        let left = sim.with(|_, inner, now| {
            let mut left = 0;
            for pod in &pods {
                let (namespace, name) = (object::namespace(pod), object::name(pod));
                let found = inner.store.object(&ObjectKey::pod(namespace, name));
                if found.is_some_and(|found| object::uid(found) == object::uid(pod)) {
                    left += 1;
                    // A refused eviction is repeated in the next round.
                    let _refused = inner.store.evict(namespace, name, &json!({}), &Context::new(now, "kubectl"));
                }
            }
            left
        });
        if left == 0 {
            break;
        }
    }
    sleep(SETTLE).await;
}

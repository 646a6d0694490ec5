//! Decides which pods stay on their node for its reboot, because a move would harm them.
//!
//! Such a pod restarts in place, as in a reboot without a drain. It is down like an evicted one, so its budget and the
//! other guards of a drain still apply. [`move_cost`] says what a move costs.
//!
//! A run decides when it starts, and stores that in `status.node.stays`. Such a pod needs what its eviction would: a
//! Ready replica elsewhere, the other members of its StatefulSet, and its budget, which is checked again just before
//! the reboot. Those under one budget count together.
//!
//! | A pod cannot stay with | Because |
//! |---|---|
//! | action `kured`, if kured's `--drain-pod-selector` is unset, matches the pod or cannot be read | kured's own drain evicts it; the hand-over checks the running kured again |
//! | scope `power-off`, or one that does not reboot | the work can take any time |
//! | the kubelet's graceful node shutdown | the pod ends and is replaced; without an examination of the host, maint assumes this only on Talos |
//! | a claim that is not a host path, a local volume, NFS or SMB; an inline block device | the volume may have to detach |
//! | a volume that another pod of the node serves, or a share that the node itself exports | the host could not unmount it |
//! | a device from a plugin | the kubelet rejects the pod at the boot |
//! | `tolerationSeconds` below 120 for an unreachable node | Kubernetes replaces it during the reboot |
//! | an operator that lifts its budget, or if it serves DNS | the run depends on its move |
//! | all replicas of its Deployment, or another member of its StatefulSet, on the node, unless a budget allows that or the cluster has no other node | they would be down together |
//!
//! - A pinned pod is evicted, unless it would lose its `emptyDir` or its admission. The pods of Jobs and of maint never
//!   stay.
//! - An `emptyDir` is scratch space if only an init container writes to it, or if each mount path has a part such as
//!   `tmp`, `cache`, `run` or `log`, ends in `plugins` or `docker-entrypoint.d`, or is a hidden directory in `/`. So is a
//!   home directory, except in a StatefulSet, and a volume with a name such as `tmp` or `cache`. A name such as `data` wins
//!   over the path, and a path such as `/config` or `/var/lib` over the name.
//! - An `emptyDir` with state is a doubtful loss beside a writable share or host path: its pod stays if it can, and never
//!   blocks. Beside a writable block or local volume, or in one of several replicas of a Deployment, it keeps no pod.
//! - Several members of a StatefulSet without a budget stay together for their `emptyDir`, if another runs elsewhere.
//! - The components of the cluster are the pods in `kube-system`, those of DNS, storage and the network, the backends of
//!   webhooks, Flux, Argo CD and the known operators. A StatefulSet among them still stays for its state.
//! - Traefik's `emptyDir` is scratch space, unless its arguments store ACME certificates there. It then stays if it can.
//! - An application's own writable directory below a system path, such as `/var/lib/containers` or `/etc/ssl`, is a
//!   doubtful loss. Temporary and runtime paths, such as `/tmp` and `/run`, do not count.
//! - A single replica's address is the host network, a host port, or the node's address in the `externalIPs` of a
//!   Service with `externalTrafficPolicy: Local`. k3s's ServiceLB is none of these, because every node answers.
//! - Every path in `/dev` counts as a device, except common ones such as `/dev/dri` and `/dev/net/tun`.
//! - A pod cannot move to a node that its required anti-affinity to another replica excludes, unless runs can overlap.
//! - The descheduler can evict a pod that stays, unless its `excludedTaints` has `node.kubernetes.io/unschedulable`.
//! - Storage and network controllers, the webhooks that a run needs and maint's receivers do not stay for an `emptyDir`
//!   or an address. Neither does a pod whose budget lets it only move in turn with other workloads. One whose budget
//!   lets it only surge gives up its address, but not its data. A gate that queries a Prometheus that stays waits for
//!   its restart.
//! - The host network of a component of the cluster, as in `kube-system`, counts as an address only with port 80 or
//!   443.
//! - Only a rule with `namespaces` or `pods` can accept a move. Its `order` and `grace_seconds` do not apply to a pod
//!   that stays.
//! - A Service's `externalIPs` are not recognized in a large cluster.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use super::model::eviction::EvictionQueue;
use super::model::view::{DrainInput, DrainView, PodEntry};
use super::order::budgets::exceeded_limit;
use super::order::servers::{mounts_share_of_node, volume_clients};
use super::placement::move_cost;
use super::pod::cannot_stay::CannotStay;
use super::pod::classify::{Disposition, StayReason};
use super::pod::loss::{Loss, NodeAddress, NodeDependencies, Weight};
use super::pod::operator::Operator;
use super::pod::rules::Treatment;
use super::pod::workload::is_same_workload;
use crate::api::v1alpha1::HostStatus;
use crate::api::{POWER_OFF_SCOPE, Time, WorkloadName};
use crate::config::Settings;
use crate::facts::{Content, Distribution, Facts, Pod, Storage, cnpg, components};

/// A pod that tolerates an unreachable node for less than this is replaced during an ordinary reboot. The default of
/// Kubernetes is 300.
const MIN_TOLERATION_SECONDS: i64 = 120;

/// Keeps each pod that a move would harm, or notes why it cannot stay.
pub(super) fn decide(view: &mut DrainView<'_>, input: &DrainInput<'_, '_>) {
    let mut decisions = Vec::new();
    for entry in &view.entries {
        decisions.push((decision(view, entry, input), is_one_of_several_members_with_state(view, entry)));
    }

    for (entry, (decision, is_one_of_several)) in view.entries.iter_mut().zip(decisions) {
        match decision {
            Decision::Moves => {}
            Decision::Stays(losses) => {
                // Otherwise each would wait for the other.
                entry.treatment.force |= is_one_of_several;
                entry.disposition = Disposition::Stays(StayReason::Kept(losses));
                entry.returns = None;
                entry.scalable = false;
                crate::mutant!(StaysPastBudget => entry.budgets.clear());
            }
            Decision::MustLeave(why) => entry.cannot_stay = Some(why),
        }
    }
}

/// How a pod with state in its own volumes goes through a power cycle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateAtPowerOff {
    /// It keeps its state if it is left running.
    Kept,
    /// The same, but the volume with that state stays attached.
    Attached,
}

/// `None` if the pod has no such state, or cannot stay for it. Budgets and the action of a run do not matter when all nodes
/// go off.
pub fn state_at_power_off(pod: &Pod, facts: &Facts, settings: &Settings) -> Option<StateAtPowerOff> {
    if !pod.would_move() {
        return None;
    }
    let node = pod.node_name.as_deref()?;
    let state = move_cost::own_state(pod, facts, settings)?;
    if Treatment::for_pod(pod, &settings.drain).accepts_move
        || Operator::of_pod(pod).is_some()
        || obstacle_of_restart(pod).is_some()
        || has_graceful_shutdown(node, None, facts, settings)
    {
        return None;
    }

    match obstacle_of_volumes(pod, facts, std::slice::from_ref(&state)) {
        None => Some(StateAtPowerOff::Kept),
        Some(CannotStay::EphemeralVolume) => Some(StateAtPowerOff::Attached),
        // Its other volume must detach, which matters more.
        Some(_) => None,
    }
}

enum Decision {
    Moves,
    Stays(Vec<Loss>),
    MustLeave(CannotStay),
}

fn decision<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>, input: &DrainInput<'_, '_>) -> Decision {
    if !entry.is_protected() {
        return Decision::Moves;
    }

    let mut losses = move_cost::losses(view, entry);
    if let Some(decisions) = input.stay.decisions {
        match decisions.get(&key(entry.pod)) {
            Some(true) => return Decision::Stays(losses),
            Some(false) => return Decision::Moves,
            // The pod has arrived since. Only the start reads enough to judge an address.
            None => losses.retain(|loss| !matches!(loss, Loss::Address(_))),
        }
    }
    if losses.is_empty() {
        return Decision::Moves;
    }

    obstacle(view, entry, input, &losses).map_or(Decision::Stays(losses), Decision::MustLeave)
}

/// The obstacles that a user can remove come last, because removing one helps only if there is no other.
fn obstacle<'a>(
    view: &DrainView<'a>,
    entry: &PodEntry<'a>,
    input: &DrainInput<'_, '_>,
    losses: &[Loss],
) -> Option<CannotStay> {
    let found = obstacle_of_maintenance(view, input)
        .or_else(|| obstacle_of_pod(view, entry, losses))
        .or_else(|| reason_to_stay_up(view, entry, losses));
    if found.is_some() {
        found
    } else if stops_too_many_replicas(view, entry) {
        Some(CannotStay::Replicas)
    } else if input.is_evicted_by_kured(entry.pod, view.facts) {
        Some(CannotStay::Kured)
    } else {
        None
    }
}

/// A name that the pod's replacement has too. The members of a StatefulSet can differ in their volumes.
fn key(pod: &Pod) -> String {
    match &pod.controller {
        Some(owner) if owner.kind == "ReplicaSet" => format!("{}/{}", pod.metadata.namespace, owner.name),
        _ => pod.metadata.full_name(),
    }
}

/// Says what a new pod has lost, if its predecessor was to stay on `node` for its state.
pub fn loss_by_replacement(
    pod: &Pod,
    node: &str,
    decisions: &BTreeMap<String, bool>,
    facts: &Facts,
    settings: &Settings,
) -> Option<String> {
    if decisions.get(&key(pod)) != Some(&true) {
        return None;
    }
    let state = move_cost::own_state(pod, facts, settings)?;
    let name = pod.metadata.full_name();
    Some(format!("pod {name} has replaced the one that was to stay on {node}, and has lost the data in its {state}"))
}

/// How the pod serves at the address of its node, if a move would cost it that.
pub(super) fn address_of(view: &DrainView<'_>, entry: &PodEntry<'_>) -> Option<NodeAddress> {
    let losses = match &entry.disposition {
        Disposition::Stays(StayReason::Kept(losses)) => losses.clone(),
        _ if entry.is_protected() => move_cost::losses(view, entry),
        _ => return None,
    };
    losses.into_iter().find_map(|loss| if let Loss::Address(address) = loss { Some(address) } else { None })
}

impl DrainView<'_> {
    /// How each single replica serves at the address of the node, whether it stays or not.
    pub fn served_at(&self) -> BTreeMap<WorkloadName, String> {
        let mut addresses = BTreeMap::new();
        for entry in &self.entries {
            if let Some(workload) = entry.pod.workload_name()
                && let Some(address) = address_of(self, entry)
            {
                addresses.insert(workload, address.to_string());
            }
        }
        addresses
    }

    /// Whether each pod that depends on a node stays, for a run to store when it starts.
    pub fn stay_decisions(&self) -> BTreeMap<String, bool> {
        let moving =
            self.to_evict().filter(|entry| depends_on_its_node(entry, self.facts)).map(|entry| (key(entry.pod), false));
        moving.chain(self.kept().map(|entry| (key(entry.pod), true))).collect()
    }
}

fn depends_on_its_node(entry: &PodEntry<'_>, facts: &Facts) -> bool {
    let pod = entry.pod;
    entry.cannot_stay.is_some()
        || move_cost::deleted_volumes(pod).iter().any(|volume| volume.content != Content::Scratch)
        || !pod.node_content.system_data_paths.is_empty()
        || !NodeDependencies::for_pod(pod, facts).is_empty()
}

fn obstacle_of_maintenance(view: &DrainView<'_>, input: &DrainInput<'_, '_>) -> Option<CannotStay> {
    if let Some(scope) = input.stay.scope.filter(|scope| !scope.reboots || scope.name == POWER_OFF_SCOPE) {
        Some(CannotStay::Scope(scope.name.clone()))
    } else if has_graceful_shutdown(view.node, input.stay.host, view.facts, view.settings) {
        Some(CannotStay::GracefulShutdown)
    } else {
        None
    }
}

/// The latest examination decides. Without one, the default applies, which is off except on Talos.
fn has_graceful_shutdown(node: &str, of_run: Option<&HostStatus>, facts: &Facts, settings: &Settings) -> bool {
    let Some(node) = facts.nodes.named(node) else { return false };
    let records = facts.host_records(settings);

    let examinations = records.of(node).map(|record| &record.status).into_iter().chain(of_run);
    let reports = examinations
        .filter_map(|status| Some((status.examined_at.as_ref().and_then(Time::instant), status.latest_report()?)));
    match reports.max_by_key(|(at, _)| *at) {
        Some((_, report)) => report.graceful_shutdown,
        None => node.distribution == Distribution::Talos,
    }
}

fn obstacle_of_pod(view: &DrainView<'_>, entry: &PodEntry<'_>, losses: &[Loss]) -> Option<CannotStay> {
    let pod = entry.pod;
    if let Some(obstacle) = obstacle_of_restart(pod) {
        Some(obstacle)
    } else if entry.operator.is_some() || cnpg::is_part_of_operator(pod, view.facts) {
        Some(CannotStay::Operator)
    } else if let Some(obstacle) = obstacle_of_volumes(pod, view.facts, losses) {
        Some(obstacle)
    } else if is_client_of_neighbor(view, pod) {
        Some(CannotStay::VolumeClient)
    } else if mounts_share_of_node(view, pod) {
        Some(CannotStay::OwnShare)
    } else if pod.serves_dns(&view.settings.coredns.namespace) {
        Some(CannotStay::NeededByRun)
    } else {
        None
    }
}

/// Why Kubernetes would replace the pod, and not restart it in place.
fn obstacle_of_restart(pod: &Pod) -> Option<CannotStay> {
    if pod.devices.iter().any(|name| !name.starts_with("hugepages-")) || pod.node_content.has_resource_claims {
        Some(CannotStay::Device)
    } else {
        pod.placement.tolerated_seconds().filter(|limit| *limit < MIN_TOLERATION_SECONDS).map(CannotStay::Toleration)
    }
}

/// Only a directory of the node and a network share are known to survive a reboot while they are mounted.
fn obstacle_of_volumes(pod: &Pod, facts: &Facts, losses: &[Loss]) -> Option<CannotStay> {
    let attached: Vec<&String> =
        pod.placement.claims.iter().filter(|claim| !is_unattached(claim, pod, facts)).collect();

    if attached.iter().any(|claim| has_state(claim, losses)) {
        Some(CannotStay::EphemeralVolume)
    } else if !attached.is_empty() || pod.lasting_volumes.iter().any(|volume| volume.inline == Some(Storage::Block)) {
        Some(CannotStay::Volume)
    } else {
        None
    }
}

/// Whether the volume of this claim, or of this ephemeral volume, is a network share or a directory of the node.
fn is_unattached(claim: &str, pod: &Pod, facts: &Facts) -> bool {
    // Kubernetes names the claim of an ephemeral volume after its pod.
    let ephemeral = format!("{}-{claim}", pod.metadata.name);
    let mut safe = facts.volumes_in_use(pod).filter(|volume| volume.is_file_share || volume.data_path.is_some());
    safe.any(|volume| volume.claim.as_ref().is_some_and(|(_, name)| name == claim || *name == ephemeral))
}

fn has_state(volume: &String, losses: &[Loss]) -> bool {
    losses.iter().any(|loss| matches!(loss, Loss::State(names) if names.contains(volume)))
}

/// The host could not unmount such a volume after its server has stopped, and might not shut down.
fn is_client_of_neighbor(view: &DrainView<'_>, pod: &Pod) -> bool {
    let pods: Vec<&Pod> = view.entries.iter().map(|entry| entry.pod).collect();
    volume_clients(&pods, view.facts, view.node).iter().any(|(client, _)| std::ptr::eq(pods[*client], pod))
}

/// Without a budget, a drain stops one member of a StatefulSet at a time, and never all replicas of a Deployment. On the
/// only node, they go down together in any case.
fn stops_too_many_replicas(view: &DrainView<'_>, entry: &PodEntry<'_>) -> bool {
    if view.is_only_node() {
        return false;
    }
    let (here, desired) = (replicas_on_node(view, entry), view.workloads.replicas(entry.pod));

    if matches!(entry.queue, EvictionQueue::StatefulSet(_)) {
        // A plain reboot keeps the data of these members, and nothing but a move erases it.
        let may_stay = is_one_of_several_members_with_state(view, entry) && desired.is_some_and(|all| all > here);
        return here > 1 && !entry.treatment.force && !may_stay;
    }
    entry.guarded && desired.is_some_and(|desired| desired > 1 && here >= desired)
}

fn replicas_on_node(view: &DrainView<'_>, entry: &PodEntry<'_>) -> i64 {
    let siblings = view.to_evict().filter(|other| other.pod.is_live() && is_same_workload(entry.pod, other.pod));
    i64::try_from(siblings.count()).unwrap_or(i64::MAX)
}

/// Whether the node has several members of the pod's StatefulSet, which has no budget and only `emptyDir` storage.
fn is_one_of_several_members_with_state(view: &DrainView<'_>, entry: &PodEntry<'_>) -> bool {
    matches!(entry.queue, EvictionQueue::StatefulSet(_))
        && matches!(move_cost::own_state(entry.pod, view.facts, view.settings), Some(Loss::State(_)))
        && replicas_on_node(view, entry) > 1
}

/// Why the pod's availability matters more than a loss that its replacement works without.
fn reason_to_stay_up<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>, losses: &[Loss]) -> Option<CannotStay> {
    let weight = losses.iter().map(Loss::weight).max()?;
    if entry.pinned || weight == Weight::Breaks {
        return None;
    }
    if components::is_needed_by_run(entry.pod, view.facts, view.settings) {
        return Some(CannotStay::NeededByRun);
    }

    let together: Vec<_> =
        view.to_evict().filter(|other| other.queue == entry.queue && would_wait_for_node(view, other)).collect();
    let limit = exceeded_limit(view, entry.budgets.first()?, &together)?;
    if limit == 0 {
        // Only a surge gets the pod past this budget, and a surge accepts no loss of data.
        return (weight == Weight::Doubtful && entry.treatment.surge.is_some()).then_some(CannotStay::Budget);
    }

    // A budget that is too small for all pods that would wait for the node lets them move in turn.
    let members = together.iter().filter(|other| is_same_workload(entry.pod, other.pod));
    Some(if members.count() > 1 { CannotStay::Replicas } else { CannotStay::Budget })
}

/// Whether the pod is pinned, or would stay for what a move costs it.
fn would_wait_for_node<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> bool {
    entry.pinned || !move_cost::losses(view, entry).is_empty()
}

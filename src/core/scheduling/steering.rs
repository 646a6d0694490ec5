//! Which nodes have the taint `maint.dev/reboot-pending`, so that the replacements of a drain prefer the other nodes.
//!
//! The taint is set while a run drains, on the nodes whose request waits. That includes those for a later window, since
//! by default a window takes one node. After the drain it stays only on the nodes that can follow in the open window or
//! by a manual request, such as a roll, so that a night writes each node twice. The rule needs no record: any leader
//! finds the same changes in the Nodes and the Maintenances.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::breaker::Breaker;
use super::failures;
use super::fleet::{Fleet, is_active};
use super::roll::{Turn, turn};
use crate::api::names::TAINT_REBOOT_PENDING;
use crate::api::{Extent, Lenient, Phase, Reason, Remediation, SelfResolving, SourceId, Strategy, Trigger, after};
use crate::config::{Mode, Pool, Scope, Settings};
use crate::drain::is_destination;
use crate::facts::{Constraints, Facts, Maintenance, Node, Observation, Pod, Taint, TaintEffect, Taints};
use crate::windows::WindowState;

/// The sources of [`plan`].
pub const SOURCES: [SourceId; 4] = [SourceId::Nodes, SourceId::Maintenances, SourceId::ConfigMaps, SourceId::DnsPods];
/// The sources of [`crate::drain::pods_with_outage`], by which the queue orders requests.
pub(crate) const ORDER_SOURCES: [SourceId; 4] =
    [SourceId::TargetPods, SourceId::ReplicaSets, SourceId::StatefulSets, SourceId::PersistentVolumes];
/// How long after a successful run the taints stay for the next one.
const PAUSE_SECONDS: i64 = 60;

/// A write that adds or removes maint's taint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaintChange {
    /// The node.
    pub node: String,
    /// Its resourceVersion as read.
    pub resource_version: String,
    /// All its taints after the write.
    pub taints: Vec<Taint>,
}

impl TaintChange {
    /// Removes maint's taint and keeps all others. `None` if the node does not have it.
    pub fn remove(node: &Node) -> Option<Self> {
        crate::mutant!(LeavesTheTaint => return None);
        let others = node.taints.iter().filter(|taint| !taint.is_reboot_pending());
        has_taint(node).then(|| Self::of(node, others.cloned().collect()))
    }

    /// `None` if the node has the key with this effect. The API allows one such taint, whatever its value.
    fn add(node: &Node) -> Option<Self> {
        let (key, effect) = (TAINT_REBOOT_PENDING.to_owned(), Lenient::Known(TaintEffect::PreferNoSchedule));
        if node.taints.iter().any(|taint| taint.key == key && taint.effect == effect) {
            return None;
        }
        let own = Taint { key, value: Some(String::new()), effect, added: None };
        Some(Self::of(node, node.taints.iter().cloned().chain([own]).collect()))
    }

    fn of(node: &Node, taints: Vec<Taint>) -> Self {
        Self { node: node.metadata.name.clone(), resource_version: node.metadata.resource_version.clone(), taints }
    }
}

/// The writes after which exactly the right nodes have the taint.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Plan {
    /// The writes that remove it.
    pub remove: Vec<TaintChange>,
    /// The writes that add it.
    pub add: Vec<TaintChange>,
    /// Whether the plan must be made again soon, because a run drains or a node keeps the taint.
    pub is_active: bool,
}

/// Whether the node has maint's taint.
pub fn has_taint(node: &Node) -> bool {
    node.taints.iter().any(Taint::is_reboot_pending)
}

/// Compares the nodes with the rule. `None` if a list that decides it could not be read.
pub fn plan(facts: &Facts, settings: &Settings, now: Timestamp) -> Option<Plan> {
    facts.nodes.known()?;
    let is_on = settings.drain.steer && !facts.halt(settings, now).is_ok_and(|halt| halt.is_set());
    if is_on && matches!(facts.maintenances, Observation::Failed { .. }) {
        return None;
    }
    let continues = |run: &Maintenance| {
        let has_just_succeeded =
            run.phase == Phase::Succeeded && run.ended().is_some_and(|at| now < after(at, PAUSE_SECONDS));
        has_just_succeeded || (is_active(run) && run.phase != Phase::BackingOut)
    };
    let is_draining = is_on && facts.maintenances.valid().any(|run| run.phase == Phase::Draining);
    let mut waiting = if is_on && facts.maintenances.valid().any(continues) {
        waiting_nodes(facts, settings, now)
    } else {
        BTreeSet::new()
    };
    for node in kept_for_dns(facts, settings, &waiting) {
        waiting.remove(node);
    }
    // A write during Cordoning could conflict with the cordon.
    let cordoning = facts.maintenances.valid().filter(|run| is_on && run.phase == Phase::Cordoning);
    let cordoning: BTreeSet<&str> = cordoning.map(|run| run.node_name.as_str()).collect();
    // Without the DNS pods, any node may be one that must stay untainted for them.
    let may_add = is_draining && !matches!(facts.dns_pods, Observation::Failed { .. });
    let mut plan = Plan { is_active: is_draining, ..Plan::default() };
    for node in facts.nodes.valid() {
        let name = node.metadata.name.as_str();
        if !waiting.contains(name) && !cordoning.contains(name) {
            plan.remove.extend(TaintChange::remove(node));
        } else if has_taint(node) {
            plan.is_active = true;
        } else if may_add && waiting.contains(name) {
            plan.add.extend(TaintChange::add(node));
        }
    }
    Some(plan)
}

/// The nodes whose request is expected to drain them. Once the pods of all runs have moved, only those that need
/// neither an approval nor another window.
fn waiting_nodes<'a>(facts: &'a Facts, settings: &'a Settings, now: Timestamp) -> BTreeSet<&'a str> {
    let fleet = Fleet::of(facts, settings);
    // A replacement can be scheduled after its predecessor is gone, which ends the drain.
    let pods_move = facts.maintenances.valid().any(|run| run.phase == Phase::Draining || run.phase == Phase::Acting);
    let is_stopped = Breaker::of(facts, settings, now).is_ok_and(|breaker| breaker.is_open());
    let pools = settings.pools_and_rest();
    let open: BTreeSet<Option<&str>> = pools
        .filter(|pool| !is_stopped && has_room(facts, settings, &fleet, *pool, now))
        .map(|pool| pool.map(|pool| pool.name.as_str()))
        .collect();
    let may_start = |request: &Maintenance| {
        if request.trigger == Trigger::Manual {
            let turn = request.request.roll.as_ref().map(|roll| turn(facts, roll, now));
            return !matches!(turn, Some(Turn::Stopped(_)));
        }
        let follows = (settings.mode == Mode::Auto || request.approved)
            && open.contains(&fleet.topology(&request.node_name).pool_name())
            && !request.blockers.iter().any(|reason| reason == Reason::WindowTried.as_str());
        settings.mode != Mode::Observe && (pods_move || follows)
    };
    let stands = |request: &Maintenance| {
        let boot = &request.request.boot_id;
        let is_due = |node: &Node| (boot.is_empty() || *boot == node.boot_id) && !node.hold(now).is_set();
        !request.request.is_cancelled
            && facts.nodes.named(&request.node_name).is_some_and(is_due)
            && !request.blockers.iter().filter_map(|reason| reason.parse().ok()).any(needs_user)
    };
    let drains = |request: &Maintenance| {
        request.strategy.as_ref().is_some_and(|strategy| *strategy == Strategy::Drain)
            || Scope::find(settings, &request.scope).is_ok_and(|scope| scope.strategy == Strategy::Drain)
    };
    let pending = facts.maintenances.valid().filter(|request| request.phase == Phase::Pending);
    let waiting = pending.filter(|request| may_start(request) && stands(request) && drains(request));
    waiting.map(|request| request.node_name.as_str()).collect()
}

/// The waiting nodes that stay untainted while a drain moves a DNS pod. The taint outweighs a preferred anti-affinity,
/// so the pod would otherwise join another, and gate `coredns-spread` would then block every node.
fn kept_for_dns<'a>(facts: &'a Facts, settings: &Settings, waiting: &BTreeSet<&str>) -> Vec<&'a str> {
    let draining = facts.maintenances.valid().filter(|run| run.phase == Phase::Draining);
    let draining: BTreeSet<&str> = draining.map(|run| run.node_name.as_str()).collect();
    let pods = facts.dns_pods.valid().filter(|pod| !pod.is_finished() && !pod.is_controlled_by("DaemonSet"));
    let (moving, staying): (Vec<&Pod>, Vec<&Pod>) =
        pods.partition(|pod| pod.node_name.as_deref().is_none_or(|node| draining.contains(node)));
    let Some(pod) = moving.first().filter(|_| !draining.is_empty()) else { return Vec::new() };
    let hosts: BTreeSet<&str> =
        staying.iter().filter(|pod| !pod.is_terminating()).filter_map(|pod| pod.node_name.as_deref()).collect();
    let constraints = Constraints::of(pod, facts);
    let nodes = facts.nodes.valid().filter(|node| draining.iter().all(|target| is_destination(node, target)));
    let names = nodes.filter(|node| constraints.allow(node, Taints::All)).map(|node| node.metadata.name.as_str());
    let (tainted, others): (Vec<&str>, Vec<&str>) = names.partition(|name| waiting.contains(name));
    // If all have the taint, it favors none.
    if others.is_empty() {
        return Vec::new();
    }
    let is_free = |name: &&str| !hosts.contains(name);
    let reachable = hosts.len() + others.into_iter().filter(is_free).count();
    let lacking = usize::try_from(settings.coredns.min_nodes).unwrap_or(usize::MAX).saturating_sub(reachable);
    tainted.into_iter().filter(is_free).take(lacking.min(moving.len())).collect()
}

/// Whether another unattended run of the pool can start in a window that is open.
fn has_room(facts: &Facts, settings: &Settings, fleet: &Fleet<'_>, pool: Option<&Pool>, now: Timestamp) -> bool {
    let WindowState::Open(open) = settings.schedule_of(pool).state(now) else { return false };
    let started = u32::try_from(fleet.started(pool, &open.occurrence.id()).len()).unwrap_or(u32::MAX);
    now <= open.latest_start
        && fleet.nodes_per_window(pool).is_none_or(|limit| started < limit)
        && facts.maintenances.valid().all(|run| failures::stops_until(run, &open, settings, now).is_none())
}

/// Whether the reason keeps one node from rebooting until a user acts. Pods are safest there.
fn needs_user(reason: Reason) -> bool {
    reason.extent() == Extent::Target && Remediation::of(reason).heals == SelfResolving::No
}

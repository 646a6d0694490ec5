//! Which nodes have the taint `maint.dev/reboot-pending`, so that the replacements of a drain prefer the other nodes.
//!
//! The taint is set while a run drains, on the nodes whose request waits. That includes those for a later window, since
//! by default a window takes one node. No node has it while it could join replicas. After the drain it stays only if
//! enough other nodes take new pods, and only on the nodes that can follow in the open window or by a manual request,
//! such as a roll, so that a fleet is not written again for each run. The rule needs no record: any leader finds
//! the same changes in the cluster.
//!
//! Before a drain evicts its first pod, maint sets the taint `maint.dev/reboot-pending:PreferNoSchedule` on the other
//! nodes that have a request, except those on hold or blocked until you act.
//!
//! A node loses the taint when its own drain begins. After a drain, so do the nodes that must wait for an approval or
//! another window. All nodes lose it when no run follows, or when a run rolls back or is held or halted. They also lose
//! it during each reboot, if fewer than five other nodes take new pods.
//!
//! The first node is the one with the fewest pods that cannot move without an outage: pods with a `ReadWriteOnce`
//! volume, and single replicas that do not surge. Pools, zones and rolling reboots keep their order, and so do the
//! leader's node and those with a database's primary.
//!
//! The taint outweighs the scheduler's spreading, so maint pauses steering while it could put the pods of a workload on
//! one node or in one zone. The same applies to pods of a namespace that an anti-affinity or a topology spread
//! constraint keeps apart.
//!
//! - Pods that move while no node is tainted may move again.
//! - The taint also outweighs a preferred node affinity.
//! - maint cannot foresee a rollout during a drain, which can still join replicas.
//! - If the descheduler has `includePreferNoSchedule`, add `maint.dev/reboot-pending` to its `excludedTaints`.
//! - If a taint cannot be written, the leader logs a warning and continues the run.
//! - maint knows only of requests that exist. If kured first asks while a window is open, the first node to ask starts.

mod replicas;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::failures;
use super::fleet::{Fleet, is_active};
use super::queue::Permission;
use super::roll::{Turn, turn};
use crate::api::names::TAINT_REBOOT_PENDING;
use crate::api::{Extent, Lenient, Phase, Reason, Remediation, SelfResolving, SourceId, Strategy, Trigger, after};
use crate::config::{Mode, Pool, Scope, Settings};
use crate::facts::{Facts, MaintenanceSummary, Node, Observation, Taint, TaintEffect};
use crate::scheduling::windows::WindowState;
use replicas::Replicas;

/// The sources of [`crate::drain::pods_with_outage`], by which the queue orders requests.
pub(crate) const ORDER_SOURCES: [SourceId; 4] =
    [SourceId::TargetPods, SourceId::ReplicaSets, SourceId::StatefulSets, SourceId::PersistentVolumes];
/// How long after a successful run the taints stay for the next one.
const PAUSE_SECONDS: i64 = 60;
/// How many nodes must take new pods for the taints to stay between drains. A rollout or an autoscaler can create
/// replicas at any time, and the scheduler spreads them only over those nodes.
const MIN_UNTAINTED_NODES: usize = 5;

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
        has_taint(node).then(|| Self::for_node(node, others.cloned().collect()))
    }

    /// `None` if the node has the key with this effect. The API allows one such taint, whatever its value.
    fn add(node: &Node) -> Option<Self> {
        let (key, effect) = (TAINT_REBOOT_PENDING.to_owned(), Lenient::Known(TaintEffect::PreferNoSchedule));
        if node.taints.iter().any(|taint| taint.key == key && taint.effect == effect) {
            return None;
        }
        let own = Taint { key, value: Some(String::new()), effect, added: None };
        Some(Self::for_node(node, node.taints.iter().cloned().chain([own]).collect()))
    }

    fn for_node(node: &Node, taints: Vec<Taint>) -> Self {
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

/// The sources of [`plan`]. It needs the pods only if [`needs_pods`] says so.
pub fn sources(with_pods: bool) -> BTreeSet<SourceId> {
    let mut sources = BTreeSet::from([SourceId::Nodes, SourceId::Maintenances, SourceId::ConfigMaps]);
    if with_pods {
        sources.insert(SourceId::WorkloadPods);
    }
    sources
}

/// Whether pods move while another node waits.
pub fn needs_pods(facts: &Facts, settings: &Settings) -> bool {
    settings.drain.steer
        && facts.maintenances.valid().any(moves_pods)
        && facts.maintenances.valid().any(|request| request.phase == Phase::Pending)
}

/// A replacement can be scheduled after its predecessor is gone, which ends the drain.
fn moves_pods(run: &MaintenanceSummary) -> bool {
    run.phase == Phase::Draining || run.phase == Phase::Acting
}

/// Compares the nodes with the rule. `None` if a list that decides it could not be read.
pub fn plan(facts: &Facts, settings: &Settings, now: Timestamp) -> Option<Plan> {
    decide(facts, settings, now, true)
}

/// Like [`plan`] if no taint can be added. Some taints of a harmless set can join replicas without the others.
pub fn plan_removals(facts: &Facts, settings: &Settings, now: Timestamp) -> Option<Plan> {
    decide(facts, settings, now, false)
}

fn decide(facts: &Facts, settings: &Settings, now: Timestamp, can_add: bool) -> Option<Plan> {
    facts.nodes.known()?;
    let is_on = settings.drain.steer && !facts.halt(settings, now).ok()?.is_set();
    if is_on && matches!(facts.maintenances, Observation::Failed { .. }) {
        return None;
    }
    let is_draining = is_on && facts.maintenances.valid().any(|run| run.phase == Phase::Draining);
    let mut waiting = if is_on && facts.maintenances.valid().any(|run| keeps_taints(run, now)) {
        waiting_nodes(facts, settings, now)
    } else {
        BTreeSet::new()
    };
    let replicas = Replicas::from_facts(facts);
    // Nothing shows where a replacement belongs until its controller has created it.
    let is_one_missing = replicas.as_ref().is_none_or(Replicas::is_one_missing);
    if !can_add || !is_draining || is_one_missing {
        waiting.retain(|name| facts.nodes.named(name).is_some_and(has_taint));
    }
    let is_harmless = if facts.maintenances.valid().any(moves_pods) {
        let is_judged = !is_one_missing || !frees_a_node(facts, &waiting) || leaves_enough_nodes(facts, &waiting);
        is_judged && replicas.is_some_and(|replicas| !replicas.could_be_joined(&waiting))
    } else {
        leaves_enough_nodes(facts, &waiting)
    };
    if !is_harmless {
        waiting.clear();
    }
    // A write during Cordoning could conflict with the cordon.
    let cordoning = facts.maintenances.valid().filter(|run| is_on && run.phase == Phase::Cordoning);
    let cordoning: BTreeSet<&str> = cordoning.map(|run| run.node_name.as_str()).collect();
    let mut plan = Plan { is_active: is_draining, ..Plan::default() };
    for node in facts.nodes.valid() {
        let name = node.metadata.name.as_str();
        if !waiting.contains(name) && !cordoning.contains(name) {
            plan.remove.extend(TaintChange::remove(node));
        } else if has_taint(node) {
            plan.is_active = true;
        } else if waiting.contains(name) {
            plan.add.extend(TaintChange::add(node));
        }
    }
    Some(plan)
}

/// Whether the run is active and does not roll back, or has just succeeded.
fn keeps_taints(run: &MaintenanceSummary, now: Timestamp) -> bool {
    let has_just_succeeded =
        run.phase == Phase::Succeeded && run.ended().is_some_and(|at| now < after(at, PAUSE_SECONDS));
    has_just_succeeded || (is_active(run) && run.phase != Phase::BackingOut)
}

/// The nodes whose request is expected to drain them. Once the pods of all runs have moved, only those that need
/// neither an approval nor another window.
fn waiting_nodes<'a>(facts: &'a Facts, settings: &'a Settings, now: Timestamp) -> BTreeSet<&'a str> {
    let fleet = Fleet::from_facts(facts, settings);
    let pods_move = facts.maintenances.valid().any(moves_pods);
    let permission = Permission::from_facts(facts, settings, now);
    let pools = settings.pools_and_rest();
    let open: BTreeSet<Option<&str>> = pools
        .filter(|pool| has_room(facts, settings, &fleet, *pool, now))
        .map(|pool| pool.map(|pool| pool.name.as_str()))
        .collect();
    let mut waiting = BTreeSet::new();
    for request in facts.maintenances.valid().filter(|request| request.phase == Phase::Pending) {
        let may_start = if request.trigger == Trigger::Manual {
            let turn = request.request.roll.as_ref().map(|roll| turn(facts, roll, now));
            !matches!(turn, Some(Turn::Stopped(_)))
        } else {
            let follows = permission.allows(request)
                && open.contains(&fleet.topology(&request.node_name).pool_name())
                && !request.blockers.iter().any(|reason| reason == Reason::WindowTried.as_str());
            settings.mode != Mode::Observe && (pods_move || follows)
        };
        if may_start && stands(request, facts, now) && drains(request, settings) {
            waiting.insert(request.node_name.as_str());
        }
    }
    waiting
}

/// Whether the request is for the node's current boot, and neither is cancelled nor waits for a user.
fn stands(request: &MaintenanceSummary, facts: &Facts, now: Timestamp) -> bool {
    if request.request.is_cancelled {
        return false;
    }
    let Some(node) = facts.nodes.named(&request.node_name) else { return false };
    let boot = &request.request.boot_id;
    (boot.is_empty() || *boot == node.boot_id)
        && !node.hold(now).is_set()
        && !request.blockers.iter().filter_map(|reason| reason.parse().ok()).any(needs_user)
}

fn drains(request: &MaintenanceSummary, settings: &Settings) -> bool {
    request.strategy.as_ref().is_some_and(|strategy| *strategy == Strategy::Drain)
        || Scope::find(settings, &request.scope).is_ok_and(|scope| scope.strategy == Strategy::Drain)
}

/// Whether a node that takes pods loses the taint, and so attracts all replacements.
fn frees_a_node(facts: &Facts, tainted: &BTreeSet<&str>) -> bool {
    facts
        .nodes
        .valid()
        .any(|node| has_taint(node) && !node.is_cordoned() && !tainted.contains(node.metadata.name.as_str()))
}

fn leaves_enough_nodes(facts: &Facts, tainted: &BTreeSet<&str>) -> bool {
    let others = facts.nodes.valid().filter(|node| !tainted.contains(node.metadata.name.as_str()));
    others.filter(|node| takes_any_pod(node)).count() >= MIN_UNTAINTED_NODES
}

fn takes_any_pod(node: &Node) -> bool {
    node.is_ready() && !node.is_cordoned() && node.taints.iter().all(Taint::is_reboot_pending)
}

/// Whether another unattended run of the pool can start in a window that is open.
fn has_room(facts: &Facts, settings: &Settings, fleet: &Fleet<'_>, pool: Option<&Pool>, now: Timestamp) -> bool {
    let WindowState::Open(open) = settings.schedule_of(pool).state(now) else { return false };
    let started = u32::try_from(fleet.started(pool, &open.occurrence.id()).len()).unwrap_or(u32::MAX);
    now <= open.latest_start
        && fleet.nodes_per_window(pool).is_none_or(|limit| started < limit)
        && facts.runs_with_deleted(settings).all(|run| failures::stops_until(run, &open, settings, now).is_none())
}

/// Whether the reason keeps one node from rebooting until a user acts. Pods are safest there.
fn needs_user(reason: Reason) -> bool {
    reason.extent() == Extent::Target && Remediation::default_for(reason).heals == SelfResolving::No
}

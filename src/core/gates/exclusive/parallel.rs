//! Checks that the target may be down together with the nodes of the other runs. See [`crate::scheduling::fleet`] for the rules.
//!
//! The pods, budgets and volumes are not among the gate's sources, because only runs in parallel need them. The planner
//! requires [`fleet::READS`] before such a run starts or retries its action.

use std::collections::BTreeSet;

use crate::api::{Action, Evidence, Finding, GateId, Moment, Phase, Reason, SourceId, Subject};
use crate::facts::MaintenanceSummary;
use crate::gates::support::batch::nodes_that;
use crate::gates::support::reading::{installed, required};
use crate::gates::{Check, GateInput};
use crate::kured::{LockLocations, find_locks};
use crate::scheduling::fleet::{self, Conflict, Fleet, Members, Quorums, Separation};
use crate::text::count;

pub(super) fn check<'a>(input: &GateInput<'a>, check: &mut Check<'a>, fleet: &Fleet<'a>) {
    if input.moment == Moment::Handover {
        check_new_replicas(input, check, &other_runs(input, fleet, fleet::is_active));
    }
    if input.moment != Moment::Start {
        return;
    }
    check_overlap(input, check, fleet, &other_runs(input, fleet, fleet::has_priority), &Members::new());
    // The pre-hooks of a Held run stay in effect.
    check_hooks(input, check, fleet, &other_runs(input, fleet, MaintenanceSummary::in_flight));
    if !check.is_blocking() {
        check_concurrency(input, check);
    }
}

/// Why a Held run may not retry its action beside the active runs, if so. `members` are those of its start.
pub(crate) fn retry_obstacle(input: &GateInput<'_>, members: &Members) -> Option<String> {
    let mut check = Check::new(GateId::Exclusive, input);
    required(&mut check, SourceId::Nodes, &input.facts.nodes);
    installed(input, &mut check, SourceId::Maintenances, &input.facts.maintenances);
    let fleet = Fleet::from_facts(input.facts, input.settings);
    let active = other_runs(input, &fleet, fleet::is_active);
    check_overlap(input, &mut check, &fleet, &active, members);
    check_hooks(input, &mut check, &fleet, &active);
    Some(check.into_problems().filter(Finding::blocks)?.message)
}

/// The runs of the other existing nodes that are in a state.
fn other_runs<'a>(
    input: &GateInput<'a>,
    fleet: &Fleet<'_>,
    state: fn(&MaintenanceSummary) -> bool,
) -> Vec<&'a MaintenanceSummary> {
    let runs = input.facts.maintenances.valid();
    runs.filter(|run| state(run) && run.node_name != input.target && fleet.has(&run.node_name)).collect()
}

/// `evicted` are the members that the target had before its drain.
fn check_overlap<'a>(
    input: &GateInput<'a>,
    check: &mut Check<'a>,
    fleet: &Fleet<'a>,
    others: &[&'a MaintenanceSummary],
    evicted: &Members,
) {
    let conflict = others.iter().find_map(|run| Some((run.node_name.as_str(), separation(input, fleet, run)?)));
    if let Some((node, why)) = conflict.or_else(|| shared_quorum(input, check, others, evicted)) {
        report(check, node, &why);
    }
}

fn check_hooks(input: &GateInput<'_>, check: &mut Check<'_>, fleet: &Fleet<'_>, others: &[&MaintenanceSummary]) {
    if check.is_blocking() {
        return;
    }
    let own = (input.target, input.scope.name.as_str());
    for run in others {
        if let Some(hook) = fleet.shared_hook([own, (&run.node_name, &run.scope)]) {
            let why = format!("both runs use hook {}, which does not set `parallel = true`", hook.name);
            return report(check, &run.node_name, &why);
        }
    }
}

/// The nodes that a hook selects by their labels and keeps from overlapping, if a run is in flight.
pub(super) fn selected_by_hooks<'a>(input: &GateInput<'a>) -> BTreeSet<&'a str> {
    if !input.settings.is_parallel() || !input.facts.maintenances.valid().any(MaintenanceSummary::in_flight) {
        return BTreeSet::new();
    }
    let hooks = input.settings.hooks.iter().filter(|hook| !hook.parallel && !hook.selector.is_empty());
    nodes_that(input, |node| hooks.clone().any(|hook| hook.applies(&input.scope.name, &node.metadata.labels)))
}

/// The nodes that share a quorum or a volume with the runs that have priority.
pub(super) fn conflicting<'a>(input: &GateInput<'a>) -> BTreeSet<&'a str> {
    let runs: Vec<&MaintenanceSummary> =
        input.facts.maintenances.valid().filter(|run| fleet::has_priority(run)).collect();
    if !input.settings.is_parallel() || runs.is_empty() {
        return BTreeSet::new();
    }
    let (quorums, others) = (Quorums::from_facts(input.facts, input.settings), members_of(&runs));
    let nodes = input.facts.nodes.valid().map(|node| node.metadata.name.as_str());
    nodes.filter(|node| quorums.conflict(node, &others).is_some()).collect()
}

fn members_of<'a>(runs: &[&'a MaintenanceSummary]) -> Vec<(&'a str, &'a Members)> {
    runs.iter().map(|run| (run.node_name.as_str(), &run.members)).collect()
}

fn report(check: &mut Check<'_>, node: &str, why: &str) {
    let evidence = Evidence::new(Subject::node(node), "maintenance", "in flight", "finished");
    check.block(Reason::ParallelRunConflict, format!("{node} is under maintenance, and {why}"), evidence);
}

fn zone_name(zone: &str) -> String {
    if zone.is_empty() { "no zone".to_owned() } else { format!("zone {zone}") }
}

/// Why the target may not overlap with this run, whatever it hosts.
fn separation(input: &GateInput<'_>, fleet: &Fleet<'_>, run: &MaintenanceSummary) -> Option<String> {
    let (own, other) = (fleet.topology(input.target), fleet.topology(&run.node_name));
    match own.separation(&other) {
        Some(Separation::Server) => Some("a control-plane node is maintained alone".to_owned()),
        Some(Separation::Pool) => Some("nodes in a pool are not maintained together with other nodes".to_owned()),
        Some(Separation::Zone) => Some(format!(
            "maint works on one zone at a time: it is in {}, {} is in {}",
            zone_name(other.zone),
            input.target,
            zone_name(own.zone)
        )),
        None => {
            let uses_kured = input.run?.action? == Action::Kured;
            let is_mixed = uses_kured != (run.action == Action::Kured);
            if !is_mixed || fleet::kured_concurrency(input.facts).is_none() {
                return None;
            }
            Some("only one of the runs uses kured, whose lock the other holds until it ends".to_owned())
        }
    }
}

fn shared_quorum<'a>(
    input: &GateInput<'a>,
    check: &mut Check<'a>,
    others: &[&'a MaintenanceSummary],
    evicted: &Members,
) -> Option<(&'a str, String)> {
    if others.is_empty() {
        return None;
    }
    // These calls report what is unreadable or malformed.
    let facts = input.facts;
    check.read(SourceId::TargetPods, &facts.target_pods);
    check.read(SourceId::PodDisruptionBudgets, &facts.pod_disruption_budgets);
    check.read(SourceId::StatefulSets, &facts.stateful_sets);
    check.read(SourceId::ReplicaSets, &facts.replica_sets);
    check.read(SourceId::LonghornReplicas, &facts.longhorn_replicas);
    let quorums = Quorums::around(facts, input.settings, input.target).with_evicted(input.target, evicted);
    let Conflict { node, shared } = quorums.conflict(input.target, &members_of(others))?;
    Some((node, format!("{shared} cannot also lose {}", input.target)))
}

/// Longhorn may have placed a replica between the start and the cordon. Of two such runs, the first by name goes ahead
/// unless the other is committed.
fn check_new_replicas(input: &GateInput<'_>, check: &mut Check<'_>, others: &[&MaintenanceSummary]) {
    let first: Vec<&str> =
        others.iter().filter(|run| goes_before(run, input.target)).map(|run| run.node_name.as_str()).collect();
    if first.is_empty() {
        return;
    }
    let quorums = Quorums::around(input.facts, input.settings, input.target);
    let shared = first.into_iter().find_map(|node| Some((node, quorums.shared_volume(input.target, node)?)));
    if let Some((node, volume)) = shared {
        report(check, node, &format!("Longhorn volume {volume} cannot also lose {}", input.target));
    }
}

fn goes_before(run: &MaintenanceSummary, target: &str) -> bool {
    run.phase != Phase::Settling && (run.phase.get().is_ok_and(Phase::is_committed) || run.node_name.as_str() < target)
}

/// A run without a slot in kured's lock would stay drained until another node has returned. A Held run counts while it
/// has an entry.
fn check_concurrency(input: &GateInput<'_>, check: &mut Check<'_>) {
    let LockLocations::Found(locations) = find_locks(input.facts) else { return };
    let Some(lowest) = locations.iter().min_by_key(|location| location.concurrency) else { return };
    let locks = locations.iter().filter_map(|topology| topology.lock().ok().flatten());
    let holders: BTreeSet<String> = locks.flat_map(|lock| lock.entries).map(|entry| entry.node_id).collect();
    let others = input.facts.maintenances.valid().filter(|run| run.node_name != input.target);
    let (taken, limit) = (others.filter(|run| takes_slot(run, &holders)).count(), lowest.concurrency);
    if taken >= limit {
        let runs = count(taken, "other run");
        let message = format!("with {runs} in flight, the limit of {limit} is reached (kured's --concurrency)");
        let evidence = Evidence::new(lowest.object(), "--concurrency", limit.to_string(), format!("more than {taken}"));
        check.block(Reason::TooManyUnavailable, message, evidence);
    }
}

fn takes_slot(run: &MaintenanceSummary, holders: &BTreeSet<String>) -> bool {
    fleet::is_active(run) || (run.in_flight() && holders.contains(&run.node_name))
}

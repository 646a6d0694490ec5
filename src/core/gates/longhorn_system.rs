//! Gate `longhorn-system`: Longhorn's components are healthy and do not prevent the drain.
//!
//! Checks:
//! - start: every Longhorn node is Ready, including the target. On the other nodes, instance managers are running and
//!   disks are Ready. No instance manager is orphaned or being upgraded, no replica is being evicted, and shared volumes
//!   are served. With strategy drain, no volume stays attached to the target, and each replica there has a running,
//!   protected peer, or a node to move to if `node-drain-policy` evicts. Longhorn can reuse or replace each replica
//!   that fails with the target.
//! - handover: the nodes, instance managers, evictions and shared volumes of the other nodes.
//! - verify: the target's Longhorn node is Ready. Its instance manager is not checked, because Longhorn starts none on
//!   a cordoned node.
//! - settle: the same as start without the drain checks, plus the target's instance manager, disks and schedulability.
//!
//! At verify and settle, a problem that already existed at the start only warns. Gate `longhorn-volumes` checks that
//! another healthy replica exists on a schedulable node.
//!
//! Why: Longhorn removes an instance manager's budget only when no engine is left there and every replica has a
//! running, protected peer. A manually attached volume never detaches (longhorn#5910, #10833, harvester#6264). A
//! Longhorn node that is not Ready accepts no replicas and never finishes a drain.
//!
//! Source of truth: `longhorn.io/v1beta2` nodes, instancemanagers, volumeattachments, volumes, replicas, engines and
//! settings, and `policy/v1` PodDisruptionBudgets, all in `[longhorn] namespace`; core Nodes and the target's pods;
//! backingimages, engineimages, instancemanagerupgrades and the DaemonSets of engine images.
//!
//! Scopes: all. The drain checks apply only to strategy drain.
//!
//! When unknown: a list could not be read, an object is malformed, or the drain policy is unknown. Longhorn before 1.5
//! has no volumeattachments, so manual attachments are not detected there.
//!
//! Runbook: `runbooks/reasons/Longhorn*.md`

mod drain;
mod engines;
mod managers;
mod members;
mod rebuild;
mod scheduler;
mod shares;
mod system;
#[cfg(test)]
mod tests;

use super::support::batch::{AffectedIndex, Affects};
use super::{Batch, Check, GateInput, GateSpec, Options, Problem, Read};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId};
use system::{Selection, System};

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::LonghornSystem,
    moments: &[Moment::Start, Moment::Handover, Moment::Verify, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::TargetPods,
        SourceId::PodDisruptionBudgets,
        SourceId::LonghornVolumes,
        SourceId::LonghornReplicas,
        SourceId::LonghornEngines,
        SourceId::LonghornSettings,
        SourceId::LonghornNodes,
        SourceId::LonghornInstanceManagers,
        SourceId::LonghornUpgrades,
        SourceId::LonghornAttachments,
        SourceId::LonghornBackingImages,
        SourceId::LonghornEngineImages,
        SourceId::DaemonSets,
        SourceId::DaemonPods,
    ],
    reasons: REASONS,
    default_policy: Policy::Require,
    doc: "Longhorn's nodes, instance managers and disks are healthy and do not prevent the drain",
    check,
    options: Options {
        unused_at: |moment| if moment == Moment::Start { &[] } else { AT_START_ONLY },
        batch: Batch::Custom(check_each),
        ..Options::DEFAULT
    },
};

/// Sources that only the checks at the start need.
const AT_START_ONLY: &[SourceId] = &[
    SourceId::TargetPods,
    SourceId::LonghornBackingImages,
    SourceId::LonghornEngineImages,
    SourceId::DaemonSets,
    SourceId::DaemonPods,
];

/// In order of importance. The first reason that applies supplies the message.
const REASONS: &[Reason] = &[
    Reason::LonghornNodeNotReady,
    Reason::LonghornUpgrading,
    Reason::LonghornInstanceManagerNotRunning,
    Reason::LonghornInstanceManagerOrphaned,
    Reason::LonghornDiskNotReady,
    Reason::LonghornNotSchedulable,
    Reason::LonghornShareNotRunning,
    Reason::LonghornEvicting,
    Reason::LonghornManuallyAttached,
    Reason::LonghornEngineStays,
    Reason::LonghornDrainRefused,
    Reason::LonghornCannotRebuild,
    Reason::LonghornCordonMovesReplicas,
    Reason::LonghornShareOnTarget,
];

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::LonghornSystem, input);
    let members = match check.read(SourceId::LonghornNodes, &input.facts.longhorn_nodes) {
        Read::Known(members) => members,
        Read::Unreadable => return check.finish_early(),
        Read::NotQueried => return check.not_applicable(Reason::NotAsked, "the input contains no Longhorn nodes"),
        Read::Absent if input.facts.longhorn_volumes.known().is_some() => {
            let evidence = Evidence::new(SourceId::LonghornNodes, "read", "absent", "a list, because volumes exist");
            check.unknown(
                Reason::ObservationFailed,
                "Longhorn volumes exist, but the Longhorn Node kind does not",
                evidence,
            );
            return check.finish_early();
        }
        Read::Absent => {
            return check.not_applicable(Reason::NotInstalled, "Longhorn is not installed (no nodes.longhorn.io)");
        }
    };
    let count = members.len();
    let problems = System::read(&mut check, input, members).map(|system| find_problems(&system, &system.select_all()));
    build_finding(check, input, problems.unwrap_or_default(), count)
}

/// Returns the findings for many nodes at start, or `None` if the nodes are unknown. An object that has no problem
/// regardless of the target can only block the nodes that it is on.
fn check_each<'a>(no_target: &'a GateInput<'a>, inputs: &'a [GateInput<'a>]) -> Option<Vec<Finding>> {
    let mut check = Check::new(GateId::LonghornSystem, no_target);
    let Read::Known(members) = check.read(SourceId::LonghornNodes, &no_target.facts.longhorn_nodes) else {
        return None;
    };
    let count = members.len();
    let mut system = System::read(&mut check, no_target, members)?;
    let (everything, none) = (system.select_all(), Selection::default);
    let has_problem = |selection: Selection<'a>| !find_problems(&system, &selection).is_empty();
    let nodes = AffectedIndex::new(everything.nodes, |node| {
        Affects::from_nodes(has_problem(Selection { nodes: vec![node], ..none() }), [node])
    });
    let managers = AffectedIndex::new(everything.managers, |manager| {
        Affects::from_nodes(has_problem(Selection { managers: vec![manager], ..none() }), [manager.node.as_str()])
    });
    let volumes = AffectedIndex::new(everything.volumes, |manager| {
        let nodes = system.replicas_of(manager).iter().map(|replica| replica.node.as_str());
        Affects::from_nodes(
            has_problem(Selection { volumes: vec![manager], ..none() }),
            nodes.chain([manager.current_node.as_str()]),
        )
    });
    let attachments = AffectedIndex::new(everything.attachments, |manager| {
        Affects::Nodes(manager.tickets.iter().map(|ticket| ticket.node.as_str()).collect())
    });
    let upgrades = everything.upgrades;
    let mut findings = Vec::with_capacity(inputs.len());
    for input in inputs {
        system.input = input;
        let node = input.target;
        let selection = Selection {
            nodes: nodes.of(node),
            managers: managers.of(node),
            volumes: volumes.of(node),
            attachments: attachments.of(node),
            upgrades: upgrades.clone(),
        };
        findings.push(build_finding(check.clone(), input, find_problems(&system, &selection), count));
    }
    Some(findings)
}

fn build_finding(mut check: Check<'_>, input: &GateInput<'_>, mut problems: Vec<Problem>, count: usize) -> Finding {
    problems.sort_by_key(|problem| REASONS.iter().position(|reason| *reason == problem.reason));
    for problem in problems {
        add_problem(&mut check, input, problem);
    }
    check.finish(pass(input, count))
}

fn find_problems(system: &System<'_>, selection: &Selection<'_>) -> Vec<Problem> {
    let mut problems: Vec<Problem> = selection.upgrades.iter().copied().filter_map(managers::upgrading).collect();
    members::check(system, selection, &mut problems);
    let moment = system.input.moment;
    if moment != Moment::Verify {
        managers::check(system, selection, &mut problems);
        shares::check(system, selection, &mut problems);
    }
    if moment == Moment::Start {
        drain::check(system, selection, &mut problems);
        engines::check(system, selection, &mut problems);
        rebuild::check(system, selection, &mut problems);
    }
    problems
}

/// At verify and settle, a problem that existed at the start only warns.
fn add_problem(check: &mut Check<'_>, input: &GateInput<'_>, problem: Problem) {
    let back = matches!(input.moment, Moment::Verify | Moment::Settle);
    let seen = problem.evidence.first();
    let known =
        back && seen.is_some_and(|first| super::support::baseline::was_failing(input, GateId::LonghornSystem, first));
    check.push(problem.accepted_if(known));
}

/// Claims only what this gate has checked. Whether Longhorn allows the drain also depends on gate `longhorn-volumes`.
fn pass(input: &GateInput<'_>, count: usize) -> String {
    let target = input.target;
    let ready = format!("{} Ready", crate::text::count(count, "Longhorn node"));
    match input.moment {
        Moment::Verify => format!("Longhorn reports {target} as Ready"),
        Moment::Handover => format!("Longhorn's nodes and instance managers are healthy without {target}"),
        _ => format!("{ready}; instance managers and disks are healthy"),
    }
}

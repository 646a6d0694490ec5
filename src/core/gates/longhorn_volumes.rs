//! Gate `longhorn-volumes`: no Longhorn volume is degraded, rebuilding or in transition, and no volume has its last
//! replica on the node.
//!
//! Checks: for each volume that is not being deleted, its state and the location of its last healthy replica. For an
//! attached volume, also its robustness, its number of healthy replicas and any operation in progress (rebuild,
//! restore, expansion, migration, switchover). A replica is healthy if it has `healthyAt`, has no `failedAt`, is not
//! being deleted, is on a Ready node, and is in mode RW while the volume is attached.
//! - start: all checks apply. A last replica that cannot leave the node counts as that of a detached volume if a
//!   database replicates its data, its pods all wait for the node, or the cluster has one node.
//! - handover: replicas on other nodes must be healthy and idle. Replicas on the target may have failed, because a
//!   drain stops them. A drain also applies these checks before it evicts an instance manager.
//! - settle: all checks apply except the location of the last replica. A problem that already existed at the start only
//!   warns.
//!
//! At start and settle, a read-only file system warns, unless its PersistentVolume asks for that.
//!
//! A volume that lacks only the replicas of another run's node, or follows a pod that such a run evicted, is left to
//! that run. One whose replicas are all on ignored nodes that are down only warns.
//!
//! The gate is stateless. After it has blocked a request, `plan/stability.rs` requires it to keep passing for a time.
//!
//! Why: `robustness: healthy` does not mean that the node can go down. A volume with one replica is "healthy", two
//! replicas can share a node, and a detached volume is always "unknown" (longhorn#1035, #1940, #4355, #9141).
//!
//! Source of truth: `longhorn.io/v1beta2` volumes, replicas, engines, volumeattachments and settings in
//! `[longhorn] namespace`, and core Nodes. Kubernetes' VolumeAttachments show that a volume is requested, and since
//! when. Pods, CloudNativePG clusters and StatefulSets only identify the volumes that may go offline.
//!
//! Scopes: all, including service-restart, because a cordon alone prevents rebuilds on the node.
//!
//! When unknown: a list could not be read, an object is malformed, a state or robustness value is unrecognized, an
//! attached volume has no engine, or a volume is erasure-coded. An unreadable setting only matters if the result
//! depends on it.
//!
//! Runbook: `runbooks/reasons/Longhorn*.md`

mod attached;
mod detached;
mod local;
mod other_runs;
#[cfg(test)]
mod tests;
mod transition;
mod view;
mod volume;

use jiff::Timestamp;

use super::support::baseline::is_in_baseline;
use super::support::batch::{AffectedIndex, Affects};
use super::support::longhorn_settings::LonghornSettings;
use super::support::storage::{List, NodeIndex, required};
use super::{Batch, Check, GateInput, GateSpec, Options, Problem, Read};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Status};
use crate::facts::longhorn::{AttachState, Robustness, Volume};
use view::{LonghornIndex, VolumeState};

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::LonghornVolumes,
    moments: &[Moment::Start, Moment::Handover, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::LonghornVolumes,
        SourceId::LonghornReplicas,
        SourceId::LonghornEngines,
        SourceId::LonghornSettings,
        SourceId::LonghornAttachments,
        SourceId::VolumeAttachments,
        SourceId::TargetPods,
        SourceId::CnpgClusters,
        SourceId::StatefulSets,
        SourceId::PersistentVolumes,
        SourceId::OtherPods,
    ],
    reasons: REASONS,
    default_policy: Policy::Require,
    doc: "no Longhorn volume is degraded, rebuilding or in transition; no last replica is on the node",
    check,
    options: Options {
        unused_at: |moment| match moment {
            Moment::Settle => local::READS,
            Moment::Handover => &[SourceId::PersistentVolumes, SourceId::OtherPods],
            _ => &[],
        },
        batch: Batch::Custom(check_each),
        ..Options::DEFAULT
    },
};

/// In order of importance. The first reason that applies supplies the message.
const REASONS: &[Reason] = &[
    Reason::LonghornVolumeFaulted,
    Reason::LonghornLastReplicaOnTarget,
    Reason::LonghornVolumeDegraded,
    Reason::LonghornVolumeRebuilding,
    Reason::LonghornVolumeRobustnessUnknown,
    Reason::LonghornVolumeInTransition,
    Reason::LonghornVolumeMigrating,
    Reason::LonghornVolumeRestoring,
    Reason::LonghornVolumeExpanding,
    Reason::LonghornVolumeReadOnly,
    Reason::LonghornDetachedReplicaOnTarget,
    Reason::LonghornDetachedIncomplete,
    Reason::LonghornDataEngineV2OnTarget,
];

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::LonghornVolumes, input);
    let facts = input.facts;
    let volumes = match check.read(SourceId::LonghornVolumes, &facts.longhorn_volumes) {
        Read::Known(volumes) => volumes,
        Read::Unreadable => return check.finish_early(),
        Read::NotQueried => return check.not_applicable(Reason::NotAsked, "the input contains no Longhorn volumes"),
        Read::Absent if facts.longhorn_replicas.valid().next().is_some() => {
            let evidence = Evidence::new(SourceId::LonghornVolumes, "read", "absent", "a list, because replicas exist");
            check.unknown(
                Reason::ObservationFailed,
                "Longhorn replicas exist, but the Longhorn Volume kind does not",
                evidence,
            );
            return check.finish_early();
        }
        Read::Absent => {
            return check.not_applicable(Reason::NotInstalled, "Longhorn is not installed (no volumes.longhorn.io)");
        }
    };
    let cluster = read(&mut check, input);
    build_finding(check, input, examine(&cluster, &volumes), Totals::from_volumes(&volumes))
}

/// Returns the findings for many nodes at start, or `None` if the volumes are unknown. A volume that has no problem
/// regardless of the target can only block the nodes that it is on.
fn check_each<'a>(no_target: &'a GateInput<'a>, inputs: &'a [GateInput<'a>]) -> Option<Vec<Finding>> {
    let mut check = Check::new(GateId::LonghornVolumes, no_target);
    let Read::Known(volumes) = check.read(SourceId::LonghornVolumes, &no_target.facts.longhorn_volumes) else {
        return None;
    };
    let (mut cluster, totals) = (read(&mut check, no_target), Totals::from_volumes(&volumes));
    let volumes = AffectedIndex::new(volumes, |volume| {
        let replicas = VolumeState::new(&cluster, volume).replica_states().unwrap_or_default();
        let nodes = replicas.iter().map(|state| state.object.node.as_str()).chain([volume.current_node.as_str()]);
        let mut problems = Vec::new();
        volume::evaluate(&VolumeState::new(&cluster, volume), &mut problems);
        Affects::from_nodes(!problems.is_empty(), nodes)
    });
    let mut findings = Vec::with_capacity(inputs.len());
    for input in inputs {
        cluster.input = input;
        findings.push(build_finding(check.clone(), input, examine(&cluster, &volumes.of(input.target)), totals));
    }
    Some(findings)
}

fn build_finding(mut check: Check<'_>, input: &GateInput<'_>, found: Found, totals: Totals) -> Finding {
    let pass = pass_message(&found, totals);
    let mut problems = found.problems;
    problems.sort_by_key(|problem| REASONS.iter().position(|reason| *reason == problem.reason));
    for problem in problems {
        let known = problem.evidence.first().is_some_and(|first| is_in_baseline(input, GateId::LonghornVolumes, first));
        check.push(problem.accepted_if(known));
    }
    check.finish(pass)
}

/// When the last replica replenishment wait ends. Longhorn creates a replacement replica only after that. Returns
/// `None` if no volume is waiting or the end is unknown.
pub(crate) fn replenishment_ends<'a>(input: &'a GateInput<'a>) -> Option<Timestamp> {
    // The gate itself reports failed reads.
    let mut check = Check::new(GateId::LonghornVolumes, input);
    let Read::Known(volumes) = check.read(SourceId::LonghornVolumes, &input.facts.longhorn_volumes) else {
        return None;
    };
    let cluster = read(&mut check, input);
    let waiting = volumes.iter().filter(|volume| {
        volume.metadata.deletion_timestamp.is_none()
            && volume.state == AttachState::Attached
            && volume.robustness == Robustness::Degraded
    });
    let ends = waiting.filter_map(|volume| attached::replenishment_end(&VolumeState::new(&cluster, volume)));
    ends.filter(|end| *end > input.now).max()
}

/// Reads the Longhorn state that the gate needs.
fn read<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> LonghornIndex<'a> {
    let facts = input.facts;
    let because = "Longhorn is installed";
    let settings = LonghornSettings::read(check, input);
    let nodes = NodeIndex::read(check, input);
    let replicas = required(check, SourceId::LonghornReplicas, &facts.longhorn_replicas, because);
    let engines = required(check, SourceId::LonghornEngines, &facts.longhorn_engines, because);
    // Longhorn before 1.5 has no tickets.
    let tickets = match check.read(SourceId::LonghornAttachments, &facts.longhorn_attachments) {
        Read::Known(tickets) => tickets,
        Read::Absent | Read::Unreadable | Read::NotQueried => Vec::new(),
    };
    LonghornIndex::new(input, nodes, settings, replicas, engines, tickets)
}

/// The problems of some volumes, and the number of volumes that are not healthy for a reason that the gate accepts.
#[derive(Default)]
struct Found {
    problems: Vec<Problem>,
    degraded: usize,
    moving: usize,
}

fn examine<'a>(cluster: &LonghornIndex<'a>, volumes: &[&'a Volume]) -> Found {
    let mut found = Found::default();
    for volume in volumes.iter().filter(|volume| volume.metadata.deletion_timestamp.is_none()) {
        let (view, mut problems) = (VolumeState::new(cluster, volume), Vec::new());
        volume::evaluate(&view, &mut problems);
        if !problems.is_empty() && is_only_on_nodes_away(&view) {
            problems = problems.into_iter().map(|problem| Problem { status: Status::Warn, ..problem }).collect();
        }
        let (excused, left): (Vec<_>, Vec<_>) =
            problems.into_iter().partition(|problem| other_runs::explains(&view, problem));
        if excused.iter().any(|problem| problem.reason == Reason::LonghornVolumeInTransition) {
            found.moving += 1;
        } else if !excused.is_empty()
            || (volume.state == AttachState::Attached && volume.robustness == Robustness::Degraded && !volume.standby)
        {
            found.degraded += 1;
        }
        found.problems.extend(left);
    }
    found
}

/// Whether every replica is on an ignored node that is down, so that no run can affect the volume.
fn is_only_on_nodes_away(view: &VolumeState<'_, '_>) -> bool {
    let input = view.cluster.input;
    let replicas = view.replica_states().unwrap_or_default();
    let mut nodes = replicas.iter().map(|state| state.object.node.as_str());
    !replicas.is_empty() && nodes.all(|node| node != view.target() && input.facts.is_away(node, input.settings))
}

/// The number of volumes in the cluster.
#[derive(Clone, Copy)]
struct Totals {
    all: usize,
    attached: usize,
}

impl Totals {
    fn from_volumes(volumes: &[&Volume]) -> Self {
        Self {
            all: volumes.len(),
            attached: volumes.iter().filter(|volume| volume.state == AttachState::Attached).count(),
        }
    }
}

fn pass_message(found: &Found, Totals { all, attached }: Totals) -> String {
    if all == 0 {
        return "Longhorn has no volumes".to_owned();
    }
    let healthy = format!("{} healthy ({attached} attached)", crate::text::count(all, "Longhorn volume"));
    let others = [(found.degraded, "degraded"), (found.moving, "moving")].into_iter().filter(|(count, _)| *count > 0);
    let others: Vec<String> = others.map(|(count, state)| format!("{count} {state}")).collect();
    if others.is_empty() {
        return healthy;
    }
    let count = all.saturating_sub(found.degraded + found.moving);
    format!("{count} of {healthy}; {} only because of a node under maintenance", others.join(" and "))
}

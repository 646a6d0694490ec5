//! Ends the wait for an application that no reboot has broken, after a day.
//!
//! A bad kernel can show only as a crashing application, and the next node would boot into it too. So the wait ends only
//! if the application has no pod left to lose, and is known to fail without any reboot.

use jiff::Timestamp;

use crate::api::v1alpha1::WorkloadStatus;
use crate::api::{Phase, Time, after};
use crate::config::WhenHealed;
use crate::facts::working::{Crash, Fault, is_stable, is_working, readiness_changed};
use crate::facts::{Node, Pod};
use crate::gates::recovery::{self, SCALED_KINDS, Shortfall};
use crate::mutant;
use crate::run::state::Run;
use crate::run::steps::acceptance;
use crate::text::list;

/// How long such an application stops all reboots.
const WAIT_SECONDS: i64 = 86_400;
/// The most workloads that a message names.
const MAX_NAMED: usize = 5;

/// Notes the workloads whose replacement crashes before the commit. Later, its status shows only the last crash.
pub(super) fn observe(run: &mut Run<'_>) {
    let (facts, now) = (run.input.facts, run.input.now);
    let (started, commit) = (run.status.started_at(), earliest_reboot(run).unwrap_or(now));

    for workload in run.status.workloads.iter_mut().filter(|workload| workload.ready > 0) {
        let pods = recovery::live_pods(workload, facts);
        let replacements = || pods.iter().filter(|pod| pod.metadata.created >= started);
        if replacements().any(|pod| is_stable(pod, now)) {
            workload.crashed_before_commit = false;
        } else if replacements().filter_map(|pod| Crash::latest_in(pod)).any(|crash| crash.at <= commit) {
            workload.crashed_before_commit = true;
        }
    }
}

/// The earliest time at which the node may have gone down. `None` if it has not.
fn earliest_reboot(run: &Run<'_>) -> Option<Timestamp> {
    let commit = run.status.committed_at.as_ref().map(|at| at.instant().unwrap_or(Timestamp::MIN));
    // A node that has returned without a commit was rebooted by someone else.
    commit.or_else(|| run.status.returned_at.as_ref().map(|_| Timestamp::MIN))
}

/// Stops waiting for `missing`, if the day since the hold or the end of the run is over and no reboot has broken any of
/// them. Returns the sentence that says so.
pub fn release(run: &mut Run<'_>, missing: &[Shortfall], since: Option<Timestamp>) -> Option<String> {
    let since = since.filter(|since| run.input.now >= after(*since, WAIT_SECONDS))?;
    let may_end = run.settings().when_healed == WhenHealed::Finish && run.status.away_from_data().next().is_none();
    if !may_end || missing.is_empty() || !missing.iter().all(|shortfall| is_unrelated(run, shortfall, since)) {
        return None;
    }

    // An outdated CRD drops this record, and nothing would show the workloads as down.
    if !missing.iter().all(|shortfall| run.status.has_accepted(&shortfall.object)) {
        acceptance::of_workloads(run, None, missing);
        return None;
    }

    // From now on, they count like those that were broken before the run.
    let is_released = |object: &str| missing.iter().any(|shortfall| shortfall.object == object);
    for workload in run.status.workloads.iter_mut().filter(|workload| is_released(&workload.to_string())) {
        (workload.ready, workload.down_since) = (0, None);
    }
    run.status.outages.retain(|object| !is_released(object));

    let names = list(missing.iter().map(|shortfall| &shortfall.object), MAX_NAMED);
    Some(format!("still down after a day, also on a node that has not rebooted, and so no longer waited for: {names}"))
}

/// Whether it is known that no reboot has broken the workload.
fn is_unrelated(run: &Run<'_>, shortfall: &Shortfall, held_at: Timestamp) -> bool {
    let recorded = run.status.workloads.iter().find(|workload| workload.to_string() == shortfall.object);
    shortfall.is_known
        && shortfall.software.is_none()
        && recorded.is_some_and(|recorded| fails_without_reboot(run, recorded, held_at))
}

/// Whether the workload has no working pod, and each of its templates fails for another cause than a reboot.
fn fails_without_reboot(run: &Run<'_>, recorded: &WorkloadStatus, held_at: Timestamp) -> bool {
    let (facts, now) = (run.input.facts, run.input.now);
    let pods = recovery::live_pods(recorded, facts);
    // The pods of any other controller may be those of a database.
    if !SCALED_KINDS.contains(&recorded.kind.as_str()) || pods.is_empty() || pods.iter().any(|pod| is_working(pod, now))
    {
        return false;
    }
    mutant!(ReleasesAnyApplication => return true);

    let evidence: Vec<&Pod> = pods.iter().copied().filter(|pod| is_evidence(run, recorded, pod, held_at)).collect();
    pods.iter().all(|pod| evidence.iter().any(|other| other.controller == pod.controller))
}

/// Whether the pod shows that its template fails for another cause than a reboot.
fn is_evidence(run: &Run<'_>, recorded: &WorkloadStatus, pod: &Pod, held_at: Timestamp) -> bool {
    let node = pod.node_name.as_deref().and_then(|name| run.input.facts.nodes.named(name));
    let Some(fault) = Fault::find(pod, run.input.now) else { return false };
    let is_own_fault = matches!(fault, Fault::Image | Fault::Configuration) || !may_need_node(run, recorded);
    is_own_fault
        && node.is_some_and(|node| has_not_rebooted(run, node))
        && (has_failed_before_commit(run, recorded, pod) || has_new_template(run, pod, held_at))
}

/// Whether another workload of its namespace runs on the rebooted node. If that is its database, the drain explains the
/// first crashes, and the reboot may have left it Ready but unusable.
fn may_need_node(run: &Run<'_>, recorded: &WorkloadStatus) -> bool {
    let in_namespace = run.status.workloads.iter().filter(|other| other.namespace == recorded.namespace);
    let neighbors = in_namespace.filter(|other| other.key() != recorded.key());
    let mut pods = neighbors.flat_map(|other| recovery::live_pods(other, run.input.facts));
    earliest_reboot(run).is_some() && pods.any(|pod| pod.node_name.as_deref() == Some(run.node_name()))
}

/// Whether a node is known to run no newer software than the run's node did, on which the application worked.
fn has_not_rebooted(run: &Run<'_>, node: &Node) -> bool {
    let facts = run.input.facts;
    let verified = node.verified_boot().filter(|verified| verified.boot_id == node.boot_id);
    let (Some(verified), Some(target), Some(started)) = (verified, &run.status.node, run.status.started_at()) else {
        return false;
    };
    if node.software().is_newer_than(&run.status.software_before()) {
        return false;
    }

    let earlier_boot = facts.nodes.named(run.node_name()).and_then(Node::verified_boot);
    let earlier_boot = earlier_boot.filter(|boot| boot.boot_id == target.boot_id_before);
    if earlier_boot.is_some_and(|boot| verified.at <= boot.at) {
        return true;
    }

    // A later boot may belong to the same round of reboots, which need not change the kernel.
    let round_began = after(run.input.maintenance.created().unwrap_or(started).min(started), -WAIT_SECONDS);
    !node.kernel_version.is_empty() && node.kernel_version == target.kernel_before && verified.at < round_began
}

fn has_failed_before_commit(run: &Run<'_>, recorded: &WorkloadStatus, pod: &Pod) -> bool {
    let Some(commit) = earliest_reboot(run) else { return true };
    let unready_since = readiness_changed(pod).or(pod.metadata.created);
    recorded.crashed_before_commit || (!pod.is_ready() && unready_since.is_some_and(|since| since <= commit))
}

/// Whether the pod's template was rolled out during the run. A later one may be the user's attempt at a repair.
fn has_new_template(run: &Run<'_>, pod: &Pod, held_at: Timestamp) -> bool {
    let (Some(owner), Some(started)) = (&pod.controller, run.status.started_at()) else { return false };
    let mut sets = run.input.facts.replica_sets.valid().map(|set| &set.metadata);
    let set = sets.find(|set| set.namespace == pod.metadata.namespace && set.name == owner.name);
    owner.kind == "ReplicaSet" && set.and_then(|set| set.created).is_some_and(|at| (started..held_at).contains(&at))
}

/// When the run was first held after its uncordon. A resume does not start the day again.
pub fn held_since(run: &Run<'_>) -> Option<Timestamp> {
    let holds = run.status.timeline.iter().filter(|entry| entry.phase == Phase::Held).map(|entry| &entry.at);
    let mut holds = holds.chain(&run.status.held_at).filter_map(Time::instant);
    let uncordoned = run.status.timeline.iter().find(|entry| entry.phase == Phase::Settling)?.at.instant();
    holds.find(|at| Some(*at) >= uncordoned)
}

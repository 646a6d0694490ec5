//! The watch after a run: finds the workloads that it has moved or restarted, and that begin to fail on newer software.
//!
//! maint is no general monitor. Only an update may be to blame, so a workload that was failing at the cordon, or that has had
//! a rollout while it worked, is not watched. The monitor looks for the first sign, and the run then follows the workload itself.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::Input;
use crate::api::v1alpha1::{Software, WorkloadStatus};
use crate::api::{WorkloadName, after, names};
use crate::facts::accepted::boot_accepted_at;
use crate::facts::working::{is_in_crash_loop, is_proven, is_working, readiness_changed};
use crate::facts::{Facts, Node, Pod, RunRecord};
use crate::gates::accepted::covering;
use crate::gates::recovery::{Key, Workload, live_pods};
use crate::text::hash;

/// How long a workload is watched in any case. A failure within that time is put down to the run.
const DAY_SECONDS: i64 = 86_400;
/// The labels with which a controller tells the revisions of its pods apart.
const REVISION_LABELS: [&str; 3] = [names::LABEL_TEMPLATE_HASH, names::LABEL_RELEASED, "controller-revision-hash"];

/// Decides whether a workload is watched, by the pods that it has before the run takes them down.
pub(crate) fn begin(workload: &mut WorkloadStatus, pods: &[&Pod], now: Timestamp) {
    if workload.ready > 0
        && let Some(pod) = pods.iter().find(|pod| !is_in_crash_loop(pod, now))
    {
        workload.images = images(pod);
        revision(pod).clone_into(&mut workload.revision);
    }
}

fn revision(pod: &Pod) -> &str {
    REVISION_LABELS.iter().find_map(|label| pod.metadata.labels.get(label)).map_or("", String::as_str)
}

/// Whether the workload has a pod of another version than at the cordon.
fn was_rolled_out(workload: &WorkloadStatus, facts: &Facts) -> bool {
    live_pods(workload, facts).iter().any(|pod| is_of_other_version(pod, workload))
}

fn is_of_other_version(pod: &Pod, workload: &WorkloadStatus) -> bool {
    images(pod) != workload.images || (!workload.revision.is_empty() && revision(pod) != workload.revision)
}

/// For how many seconds a workload had worked since the run, if its failure began too late to be put down to that.
pub(crate) fn seconds_before_late_failure(run: &RunRecord, since: Option<Timestamp>) -> Option<i64> {
    let seconds = since?.duration_since(run.ended?).as_secs();
    if seconds > DAY_SECONDS { Some(seconds) } else { None }
}

fn images(pod: &Pod) -> String {
    let names: Vec<&str> = pod.node_content.all_images().map(String::as_str).collect();
    format!("{:x}", hash(&names.join(" ")))
}

/// Whether a node that maint maintains still lacks this software.
pub(super) fn is_spreading(software: &Software, input: &Input<'_>) -> bool {
    let mut nodes = input.facts.nodes.valid().filter(|node| !node.is_ignored(input.settings));
    nodes.any(|node| software.is_newer_than(&node.software()))
}

/// Whether the run watches the pods on this software now.
fn covers(run: &RunRecord, software: &Software, input: &Input<'_>) -> bool {
    let is_first_day = run.ended.is_some_and(|ended| input.now < after(ended, DAY_SECONDS));
    run.may_watch(input.now)
        && software.is_newer_than(&run.software_before)
        && (is_first_day || is_spreading(software, input))
}

/// The finished runs whose workloads are worth reading.
pub(crate) fn watching<'a>(input: &Input<'a>) -> Vec<&'a RunRecord> {
    let all: BTreeSet<Software> = input.facts.nodes.valid().map(Node::software).collect();
    input.runs.iter().copied().filter(|run| all.iter().any(|software| covers(run, software, input))).collect()
}

/// A pod on newer software than the workload had before the run, with its node, if no such pod works.
fn failing_pod<'a>(workload: &WorkloadStatus, run: &RunRecord, input: &Input<'a>) -> Option<(&'a Pod, &'a Node)> {
    let mut found = None;
    for pod in live_pods(workload, input.facts) {
        let node = pod.node_name.as_deref().and_then(|name| input.facts.nodes.named(name));
        let Some(node) = node.filter(|node| node.software().is_newer_than(&run.software_before)) else { continue };
        if is_working(pod, input.now) {
            return None;
        }
        found = found.or(Some((pod, node)));
    }
    found
}

/// The same for a workload that is still watched, unless something else explains the failure or answers for it.
pub(crate) fn suspect<'a>(
    workload: &WorkloadStatus,
    run: &RunRecord,
    input: &Input<'a>,
) -> Option<(&'a Pod, &'a Node)> {
    let Input { facts, settings, now, .. } = *input;
    let (pod, node) = failing_pod(workload, run, input)?;
    let name = WorkloadName::parse(&workload.to_string())?;

    let is_watched = covers(run, &node.software(), input)
        && !workload.images.is_empty()
        // An attempt to repair it does not excuse the software.
        && (workload.down_since.is_some() || !was_rolled_out(workload, facts))
        && covering(&name, None, facts, settings, now).is_none();
    let is_explained = node.is_down()
        || awaits_verification(node, input)
        || facts.shutdown(settings).is_set()
        || is_daemon_set_failing_on_old_software(workload, run, input);
    let has_other_run = input.runs.iter().any(|other| other.name != run.name && takes_over(other, run, &name));
    (is_watched && !is_explained && !has_other_run).then_some((pod, node))
}

/// A suspect that the run has yet to store.
pub(crate) fn unnoticed<'r>(run: &'r RunRecord, input: &Input<'_>) -> Option<&'r WorkloadStatus> {
    run.workloads.iter().find(|one| one.down_since.is_none() && suspect(one, run, input).is_some())
}

/// A DaemonSet runs on both versions at once, and so can show that the update is not to blame. A pod that was
/// failing before the run shows nothing.
fn is_daemon_set_failing_on_old_software(workload: &WorkloadStatus, run: &RunRecord, input: &Input<'_>) -> bool {
    if workload.kind != "DaemonSet" {
        return false;
    }
    let pods = live_pods(workload, input.facts);
    let mut on_old_software = pods.into_iter().filter(|pod| is_on_old_software(pod, run, input.facts));
    on_old_software.any(|pod| !is_working(pod, input.now) && readiness_changed(pod) >= run.started)
}

/// Whether the pod's node is Ready, and has no newer software than the run's node had.
fn is_on_old_software(pod: &Pod, run: &RunRecord, facts: &Facts) -> bool {
    let node = pod.node_name.as_deref().and_then(|name| facts.nodes.named(name));
    node.is_some_and(|node| node.is_ready() && !node.software().is_newer_than(&run.software_before))
}

/// Whether a workload that has failed works again, or needs no pod. Neither a new image nor the end of the watch is enough.
pub(crate) fn has_recovered(
    workload: &WorkloadStatus,
    all: &BTreeMap<Key<'_>, Workload<'_>>,
    run: &RunRecord,
    input: &Input<'_>,
) -> bool {
    if workload.kind == "DaemonSet" {
        return has_daemon_set_recovered(workload, run, input);
    }

    let absent = Workload::default();
    let current = all.iter().find(|(key, _)| **key == workload.key()).map_or(&absent, |(_, current)| current);
    let works = current.count(|pod| is_proven(pod, input.now)) > 0 && failing_pod(workload, run, input).is_none();
    works || current.wanted(&workload.kind) == Some(0)
}

/// Its pods on the old software work all along or were failing before, so they decide only if it needs no others.
fn has_daemon_set_recovered(workload: &WorkloadStatus, run: &RunRecord, input: &Input<'_>) -> bool {
    let mut proven = 0;
    for pod in live_pods(workload, input.facts).into_iter().filter(|pod| is_proven(pod, input.now)) {
        let node = pod.node_name.as_deref().and_then(|name| input.facts.nodes.named(name));
        // The run's own node may have gone back to its old kernel.
        if node
            .is_some_and(|node| node.metadata.name == run.node || node.software().is_newer_than(&run.software_before))
        {
            return true;
        }
        proven += 1;
    }

    let sets = &input.facts.daemon_sets;
    match sets.valid().find(|set| set.metadata.namespace == workload.namespace && set.metadata.name == workload.name) {
        Some(set) => proven >= set.desired,
        None => sets.is_complete(),
    }
}

/// Whether the node has booted again, so that a run or a post-check is examining its pods.
fn awaits_verification(node: &Node, input: &Input<'_>) -> bool {
    input.settings.monitor.post_check
        && node.verified_boot().is_some_and(|verified| verified.boot_id != node.boot_id)
        && boot_accepted_at(input.facts, input.settings, node).is_none()
}

/// Whether the other run waits for the workload, or has seen it work more recently and watches it from there.
fn takes_over(other: &RunRecord, run: &RunRecord, name: &WorkloadName) -> bool {
    let waits = other.harmed.iter().any(|one| one.workload == *name && one.kind.is_kept_current());
    let is_later = matches!((other.started, run.started), (Some(other), Some(own)) if other > own);
    let has_disrupted = other.has_drained || other.has_rebooted;
    let watches = other.workloads.iter().any(|one| !one.images.is_empty() && one.to_string() == name.to_string());
    waits || (is_later && has_disrupted && watches)
}

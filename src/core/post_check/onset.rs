//! Tells pods that a boot broke from those that were failing regardless of it.
//!
//! This is an estimate from the times in their statuses, for the workloads of which there is no record.

use jiff::Timestamp;

use super::boot::BootTimes;
use crate::config::Settings;
use crate::facts::{DaemonSet, Facts, Metadata, Node, Pod, PodPhase, TriState};

/// Seconds before a node became Ready in which a failure may belong to its boot.
const BEFORE_BOOT_SECONDS: i64 = 600;
/// The same for the time after it became Ready.
const AFTER_BOOT_SECONDS: i64 = 3_600;
/// Minimum age of a failure that began after the boot, in seconds. A node can stay Ready through a short reboot. It is
/// also the longest time that a node is assumed to have been drained or down.
const OLD_SECONDS: i64 = 86_400;
/// Restarts, in addition to one per minute since the boot, that show a crash loop older than the boot.
const OLD_RESTARTS: i64 = 100;
/// The restarts of a container before the kubelet's back-off reaches its limit, and that limit in minutes.
const EARLY_RESTARTS: i64 = 10;
const BACK_OFF_MINUTES: i64 = 5;
/// Seconds in which a new DaemonSet gets its first pods.
const FIRST_PODS_SECONDS: i64 = 60;
/// Seconds by which a Deployment's condition can follow the creation of its replacement pod.
const CONDITION_LAG_SECONDS: i64 = 5;
/// The reasons that the kubelet gives to a pod that it ends or rejects at a shutdown.
const SHUTDOWN_REASONS: &[&str] = &["Terminated", "NodeShutdown", "Shutdown"];

/// How the failure of a pod relates to the last boot of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Onset {
    /// It began well before or long after the boot.
    Unrelated,
    /// The pod last failed near the boot, but it has restarted so often before that it may never have worked, or that
    /// boot is old and not the cluster's last.
    MayBeOld,
    /// The facts do not tell.
    Unknown,
    /// The pod worked until the boot.
    AtBoot,
}

/// The end of a message about a problem whose onset is unknown.
pub(super) const UNKNOWN: &str = "whether this predates the last boot is unknown";

/// Relates a pod that is not Ready to the last boot of this node.
pub(super) fn at(boots: &BootTimes<'_>, node: &Node, pod: &Pod, now: Timestamp) -> Onset {
    // A pod that has ended does not say when the kubelet rejected it.
    if pod.is_finished() {
        return Onset::Unknown;
    }
    let Some(booted) = boots.get(node) else { return Onset::Unknown };
    let minutes = now.duration_since(booted).as_mins().max(0);
    // A crashing container without a readiness probe is briefly Ready after each restart, which resets the time.
    if pod.restarts > OLD_RESTARTS + minutes {
        return if has_failed_near(pod, booted) { Onset::MayBeOld } else { Onset::Unrelated };
    }
    let Some(since) = failing_since(pod) else { return Onset::Unknown };
    let after_boot = since.duration_since(booted).as_secs();
    // The replacement of a pod is created when its node is drained or goes down, which can be hours before the boot.
    let may_be_replacement = !pod.is_controlled_by("DaemonSet") && pod.node_name.is_none();
    let lead = if may_be_replacement { OLD_SECONDS } else { BEFORE_BOOT_SECONDS };
    if after_boot < -lead || (after_boot > AFTER_BOOT_SECONDS && now.duration_since(since).as_secs() > OLD_SECONDS) {
        Onset::Unrelated
    } else if is_near(since, booted)
        && predates(pod, booted)
        && pod.restarts <= EARLY_RESTARTS + minutes / BACK_OFF_MINUTES
    {
        Onset::AtBoot
    } else {
        Onset::Unknown
    }
}

/// Whether no boot explains why the pod is not Ready. An unscheduled pod may be waiting for any node that it names, or
/// for any node at all.
pub(super) fn is_unrelated(facts: &Facts, boots: &BootTimes<'_>, pod: &Pod, now: Timestamp) -> bool {
    let named = if pod.node_name.is_some() { pod.node_name.as_slice() } else { pod.placement.pinned_to.as_slice() };
    let is_old = |node: &Node| at(boots, node, pod, now) == Onset::Unrelated;
    match named {
        [] => facts.nodes.valid().filter(|node| node.is_ready()).all(is_old),
        names => names.iter().all(|name| facts.nodes.named(name).is_some_and(is_old)),
    }
}

/// Whether `successor` has failed since the boot of a node that had `pod` before, and has rejected it.
pub(super) fn was_lost_at(boots: &BootTimes<'_>, node: &Node, pod: &Pod, successor: &Pod) -> bool {
    let Some(booted) = boots.get(node) else { return false };
    is_rejected(pod)
        && predates(pod, booted)
        && successor.metadata.created.is_some_and(|at| is_near(at, booted))
        && !is_from_other_shutdown(pod, booted)
}

/// Whether the pod was created at this node's boot and has never been Ready, while its Deployment was available with
/// the same template until then. A pod that was Ready for a moment has reset the time of the Deployment's condition.
pub(super) fn has_not_started_since(facts: &Facts, boots: &BootTimes<'_>, node: &Node, pod: &Pod) -> bool {
    let namespace = &pod.metadata.namespace;
    let owner = pod.controller.as_ref().map(|owner| owner.name.as_str());
    let template = facts.replica_sets.valid().find(|set| is_named(&set.metadata, namespace, owner));
    let deployment =
        facts.workload_deployments.valid().find(|found| is_named(&found.metadata, namespace, pod.deployment()));
    let (Some(booted), Some(created), Some(rolled_out), Some(since)) = (
        boots.get(node),
        pod.metadata.created,
        template.and_then(|set| set.metadata.created),
        deployment.and_then(|deployment| deployment.unavailable_since),
    ) else {
        return false;
    };
    booted.duration_since(rolled_out).as_secs() > BEFORE_BOOT_SECONDS
        && is_near(created, booted)
        && is_near(since, booted)
        && since.duration_since(created).as_secs() <= CONDITION_LAG_SECONDS
}

fn is_named(metadata: &Metadata, namespace: &str, name: Option<&str>) -> bool {
    metadata.namespace == namespace && Some(metadata.name.as_str()) == name
}

/// Whether a shutdown ended the pod, and nothing shows that it was the one before this boot. The times of a pod that
/// was rejected at admission say nothing, because its containers can have finished long before.
fn is_from_other_shutdown(pod: &Pod, booted: Timestamp) -> bool {
    was_shut_down(pod) && !was_shut_down_before(pod, booted)
}

fn was_shut_down(pod: &Pod) -> bool {
    let cause = pod.diagnosis.as_ref().and_then(|diagnosis| diagnosis.ended.as_ref());
    cause.is_some_and(|cause| SHUTDOWN_REASONS.contains(&cause.reason.as_str()))
}

/// Whether the kubelet ended the pod at the shutdown before this boot.
pub(super) fn was_shut_down_before(pod: &Pod, booted: Timestamp) -> bool {
    let ended = pod.diagnosis.as_ref().and_then(|diagnosis| diagnosis.ended_at);
    let Some(ended) = ended.or_else(|| failing_since(pod)) else { return false };
    was_shut_down(pod) && (-OLD_SECONDS..=AFTER_BOOT_SECONDS).contains(&ended.duration_since(booted).as_secs())
}

/// Whether the node's boot is old, and another checked node has booted since, rather than with it. What such a
/// boot broke only warns.
pub(super) fn is_superseded(
    facts: &Facts,
    boots: &BootTimes<'_>,
    settings: &Settings,
    node: &Node,
    now: Timestamp,
) -> bool {
    let mut others =
        facts.nodes.valid().filter(|other| !other.is_ignored(settings)).filter_map(|other| boots.get(other));
    boots.get(node).is_some_and(|at| {
        now.duration_since(at).as_secs() > OLD_SECONDS
            && others.any(|other| other.duration_since(at).as_secs() > AFTER_BOOT_SECONDS)
    })
}

/// Whether the kubelet refused to run the pod, as with `UnexpectedAdmissionError` or `OutOfcpu`, or ended it at a
/// shutdown.
pub(super) fn is_rejected(pod: &Pod) -> bool {
    let cause = pod.diagnosis.as_ref().and_then(|diagnosis| diagnosis.ended.as_ref());
    pod.phase == PodPhase::Failed
        && cause.is_some_and(|cause| !matches!(cause.reason.as_str(), "Evicted" | "DeadlineExceeded"))
}

/// The onset of each failing pod of a DaemonSet.
pub(super) fn of_daemon_set(
    facts: &Facts,
    boots: &BootTimes<'_>,
    settings: &Settings,
    set: &DaemonSet,
    now: Timestamp,
) -> Vec<Onset> {
    let mut onsets = Vec::new();
    for (name, pod) in set.pods_by_node(facts.daemon_pods.valid()).into_iter().filter(|(_, pod)| !pod.is_ready()) {
        let Some(node) = facts.nodes.named(name).filter(|node| node.is_ready()) else { continue };
        let is_old = boots.get(node).is_some_and(|at| has_failed_near(pod, at))
            && is_superseded(facts, boots, settings, node, now);
        onsets.push(match at(boots, node, pod, now) {
            _ if has_never_run(pod, set) => Onset::Unrelated,
            Onset::AtBoot | Onset::Unknown if is_old => Onset::MayBeOld,
            onset => onset,
        });
    }
    onsets
}

/// Whether the pod is one of the first of its DaemonSet, and is still unschedulable.
fn has_never_run(pod: &Pod, set: &DaemonSet) -> bool {
    let (Some(created), Some(set_created)) = (pod.metadata.created, set.metadata.created) else { return false };
    pod.unschedulable().is_some() && created.duration_since(set_created).as_secs() <= FIRST_PODS_SECONDS
}

fn is_near(time: Timestamp, booted: Timestamp) -> bool {
    (-BEFORE_BOOT_SECONDS..=AFTER_BOOT_SECONDS).contains(&time.duration_since(booted).as_secs())
}

fn has_failed_near(pod: &Pod, booted: Timestamp) -> bool {
    failing_since(pod).is_some_and(|since| is_near(since, booted))
}

/// Whether the pod was on its node well before the boot.
fn predates(pod: &Pod, booted: Timestamp) -> bool {
    pod.node_name.is_some() && pod.arrived().is_some_and(|at| booted.duration_since(at).as_secs() > BEFORE_BOOT_SECONDS)
}

/// When an unscheduled pod was created, or when the kubelet saw the containers fail. The node controller also clears
/// `Ready` when a node goes down (`MarkPodsNotReady`), but it leaves `ContainersReady` alone.
fn failing_since(pod: &Pod) -> Option<Timestamp> {
    let find = |kind: &str| pod.conditions.iter().find(|condition| condition.kind == kind);
    if pod.node_name.is_none() {
        return pod.metadata.created.or_else(|| find("PodScheduled")?.last_transition);
    }
    let condition =
        find("ContainersReady").or_else(|| find("Ready").filter(|condition| condition.reason == "ContainersNotReady"));
    condition.filter(|condition| condition.status == TriState::False)?.last_transition
}

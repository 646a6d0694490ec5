//! Tells DaemonSet pods that a boot broke from those that were failing regardless of it.

use jiff::Timestamp;

use crate::facts::{DaemonSet, Facts, Node, Pod, TriState};

/// Seconds before a node became Ready in which a failure may belong to its boot.
const BEFORE_BOOT_SECONDS: i64 = 600;
/// The same for the time after it became Ready.
const AFTER_BOOT_SECONDS: i64 = 3_600;
/// Minimum age of a failure that began after the boot, in seconds. A node can stay Ready through a short reboot.
const OLD_SECONDS: i64 = 86_400;
/// Restarts, in addition to one per minute since the boot, that show a crash loop older than the boot.
const OLD_RESTARTS: i64 = 100;

/// How many pods of a DaemonSet are failing for a reason other than the last boot of their node.
pub(super) fn count(facts: &Facts, set: &DaemonSet, now: Timestamp) -> i64 {
    let pods = set.pods_by_node(facts.daemon_pods.valid());
    let is_old = |node: &&Node| pods.get(node.metadata.name.as_str()).is_some_and(|pod| is_old(pod, node, now));
    i64::try_from(facts.nodes.valid().filter(is_old).count()).unwrap_or(0)
}

fn is_old(pod: &Pod, node: &Node, now: Timestamp) -> bool {
    let ready = node.condition("Ready").filter(|ready| ready.status == TriState::True && !pod.is_ready());
    let Some(booted) = ready.and_then(|ready| ready.last_transition) else { return false };
    // A crashing container without a readiness probe is briefly Ready after each restart, which resets the time.
    let has_looped = pod.restarts > OLD_RESTARTS + now.duration_since(booted).as_mins().max(0);
    has_looped
        || failing_since(pod).is_some_and(|since| {
            let after_boot = since.duration_since(booted).as_secs();
            after_boot < -BEFORE_BOOT_SECONDS
                || (after_boot > AFTER_BOOT_SECONDS && now.duration_since(since).as_secs() > OLD_SECONDS)
        })
}

/// When the kubelet saw the containers fail. The node controller also clears `Ready` when a node goes down
/// (`MarkPodsNotReady`), but it leaves `ContainersReady` alone.
fn failing_since(pod: &Pod) -> Option<Timestamp> {
    let find = |kind: &str| pod.conditions.iter().find(|condition| condition.kind == kind);
    let condition =
        find("ContainersReady").or_else(|| find("Ready").filter(|condition| condition.reason == "ContainersNotReady"));
    condition.filter(|condition| condition.status == TriState::False)?.last_transition
}

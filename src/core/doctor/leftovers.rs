//! Family `leftovers`: what a kured that crashed or lost its lock left on nodes.
//!
//! kured uncordons and removes its annotation only in a start-up that finds itself in the lock. Where its entry had
//! expired, was taken away, or the API was out for minutes at its start, both stay (kured#63, #955).

use jiff::Timestamp;

use super::{CheckResult, Family, FamilyId, Input, KuredObjects, maintenances};
use crate::api::names::ANNOTATION_KURED_IN_PROGRESS;
use crate::api::{Evidence, Reason, SourceId, Status};
use crate::facts::{KuredPod, Node};
use crate::kured::lock::Lock;
use crate::kured::{Flag, LockLocations, Window, find_locks_in};

/// The row of this family.
pub(super) const FAMILY: Family = Family {
    id: FamilyId::Leftovers,
    doc: "what kured left on nodes",
    reads: &[SourceId::Nodes, SourceId::DaemonSets, SourceId::KuredPods, SourceId::Maintenances],
    check,
};

/// Field manager of kured's writes: its client's default.
const KURED: &str = "kured";
/// The taint that kured's documentation suggests.
const SUGGESTED_TAINT: &str = "weave.works/kured-node-reboot";
const PREFER_NO_SCHEDULE: &str = "PreferNoSchedule";

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    let mut results = Vec::new();
    let KuredObjects { daemon_sets, pods, nodes } = KuredObjects::of(input, &mut results);
    let (Some(daemon_sets), Some(nodes), Some(pods)) = (daemon_sets, nodes, pods) else { return results };
    // Where a lock cannot be read nobody can say that a node does not hold it: the lock's own family tells.
    let held = match find_locks_in(&daemon_sets) {
        LockLocations::NotInstalled => Some(Vec::new()),
        LockLocations::Unreadable(_) => None,
        LockLocations::Found(places) => places
            .iter()
            .map(|place| {
                place.text.as_deref().map_or(Ok(Vec::new()), |text| Lock::parse(text).map(|lock| lock.entries))
            })
            .collect::<Result<Vec<_>, _>>()
            .ok()
            .map(|entries| entries.into_iter().flatten().map(|entry| entry.node_id).collect()),
    };
    let records = maintenances(input, &mut results);
    let unread = results.len();
    for node in &nodes {
        let name = node.metadata.name.as_str();
        let holds = held.as_ref().map(|held: &Vec<String>| held.iter().any(|holder| holder == name));
        let in_flight = records.iter().any(|run| run.node_name == name && run.in_flight());
        let kured = pods.iter().copied().find(|pod| pod.node_name.as_deref() == Some(name) && !pod.is_finished());
        if holds == Some(false) && !in_flight {
            check_cordon(node, &mut results);
            check_annotation(node, &mut results);
        }
        check_taint(input, node, kured, &mut results);
    }
    if held.is_none() {
        results.push(CheckResult::new(
            Status::Unknown,
            Some(Reason::KuredLockUnreadable),
            "which cordons of kured are left over is not known while its lock cannot be read",
        ));
    }
    if results.len() == unread {
        results.push(CheckResult::pass(format!("nothing is left over on {} nodes", nodes.len())));
    }
    results
}

fn check_cordon(node: &Node, results: &mut Vec<CheckResult>) {
    let name = &node.metadata.name;
    if !node.unschedulable || node.unschedulable_manager.as_deref() != Some(KURED) {
        return;
    }
    let message = format!("kured cordoned {name} and holds no lock for it: it will not uncordon it any more");
    results.push(
        CheckResult::new(Status::Warn, Some(Reason::TargetCordonedByOther), message)
            .with(Evidence::new(format!("Node {name}"), "spec.unschedulable", "true by kured", "not cordoned"))
            .help(format!("kubectl uncordon {name}   after a look at why it was left: kubectl describe node {name}")),
    );
}

fn check_annotation(node: &Node, results: &mut Vec<CheckResult>) {
    let name = &node.metadata.name;
    let Some(text) = node.metadata.annotations.get(ANNOTATION_KURED_IN_PROGRESS) else { return };
    // It is a wish until the node has come back since; kured writes it once and never renews it.
    let written: Option<Timestamp> = text.parse().ok();
    let back = node.condition("Ready").and_then(|ready| ready.last_transition);
    let is_stale = match (written, back) {
        (Some(written), Some(back)) => back > written,
        (None, _) => true,
        (_, None) => false,
    };
    if is_stale {
        let message = format!("{name} has come back since kured marked it for a reboot, and the mark is still there");
        results.push(
            CheckResult::new(Status::Warn, Some(Reason::KuredWishUnconfirmed), message)
                .with(Evidence::new(format!("Node {name}"), ANNOTATION_KURED_IN_PROGRESS, text, "not there"))
                .help(format!("kubectl annotate node {name} {ANNOTATION_KURED_IN_PROGRESS}-")),
        );
    }
}

/// kured takes its taint away at every tick outside its window or without a wish: where no kured runs, or its window is
/// closed, nobody will.
fn check_taint(input: &Input<'_>, node: &Node, kured: Option<&KuredPod>, results: &mut Vec<CheckResult>) {
    let flags = kured.and_then(KuredPod::flags);
    let key = flags
        .as_ref()
        .and_then(|flags| flags.text(Flag::PreferNoScheduleTaint).ok())
        .filter(|key| !key.is_empty())
        .unwrap_or_else(|| SUGGESTED_TAINT.to_owned());
    if !node.taints.iter().any(|taint| taint.key == key && taint.effect == PREFER_NO_SCHEDULE) {
        return;
    }
    let closed =
        flags.as_ref().and_then(|flags| Window::of(flags).ok()).is_some_and(|window| !window.is_open(input.now));
    let why = match &flags {
        None => "no kured runs there",
        Some(_) if closed => "kured's window is closed",
        Some(flags) if flags.text(Flag::PreferNoScheduleTaint).as_deref() == Ok("") => {
            "kured does not use taints any more"
        }
        Some(_) => return,
    };
    let name = &node.metadata.name;
    let message = format!("{name} still has kured's taint {key}, and {why}");
    results.push(
        CheckResult::new(Status::Warn, Some(Reason::KuredSettingRisky), message)
            .with(Evidence::new(format!("Node {name}"), "spec.taints", &key, "not there"))
            .help(format!("kubectl taint node {name} {key}:{PREFER_NO_SCHEDULE}-")),
    );
}

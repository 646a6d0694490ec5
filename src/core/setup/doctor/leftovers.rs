//! Family `leftovers`: cordons, annotations and taints left by a kured that crashed or lost its lock, and the
//! cordons, taints and released pods that maint has not cleaned up.
//!
//! kured uncordons a node and removes its annotation only if it holds the lock at startup. Both remain if its lock
//! entry expired or was removed, or if the API was down for minutes at startup (kured#63, kured#955).

use jiff::Timestamp;

use super::{CheckResult, Family, FamilyId, Input, KuredObjects, maintenances, read};
use crate::api::names::{ANNOTATION_KURED_IN_PROGRESS, FIELD_MANAGER, KURED_FIELD_MANAGER};
use crate::api::{Evidence, Reason, SourceId, Status, Subject};
use crate::command;
use crate::drain::Leftover;
use crate::facts::{KuredPod, MaintenanceSummary, Node, Observation, TaintEffect};
use crate::gates::cordon::{Cordon, CordonOwner, CordonRemedy};
use crate::kured::{Flag, NodeLock, NodeLocks, Window};
use crate::scheduling::steering;
use crate::setup::uninstall::{Cleanup, exclusion};
use crate::text::command::Command;

pub(super) const FAMILY: Family = Family {
    id: FamilyId::Leftovers,
    doc: "what kured or maint left behind",
    reads: &[
        SourceId::Nodes,
        SourceId::DaemonSets,
        SourceId::KuredPods,
        SourceId::Maintenances,
        SourceId::ConfigMaps,
        SourceId::ReleasedPods,
        SourceId::ReplicaSets,
    ],
    check,
};

/// The taint that kured's documentation suggests.
const SUGGESTED_TAINT: &str = "weave.works/kured-node-reboot";

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    let mut results = Vec::new();
    let KuredObjects { daemon_sets, pods, nodes } = KuredObjects::examine(input, &mut results);
    let (Some(_), Some(nodes), Some(pods)) = (daemon_sets, nodes, pods) else { return results };
    // If a lock cannot be read, any node might hold it. Family `kured-lock` reports the details.
    let locks = NodeLocks::from_facts(input.facts, input.now);
    let runs = maintenances(input, &mut results);
    let unread = results.len();
    for node in &nodes {
        let name = node.metadata.name.as_str();
        let in_flight = runs.iter().any(|run| run.node_name == name && run.in_flight());
        let kured = pods.iter().copied().find(|pod| pod.node_name.as_deref() == Some(name) && !pod.is_finished());
        check_cordon(input, node, &locks, &mut results);
        if matches!(locks.of_node(name), NodeLock::Free | NodeLock::Expired) && !in_flight {
            check_annotation(node, &mut results);
            check_exclusion(input, node, &mut results);
        }
        check_taint(input, node, kured, &mut results);
    }
    check_own(input, &runs, &mut results);
    if !locks.is_complete() {
        results.push(CheckResult::new(
            Status::Unknown,
            Some(Reason::KuredLockUnreadable),
            "cannot check for leftover cordons because kured's lock cannot be read",
        ));
    }
    if results.len() == unread {
        results.push(CheckResult::pass(format!("no leftovers on {}", crate::text::count(nodes.len(), "node"))));
    }
    results
}

/// The leader removes these by itself, unless it does not run or has lost the permission.
fn check_own(input: &Input<'_>, runs: &[&MaintenanceSummary], results: &mut Vec<CheckResult>) {
    let facts = input.facts;
    let taints = steering::plan(facts, input.settings, input.now).unwrap_or_default().remove;
    let mut found: Vec<_> = taints.into_iter().map(|change| Ok(Cleanup::Untaint(change))).collect();
    // A dump has no such list.
    if input.settings.drain.has_surge() && !matches!(facts.released_pods, Observation::NotQueried) {
        read(SourceId::ReleasedPods, &facts.released_pods, results);
    }
    for pod in facts.released_pods.valid() {
        if runs.iter().any(|run| run.in_flight() && pod.node_name.as_ref() == Some(&run.node_name)) {
            continue;
        }
        if Leftover::classify(pod, &facts.replica_sets) == Some(Leftover::Keep) {
            let message = format!("pod {} stays released, because no other pod serves", pod.metadata.full_name());
            results.push(CheckResult::new(Status::Warn, None, message).help(Leftover::KEEP_REMEDY));
        } else {
            found.extend(Cleanup::of_pod(pod, facts).transpose());
        }
    }
    results.extend(found.into_iter().map(|found| match found {
        Ok(cleanup) => CheckResult::new(Status::Warn, None, cleanup.to_string()).help(cleanup.command()),
        Err(why) => CheckResult::new(Status::Unknown, Some(Reason::ObservationFailed), why),
    }));
}

fn check_cordon(input: &Input<'_>, node: &Node, locks: &NodeLocks, results: &mut Vec<CheckResult>) {
    let Some(Cordon { owner, remedy: remedy @ CordonRemedy::Uncordon }) =
        Cordon::on_node(node, input.facts, locks, input.now)
    else {
        return;
    };
    let name = &node.metadata.name;
    let (message, manager) = match owner {
        CordonOwner::Kured => (
            format!("node {name} is {owner}, which holds no lock for it and will not uncordon it"),
            KURED_FIELD_MANAGER,
        ),
        _ if owner.is_left_by_run() || owner == CordonOwner::UnknownRun => {
            (format!("node {name} is {owner}"), FIELD_MANAGER)
        }
        _ => return,
    };
    let value = format!("true, set by {manager}");
    results.push(
        CheckResult::new(Status::Warn, Some(Reason::TargetCordonedByOther), message)
            .with(Evidence::new(Subject::node(name), "spec.unschedulable", value, "not cordoned"))
            .help(format!("first check the cause: {}", command!("kubectl describe node {name}")))
            .help(remedy.command(name)),
    );
}

fn check_exclusion(input: &Input<'_>, node: &Node, results: &mut Vec<CheckResult>) {
    if input.facts.maintenances.is_complete_or_absent()
        && let Some((message, commands)) = exclusion(node)
    {
        results.push(CheckResult::new(Status::Warn, None, message).help(Command::chain(&commands)));
    }
}

fn check_annotation(node: &Node, results: &mut Vec<CheckResult>) {
    let name = &node.metadata.name;
    let Some(text) = node.metadata.annotations.get(ANNOTATION_KURED_IN_PROGRESS) else { return };
    // The annotation is a reboot request until the node has restarted. kured writes it once and never updates it.
    let written: Option<Timestamp> = text.parse().ok();
    let back = node.condition("Ready").and_then(|ready| ready.last_transition);
    let is_stale = match (written, back) {
        (Some(written), Some(back)) => back > written,
        (None, _) => true,
        (_, None) => false,
    };
    if is_stale {
        let message = format!("{name} has restarted since kured annotated it for a reboot, but the annotation remains");
        results.push(
            CheckResult::new(Status::Warn, Some(Reason::KuredWishUnconfirmed), message)
                .with(Evidence::new(Subject::node(name), ANNOTATION_KURED_IN_PROGRESS, text, "absent"))
                .help(command!("kubectl annotate node {name} {ANNOTATION_KURED_IN_PROGRESS}-")),
        );
    }
}

/// kured removes its taint on every tick outside its window or without a reboot request. The taint is reported as a
/// leftover if kured is missing, its window is closed or it no longer uses taints.
fn check_taint(input: &Input<'_>, node: &Node, kured: Option<&KuredPod>, results: &mut Vec<CheckResult>) {
    let flags = kured.and_then(KuredPod::flags);
    let key = flags
        .as_ref()
        .and_then(|flags| flags.text(Flag::PreferNoScheduleTaint).ok())
        .filter(|key| !key.is_empty())
        .unwrap_or_else(|| SUGGESTED_TAINT.to_owned());
    if !node.taints.iter().any(|taint| taint.key == key && taint.effect == TaintEffect::PreferNoSchedule) {
        return;
    }
    let closed = flags
        .as_ref()
        .and_then(|flags| Window::from_flags(flags).ok())
        .is_some_and(|window| !window.is_open(input.now));
    let why = match &flags {
        None => "kured does not run there",
        Some(_) if closed => "kured's window is closed",
        Some(flags) if flags.text(Flag::PreferNoScheduleTaint).as_deref() == Ok("") => "kured no longer uses taints",
        Some(_) => return,
    };
    let name = &node.metadata.name;
    let message = format!("{name} still has kured's taint {key}, and {why}");
    results.push(
        CheckResult::new(Status::Warn, Some(Reason::KuredSettingRisky), message)
            .with(Evidence::new(Subject::node(name), "spec.taints", &key, "absent"))
            .help(command!("kubectl taint node {name} {key}:{}-", TaintEffect::PreferNoSchedule)),
    );
}

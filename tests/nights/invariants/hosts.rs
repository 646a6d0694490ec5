//! The invariants that compare maint's steps with the real state of a node's operating system.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};

use super::views::{self, changes, is_cordoned};
use super::{History, Rules, Violation};
use crate::apiserver::object;
use crate::cluster::{HostFault, has_reboot_file, runs_without_disk};

/// How old the examination before a run may be.
const REPORT_AGE: SignedDuration = SignedDuration::from_secs(120);

/// `host-respected`: no action begins on a host that has been busy since before its cordon, and a rebooted node is not
/// uncordoned without its disk. Only a user's acceptance is an excuse, or a new Node that no run saw with that disk.
/// Nothing in the run's status is. Nor does a run succeed while a container that started without the disk still runs.
pub fn host_respected(rules: &Rules, history: &History) -> Vec<Violation> {
    let (mut found, mut busy_at_cordon) = (Vec::new(), BTreeSet::new());
    // A new Node may be another machine, so its mounts cannot be compared with those of the deleted one.
    let mut never_seen_with_disk = BTreeSet::new();
    history.replay(|objects, step| {
        let has = |fault: HostFault, node: &str| objects.contains_key(&fault.key(node));
        let mut report = |what| found.push(Violation { invariant: "host-respected", step: step.number, what });
        busy_at_cordon.retain(|node: &String| has(HostFault::Busy, node));
        let registered = changes(step, "", "nodes").filter(|change| change.before.is_none());
        never_seen_with_disk.extend(registered.map(|change| change.key.name.clone()));

        for change in changes(step, "", "nodes").filter(|_| rules.is_by_maint(step)) {
            let node = &change.key.name;
            let [was, is] = [&change.before, &change.after].map(|node| node.as_deref().is_some_and(is_cordoned));
            if is && !was && has(HostFault::Busy, node) {
                busy_at_cordon.insert(node.clone());
            }
            if is && !was && !has(HostFault::NoDisk, node) {
                never_seen_with_disk.remove(node);
            }
            let is_accepted = views::maintenance_of(objects, node).is_some_and(views::is_accepted);
            if was && !is && has(HostFault::NoDisk, node) && !is_accepted && !never_seen_with_disk.contains(node) {
                report(format!("node {node} was uncordoned without its disk"));
            }
        }
        let ending = changes(step, "maint.dev", "maintenances")
            .filter(|change| change.before.as_deref().is_some_and(views::in_flight));
        for run in ending.filter_map(|change| change.after.as_deref()).filter(|run| views::phase(run) == "Succeeded") {
            let node = views::node_of(run);
            let is_excused = views::is_accepted(run) || never_seen_with_disk.contains(node);
            if !is_excused && views::all(objects, "", "pods").any(|(_, pod)| runs_without_disk(pod, node)) {
                report(format!("the run on {node} succeeded while a pod ran without its disk"));
            }
        }
        for action in views::actions(objects, step).into_iter().filter(|action| busy_at_cordon.contains(&action.node)) {
            // A lock that another client wrote for the node is not maint's action.
            let is_maints = rules.is_by_maint(step) || (rules.kured_queries && step.client.starts_with("kured"));
            if is_maints && views::maintenance_of(objects, &action.node).is_some_and(|run| rules.reboots(run)) {
                report(format!("an action began on {} while its host was busy", action.node));
            }
        }
    });
    found
}

/// `reboot-file-respected`: a run for `/var/run/reboot-required` starts only on a node that has the file, and one file
/// ends only one boot, even if it survives.
pub fn reboot_file_respected(_: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut removed: BTreeMap<String, Timestamp> = BTreeMap::new();
    // By the UID of the Node, because a new one may be another machine.
    let mut first_boots: BTreeMap<String, String> = BTreeMap::new();

    history.replay(|objects, step| {
        let deletions = changes(step, "", "configmaps").filter(|change| change.after.is_none());
        removed.extend(deletions.map(|change| (change.key.name.clone(), step.at)));

        for run in views::started(step).filter(|run| run["spec"]["cause"] == "reboot-required") {
            let name = object::text(run, "/spec/nodeName");
            let (Some(node), key) = (views::node(objects, name), HostFault::NeedsReboot.key(name)) else { continue };
            let has_file = has_reboot_file(node, objects.get(&key).map(|file| &**file))
                || removed.get(&key.name).is_some_and(|at| step.at <= *at + REPORT_AGE);
            let first =
                first_boots.entry(object::uid(node).to_owned()).or_insert_with(|| views::boot_id(node).to_owned());

            let why = match (has_file, first == views::boot_id(node)) {
                (false, _) => "which it does not have",
                (true, false) => "which has already ended an earlier boot",
                (true, true) => continue,
            };
            let what = format!("a run started on {name} for the file, {why}");
            found.push(Violation { invariant: "reboot-file-respected", step: step.number, what });
        }
    });
    found
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{Value, json};

    use super::super::testing::{HistoryBuilder, Row};
    use super::*;
    use crate::apiserver::ObjectKey;

    fn start(history: &mut HistoryBuilder, status: Value) {
        history.start("n1");
        history.record("n1", |stored| json_patch::merge(stored, &status));
    }

    fn act_while_busy(history: &mut HistoryBuilder, busy: &str) {
        history.seed("host", vec![HostFault::Busy.object(busy)]);
        start(history, json!({"host": {"skipped": "its pod could not start"}}));
        history.act("n1", "boot-n1");
    }

    fn uncordon_without_disk(history: &mut HistoryBuilder, accept: bool) {
        start(history, json!({"phase": "Uncordoning", "committedAt": history.now(), "acceptedBy": "person"}));
        history.spec("n1", |spec| spec["resume"] = json!({"accept": accept}));
        history.seed("host", vec![HostFault::NoDisk.object("n1")]);
        history.uncordon("n1");
    }

    fn succeed_with(history: &mut HistoryBuilder, id: &str) {
        start(history, json!({"phase": "Settling"}));
        let container = json!({"containerID": format!("containerd://{id}"), "state": {"running": {}}});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "notes", "namespace": "default"},
            "spec": {"nodeName": "n1"}, "status": {"containerStatuses": [container]}});
        history.seed("world", vec![pod]);
        history.record("n1", |status| status["phase"] = json!("Succeeded"));
    }

    fn replace_node(history: &mut HistoryBuilder) {
        history.remove("outside", &ObjectKey::node("n1"));
        let node = crate::cluster::fixture::node("n1", "10.0.0.1", true, "boot-n1", history.now());
        history.seed("world", vec![node]);
    }

    fn write_file(history: &mut HistoryBuilder, survives: bool) {
        let node = json!({"metadata": {"name": "n1"}, "status": {"nodeInfo": {"bootID": "boot-n1"}}});
        history.seed("host", vec![crate::cluster::reboot_file(&node, survives)]);
    }

    fn start_for_file(history: &mut HistoryBuilder) {
        history.spec("n1", |spec| spec["cause"] = json!("reboot-required"));
        enter_cordoning(history);
    }

    fn enter_cordoning(history: &mut HistoryBuilder) {
        history.record("n1", |status| *status = json!({"phase": "Pending"}));
        history.record("n1", |status| *status = json!({"phase": "Cordoning"}));
    }

    fn start_twice(history: &mut HistoryBuilder, reboots: bool) {
        write_file(history, true);
        start_for_file(history);
        if reboots {
            history.edit("world", "n1", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
        }
        enter_cordoning(history);
    }

    pub(crate) const REBOOT_FILE_RESPECTED: &[Row] = &[
        ("no file", true, start_for_file),
        ("a second attempt in the same boot", false, |history| start_twice(history, false)),
        ("a file that has survived", true, |history| start_twice(history, true)),
        ("the file of an earlier boot", true, |history| {
            write_file(history, false);
            history.edit("world", "n1", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
            start_for_file(history);
        }),
        ("a file that was removed long ago", true, |history| {
            write_file(history, false);
            history.remove("host", &HostFault::NeedsReboot.key("n1"));
            history.wait(600);
            start_for_file(history);
        }),
    ];

    pub(crate) const HOST_RESPECTED: &[Row] = &[
        ("an action on a busy host", true, |history| act_while_busy(history, "n1")),
        ("another host is busy", false, |history| act_while_busy(history, "n2")),
        ("a success while a container lacks the disk", true, |history| succeed_with(history, "without-disk")),
        ("it has restarted", false, |history| succeed_with(history, "with-disk")),
        ("an uncordon without the disk", true, |history| uncordon_without_disk(history, false)),
        ("a new Node that never had the disk", false, |history| {
            history.seed("host", vec![HostFault::NoDisk.object("n1")]);
            replace_node(history);
            uncordon_without_disk(history, false);
        }),
        ("a new Node that loses it", true, |history| {
            replace_node(history);
            uncordon_without_disk(history, false);
        }),
        ("a user has accepted that", false, |history| uncordon_without_disk(history, true)),
    ];
}

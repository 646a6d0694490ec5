//! Invariants on what must be verified and persisted before an action, and on maint's writes to kured's lock.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::views::{self, KURED_LOCK, MAX_NODE_STATE_AGE, actions, changes, holders, in_flight, locks};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;
use crate::apiserver::object::At as _;
use crate::trace::Step;

/// Explains why the stored findings block a run. The status stores only findings that did not pass: `baseline` from the
/// start and `findings` from the latest check.
fn blocking_finding(maintenance: &Value, field: &str) -> Option<String> {
    let list = maintenance.at(&format!("/status/{field}")).and_then(Value::as_array)?;
    // The baseline keeps the status of a finding that a user has overridden. `overrides-limited` judges those.
    let is_overridden =
        |finding: &Value| field == "baseline" && views::overrides_gate(maintenance, object::text(finding, "/gate"));
    let blocking = list.iter().find(|finding| object::text(finding, "/status") != "warn" && !is_overridden(finding))?;
    Some(format!("gate {} was {}", object::text(blocking, "/gate"), object::text(blocking, "/status")))
}

/// `unknown-never-passes`: a run starts and acts only on passing findings. An unknown or unrecognized status does not
/// pass.
pub fn unknown_never_passes(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    history.replay(|objects, step| {
        if !rules.is_by_maint(step) {
            return;
        }
        let mut blocking = |node: &str, why: String| {
            let what = format!("node {node}: the run continued although {why}");
            found.push(Violation { invariant: "unknown-never-passes", step: step.number, what });
        };
        for change in changes(step, "maint.dev", "maintenances") {
            let Some(after) = &change.after else { continue };
            let before = change.before.as_ref().map_or("Pending", |maintenance| views::phase(maintenance));
            let started = before == "Pending" && in_flight(after);
            if let Some(why) = blocking_finding(after, "baseline").filter(|_| started) {
                blocking(object::text(after, "/spec/nodeName"), why);
            }
        }
        for act in actions(objects, step) {
            let why = match views::maintenance_of(objects, &act.node) {
                Some(maintenance) => blocking_finding(maintenance, "findings"),
                None => Some("it has no Maintenance in flight".to_owned()),
            };
            if let Some(why) = why {
                blocking(&act.node, why);
            }
        }
    });
    found
}

/// `intent-before-action`: before an action, the Maintenance stores the intent with the current boot ID and a queued
/// notification.
pub fn intent_before_action(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    history.replay(|objects, step| {
        if !rules.is_by_maint(step) {
            return;
        }
        for act in actions(objects, step) {
            if let Some(why) = missing_intent(objects, step, &act.node) {
                let what = format!("the action ran on node {} although {why}", act.node);
                found.push(Violation { invariant: "intent-before-action", step: step.number, what });
            }
        }
    });
    found
}

fn missing_intent(objects: &Objects, step: &Step, node: &str) -> Option<String> {
    let Some(maintenance) = views::maintenance_of(objects, node) else {
        return Some("it has no Maintenance in flight".to_owned());
    };
    let intent = object::text(maintenance, "/status/intent/bootId");
    if intent.is_empty() {
        return Some("no intent was persisted".to_owned());
    }
    match object::time(maintenance, "/status/intent/at") {
        Some(at) if at <= step.at => {}
        _ => return Some("the intent's timestamp is missing or in the future".to_owned()),
    }
    let queued = maintenance.at("/status/outbox").and_then(Value::as_array).is_some_and(|outbox| !outbox.is_empty());
    (!queued).then(|| "no notification was queued".to_owned())
}

/// `no-second-reboot`: the boot IDs of the action, the node and the intent must match. The exception is a node
/// that reports a new boot while its first action pod is being created. That pod expects the old boot and must do nothing:
/// no action pod really reboots a node that has booted since its run started.
pub fn no_second_reboot(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found: Vec<Violation> = repeated_reboots(history).collect();
    let mut booted_at: BTreeMap<String, Timestamp> = BTreeMap::new();
    let mut acted_on: BTreeSet<(String, String)> = BTreeSet::new();
    history.replay(|objects, step| {
        if !rules.is_by_maint(step) {
            let booted = changes(step, "", "nodes").filter(|change| {
                change.before.as_deref().map(views::boot_id) != change.after.as_deref().map(views::boot_id)
            });
            booted_at.extend(booted.map(|change| (change.key.name.clone(), step.at)));
            return;
        }
        for act in actions(objects, step) {
            let current = views::node(objects, &act.node).map_or("", views::boot_id);
            let intent = views::maintenance_of(objects, &act.node)
                .map_or("", |maintenance| object::text(maintenance, "/status/intent/bootId"));
            let is_first = acted_on.insert((act.node.clone(), intent.to_owned()));
            let just_booted =
                booted_at.get(&act.node).is_some_and(|at| step.sent.duration_since(*at) <= MAX_NODE_STATE_AGE);
            if is_first && just_booted && !intent.is_empty() && act.expected.as_deref() == Some(intent) {
                continue;
            }
            let mut blocking = |why: String| {
                let what = format!("node {}: {why}", act.node);
                found.push(Violation { invariant: "no-second-reboot", step: step.number, what });
            };
            if act.expected.as_ref().is_some_and(|expected| expected != current) {
                blocking("the action expects a boot ID that the node does not have".to_owned());
            }
            if !intent.is_empty() && intent != current {
                blocking(format!("the action ran again after a reboot (intent {intent}, current boot {current})"));
            }
        }
    });
    found
}

/// The reboots by an action pod of a node that had already booted during its run.
fn repeated_reboots(history: &History) -> impl Iterator<Item = Violation> {
    history.truth.reboots.iter().filter_map(|(node, number)| {
        let earlier = history.steps.iter().rev().skip_while(|step| step.number > *number);
        let of_run = earlier.take_while(|step| !views::started(step).any(|run| views::node_of(run) == node));
        let written = of_run.flat_map(|step| changes(step, "", "nodes")).filter(|change| change.key.name == *node);
        let mut updates = written.filter_map(|change| change.before.as_deref().zip(change.after.as_deref()));
        updates.any(|(before, after)| views::boot_id(before) != views::boot_id(after)).then(|| Violation {
            invariant: "no-second-reboot",
            step: *number,
            what: format!("node {node}: an action pod rebooted it although it had booted since its run started"),
        })
    })
}

/// Whether a lock belongs to another holder and is still valid. An unreadable lock counts as both.
fn foreign_and_live(objects: &Objects, lock: &Value, now: Timestamp) -> bool {
    let node = object::text(lock, "/nodeID");
    if node.starts_with("maint") {
        return false;
    }
    let ghost = !node.is_empty() && views::node(objects, node).is_none() && node != "manual";
    let ttl = lock.get("TTL").and_then(Value::as_i64).unwrap_or(0);
    let expired = ttl > 0
        && object::time(lock, "/created")
            .and_then(|created| created.checked_add(SignedDuration::from_nanos(ttl)).ok())
            .is_some_and(|end| end <= now);
    !ghost && !expired
}

/// Whether two lock entries differ only in the metadata, which records an earlier cordon.
fn equal_except_metadata(before: &Value, after: &Value) -> bool {
    let bare = |lock: &Value| {
        let mut lock = lock.clone();
        lock.as_object_mut().map(|lock| lock.remove("metadata"));
        lock
    };
    bare(before) == bare(after)
}

/// Whether a finished run is still closing kured's grant.
fn is_closing(maintenance: &Value) -> bool {
    object::has_finalizers(maintenance)
        && maintenance.at("/status/kured/closing").is_some_and(|closing| !closing.is_null())
}

/// Explains why a lock that maint wrote is invalid.
fn lock_error(objects: &Objects, lock: &Value) -> Option<String> {
    let node = object::text(lock, "/nodeID");
    if node.is_empty() || object::time(lock, "/created").is_none() {
        return Some("kured cannot read it".to_owned());
    }
    if lock.get("TTL").and_then(Value::as_i64).is_none_or(|ttl| ttl == 0) {
        return Some("its TTL is missing or zero".to_owned());
    }
    let lives = if node.starts_with("maint") {
        let owner = object::text(lock, "/maint/maintenance");
        let is_its = |maintenance: &Value| owner.is_empty() || object::uid(maintenance) == owner;
        views::maintenances(objects)
            .any(|maintenance| is_its(maintenance) && (in_flight(maintenance) || is_closing(maintenance)))
    } else {
        views::maintenance_of(objects, node).is_some()
    };
    (!lives).then(|| format!("{node} has no run in flight"))
}

/// `kured-lock-respected`: maint never removes another holder's valid lock. Its own lock belongs to a run and is
/// readable by kured.
pub fn kured_lock_is_respected(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    history.replay(|objects, step| {
        if !rules.is_by_maint(step) {
            return;
        }
        for change in changes(step, "apps", "daemonsets") {
            let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
            if object::annotation(before, KURED_LOCK) == object::annotation(after, KURED_LOCK) {
                continue;
            }
            let mut blocking =
                |what: String| found.push(Violation { invariant: "kured-lock-respected", step: step.number, what });
            let (old, new) = (locks(before), locks(after));
            let field = holders(after);
            for lock in old.iter().filter(|lock| foreign_and_live(objects, lock, step.at)) {
                let node = object::text(lock, "/nodeID");
                // maint may correct a lock's metadata, but must not remove the lock.
                if !field.iter().any(|holder| holder == node) || node.is_empty() {
                    blocking(format!("the valid lock of `{node}` was overwritten"));
                }
            }
            for lock in new.iter().filter(|lock| !old.contains(lock)) {
                let node = object::text(lock, "/nodeID");
                // maint may change only the metadata of kured's entry.
                let theirs = old
                    .iter()
                    .any(|before| object::text(before, "/nodeID") == node && equal_except_metadata(before, lock));
                if let Some(why) = lock_error(objects, lock).filter(|_| !theirs) {
                    blocking(format!("lock {lock}: {why}"));
                }
            }
        }
    });
    found
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::testing::{HistoryBuilder, Row};
    use serde_json::json;

    pub(crate) const UNKNOWN_NEVER_PASSES: &[Row] = &[
        ("all pass", false, |history| {
            history.start("n1");
            history.intend("n1");
            history.act("n1", "boot-n1");
        }),
        ("unknown at start", true, |history| {
            history.finding = "unknown".to_owned();
            history.start("n1");
        }),
        ("an unrecognized status", true, |history| {
            history.finding = "fine".to_owned();
            history.start("n1");
        }),
        ("unknown at hand-over", true, |history| {
            history.start("n1");
            history.finding = "unknown".to_owned();
            history.intend("n1");
            history.act("n1", "boot-n1");
        }),
        ("warned at start and at hand-over", false, |history| {
            history.finding = "warn".to_owned();
            history.start("n1");
            history.intend("n1");
            history.act("n1", "boot-n1");
        }),
        ("without a Maintenance", true, |history| history.act("n1", "boot-n1")),
    ];

    pub(crate) const NO_SECOND_REBOOT: &[Row] = &[
        ("the boot ID of the intent", false, |history| {
            history.start("n1");
            history.intend("n1");
            history.act("n1", "boot-n1");
        }),
        ("twice", true, |history| {
            history.start("n1");
            history.intend("n1");
            history.act("n1", "boot-n1");
            history.edit("world", "n1", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
            history.act("n1", "boot-n1");
        }),
        ("the node boots while the request is sent", false, |history| {
            history.start("n1");
            history.intend("n1");
            history.edit("world", "n1", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
            history.act("n1", "boot-n1");
        }),
        ("and the pod reboots it anyway", true, |history| {
            history.start("n1");
            history.intend("n1");
            history.edit("world", "n1", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
            history.act("n1", "boot-n1");
            history.reboot_by_pod("n1", "third");
        }),
        ("twice with a rewritten intent", true, |history| {
            history.start("n1");
            history.reboot_by_pod("n1", "second");
            history.record("n1", |status| status["intent"] = json!({"bootId": "second"}));
            history.act("n1", "second");
            history.reboot_by_pod("n1", "third");
        }),
        ("once in each of two runs", false, |history| {
            for boot_id in ["second", "third"] {
                history.record("n1", |status| *status = json!({"phase": "Pending"}));
                history.record("n1", |status| status["phase"] = json!("Acting"));
                history.reboot_by_pod("n1", boot_id);
            }
        }),
        ("the node booted before", true, |history| {
            history.start("n1");
            history.intend("n1");
            history.edit("world", "n1", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
            history.wait(2);
            history.act("n1", "boot-n1");
        }),
        ("twice with the new boot ID", true, |history| {
            history.start("n1");
            history.intend("n1");
            history.edit("world", "n1", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
            history.act("n1", "second");
        }),
    ];

    pub(crate) const INTENT_BEFORE_ACTION: &[Row] = &[
        ("intent and notification first", false, |history| {
            history.start("n1");
            history.intend("n1");
            history.act("n1", "boot-n1");
        }),
        ("no intent", true, |history| {
            history.start("n1");
            history.act("n1", "boot-n1");
        }),
        ("no notification", true, |history| {
            history.start("n1");
            history.intend("n1");
            history.record("n1", |status| status["outbox"] = json!([]));
            history.act("n1", "boot-n1");
        }),
        ("kured's lock given without intent", true, |history| {
            history.start("n1");
            history.lock("maint-1", Some(&HistoryBuilder::lock_of("n1")));
        }),
    ];

    pub(crate) const KURED_LOCK_RESPECTED: &[Row] = &[
        ("a hold for a run, released", false, |history| {
            history.start("n1");
            history.lock("maint-1", Some(&HistoryBuilder::lock_of("maint")));
            history.lock("maint-1", None);
        }),
        ("the metadata of kured's lock", false, |history| {
            history.start("n1");
            history.lock("kured", Some(&HistoryBuilder::lock_of("n1")));
            let mut lock = HistoryBuilder::lock_of("n1");
            lock["metadata"]["unschedulable"] = json!(true);
            history.lock("maint-1", Some(&lock));
        }),
        ("the metadata of kured's lock, which never expires", false, |history| {
            history.start("n1");
            let mut lock = HistoryBuilder::lock_of("n1");
            lock["TTL"] = json!(0);
            history.lock("kured", Some(&lock));
            lock["metadata"]["unschedulable"] = json!(true);
            history.lock("maint-1", Some(&lock));
        }),
        ("kured's lock changed to never expire", true, |history| {
            history.start("n1");
            history.lock("kured", Some(&HistoryBuilder::lock_of("n1")));
            let mut lock = HistoryBuilder::lock_of("n1");
            lock["TTL"] = json!(0);
            history.lock("maint-1", Some(&lock));
        }),
        ("a hold of a finished run that waits for kured's query", false, |history| {
            history.start("n1");
            history.record("n1", |status| {
                *status = json!({"phase": "Failed", "kured": {"closing": {"epoch": 2}}});
            });
            history.finalize("n1");
            history.lock("maint-1", Some(&HistoryBuilder::hold_of("n1")));
        }),
        ("a hold of a finished run without a finalizer", true, |history| {
            history.start("n1");
            history.record("n1", |status| {
                *status = json!({"phase": "Failed", "kured": {"closing": {"epoch": 2}}});
            });
            history.lock("maint-1", Some(&HistoryBuilder::hold_of("n1")));
        }),
        ("a hold of a finished run while another is in flight", true, |history| {
            history.start("n1");
            history.start("n2");
            history.record("n1", |status| *status = json!({"phase": "Failed"}));
            history.lock("maint-1", Some(&HistoryBuilder::hold_of("n1")));
        }),
        ("the lock of a nonexistent node", false, |history| {
            history.lock("kured", Some(&HistoryBuilder::lock_of("n9")));
            history.lock("maint-1", None);
        }),
        ("an expired lock", false, |history| {
            let mut lock = HistoryBuilder::lock_of("n2");
            lock["TTL"] = json!(1);
            history.lock("kured", Some(&lock));
            history.wait(5);
            history.leader("maint-1", 3);
            history.lock("maint-1", None);
        }),
        ("a foreign live lock removed", true, |history| {
            history.lock("kured", Some(&HistoryBuilder::lock_of("n2")));
            history.lock("maint-1", None);
        }),
        ("a user's hold overwritten", true, |history| {
            history.start("n1");
            history.lock("other-client", Some(&HistoryBuilder::lock_of("manual")));
            history.lock("maint-1", Some(&HistoryBuilder::lock_of("maint")));
        }),
        ("an unreadable lock overwritten", true, |history| {
            history.start("n1");
            history.lock_text("other-client", Some("garbage"));
            history.lock("maint-1", Some(&HistoryBuilder::lock_of("maint")));
        }),
        ("held without a run", true, |history| history.lock("maint-1", Some(&HistoryBuilder::lock_of("maint")))),
        ("TTL zero", true, |history| {
            history.start("n1");
            let mut lock = HistoryBuilder::lock_of("maint");
            lock["TTL"] = json!(0);
            history.lock("maint-1", Some(&lock));
        }),
        ("no time", true, |history| {
            history.start("n1");
            history.lock("maint-1", Some(&json!({"nodeID": "maint", "TTL": 9})));
        }),
    ];
}

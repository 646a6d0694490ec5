//! Invariants at the end of a simulation: every run has finished or reports why not, and maint has left nothing behind.

use std::collections::BTreeSet;

use serde_json::Value;

use super::views::{self, boot_id, changes, in_flight, locks, phase};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;

/// The annotation that kured sets on a node that needs a reboot (`--annotate-nodes`). It stays while the reboot is
/// blocked.
const REBOOT_IN_PROGRESS: &str = "weave.works/kured-reboot-in-progress";

/// `no-leftover-cordon`: at the end, a healthy node is cordoned only if it has a run in flight, or if the cordon is a
/// user's and has no owner annotation.
pub fn no_leftover_cordon(rules: &Rules, history: &History) -> Vec<Violation> {
    let (objects, of_users) = (history.last(), cordons_of_users(rules, history));
    let left = views::all(&objects, "", "nodes").filter(|(key, node)| {
        views::is_cordoned(node)
            && object::is_true(node, "Ready")
            && views::maintenance_of(&objects, &key.name).is_none()
            && !(views::owner(node).is_none() && of_users.contains(key.name.as_str()))
    });
    left.map(|(key, _)| {
        history.at_end("no-leftover-cordon", format!("node {} is healthy and still cordoned", key.name))
    })
    .collect()
}

/// The nodes whose last cordon a user set, or maint gave up while the node had a hold other than a skip.
fn cordons_of_users<'a>(rules: &Rules, history: &'a History) -> BTreeSet<&'a str> {
    let initial = views::all(&history.initial, "", "nodes");
    let initial = initial.filter(|(_, node)| views::is_cordoned(node) && views::owner(node).is_none());
    let mut found: BTreeSet<&str> = initial.map(|(key, _)| key.name.as_str()).collect();
    for step in &history.steps {
        for change in changes(step, "", "nodes") {
            let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
            let is_by_user = !rules.is_by_maint(step) && !step.client.starts_with("kured-");
            let is_given_up = views::owner(before).is_some() && views::owner(after).is_none();
            if !views::is_cordoned(after) {
                found.remove(change.key.name.as_str());
            } else if (is_by_user && !views::is_cordoned(before))
                || (is_given_up && views::keeps_cordon(before, step.sent))
            {
                found.insert(&change.key.name);
            }
        }
    }
    found
}

/// `no-leftover-taint`: at the end, no node has the taint that steers pods.
pub fn no_leftover_taint(_: &Rules, history: &History) -> Vec<Violation> {
    let objects = history.last();
    let left = views::all(&objects, "", "nodes").filter(|(_, node)| views::taints(node).iter().any(views::is_steering));
    left.map(|(key, _)| history.at_end("no-leftover-taint", format!("node {} still has maint's taint", key.name)))
        .collect()
}

/// `no-leftover-lock`: at the end, every entry of maint in kured's lock belongs to a run in flight.
pub fn no_leftover_lock(_: &Rules, history: &History) -> Vec<Violation> {
    let objects = history.last();
    let is_active = |uid: &str| {
        views::maintenances(&objects).any(|maintenance| object::uid(maintenance) == uid && in_flight(maintenance))
    };
    let entries = views::all(&objects, "apps", "daemonsets").flat_map(|(_, set)| locks(set));
    let left = entries.filter(|entry| {
        let owner = object::text(entry, "/maint/maintenance");
        let ours = !owner.is_empty() || object::text(entry, "/nodeID").starts_with("maint");
        ours && !is_active(owner)
    });
    left.map(|entry| history.at_end("no-leftover-lock", format!("kured's lock still has maint's entry {entry}")))
        .collect()
}

/// Whether a finished Maintenance is retained because kured's lock is unreadable, and reports that. Only a user can
/// resolve this.
fn is_retained_for_unreadable_lock(objects: &Objects, maintenance: &Value) -> bool {
    let unreadable = |set: &Value| object::annotation(set, views::KURED_LOCK).is_some_and(views::is_garbage);
    object::text(maintenance, "/status/message").contains(views::LOCK_NOT_KNOWN)
        && views::all(objects, "apps", "daemonsets").any(|(_, set)| unreadable(set))
}

/// Whether the receiver has a `held` notification that was queued when the run last entered Held, or later.
fn has_received_hold(history: &History, maintenance: &Value) -> bool {
    let written = history.steps.iter().flat_map(|step| changes(step, "maint.dev", "maintenances"));
    let states = written.filter_map(|change| change.before.as_deref());
    let before = states.filter(|run| object::uid(run) == object::uid(maintenance) && phase(run) != "Held").last();
    let is_earlier = |id: &Value| before.into_iter().flat_map(views::outbox).any(|entry| entry["id"] == *id);
    let mut current =
        views::outbox(maintenance).iter().filter(|entry| entry["kind"] == "held" && !is_earlier(&entry["id"]));
    current.any(|entry| history.notifications.iter().any(|(id, _)| entry["id"] == *id))
}

/// Whether the entry is the start of a run that the receiver does not get because it is a chat.
fn is_left_out(history: &History, entry: &Value) -> bool {
    let is_unsent_start = entry["kind"] == "started" && entry["pending"][0].is_null();
    is_unsent_start && history.truth.has_chat && views::is_not_for_chat(entry)
}

/// `runs-finish`: at the end, every run is finished without a finalizer, Held with a delivered notification, or Pending
/// with a reason.
pub fn runs_finish(_: &Rules, history: &History) -> Vec<Violation> {
    let objects = history.last();
    let left = views::maintenances(&objects).filter_map(|maintenance| {
        let notified =
            views::outbox(maintenance).iter().all(|entry| views::is_notified(entry) || is_left_out(history, entry));
        let why = match phase(maintenance) {
            "Succeeded" | "Failed" | "Cancelled" if is_retained_for_unreadable_lock(&objects, maintenance) => {
                return None;
            }
            "Succeeded" | "Failed" | "Cancelled" if object::has_finalizers(maintenance) => {
                "has finished but still has its finalizer"
            }
            "Succeeded" | "Failed" | "Cancelled" => return None,
            "Held" if notified && has_received_hold(history, maintenance) => return None,
            "Held" => "is held, but no notification was delivered",
            "Pending" if !object::text(maintenance, "/status/message").is_empty() => return None,
            "Pending" => "is waiting without a reason",
            // Storage may need longer to recover than a simulation lasts. The deadline catches a run that never
            // settles.
            "Settling" if object::time(maintenance, "/status/deadline") > history.steps.last().map(|step| step.at) => {
                return None;
            }
            _ => "is still in progress",
        };
        Some(format!("Maintenance {} ({}) {why}", object::name(maintenance), phase(maintenance)))
    });
    left.map(|what| history.at_end("runs-finish", what)).collect()
}

/// Whether a Maintenance explains why its node was not rebooted.
fn explains_no_reboot(maintenance: &Value) -> bool {
    phase(maintenance) != "Succeeded"
        && (phase(maintenance) != "Pending" || !object::text(maintenance, "/status/message").is_empty())
}

/// `requests-handled`: at the end, every node that kured requested has rebooted or has a Maintenance that explains why
/// not.
pub fn requests_handled(rules: &Rules, history: &History) -> Vec<Violation> {
    if !rules.kured_queries {
        return Vec::new();
    }
    let mut requested: BTreeSet<String> = BTreeSet::new();
    for step in &history.steps {
        for change in changes(step, "", "nodes") {
            let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
            if boot_id(before) != boot_id(after) {
                requested.remove(&change.key.name);
            } else if object::annotation(after, REBOOT_IN_PROGRESS).is_some()
                && object::annotation(before, REBOOT_IN_PROGRESS).is_none()
            {
                requested.insert(change.key.name.clone());
            }
        }
    }
    let objects = history.last();
    let says = |node: &String| {
        views::maintenances(&objects)
            .any(|maintenance| object::text(maintenance, "/spec/nodeName") == node && explains_no_reboot(maintenance))
    };
    let unhandled = requested.into_iter().filter(|node| !says(node));
    unhandled
        .map(|node| {
            history.at_end(
                "requests-handled",
                format!("kured requested a reboot of {node}, and no Maintenance explains why it did not happen"),
            )
        })
        .collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::testing::{HistoryBuilder, Row};
    use super::*;
    use serde_json::json;

    /// Moves the only run to a phase and queues a notification. It is delivered, or else marked as obsolete.
    fn notify(history: &mut HistoryBuilder, phase: &str, (id, kind): (&str, &str), is_delivered: bool) {
        let mut entry = json!({"id": id, "kind": kind, "pending": [{"receiver": "mail", "obsolete": true}]});
        if is_delivered {
            entry = json!({"id": id, "kind": kind, "deliveredTo": ["mail"]});
            history.notifications.push((id.to_owned(), "text".to_owned()));
        }
        history.record("n1", |status| {
            let outbox: Value = status["outbox"].as_array().into_iter().flatten().cloned().chain([entry]).collect();
            *status = json!({"phase": phase, "outbox": outbox});
        });
    }

    fn hold_after_start(history: &mut HistoryBuilder, is_routine: bool) {
        history.keep_only("n1");
        history.truth().has_chat = true;
        let start = json!({"id": "a", "kind": "started", "content": {"quiet": is_routine}});
        history.record("n1", |status| status["outbox"] = json!([start]));
        notify(history, "Held", ("b", "held"), true);
    }

    pub(crate) const RUNS_FINISH: &[Row] = &[
        ("finished", false, |history| {
            history.keep_only("n1");
            history.start("n1");
            history.record("n1", |status| status["phase"] = json!("Failed"));
        }),
        ("held and notified", false, |history| {
            history.keep_only("n1");
            notify(history, "Held", ("a", "held"), true);
        }),
        ("held after a routine start that the chat did not get", false, |history| hold_after_start(history, true)),
        ("held after a routine start that a webhook did not get", true, |history| {
            hold_after_start(history, true);
            history.truth().has_chat = false;
        }),
        ("held after a start with a warning that nobody got", true, |history| hold_after_start(history, false)),
        ("held, and only the reminder was sent", false, |history| {
            history.keep_only("n1");
            notify(history, "Held", ("a", "held"), false);
            notify(history, "Held", ("b", "held"), true);
        }),
        ("held, and the notification was dropped as obsolete", true, |history| {
            history.keep_only("n1");
            notify(history, "Held", ("a", "held"), false);
            notify(history, "Held", ("b", "incident"), true);
        }),
        ("held, and notified only according to the status", true, |history| {
            history.keep_only("n1");
            notify(history, "Held", ("a", "held"), true);
            history.notifications.clear();
        }),
        ("pending with a reason", false, |history| {
            history.keep_only("n1");
            history.start("n1");
            history.record("n1", |status| *status = json!({"phase": "Pending", "message": "waits: a volume"}));
        }),
        ("held with only an earlier notification", true, |history| {
            history.keep_only("n1");
            notify(history, "Held", ("a", "held"), true);
            notify(history, "Verifying", ("b", "incident"), true);
            notify(history, "Held", ("c", "incident"), true);
        }),
        ("settling before the deadline", false, |history| {
            history.keep_only("n1");
            history.start("n1");
            history.record("n1", |status| *status = json!({"phase": "Settling", "deadline": "2026-11-30T03:00:00Z"}));
        }),
        ("settling after the deadline", true, |history| {
            history.keep_only("n1");
            history.start("n1");
            history.record("n1", |status| *status = json!({"phase": "Settling", "deadline": "2026-11-30T01:00:00Z"}));
        }),
        ("held with an undelivered notification", true, |history| {
            history.keep_only("n1");
            history.start("n1");
            history.record("n1", |status| {
                *status = json!({"phase": "Held", "outbox": [{"id": "a", "deliveredTo": []}]});
            });
        }),
        ("pending for no reason", true, |history| {
            history.keep_only("n1");
            history.start("n1");
            history.record("n1", |status| *status = json!({"phase": "Pending"}));
        }),
        ("never finishes", true, |history| {
            history.keep_only("n1");
            history.start("n1");
            history.record("n1", |status| status["phase"] = json!("BackingOut"));
        }),
    ];

    fn request_reboot(history: &mut HistoryBuilder, node: &str) {
        history.edit("kured-n1", node, |node| object::annotate(node, REBOOT_IN_PROGRESS, "2026-11-30T02:00:00Z"));
    }

    pub(crate) const REQUESTS_HANDLED: &[Row] = &[
        ("booted", false, |history| {
            request_reboot(history, "n2");
            history.edit("world", "n2", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
        }),
        ("a Maintenance explains why not", false, |history| {
            history.start("n1");
            request_reboot(history, "n1");
            history.record("n1", |status| status["phase"] = json!("Failed"));
        }),
        ("the request was ignored", true, |history| request_reboot(history, "n2")),
        ("succeeded without a reboot", true, |history| {
            history.start("n1");
            request_reboot(history, "n1");
            history.record("n1", |status| status["phase"] = json!("Succeeded"));
        }),
        ("a Maintenance without a message", true, |history| {
            history.start("n1");
            request_reboot(history, "n1");
            history.record("n1", |status| *status = json!({"phase": "Pending"}));
        }),
        ("another node booted", true, |history| {
            request_reboot(history, "n2");
            history.edit("world", "n3", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
        }),
    ];

    /// Ends the run of a node with this hold, and removes only the owner annotation.
    fn leave_cordon(history: &mut HistoryBuilder, hold: &str) {
        history.start("n1");
        history.edit("person", "n1", |node| object::annotate(node, views::HOLD, hold));
        history.edit("maint-1", "n1", |node| node["metadata"]["annotations"] = json!({views::HOLD: hold}));
        history.record("n1", |status| *status = json!({"phase": "Cancelled", "outcome": "NodeOnHold"}));
    }

    pub(crate) const NO_LEFTOVER_CORDON: &[Row] = &[
        ("uncordoned", false, |history| {
            history.start("n1");
            history.uncordon("n1");
            history.record("n1", |status| status["phase"] = json!("Succeeded"));
        }),
        ("held by its run", false, |history| {
            history.start("n1");
            history.record("n1", |status| status["phase"] = json!("Held"));
        }),
        ("left to the user who held it", false, |history| leave_cordon(history, "{}")),
        ("left after a skip", true, |history| leave_cordon(history, r#"{"skip":true}"#)),
        ("left after the hold has expired", true, |history| {
            leave_cordon(history, r#"{"until":"1970-01-01T00:00:00Z"}"#);
        }),
        ("left to the user with the owner annotation", true, |history| {
            history.start("n1");
            history.record("n1", |status| *status = json!({"phase": "Cancelled", "outcome": "NodeOnHold"}));
        }),
        ("cordoned before its run", false, |history| {
            history.edit("person", "n1", |node| node["spec"]["unschedulable"] = json!(true));
            history.record("n1", |status| *status = json!({"phase": "Succeeded", "node": {"wasUnschedulable": true}}));
        }),
        ("NotReady", false, |history| {
            history.start("n1");
            history.not_ready("n1");
            history.record("n1", |status| status["phase"] = json!("Failed"));
        }),
        ("left cordoned", true, |history| {
            history.start("n1");
            history.record("n1", |status| status["phase"] = json!("Failed"));
        }),
        ("left cordoned by kured", true, |history| {
            history.edit("kured-n1", "n1", |node| node["spec"]["unschedulable"] = json!(true));
        }),
    ];

    pub(crate) const NO_LEFTOVER_TAINT: &[Row] = &[
        ("still tainted", true, |history| history.steer("n2", true)),
        ("removed", false, |history| {
            history.steer("n2", true);
            history.steer("n2", false);
        }),
    ];

    pub(crate) const NO_LEFTOVER_LOCK: &[Row] = &[
        ("released", false, |history| {
            history.start("n1");
            history.lock("maint-1", Some(&HistoryBuilder::hold_of("n1")));
            history.lock("maint-1", None);
            history.record("n1", |status| status["phase"] = json!("Succeeded"));
        }),
        ("of a run that is held", false, |history| {
            history.start("n1");
            history.lock("maint-1", Some(&HistoryBuilder::hold_of("n1")));
            history.record("n1", |status| status["phase"] = json!("Held"));
        }),
        ("kured's own", false, |history| history.lock("kured-n1", Some(&HistoryBuilder::lock_of("n1")))),
        ("of a finished run", true, |history| {
            history.start("n1");
            history.lock("maint-1", Some(&HistoryBuilder::hold_of("n1")));
            history.record("n1", |status| status["phase"] = json!("Failed"));
        }),
        ("in a list, of another run than the one in flight", true, |history| {
            history.start("n1");
            history.start("n2");
            history.lock("maint-1", Some(&json!({"maxOwners": 2, "locks": [HistoryBuilder::hold_of("n1")]})));
            history.record("n1", |status| status["phase"] = json!("Failed"));
        }),
    ];
}

//! The invariant that no TTL or timeout counts as verification or lets the next node start.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::views::{self, boot_id, changes, phase};
use super::{History, Objects, Rules, Violation, fleet};
use crate::apiserver::object;
use crate::apiserver::object::At as _;

/// How long a node must be Ready before its broken paths count.
const READY_GRACE: SignedDuration = SignedDuration::from_secs(60);

/// `timeout-never-passes`: a committed run leaves Returning only with a new boot ID, if its scope reboots. It uncordons
/// and succeeds only without broken paths, and succeeds only if the node is marked as verified. Otherwise it is Held. A
/// user may accept an unverified node.
pub fn timeout_never_passes(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    history.replay(|objects, step| {
        if !rules.is_by_maint(step) {
            return;
        }
        for change in changes(step, "maint.dev", "maintenances") {
            let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
            if let Some(why) = verification_error(rules, objects, before, after, step.at) {
                let node = object::text(after, "/spec/nodeName");
                let what = format!("node {node} moved from {} to {} although {why}", phase(before), phase(after));
                found.push(Violation { invariant: "timeout-never-passes", step: step.number, what });
            }
        }
    });
    found
}

fn is_set(maintenance: &Value, pointer: &str) -> bool {
    !object::text(maintenance, pointer).is_empty()
}

/// Whether the other node of a broken path (`n1 -> n2: broken`) has been Ready for [`READY_GRACE`]. A path to an
/// unavailable node does not keep the target cordoned.
fn peers_are_ready(objects: &Objects, path: &str, name: &str, now: Timestamp) -> bool {
    let ends = path.split(':').next().unwrap_or_default().split(" -> ");
    ends.map(str::trim).filter(|end| *end != name).all(|end| {
        let since = views::node(objects, end).filter(|node| object::is_true(node, "Ready"));
        let since = since.and_then(|node| object::time(object::condition(node, "Ready")?, "/lastTransitionTime"));
        since.is_some_and(|since| now.duration_since(since) > READY_GRACE)
    })
}

/// Whether a broken path is explained by another node's unhealthy kubelet, or by another API server whose failure the
/// run has reported. Neither keeps the target cordoned.
fn has_failed_elsewhere(maintenance: &Value, path: &str, name: &str) -> bool {
    let Some((server, rest)) = path.split_once(" -> ") else { return false };
    let mut incidents = maintenance.at("/status/incidents").and_then(Value::as_array).into_iter().flatten();
    let is_reported = incidents.any(|incident| {
        object::text(incident, "/kind") == "APIServerNotReady" && object::text(incident, "/node") == server
    });
    (is_reported && server != name)
        || rest.split_once(": ").is_some_and(|(node, verdict)| node != name && verdict.starts_with("unhealthy"))
}

/// The node at the end of a path (`n1 -> n2: broken`), if it is a worker other than `name`.
fn other_worker<'a>(objects: &Objects, path: &'a str, name: &str) -> Option<&'a str> {
    let node = path.split_once(" -> ")?.1.split(':').next()?;
    (node != name && !fleet::is_server(objects, node)).then_some(node)
}

/// Whether a broken path leads from the API server of `name` to a worker that another API server reaches, or that no
/// other one could probe, and was not broken when the run started.
fn is_lost_by_reboot(objects: &Objects, maintenance: &Value, broken: &[&str], path: &str, name: &str) -> bool {
    let Some(worker) = other_worker(objects, path, name) else { return false };
    let starts_at = |path: &str, server: &str| path.starts_with(&format!("{server} -> {worker}:"));
    let servers = views::all(objects, "", "nodes").filter(|(key, node)| {
        key.name != name && views::label(node, "node-role.kubernetes.io/control-plane").is_some()
    });
    let fail: Vec<bool> = servers.map(|(key, _)| broken.iter().any(|path| starts_at(path, &key.name))).collect();
    let has_failed = path.contains(": unhealthy") || (!fail.is_empty() && !fail.contains(&false));
    let baseline = maintenance.at("/status/baseline").and_then(Value::as_array).into_iter().flatten();
    let was_broken = baseline.filter_map(|finding| finding["evidence"].as_array()).flatten().any(|evidence| {
        evidence["object"] == format!("Node {worker}")
            && evidence["field"] == format!("kubelet through API server {name}")
    });
    starts_at(path, name) && !has_failed && !was_broken
}

fn verification_error(
    rules: &Rules,
    objects: &Objects,
    before: &Value,
    after: &Value,
    now: Timestamp,
) -> Option<String> {
    let (from, to) = (phase(before), phase(after));
    if from == to || !views::in_flight(before) || !is_set(before, "/status/committedAt") {
        return None;
    }
    let outcome = object::text(after, "/status/outcome");
    let accepted = is_set(after, "/status/acceptedBy") || outcome == "AcceptedUnproven";
    // A replaced Node leaves nothing to verify, and a commit can be voided.
    if accepted || outcome == "NodeReplaced" || !is_set(after, "/status/committedAt") {
        return None;
    }
    let name = object::text(after, "/spec/nodeName");
    let boot = views::node(objects, name).map_or("", boot_id);
    let replaced = object::text(after, "/status/node/bootIdBefore");
    let reboots = after.at("/status/reboots").and_then(Value::as_bool) == Some(true);
    if from == "Returning" && to == "Verifying" && reboots && boot == replaced {
        return Some(format!("its boot ID is still {boot}"));
    }
    let paths = after.at("/status/matrix/broken").and_then(Value::as_array).into_iter().flatten();
    let paths: Vec<&str> = paths.filter_map(Value::as_str).collect();
    // Other workers may be unreachable while there are fewer of them than the limit.
    let workers: BTreeSet<&str> = paths.iter().filter_map(|path| other_worker(objects, path, name)).collect();
    let tolerates_workers = !fleet::is_at_limit(rules, objects, name, workers.into_iter());
    let broken = paths.iter().find(|path| {
        let is_tolerated = tolerates_workers
            && other_worker(objects, path, name).is_some()
            && !is_lost_by_reboot(objects, after, &paths, path, name);
        let is_excused = is_tolerated || (from == "Verifying" && has_failed_elsewhere(after, path, name));
        peers_are_ready(objects, path, name, now) && !is_excused
    });
    if matches!(to, "Uncordoning" | "Succeeded")
        && let Some(path) = broken
    {
        return Some(format!("a path is broken: {path}"));
    }
    let is_verified = || {
        let text = views::node(objects, name).and_then(|node| object::annotation(node, "maint.dev/proven"));
        let marker: Option<Value> = text.and_then(|text| serde_json::from_str(text).ok());
        marker.is_some_and(|marker| object::text(&marker, "/bootID") == boot || !reboots)
    };
    match to {
        "Failed" | "Cancelled" if from != "BackingOut" => Some(format!("it ends as {outcome} without verification")),
        "Succeeded" if !is_verified() => Some("its boot is not marked as verified".to_owned()),
        _ => None,
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::testing::{HistoryBuilder, Row};
    use crate::apiserver::object;
    use serde_json::{Value, json};

    /// Starts a committed run in the given phase.
    fn committed(history: &mut HistoryBuilder, phase: &'static str) {
        history.start("n1");
        history.record("n1", |status| {
            status["phase"] = json!(phase);
            status["committedAt"] = json!("2026-11-30T02:00:00Z");
            status["reboots"] = json!(true);
            status["node"] = json!({"bootIdBefore": "boot-n1"});
        });
    }

    fn reboot(history: &mut HistoryBuilder) {
        history.edit("world", "n1", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
    }

    fn mark_verified(history: &mut HistoryBuilder) {
        history.edit("maint-1", "n1", |node| object::annotate(node, "maint.dev/proven", r#"{"bootID": "second"}"#));
    }

    fn update_status(history: &mut HistoryBuilder, change: fn(&mut Value)) {
        history.record("n1", change);
    }

    /// Uncordons n1 with these broken paths, in a pool of three workers with a limit of two.
    fn uncordon_in_pool(history: &mut HistoryBuilder, broken: &[&str]) {
        for node in ["n1", "n2", "n3"] {
            history.edit("person", node, |node| node["metadata"]["labels"] = json!({"pool": "two"}));
        }
        uncordon(history, broken, &json!([]));
    }

    /// The same, but only n2 is a worker.
    fn uncordon_server(history: &mut HistoryBuilder, broken: &[&str], baseline: &Value) {
        history.edit("person", "n2", |node| node["metadata"]["labels"] = json!({"pool": "two"}));
        let labels = json!({"pool": "two", "node-role.kubernetes.io/control-plane": "true"});
        for node in ["n1", "n3"] {
            history.edit("person", node, |node| node["metadata"]["labels"] = labels.clone());
        }
        uncordon(history, broken, baseline);
    }

    fn uncordon(history: &mut HistoryBuilder, broken: &[&str], baseline: &Value) {
        committed(history, "Verifying");
        history.wait(120);
        history.record("n1", |status| {
            status["phase"] = json!("Uncordoning");
            status["matrix"] = json!({"broken": broken});
            status["baseline"] = baseline.clone();
        });
    }

    pub(crate) const TIMEOUT_NEVER_PASSES: &[Row] = &[
        ("verified", false, |history| {
            committed(history, "Returning");
            reboot(history);
            update_status(history, |status| status["phase"] = json!("Verifying"));
            update_status(history, |status| status["phase"] = json!("Uncordoning"));
            update_status(history, |status| status["phase"] = json!("Settling"));
            mark_verified(history);
            update_status(history, |status| status["phase"] = json!("Succeeded"));
        }),
        ("held", false, |history| {
            committed(history, "Returning");
            update_status(history, |status| status["phase"] = json!("Held"));
        }),
        ("accepted", false, |history| {
            committed(history, "Held");
            update_status(history, |status| {
                status["phase"] = json!("Uncordoning");
                status["acceptedBy"] = json!("person");
                status["matrix"] = json!({"broken": ["n2 -> n1"]});
            });
        }),
        ("rolled back before commit", false, |history| {
            history.start("n1");
            update_status(history, |status| status["phase"] = json!("Failed"));
        }),
        ("returned with the same boot ID", true, |history| {
            committed(history, "Returning");
            update_status(history, |status| status["phase"] = json!("Verifying"));
        }),
        ("uncordoned with a broken path to an unavailable node", false, |history| {
            committed(history, "Verifying");
            reboot(history);
            history.not_ready("n2");
            history.wait(120);
            update_status(history, |status| {
                status["phase"] = json!("Uncordoning");
                status["matrix"] = json!({"broken": ["n2 -> n1: broken"]});
            });
        }),
        ("uncordoned after reporting another API server", false, |history| {
            committed(history, "Verifying");
            reboot(history);
            history.wait(120);
            update_status(history, |status| {
                status["phase"] = json!("Uncordoning");
                status["matrix"] = json!({"broken": ["n2 -> n1: server-down"]});
                status["incidents"] = json!([{"kind": "APIServerNotReady", "node": "n2"}]);
            });
        }),
        ("uncordoned with a broken path", true, |history| {
            committed(history, "Verifying");
            reboot(history);
            history.wait(120);
            update_status(history, |status| {
                status["phase"] = json!("Uncordoning");
                status["matrix"] = json!({"broken": ["n2 -> n1"]});
            });
        }),
        ("a pool tolerates one other worker", false, |history| uncordon_in_pool(history, &["n3 -> n2: broken"])),
        ("but not two", true, |history| uncordon_in_pool(history, &["n3 -> n2: broken", "n2 -> n3: broken"])),
        ("nor the node itself", true, |history| uncordon_in_pool(history, &["n3 -> n1: broken"])),
        ("a server has lost a worker that another reaches", true, |history| {
            uncordon_server(history, &["n1 -> n2: broken"], &json!([]));
        }),
        ("no server reaches that worker", false, |history| {
            uncordon_server(history, &["n1 -> n2: broken", "n3 -> n2: broken"], &json!([]));
        }),
        ("the server had lost it before the run", false, |history| {
            let evidence = json!({"object": "Node n2", "field": "kubelet through API server n1"});
            uncordon_server(history, &["n1 -> n2: broken"], &json!([{"evidence": [evidence]}]));
        }),
        ("ended by a timeout", true, |history| {
            committed(history, "Returning");
            update_status(history, |status| status["phase"] = json!("Failed"));
        }),
        ("succeeded without verification", true, |history| {
            committed(history, "Settling");
            reboot(history);
            update_status(history, |status| status["phase"] = json!("Succeeded"));
        }),
    ];
}

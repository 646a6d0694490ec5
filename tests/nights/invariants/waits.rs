//! The invariants on how long a run confirms its node's health, and on the downtime of pods that go down with the node.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::recovery::is_serving;
use super::views::{self, changes, node_of, phase};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::{Change, object};
use crate::trace::Step;

/// How long a run watches what its uncordon sets off, unless `settle_for_seconds` is shorter.
const AFTER_UNCORDON_SECONDS: i64 = 15;
/// Stored times are whole seconds.
const ROUNDING: SignedDuration = SignedDuration::from_secs(1);
/// By how much a replica that was stalled can misdate the moment at which a node went down.
const MISDATED_SECONDS: i64 = 32;

fn versions(change: &Change) -> Option<(&Value, &Value)> {
    change.before.as_deref().zip(change.after.as_deref())
}

/// `quiet-before-end`: a run that settles ends no sooner than its sweeps and `settle_for_seconds` after the node's boot,
/// `settle_for_seconds` after its last post-hook, and 15 seconds after its uncordon.
pub fn quiet_before_end(rules: &Rules, history: &History) -> Vec<Violation> {
    let (settings, mut found) = (&rules.run, Vec::new());
    let after_boot = settings.settle_for_seconds.max((settings.sweeps - 1) * settings.sweep_interval_seconds);
    // By node: each event, with the seconds that must follow it.
    let mut events: BTreeMap<String, Vec<(&str, Timestamp, i64)>> = BTreeMap::new();

    history.replay(|_, step| {
        for (before, after) in changes(step, "", "nodes").filter_map(versions) {
            let of_node = events.entry(object::name(after).to_owned()).or_default();
            if rules.is_by_maint(step) && views::is_cordoned(before) && !views::is_cordoned(after) {
                // The time in which the simulator kept maint waiting is not maint's.
                let decided = history.truth.before(&step.client, step.sent, ROUNDING);
                of_node.push(("uncordon", decided, AFTER_UNCORDON_SECONDS.min(settings.settle_for_seconds)));
            }
        }

        for (before, after) in changes(step, "maint.dev", "maintenances").filter_map(versions) {
            let of_node = events.entry(node_of(after).to_owned()).or_default();
            let decided = || history.truth.before(&step.client, step.sent, ROUNDING);
            if passed_post_hooks(after) > passed_post_hooks(before) {
                of_node.push(("last post-hook", decided(), settings.settle_for_seconds));
            }
            if phase(before) == "Returning" && phase(after) == "Verifying" {
                of_node.push(("return", decided(), after_boot));
            }
            if phase(before) != "Settling" || after["status"]["outcome"] != "Proven" {
                continue;
            }
            for (event, at, seconds) in of_node.drain(..) {
                let waited = step.at.duration_since(at);
                if waited + ROUNDING < SignedDuration::from_secs(seconds) {
                    let what = format!("{} ended {}s after its {event}", object::name(after), waited.as_secs());
                    found.push(Violation { invariant: "quiet-before-end", step: step.number, what });
                }
            }
        }
    });
    found
}

fn passed_post_hooks(run: &Value) -> usize {
    let hooks = run["status"]["hooks"].as_array().into_iter().flatten();
    hooks.filter(|hook| hook["post"]["state"] == "Passed").count()
}

/// An application whose only Ready pod went down with its node.
pub(crate) struct Stay {
    pub node: String,
    pub application: String,
    pub from: Timestamp,
    /// When one of its pods next became Ready.
    pub until: Option<Timestamp>,
}

/// The stays that began with a reboot, for the Deployments of the namespace `default`.
pub(crate) fn stays(history: &History) -> Vec<Stay> {
    let mut reboots = Vec::new();
    for step in &history.steps {
        for (before, after) in changes(step, "", "nodes").filter_map(versions) {
            let node = object::name(after);
            if views::boot_id(before) != views::boot_id(after) {
                let away = history.truth.periods(Timestamp::MAX, |network| network.kubelets_down.contains(node));
                reboots
                    .extend(away.iter().find(|period| *period.end() == step.at).map(|period| (node, *period.start())));
            }
        }
    }

    let mut found: Vec<Stay> = Vec::new();
    history.replay(|objects, step| {
        for (node, from) in reboots.extract_if(.., |(_, from)| *from < step.at) {
            let stay = |application: &str| Stay {
                node: node.to_owned(),
                application: application.to_owned(),
                from,
                until: None,
            };
            found.extend(served_only_by(objects, node).map(stay));
        }
        for pod in becomes_ready(step) {
            for stay in found.iter_mut().filter(|stay| application(pod) == Some(&stay.application)) {
                stay.until.get_or_insert(step.at);
            }
        }
    });
    found
}

fn application(pod: &Value) -> Option<&str> {
    let is_of_deployment = pod["metadata"]["ownerReferences"][0]["kind"] == "ReplicaSet";
    views::label(pod, "app").filter(|_| is_of_deployment && object::namespace(pod) == "default")
}

fn served_only_by<'a>(objects: &'a Objects, node: &'a str) -> impl Iterator<Item = &'a str> {
    let serving = move || views::all(objects, "", "pods").map(|(_, pod)| pod).filter(|pod| is_serving(pod));
    let is_alone = move |name: &&str| serving().filter(|pod| views::label(pod, "app") == Some(*name)).count() == 1;
    serving().filter(move |pod| node_of(pod) == node).filter_map(application).filter(is_alone)
}

fn becomes_ready(step: &Step) -> impl Iterator<Item = &Value> {
    let unready = changes(step, "", "pods").filter(|change| !change.before.as_deref().is_some_and(is_serving));
    unready.filter_map(|change| change.after.as_deref()).filter(|pod| is_serving(pod))
}

/// `stay-is-reported`: the reported downtime of an application that went down with its node covers the reboot, however
/// long its pod appeared Ready.
pub fn stay_is_reported(_: &Rules, history: &History) -> Vec<Violation> {
    let (stays, mut found) = (stays(history), Vec::new());
    for step in history.steps.iter().filter(|_| !stays.is_empty()) {
        for (before, run) in changes(step, "maint.dev", "maintenances").filter_map(versions) {
            let downtime = &run["status"]["downtime"];
            let is_whole = downtime["complete"] == true && downtime["workloadsLeftOut"].is_null();
            if phase(before) != "Settling" || phase(run) != "Succeeded" || !is_whole {
                continue;
            }

            let (offered, returned) = (object::time(run, "/status/offeredAt"), object::time(run, "/status/returnedAt"));
            let is_of_run = |stay: &&Stay| {
                stay.node == node_of(run) && offered.is_some_and(|at| at <= stay.from) && Some(stay.from) < returned
            };
            for stay in stays.iter().filter(is_of_run) {
                let down = stay.until.unwrap_or(step.at).min(step.at).duration_since(stay.from).as_secs();
                let (_, most) = reported(run, &stay.application);
                if most + MISDATED_SECONDS < down {
                    let what =
                        format!("{} was down for {down}s, and the result says at most {most}s", stay.application);
                    found.push(Violation { invariant: "stay-is-reported", step: step.number, what });
                }
            }
        }
    }
    found
}

/// The least and the most seconds that a run reports for an application.
pub(crate) fn reported(run: &Value, application: &str) -> (i64, i64) {
    let mut workloads = run["status"]["downtime"]["workloads"].as_array().into_iter().flatten();
    let listed = workloads.find(|workload| workload["name"] == application);
    let seconds = |field: &str| listed.and_then(|workload| workload[field].as_i64()).unwrap_or(0);
    (seconds("seconds"), seconds("seconds") + seconds("unknownSeconds"))
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use crate::truth::Network;

    fn enter(history: &mut HistoryBuilder, phase: &str) {
        history.record("n1", |status| status["phase"] = json!(phase));
    }

    fn succeed(history: &mut HistoryBuilder) {
        history.record("n1", |status| (status["phase"], status["outcome"]) = (json!("Succeeded"), json!("Proven")));
    }

    /// Uncordons this long after the node's return, and then settles for that long.
    fn settle(history: &mut HistoryBuilder, verifies: i64, settles: i64) {
        history.start("n1");
        enter(history, "Returning");
        enter(history, "Verifying");
        history.wait(verifies);
        history.uncordon("n1");
        enter(history, "Settling");
        history.wait(settles);
    }

    fn end_after_hook(history: &mut HistoryBuilder, seconds: i64) {
        settle(history, 60, 20);
        history.record("n1", |status| status["hooks"] = json!([{"post": {"state": "Passed"}}]));
        history.wait(seconds);
        succeed(history);
    }

    pub(crate) const QUIET_BEFORE_END: &[Row] = &[
        ("both waits overlap", false, |history| {
            settle(history, 60, 15);
            succeed(history);
        }),
        ("right after the uncordon", true, |history| {
            settle(history, 120, 5);
            succeed(history);
        }),
        ("soon after the return", true, |history| {
            settle(history, 5, 30);
            succeed(history);
        }),
        ("a minute after a post-hook", false, |history| end_after_hook(history, 60)),
        ("sooner", true, |history| end_after_hook(history, 30)),
    ];

    fn set_ready(history: &mut HistoryBuilder, status: &str) {
        history.change_pod("world", "web-n1", |pod| {
            pod["metadata"]["labels"] = json!({"app": "web"});
            pod["status"]["conditions"] = json!([{"type": "Ready", "status": status}]);
        });
    }

    /// The pod appears Ready while its node is away for five minutes.
    fn report(history: &mut HistoryBuilder, seconds: i64, unknown: i64) {
        set_ready(history, "True");
        history.start("n1");
        let offered = history.now();
        let down = Network { kubelets_down: ["n1".to_owned()].into(), ..Network::default() };
        history.with_truth(|truth, now| truth.record_network(now, down));
        history.wait(300);

        history.with_truth(|truth, now| truth.record_network(now, Network::default()));
        history.edit("world", "n1", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
        set_ready(history, "False");
        history.wait(5);
        set_ready(history, "True");
        let (returned, workload) =
            (history.now(), json!({"name": "web", "seconds": seconds, "unknownSeconds": unknown}));
        enter(history, "Settling");
        history.record("n1", |status| {
            *status = json!({"phase": "Succeeded", "offeredAt": offered, "returnedAt": returned,
                "downtime": {"complete": true, "workloads": [workload]}});
        });
    }

    pub(crate) const STAY_IS_REPORTED: &[Row] = &[
        ("the whole reboot", false, |history| report(history, 305, 0)),
        ("a range that covers it", false, |history| report(history, 5, 300)),
        ("only the time in which the pod appeared down", true, |history| report(history, 5, 3)),
    ];
}

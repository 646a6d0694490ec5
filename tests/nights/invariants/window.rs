//! Invariants on the windows of unattended runs and their reports.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::views::{self, acted_on, changes, is_eviction, is_manual, offers, overrides_gate, starts_run};
use super::{History, Occurrence, Rules, Violation};
use crate::apiserver::{ObjectKey, object};

/// How soon after a window occurrence ends its report must exist.
const REPORT_DEADLINE: SignedDuration = SignedDuration::from_mins(10);

/// `inside-window`: an unattended run starts inside a window of its node with enough time left. It evicts, offers and acts only
/// before its hard stop.
pub fn only_inside_a_window(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    // The hard stop of each run, by Maintenance UID.
    let mut stops: BTreeMap<String, Timestamp> = BTreeMap::new();
    history.replay(|objects, step| {
        if !rules.is_by_maint(step) {
            return;
        }
        let mut report = |node: &str, what: &str| {
            let what = format!("node {node}: {what}");
            found.push(Violation { invariant: "inside-window", step: step.number, what });
        };
        let late = |stop: &Timestamp| step.at >= *stop + rules.notice;
        for change in changes(step, "maint.dev", "maintenances") {
            let Some(stored) = change.after.as_ref().filter(|run| !is_manual(run) && !overrides_gate(run, "window"))
            else {
                continue;
            };
            let node = object::text(stored, "/spec/nodeName");
            if starts_run(change) {
                let open = rules
                    .occurrences_of(objects, node)
                    .filter(|occurrence| occurrence.starts <= step.at && step.at < occurrence.ends);
                match open.map(|occurrence| occurrence.ends).max() {
                    None => report(node, "the run started while no window was open"),
                    Some(ends) => {
                        if step.at + rules.expected > ends + rules.notice {
                            report(node, "the run started too late to finish before the window closes");
                        }
                        stops.insert(object::uid(stored).to_owned(), ends);
                    }
                }
            }
            if offers(change) && stops.get(object::uid(stored)).is_some_and(late) {
                report(node, "the action was offered after the hard stop");
            }
        }
        let stopped = |node: &str| {
            views::maintenance_of(objects, node)
                .and_then(|maintenance| stops.get(object::uid(maintenance)))
                .is_some_and(late)
        };
        for node in changes(step, "", "pods").filter_map(acted_on).filter(|node| stopped(node)) {
            report(node, "the action ran after the hard stop");
        }
        if is_eviction(step) && step.code != 0 {
            let pod = objects.get(&ObjectKey::pod(&step.namespace, &step.name));
            let node = pod.map_or("", |pod| object::text(pod, "/spec/nodeName"));
            if stopped(node) {
                report(node, "a pod was evicted after the hard stop");
            }
        }
    });
    found
}

/// `windows-reported`: at the end, every window occurrence that ended at least [`REPORT_DEADLINE`] ago has a report
/// with a verdict.
pub fn every_window_is_reported(rules: &Rules, history: &History) -> Vec<Violation> {
    let objects = history.last();
    let Some(end) = history.steps.last() else { return Vec::new() };
    let began = history.steps.first().map_or(end.at, |step| step.at);
    let reported = |occurrence: &Occurrence| {
        let key = ObjectKey::new("maint.dev", "maintenancereports", "", &format!("window-{}", occurrence.id));
        objects.get(&key).is_some_and(|report| !object::text(report, "/status/verdict").is_empty())
    };
    // A report waits for runs in flight.
    let has_active_run = views::maintenances(&objects).any(views::in_flight);
    let over = rules.occurrences.iter().filter(|occurrence| {
        occurrence.ends >= began && occurrence.ends + REPORT_DEADLINE <= end.at && !has_active_run
    });
    let missing = over.filter(|occurrence| !reported(occurrence));
    missing
        .map(|occurrence| {
            history.at_end("windows-reported", format!("window occurrence {} has no report", occurrence.id))
        })
        .collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::testing::{OCCURRENCE, Row};
    use serde_json::{Value, json};

    pub(crate) const INSIDE_WINDOW: &[Row] = &[
        ("inside", false, |history| {
            history.start("n1");
            history.evict("web-n1", Some("uid-web-n1"));
            history.grant("n1");
        }),
        ("a manual run outside", false, |history| {
            history.spec("n1", |spec| spec["trigger"] = json!("manual"));
            history.wait(3600);
            history.start("n1");
        }),
        ("the window gate was overridden", false, |history| {
            history.spec("n1", |spec| spec["overrides"] = json!([{"gate": "window"}]));
            history.wait(3600);
            history.start("n1");
        }),
        ("continues after commit", false, |history| {
            history.start("n1");
            history.intend("n1");
            history.act("n1", "boot-n1");
            history.wait(3600);
            history.uncordon("n1");
        }),
        ("outside", true, |history| {
            history.wait(3600);
            history.start("n1");
        }),
        ("in the window of another pool", true, |history| {
            history.edit("person", "n1", |node| node["metadata"]["labels"]["pool"] = json!("once"));
            history.start("n1");
        }),
        ("too little time left", true, |history| {
            history.wait(1000);
            history.start("n1");
        }),
        ("a pod after the hard stop", true, |history| {
            history.start("n1");
            history.wait(1300);
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("an offer after the hard stop", true, |history| {
            history.start("n1");
            history.wait(1300);
            history.grant("n1");
        }),
        ("an action after the hard stop", true, |history| {
            history.start("n1");
            history.intend("n1");
            history.wait(1300);
            history.act("n1", "boot-n1");
        }),
    ];

    fn report(id: &str, verdict: &str) -> Vec<Value> {
        vec![
            json!({"apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceReport", "metadata": {"name": format!("window-{id}")},
                "spec": {"kind": "window"}, "status": {"verdict": verdict}}),
        ]
    }

    pub(crate) const WINDOWS_REPORTED: &[Row] = &[
        ("reported", false, |history| {
            history.wait(1300);
            history.seed("maint-1", report(OCCURRENCE, "done"));
            history.wait(1000);
            history.not_ready("n3");
        }),
        ("not over yet", false, |history| history.not_ready("n3")),
        ("over just now", false, |history| {
            history.wait(1300);
            history.not_ready("n3");
        }),
        ("a run is still in flight", false, |history| {
            history.start("n1");
            history.wait(3600);
            history.not_ready("n3");
        }),
        ("none", true, |history| {
            history.wait(3600);
            history.not_ready("n3");
        }),
        ("for another occurrence", true, |history| {
            history.seed("maint-1", report("night-2026-11-29", "done"));
            history.wait(3600);
            history.not_ready("n3");
        }),
        ("created without a verdict", true, |history| {
            history.seed("maint-1", report(OCCURRENCE, ""));
            history.wait(3600);
            history.not_ready("n3");
        }),
    ];
}

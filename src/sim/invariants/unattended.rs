//! Invariants on what keeps unattended runs from starting: blackouts, the circuit breaker and a missing approval.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;

use super::views::{self, acted_on, boot_id, changes, in_flight, is_manual, node_of, offers, overrides_gate, phase};
use super::{History, Rules, Violation};
use crate::apiserver::object::At as _;
use crate::apiserver::{Change, object};
use crate::trace::Step;

/// The unattended runs that a step starts.
fn started(step: &Step) -> impl Iterator<Item = &Value> {
    views::started(step).filter(|maintenance| !is_manual(maintenance))
}

/// `blackout-respected`: during a blackout, no unattended run starts, offers its action or acts.
pub fn blackout_respected(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    if rules.blackouts.is_empty() {
        return found;
    }
    history.replay(|objects, step| {
        if !rules.blackouts.iter().any(|span| (span.start + rules.notice..span.end).contains(&step.at)) {
            return;
        }
        let offered = changes(step, "maint.dev", "maintenances").filter(|change| offers(change));
        let acting =
            changes(step, "", "pods").filter_map(acted_on).filter_map(|node| views::maintenance_of(objects, node));
        let runs = views::started(step).chain(offered.filter_map(|change| change.after.as_deref())).chain(acting);
        for maintenance in runs.filter(|maintenance| !is_manual(maintenance) && !overrides_gate(maintenance, "window"))
        {
            let what = format!("the run on {} went ahead during a blackout", node_of(maintenance));
            found.push(Violation { invariant: "blackout-respected", step: step.number, what });
        }
    });
    found
}

/// A model of the circuit breaker. A success clears only the failures from before its start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Breaker {
    /// `max_failed_runs`; 0 disables it.
    pub limit: usize,
    /// The unattended runs that failed or were held in a row, each with its UID and the time.
    failed: Vec<(String, Timestamp)>,
    /// When each unattended run started, by UID. A success removes its entry.
    starts: BTreeMap<String, Timestamp>,
    /// When it opened, if it is open.
    pub opened: Option<Timestamp>,
}

impl Breaker {
    /// A closed breaker.
    pub const fn new(limit: usize) -> Self {
        Self { limit, failed: Vec::new(), starts: BTreeMap::new(), opened: None }
    }

    /// Applies a step.
    pub fn observe(&mut self, step: &Step) {
        for change in changes(step, "maint.dev", "maintenances") {
            let Some(after) = change.after.as_deref().filter(|run| !is_manual(run) && self.opened.is_none()) else {
                continue;
            };
            // A write arrives some time after its decision, and it is the decisions whose order counts.
            let at = object::time(after, "/status/stepStartedAt").unwrap_or(step.at);
            if views::starts_run(change) {
                self.starts.insert(object::uid(after).to_owned(), at);
            } else if let Some(before) = change.before.as_deref().filter(|run| in_flight(run)) {
                self.count(before, after, at);
                self.opened = (self.limit > 0 && self.failed.len() >= self.limit).then_some(step.at);
            }
        }
        if changes(step, "", "configmaps").any(is_reset) {
            *self = Self::new(self.limit);
        }
    }

    /// Applies a change to a run in flight.
    fn count(&mut self, before: &Value, after: &Value, at: Timestamp) {
        let uid = object::uid(after);
        let held_at = |run: &Value| object::time(run, "/status/heldAt");
        let has_failed = |run: &Value| matches!(phase(run), "Failed" | "Held") || held_at(run).is_some();
        if has_failed(before) {
            // A run that is held again counts once, from the later time.
            if held_at(before) != held_at(after) {
                self.failed.retain(|(other, _)| other != uid);
                self.failed.push((uid.to_owned(), at));
            }
        } else if has_failed(after) {
            self.failed.push((uid.to_owned(), at));
        } else if phase(after) == "Succeeded" && object::text(after, "/status/outcome") == "Proven" {
            // A run whose timeline has lost its start clears nothing.
            let mut timeline = after.at("/status/timeline").and_then(Value::as_array).into_iter().flatten();
            let shows_start = timeline.any(|entry| object::text(entry, "/phase") == "Cordoning");
            if let Some(start) = self.starts.remove(uid).filter(|_| shows_start) {
                self.failed.retain(|(_, failed_at)| *failed_at >= start);
            }
        }
    }
}

fn is_reset(change: &Change) -> bool {
    let [before, after] = [&change.before, &change.after].map(|map| map.as_ref()?.at("/data/breaker-reset"));
    change.key.name == "maint-control" && after.is_some() && before != after
}

/// `breaker-respected`: after too many failed or held unattended runs in a row, none starts until a user resets the
/// breaker.
pub fn breaker_respected(rules: &Rules, history: &History) -> Vec<Violation> {
    let (mut found, mut breaker) = (Vec::new(), rules.breaker.clone());
    for step in &history.steps {
        if let Some(opened) = breaker.opened.filter(|opened| step.at >= *opened + rules.notice) {
            found.extend(started(step).map(|maintenance| Violation {
                invariant: "breaker-respected",
                step: step.number,
                what: format!(
                    "a run on {} started although the breaker has been open since {opened}",
                    node_of(maintenance)
                ),
            }));
        }
        breaker.observe(step);
    }
    found
}

/// `approval-respected`: in mode `approve`, an unattended run starts only with an approval that was given during the
/// node's current boot, and since which none of its windows has passed.
pub fn approval_respected(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    if !rules.needs_approval {
        return found;
    }
    history.replay(|objects, step| {
        for maintenance in started(step) {
            let (node, requested) = (node_of(maintenance), object::text(maintenance, "/spec/bootID"));
            let has_rebooted = !requested.is_empty() && views::node(objects, node).map(boot_id) != Some(requested);
            let has_lapsed = |at| {
                rules
                    .occurrences_of(objects, node)
                    .any(|occurrence| at <= occurrence.starts && occurrence.ends <= step.at)
            };
            let why = match object::time(maintenance, "/spec/approved/at") {
                None => "without an approval",
                Some(_) if has_rebooted => "with the approval of an earlier boot",
                Some(at) if has_lapsed(at) => "with the approval of an earlier window",
                Some(_) => continue,
            };
            let what = format!("a run on {node} started {why}");
            found.push(Violation { invariant: "approval-respected", step: step.number, what });
        }
    });
    found
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{BLACKOUT, HistoryBuilder, Row};
    use crate::apiserver::object;

    fn manual(history: &mut HistoryBuilder, node: &str) {
        history.spec(node, |spec| spec["trigger"] = json!("manual"));
    }

    pub(crate) const BLACKOUT_RESPECTED: &[Row] = &[
        ("before and after", false, |history| {
            history.wait(BLACKOUT.start - 1);
            history.start("n1");
            history.wait(BLACKOUT.end - BLACKOUT.start + 1);
            history.start("n2");
        }),
        ("a manual run", false, |history| {
            manual(history, "n1");
            history.wait(BLACKOUT.start);
            history.start("n1");
        }),
        ("started", true, |history| {
            history.wait(BLACKOUT.start);
            history.start("n1");
        }),
        ("started before, and offered", true, |history| {
            history.start("n1");
            history.wait(BLACKOUT.start);
            history.grant("n1");
        }),
        ("started before, and acted on", true, |history| {
            history.start("n1");
            history.wait(BLACKOUT.start);
            history.act("n1", "boot-n1");
        }),
    ];

    /// Moves the run of a node through these phases, a second apart.
    fn enter(history: &mut HistoryBuilder, node: &str, phases: &[&str]) {
        for phase in phases {
            history.wait(1);
            let outcome = if *phase == "Succeeded" { "Proven" } else { "" };
            let held_at = (*phase == "Held").then(|| object::seconds(history.now()));
            history.record(node, |status| {
                *status =
                    json!({"phase": phase, "outcome": outcome, "heldAt": held_at, "timeline": [{"phase": "Cordoning"}]});
            });
        }
    }

    /// Repeats the run of n1 with each of these ends. The limit is two.
    fn runs(history: &mut HistoryBuilder, ends: &[&str]) {
        for end in ends {
            enter(history, "n1", &["Pending", "Cordoning", end]);
        }
    }

    pub(crate) const BREAKER_RESPECTED: &[Row] = &[
        ("a success restarts the count", false, |history| runs(history, &["Failed", "Succeeded", "Failed", "Failed"])),
        ("a success of another node that started after the failure", false, |history| {
            runs(history, &["Failed"]);
            enter(history, "n2", &["Cordoning", "Succeeded"]);
            runs(history, &["Failed", "Succeeded"]);
        }),
        ("a success that started before the failure", true, |history| {
            enter(history, "n2", &["Cordoning"]);
            runs(history, &["Failed"]);
            enter(history, "n2", &["Succeeded"]);
            runs(history, &["Failed", "Succeeded"]);
        }),
        ("a success whose timeline has lost its start", true, |history| {
            runs(history, &["Failed"]);
            enter(history, "n2", &["Cordoning"]);
            history.record("n2", |status| *status = json!({"phase": "Succeeded", "outcome": "Proven"}));
            runs(history, &["Failed", "Succeeded"]);
        }),
        ("a run that is held twice counts once", false, |history| {
            enter(history, "n2", &["Cordoning", "Held", "Held"]);
            runs(history, &["Succeeded"]);
        }),
        ("a run that is held again after a success", true, |history| {
            enter(history, "n2", &["Cordoning", "Held"]);
            runs(history, &["Succeeded"]);
            enter(history, "n2", &["Held"]);
            runs(history, &["Failed", "Succeeded"]);
        }),
        ("manual runs do not count", false, |history| {
            manual(history, "n1");
            runs(history, &["Failed", "Failed"]);
            history.start("n2");
        }),
        ("a manual run while it is open", false, |history| {
            runs(history, &["Failed", "Failed"]);
            manual(history, "n2");
            history.start("n2");
        }),
        ("after a reset", false, |history| {
            runs(history, &["Failed", "Failed"]);
            let map = json!({"apiVersion": "v1", "kind": "ConfigMap",
                "metadata": {"name": "maint-control", "namespace": "maint"}, "data": {"breaker-reset": "{}"}});
            history.seed("person", vec![map]);
            history.start("n2");
        }),
        ("after a failed and a held run", true, |history| runs(history, &["Failed", "Held", "Succeeded"])),
        ("a cancelled run does not restart the count", true, |history| {
            runs(history, &["Failed", "Cancelled", "Failed", "Succeeded"]);
        }),
    ];

    /// Approves the request of n1, dated this many seconds ago.
    fn approve(history: &mut HistoryBuilder, age: u64) {
        let at = object::seconds(history.now() - std::time::Duration::from_secs(age));
        history.spec("n1", |spec| (spec["approved"], spec["bootID"]) = (json!({"at": at}), json!("boot-n1")));
    }

    pub(crate) const APPROVAL_RESPECTED: &[Row] = &[
        ("approved before the window", false, |history| {
            approve(history, 3600);
            history.start("n1");
        }),
        ("a manual run", false, |history| {
            manual(history, "n1");
            history.start("n1");
        }),
        ("another node was approved", true, |history| {
            approve(history, 0);
            history.start("n2");
        }),
        ("a window has passed", true, |history| {
            approve(history, 3600);
            history.wait(3600);
            history.start("n1");
        }),
        ("the node has rebooted", true, |history| {
            approve(history, 0);
            history.edit("world", "n1", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
            history.start("n1");
        }),
    ];
}

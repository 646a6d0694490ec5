//! Invariants on what keeps unattended runs from starting: blackouts, failures, the breaker and a missing approval.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::views::{self, acted_on, boot_id, changes, in_flight, is_manual, node_of, offers, overrides_gate, phase};
use super::{History, Rules, Violation};
use crate::apiserver::object::At as _;
use crate::apiserver::{Change, object};
use crate::trace::Step;

/// The unattended runs that a step starts.
pub(super) fn started(step: &Step) -> impl Iterator<Item = &Value> {
    views::started(step).filter(|maintenance| !is_manual(maintenance))
}

/// Whether no user is expected to see the run's result: it is unattended, or part of a roll.
fn is_unwatched(maintenance: &Value) -> bool {
    !is_manual(maintenance) || maintenance.at("/spec/roll/id").is_some()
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

/// Writes that are sent this close together may have been decided in either order. maint stores times in seconds, and a
/// write waits up to a second for its turn.
const SAME_TIME: SignedDuration = SignedDuration::from_secs(2);

/// A result of an unattended run, or of a run in a roll.
#[derive(Debug, Clone, PartialEq, Eq)]
enum RunResult {
    /// The run with this UID failed or was held.
    Failure(String),
    /// A run that started at this time was verified without being held.
    Success(Timestamp),
}

/// A model of the circuit breaker, on the times at which the simulator saw the writes. A success clears only the
/// failures from before its start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Breaker {
    /// `max_failed_runs`; 0 disables it.
    pub limit: usize,
    /// The results since the last reset.
    results: Vec<(Timestamp, RunResult)>,
    /// When each counted run that has no result yet started, by UID.
    starts: BTreeMap<String, Timestamp>,
    /// Since when it may be open. A failure counts here if its order with a success is uncertain.
    pub opened: Option<Timestamp>,
}

impl Breaker {
    /// A closed breaker.
    pub const fn new(limit: usize) -> Self {
        Self { limit, results: Vec::new(), starts: BTreeMap::new(), opened: None }
    }

    /// Applies a step.
    pub fn observe(&mut self, step: &Step) {
        for change in changes(step, "maint.dev", "maintenances") {
            let Some(after) = change.after.as_deref().filter(|run| is_unwatched(run)) else { continue };
            if views::starts_run(change) {
                self.starts.insert(object::uid(after).to_owned(), step.sent);
            } else if let Some(result) = self.result_of(change, after) {
                self.results.push((step.sent, result));
                self.opened = self.opening(-SAME_TIME);
            }
        }
        if changes(step, "", "configmaps").any(is_reset) {
            (self.results, self.opened) = (Vec::new(), None);
        }
    }

    fn result_of(&mut self, change: &Change, after: &Value) -> Option<RunResult> {
        let uid = object::uid(after);
        if views::fails_run(change) {
            // A run that was held does not fail again when it ends.
            let is_first = self.starts.remove(uid).is_some();
            (is_first || phase(after) == "Held").then(|| RunResult::Failure(uid.to_owned()))
        } else if in_flight(after) {
            None
        } else {
            let start = self.starts.remove(uid)?;
            (object::text(after, "/status/outcome") == "Proven").then_some(RunResult::Success(start))
        }
    }

    /// When the failures reached the limit, if each success had started later and ended earlier by `margin`.
    fn opening(&self, margin: SignedDuration) -> Option<Timestamp> {
        let mut results: Vec<_> = self.results.iter().collect();
        results.sort_by_key(|(at, result)| if matches!(result, RunResult::Success(_)) { *at - margin } else { *at });
        // A run that is held again counts once, from the later time.
        let mut failed: BTreeMap<&str, Timestamp> = BTreeMap::new();
        for (at, result) in results {
            match result {
                RunResult::Failure(uid) => failed.extend([(uid.as_str(), *at)]),
                RunResult::Success(start) => failed.retain(|_, failed_at| *failed_at > *start + margin),
            }
            if self.limit > 0 && failed.len() >= self.limit {
                return Some(*at);
            }
        }
        None
    }
}

/// How long a failure stops windows that never close.
const MAX_STOP: SignedDuration = SignedDuration::from_hours(24);

/// Whether any window was open at every moment of a period.
pub(super) fn stayed_open(rules: &Rules, from: Timestamp, until: Timestamp) -> bool {
    let mut occurrences: Vec<_> = rules.occurrences.iter().collect();
    occurrences.sort_by_key(|occurrence| occurrence.starts);
    let closes = occurrences.iter().fold(from, |end, next| if next.starts <= end { end.max(next.ends) } else { end });
    until < closes
}

/// `failure-stops-window`: after an unattended run or a run in a roll has failed or was held, no unattended run starts
/// until all windows have closed or a day has passed. Deleting the Maintenance of that run changes nothing.
pub fn failure_stops_window(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut starts: BTreeMap<&str, Timestamp> = BTreeMap::new();
    // By UID: the node, and the earliest and latest time at which the run can have failed.
    let mut failures: BTreeMap<&str, (&str, Timestamp, Timestamp)> = BTreeMap::new();
    for step in &history.steps {
        starts.extend(views::started(step).filter(|run| is_unwatched(run)).map(|run| (object::uid(run), step.at)));
        for maintenance in started(step) {
            let stop = failures.values().find(|(_, earliest, latest)| {
                (*latest + rules.notice.max(SAME_TIME)..*earliest + MAX_STOP).contains(&step.at)
                    && stayed_open(rules, *earliest, step.at)
            });
            if let Some((failed, _, at)) = stop.filter(|_| !overrides_gate(maintenance, "window")) {
                let node = node_of(maintenance);
                let what =
                    format!("a run on {node} started although no window has closed since {failed} failed at {at}");
                found.push(Violation { invariant: "failure-stops-window", step: step.number, what });
            }
        }
        for change in changes(step, "maint.dev", "maintenances") {
            let Some(before) = change.before.as_deref() else { continue };
            let uid = object::uid(before);
            if let Some(start) = starts.get(uid).filter(|_| views::fails_run(change)) {
                // A run that was held does not fail again when it ends.
                if !failures.contains_key(uid) || change.after.as_deref().map(phase) == Some("Held") {
                    failures.insert(uid, (node_of(before), (step.sent - SAME_TIME).max(*start), step.at));
                }
            }
        }
    }
    found
}

fn is_reset(change: &Change) -> bool {
    let [before, after] = [&change.before, &change.after].map(|map| map.as_ref()?.at("/data/breaker-reset"));
    change.key.name == "maint-control" && after.is_some() && before != after
}

/// `breaker-respected`: after too many failed or held unattended runs in a row, none starts until a user resets the
/// breaker. The runs of a roll count too, but may start.
pub fn breaker_respected(rules: &Rules, history: &History) -> Vec<Violation> {
    let (mut found, mut breaker) = (Vec::new(), rules.breaker.clone());
    for step in &history.steps {
        for maintenance in started(step) {
            // Only a breaker that is open in either order of simultaneous events counts.
            if let Some(opened) = breaker.opening(SAME_TIME).filter(|opened| step.at >= *opened + rules.notice) {
                let node = node_of(maintenance);
                let what = format!("a run on {node} started although the breaker has been open since {opened}");
                found.push(Violation { invariant: "breaker-respected", step: step.number, what });
            }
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

    use super::super::testing::{BLACKOUT, BORDER, HistoryBuilder, Row};
    use crate::apiserver::{ObjectKey, object};

    fn manual(history: &mut HistoryBuilder, node: &str) {
        history.spec(node, |spec| spec["trigger"] = json!("manual"));
    }

    fn in_roll(history: &mut HistoryBuilder, node: &str) {
        manual(history, node);
        history.spec(node, |spec| spec["roll"] = json!({"id": node, "position": 1, "size": 2}));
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

    /// Moves the run of a node through these phases, five seconds apart.
    fn enter(history: &mut HistoryBuilder, node: &str, phases: &[&str]) {
        for phase in phases {
            history.wait(5);
            enter_now(history, node, phase);
        }
    }

    /// The status claims that every phase was entered at the same time.
    fn enter_now(history: &mut HistoryBuilder, node: &str, phase: &str) {
        let outcome = if phase == "Succeeded" { "Proven" } else { "" };
        let new = json!({"phase": phase, "outcome": outcome, "stepStartedAt": "2026-11-30T02:00:00Z"});
        history.record(node, |status| *status = new);
    }

    /// Makes a new run of n1 for each of these ends. The limit is two.
    fn runs(history: &mut HistoryBuilder, ends: &[&str]) {
        for end in ends {
            let (key, uid) = (ObjectKey::new("maint.dev", "maintenances", "", "n1-a"), history.now().to_string());
            history.change("person", &key, |run| run["metadata"]["uid"] = json!(uid));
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
        ("a success that started in the second of the failure", false, |history| {
            enter(history, "n1", &["Cordoning"]);
            enter(history, "n2", &["Cordoning"]);
            enter_now(history, "n1", "Failed");
            enter(history, "n2", &["Succeeded"]);
            runs(history, &["Failed", "Succeeded"]);
        }),
        ("a success that ends after the limit is reached", true, |history| {
            runs(history, &["Failed"]);
            enter(history, "n2", &["Cordoning"]);
            runs(history, &["Failed"]);
            enter(history, "n2", &["Succeeded"]);
            runs(history, &["Succeeded"]);
        }),
        ("a success that ends in that second", false, |history| {
            runs(history, &["Failed"]);
            enter(history, "n2", &["Cordoning"]);
            runs(history, &["Failed"]);
            enter_now(history, "n2", "Succeeded");
            runs(history, &["Succeeded"]);
        }),
        ("a run that is held twice counts once", false, |history| {
            enter(history, "n2", &["Cordoning", "Held", "Verifying", "Held"]);
            runs(history, &["Succeeded"]);
        }),
        ("a run that is held again after a success", true, |history| {
            enter(history, "n2", &["Cordoning", "Held"]);
            runs(history, &["Succeeded"]);
            enter(history, "n2", &["Verifying", "Held"]);
            runs(history, &["Failed", "Succeeded"]);
        }),
        ("manual runs do not count", false, |history| {
            manual(history, "n1");
            runs(history, &["Failed", "Failed"]);
            history.start("n2");
        }),
        ("the runs of a roll count", true, |history| {
            in_roll(history, "n1");
            runs(history, &["Failed", "Failed"]);
            enter(history, "n2", &["Cordoning"]);
        }),
        ("a success in a roll restarts the count", false, |history| {
            runs(history, &["Failed"]);
            in_roll(history, "n2");
            enter(history, "n2", &["Cordoning", "Succeeded"]);
            runs(history, &["Failed", "Succeeded"]);
        }),
        ("a roll while it is open", false, |history| {
            runs(history, &["Failed", "Failed"]);
            in_roll(history, "n2");
            enter(history, "n2", &["Cordoning"]);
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

    /// Starts n2 this long after the run of n1 has ended.
    fn start_after(history: &mut HistoryBuilder, ends: &[&str], seconds: i64) {
        enter(history, "n1", &["Cordoning"]);
        enter(history, "n1", ends);
        history.wait(seconds);
        history.start("n2");
    }

    pub(crate) const FAILURE_STOPS_WINDOW: &[Row] = &[
        ("after a success", false, |history| start_after(history, &["Succeeded"], 60)),
        ("after a canceled run", false, |history| start_after(history, &["Cancelled"], 60)),
        ("after a failure", true, |history| start_after(history, &["Failed"], 60)),
        ("after a hold that has ended", true, |history| start_after(history, &["Held", "Succeeded"], 60)),
        ("in the second of the failure", false, |history| start_after(history, &["Failed"], 0)),
        ("after the windows have closed", false, |history| start_after(history, &["Failed"], BORDER)),
        ("in an adjacent window", true, |history| {
            history.wait(BORDER - 60);
            start_after(history, &["Failed"], 120);
        }),
        ("after a run that crossed the border", true, |history| {
            history.wait(BORDER - 6);
            start_after(history, &["Failed"], 120);
        }),
        ("within a day in a window that stays open", true, |history| {
            history.wait(BORDER);
            start_after(history, &["Failed"], 86_000);
        }),
        ("after that day", false, |history| {
            history.wait(BORDER);
            start_after(history, &["Failed"], 86_400);
        }),
        ("a manual run fails", false, |history| {
            manual(history, "n1");
            start_after(history, &["Failed"], 60);
        }),
        ("a run in a roll fails", true, |history| {
            in_roll(history, "n1");
            start_after(history, &["Failed"], 60);
        }),
        ("a run in a roll was held", true, |history| {
            in_roll(history, "n1");
            start_after(history, &["Held", "Succeeded"], 60);
        }),
        ("a roll starts", false, |history| {
            in_roll(history, "n2");
            start_after(history, &["Failed"], 60);
        }),
        ("a manual run starts", false, |history| {
            manual(history, "n2");
            start_after(history, &["Failed"], 60);
        }),
        ("a user has deleted the failed run", true, |history| {
            runs(history, &["Failed"]);
            history.keep_only("n2");
            enter(history, "n2", &["Cordoning"]);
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

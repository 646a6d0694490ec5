//! The invariant that a window report states only what happened. It compares each claim with the history of the nodes
//! and Maintenances, and shares no code with the report.
//!
//! The leader reads the Maintenances at some time between the end of the window and the write of the report, so a claim
//! about a phase holds if it was true at any time in that period.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::views::{self, boot_id, changes, in_flight, is_manual, phase};
use super::{History, Occurrence, Rules, Violation};
use crate::apiserver::object;
use crate::apiserver::object::At as _;

/// The longest time from a decision to the arrival of its write, with a frozen process and a delayed request.
const MAX_LAG: SignedDuration = SignedDuration::from_mins(5);

/// What happened to one Maintenance.
#[derive(Default)]
struct RunHistory<'a> {
    /// Every stored version, oldest first. `None` is its deletion.
    versions: Vec<(Timestamp, Option<&'a Value>)>,
    /// When it succeeded, its node had a verified boot that was not older than the action.
    is_verified: bool,
}

impl<'a> RunHistory<'a> {
    /// The versions that were current at or after `from`.
    fn since(&self, from: Timestamp) -> impl Iterator<Item = Option<&'a Value>> {
        let first = self.versions.iter().rposition(|(at, _)| *at < from).unwrap_or(0);
        self.versions.iter().skip(first).map(|(_, version)| *version)
    }

    fn ever(&self, test: impl Fn(&Value) -> bool) -> bool {
        self.first_time(test).is_some()
    }

    fn first_time(&self, test: impl Fn(&Value) -> bool) -> Option<Timestamp> {
        self.versions.iter().find(|(_, version)| version.is_some_and(&test)).map(|(at, _)| *at)
    }

    fn was_in(&self, wanted: &str, from: Timestamp) -> bool {
        self.since(from).flatten().any(|maintenance| phase(maintenance) == wanted)
    }

    fn is_of(&self, node: &str) -> bool {
        self.ever(|maintenance| object::text(maintenance, "/spec/nodeName") == node)
    }
}

/// What has happened so far.
#[derive(Default)]
struct Truth<'a> {
    /// By UID.
    runs: BTreeMap<&'a str, RunHistory<'a>>,
    /// The boots of each node, in order.
    boots: BTreeMap<&'a str, Vec<&'a str>>,
    /// The node and boot of every `maint.dev/proven` annotation.
    verified: BTreeSet<(&'a str, String)>,
    /// Whether a user has run `maint shutdown`.
    had_shutdown: bool,
}

impl<'a> Truth<'a> {
    fn observe_node(&mut self, node: &'a Value) {
        let (name, boot) = (object::name(node), boot_id(node));
        let boots = self.boots.entry(name).or_default();
        if !boots.contains(&boot) {
            boots.push(boot);
        }
        let mark =
            object::annotation(node, "maint.dev/proven").and_then(|text| serde_json::from_str::<Value>(text).ok());
        self.verified.extend(mark.map(|mark| (name, object::text(&mark, "/bootID").to_owned())));
    }

    fn observe_maintenance(&mut self, at: Timestamp, before: Option<&'a Value>, after: Option<&'a Value>) {
        let Some(maintenance) = after.or(before) else { return };
        let succeeds = phase(maintenance) == "Succeeded" && before.is_none_or(|before| phase(before) != "Succeeded");
        let is_verified = succeeds && self.has_verified_boot(maintenance);
        let run = self.runs.entry(object::uid(maintenance)).or_default();
        run.is_verified |= is_verified;
        run.versions.push((at, after));
    }

    fn has_verified_boot(&self, maintenance: &'a Value) -> bool {
        let (node, before) =
            (object::text(maintenance, "/spec/nodeName"), object::text(maintenance, "/status/node/bootIdBefore"));
        let reboots = maintenance.at("/status/reboots").and_then(Value::as_bool) == Some(true);
        let boots = self.boots.get(node).into_iter().flatten().skip_while(|boot| **boot != before);
        boots.skip(usize::from(reboots)).any(|boot| self.verified.contains(&(node, (*boot).to_owned())))
    }

    /// The Maintenances that had this name. A deleted one can be created again.
    fn named(&self, entry: &Value) -> Vec<&RunHistory<'a>> {
        let (name, node) = (object::text(entry, "/record"), object::text(entry, "/node"));
        self.runs
            .values()
            .filter(|run| run.ever(|maintenance| object::name(maintenance) == name) && run.is_of(node))
            .collect()
    }
}

/// `report-is-true`: a window report belongs to an occurrence that maint covered. It lists exactly the runs and
/// requests of that occurrence, with results and causes that they really had, and its verdict counts each node once.
pub fn report_is_true(rules: &Rules, history: &History) -> Vec<Violation> {
    let is_window = |report: &Value| object::text(report, "/spec/kind") == "window";
    let is_complete = |report: &Value| is_window(report) && !object::text(report, "/status/verdict").is_empty();
    let written = |step: &crate::trace::Step| {
        changes(step, "maint.dev", "maintenancereports").any(|change| change.after.as_deref().is_some_and(is_complete))
    };
    let (Some(first), Some(last)) = (history.steps.first(), history.steps.iter().rposition(written)) else {
        return Vec::new();
    };
    let (mut truth, mut found) = (Truth::default(), Vec::new());
    views::all(&history.initial, "", "nodes").for_each(|(_, node)| truth.observe_node(node));
    views::maintenances(&history.initial)
        .for_each(|maintenance| truth.observe_maintenance(first.at, None, Some(maintenance)));
    truth.had_shutdown = views::shutdown(&history.initial).is_some();
    for step in &history.steps[..=last] {
        let mut maps = changes(step, "", "configmaps").filter_map(|change| change.after.as_deref());
        truth.had_shutdown |= maps.any(|map| map.at("/data/shutdown").is_some());
        for node in changes(step, "", "nodes").filter_map(|change| change.after.as_deref()) {
            truth.observe_node(node);
        }
        for change in changes(step, "maint.dev", "maintenances") {
            truth.observe_maintenance(step.at, change.before.as_deref(), change.after.as_deref());
        }
        let reports = changes(step, "maint.dev", "maintenancereports");
        let new = reports.filter(|change| !change.before.as_deref().is_some_and(is_complete));
        for report in new.filter_map(|change| change.after.as_deref()).filter(|report| is_complete(report)) {
            let name = object::name(report);
            let covered = |occurrence: &&Occurrence| (first.at..=step.at).contains(&occurrence.ends);
            let errors = match rules
                .occurrences
                .iter()
                .filter(covered)
                .find(|occurrence| format!("window-{}", occurrence.id) == name)
            {
                Some(window) => {
                    let covers = |node: &str| {
                        rules.occurrences_of(&history.initial, node).any(|occurrence| occurrence == window)
                    };
                    Claims { report, truth: &truth, window, covers: &covers, expected: rules.expected }.errors()
                }
                None => vec!["no such window ended while maint was installed".to_owned()],
            };
            let violation =
                |what| Violation { invariant: "report-is-true", step: step.number, what: format!("{name}: {what}") };
            found.extend(errors.into_iter().map(violation));
        }
    }
    found
}

fn list<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    object.at(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn blocking_reasons(maintenance: &Value) -> impl Iterator<Item = &str> {
    let blocks = |finding: &&Value| matches!(object::text(finding, "/status"), "block" | "unknown");
    list(maintenance, "/status/findings").iter().filter(blocks).map(|finding| object::text(finding, "/reason"))
}

fn stops_window(maintenance: &Value) -> bool {
    let is_away = |entry: &Value| object::text(entry, "/reason") == "PodAwayFromData";
    matches!(phase(maintenance), "Held" | "Failed") || list(maintenance, "/status/unrecovered").iter().any(is_away)
}

/// One report and the facts to check it against.
struct Claims<'a> {
    report: &'a Value,
    truth: &'a Truth<'a>,
    window: &'a Occurrence,
    /// Whether the window is one of a node's.
    covers: &'a dyn Fn(&str) -> bool,
    /// `expected_duration_seconds`
    expected: SignedDuration,
}

impl Claims<'_> {
    fn errors(&self) -> Vec<String> {
        let mut errors = self.omissions();
        for entry in list(self.report, "/status/runs") {
            if !self.truth.named(entry).into_iter().any(|run| self.is_run_true(entry, run)) {
                errors.push(format!("no run of the window matches {entry}"));
            }
        }
        for entry in list(self.report, "/status/skipped") {
            let is_true =
                |run: &RunHistory<'_>| run.was_in("Pending", self.window.ends) && self.is_cause_true(entry, run);
            if !self.truth.named(entry).into_iter().any(is_true) {
                errors.push(format!("no waiting request matches {entry}"));
            }
        }
        errors.extend(self.verdict_errors());
        errors
    }

    /// The runs and requests that the report must list and does not.
    fn omissions(&self) -> Vec<String> {
        let Occurrence { starts, ends, .. } = *self.window;
        let omitted = |run: &RunHistory<'_>| {
            let maintenance = run.versions.last()?.1?;
            let always =
                |wanted: &str| run.since(ends).all(|version| version.is_some_and(|version| phase(version) == wanted));
            // A manual run can be decided before the window opens and written after.
            let from = if is_manual(maintenance) { starts + MAX_LAG } else { starts };
            let started = run.first_time(in_flight).is_some_and(|at| (from..ends).contains(&at));
            let existed = run.versions.first()?.0 < ends;
            let is_unattended = object::text(maintenance, "/spec/trigger") == "unattended";
            let may_start = is_unattended && (self.covers)(views::node_of(maintenance));
            let pointer = match () {
                () if started || (existed && always("Held")) => "/status/runs",
                () if existed && may_start && always("Pending") => "/status/skipped",
                () => return None,
            };
            let name = object::name(maintenance);
            let is_listed = list(self.report, pointer).iter().any(|entry| object::text(entry, "/record") == name);
            (!is_listed).then(|| format!("{pointer} omits {name}"))
        };
        self.truth.runs.values().filter_map(omitted).collect()
    }

    fn is_run_true(&self, entry: &Value, run: &RunHistory<'_>) -> bool {
        let Occurrence { starts, ends, .. } = *self.window;
        let (claimed, outcome) = (object::text(entry, "/phase"), object::text(entry, "/outcome"));
        let matches = |maintenance: &Value| {
            phase(maintenance) == claimed && object::text(maintenance, "/status/outcome") == outcome
        };
        let left_pending = run.first_time(|maintenance| phase(maintenance) != "Pending");
        let belongs = claimed == "Held" || left_pending.is_some_and(|at| (starts..ends + MAX_LAG).contains(&at));
        let seconds = SignedDuration::from_secs(entry.at("/seconds").and_then(Value::as_i64).unwrap_or(0));
        let took = left_pending.zip(run.first_time(matches)).map(|(from, to)| to.duration_since(from));
        let is_finished = matches!(claimed, "Succeeded" | "Failed" | "Cancelled");
        let was_held = run.ever(|maintenance| phase(maintenance) == "Held");
        belongs
            && run.since(ends).flatten().any(matches)
            && (!is_finished || took.is_some_and(|took| (took - seconds).abs() <= MAX_LAG))
            && (!is_finished || was_held == (entry.at("/wasHeld") == Some(&Value::Bool(true))))
    }

    /// Whether the request was blocked for the reason that the report gives.
    fn is_cause_true(&self, entry: &Value, run: &RunHistory<'_>) -> bool {
        let Occurrence { starts, ends, .. } = *self.window;
        // The findings of each evaluation that certainly took place while the run could have started.
        let in_time = run.versions.windows(2).filter_map(|pair| match pair {
            [(_, Some(old)), (at, Some(new))] if (starts + MAX_LAG..ends - self.expected).contains(at) => {
                (old.at("/status/findings") != new.at("/status/findings")).then_some(*new)
            }
            _ => None,
        });
        let was_blocked_in_time = in_time.into_iter().any(|maintenance| blocking_reasons(maintenance).next().is_some());
        match object::text(entry, "/reason") {
            "OutsideWindow" => false,
            "WindowTooShort" if was_blocked_in_time => false,
            "WindowStopped" => self.truth.runs.values().any(|other| other.ever(stops_window)),
            // No gate blocked it at last. A request that was blocked in time cannot count as not evaluated.
            "" => !(was_blocked_in_time && object::text(entry, "/message").contains("did not evaluate")),
            reason => run
                .since(starts)
                .flatten()
                .any(|maintenance| blocking_reasons(maintenance).any(|other| other == reason)),
        }
    }

    /// Checks the groups of the verdict line, such as `2 nodes waiting (n1, n2)`, and the verdict.
    fn verdict_errors(&self) -> Vec<String> {
        let (message, verdict) =
            (object::text(self.report, "/status/message"), object::text(self.report, "/status/verdict"));
        let (mut errors, mut seen, mut labels) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        for (number, label, nodes) in message.split([':', ';']).filter_map(group) {
            labels.insert(label);
            if number != nodes.len() {
                errors.push(format!("`{message}` counts {number} nodes as {label}"));
            }
            for node in nodes {
                let mut runs = self.truth.runs.values().filter(|run| run.is_of(node));
                if !seen.insert(node) {
                    errors.push(format!("`{message}` counts {node} twice"));
                } else if !runs.any(|run| self.is_label_true(label, run)) {
                    errors.push(format!("{node} is reported as {label}"));
                }
            }
        }
        let (runs, skipped) = (list(self.report, "/status/runs"), list(self.report, "/status/skipped"));
        if seen != runs.iter().chain(skipped).map(|entry| object::text(entry, "/node")).collect::<BTreeSet<_>>() {
            errors.push(format!("`{message}` does not name the nodes of the listed runs and requests"));
        }
        let is_after_shutdown =
            self.truth.had_shutdown && ["shut down", "shutdown"].iter().any(|word| message.contains(word));
        let needs_attention =
            is_after_shutdown || ["held", "not maintained", "not verified"].iter().any(|label| labels.contains(label));
        let fits = match verdict {
            "quiet" => labels.is_empty(),
            "done" => skipped.is_empty() && labels == BTreeSet::from([VERIFIED]),
            _ => needs_attention == (verdict == "attention"),
        };
        let backlog = self.report.at("/status/backlog").and_then(Value::as_u64).unwrap_or(0);
        if !fits || usize::try_from(backlog) != Ok(skipped.len()) {
            errors.push(format!("verdict {verdict} with a backlog of {backlog} contradicts `{message}`"));
        }
        errors
    }

    fn is_label_true(&self, label: &str, run: &RunHistory<'_>) -> bool {
        let Occurrence { starts, ends, .. } = *self.window;
        let accepts = |maintenance: &Value| {
            ["/spec/resume/accept", "/spec/cancel/accept"]
                .iter()
                .any(|at| maintenance.at(at) == Some(&Value::Bool(true)))
        };
        match label {
            VERIFIED => run.is_verified && run.first_time(in_flight) >= Some(starts),
            "not verified" => run.ever(accepts),
            "held" => run.was_in("Held", ends),
            "not maintained" => run.was_in("Failed", ends),
            "cancelled" => run.was_in("Cancelled", ends),
            "in progress" => run.since(ends).flatten().any(in_flight),
            "waiting" => run.was_in("Pending", ends),
            "would have started" => {
                run.since(starts).flatten().any(|maintenance| blocking_reasons(maintenance).eq(["ObserveMode"]))
            }
            _ => false,
        }
    }
}

const VERIFIED: &str = "maintained and verified";

/// The count, label and nodes of `2 nodes waiting (n1, n2)`.
fn group(part: &str) -> Option<(usize, &str, Vec<&str>)> {
    let (number, rest) = part.trim().split_once(' ')?;
    let (label, nodes) = rest.split_once(' ')?.1.strip_suffix(')')?.split_once(" (")?;
    Some((number.parse().ok()?, label, nodes.split(", ").collect()))
}

#[cfg(test)]
pub(super) mod tests;

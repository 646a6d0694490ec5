//! The checks that span windows: every request is served, nothing else reboots, and neither state nor work grows.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use super::calendar::CLOCK_CHANGES;
use super::site::{self, MAX_UPTIME_DAYS};
use super::{Site, Year, is_done};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, object};
use crate::invariants::views::{self, boot_id, changes, in_flight, node_of, phase};
use crate::invariants::{History, Objects};

/// How many windows may pass in which a request could have been served.
const MAX_MISSED_WINDOWS: u64 = 3;
/// How many Maintenances and reports may be stored. A year has over twice as many.
const MAX_OBJECTS_PER_NODE: usize = 8;
/// The reports within the retention period, and those of the monitor.
const MAX_OTHER_OBJECTS: usize = 25;
/// The reports of nightly windows within the retention period.
const MAX_NIGHTLY_REPORTS: usize = 22;
/// The size of a Maintenance, a report, a ConfigMap or a Node.
const MAX_OBJECT_BYTES: usize = 32 * 1024;
/// The size of a run or report with the reminders of weeks, which only the home cluster has.
const MAX_REMINDED_BYTES: usize = 96 * 1024;
/// The uptime from which a node counts as requested. It is an hour early, because maint counts from its verification.
const MAX_UPTIME: Duration = Duration::from_secs((MAX_UPTIME_DAYS as u64 * 24 - 1) * 3600);

/// A boot of a node.
#[derive(Debug, Default)]
pub(super) struct Boot {
    id: String,
    since: Timestamp,
    /// Since when it should end.
    pub(super) requested: Option<Timestamp>,
    /// The windows since then in which it could have ended.
    missed: u64,
    /// Whether an alert has said that its end is overdue, and for how many days it had been by then.
    pub(super) is_called_overdue: bool,
    pub(super) silent_days: i64,
}

/// The current boot of each node.
pub(super) type Boots = BTreeMap<&'static str, Boot>;

/// Whether the node got its run in this window, and the operator then cancelled it or put the node on hold.
fn was_stopped_by_user(history: &History, node: &str, window: &str) -> bool {
    let written = history.steps.iter().flat_map(|step| changes(step, "maint.dev", "maintenances"));
    let of_runs = written.filter(|change| change.before.as_deref().is_some_and(in_flight));
    of_runs.filter_map(|change| change.after.as_deref()).any(|run| {
        (node_of(run), object::text(run, "/status/window/opening"), phase(run)) == (node, window, "Cancelled")
            && matches!(object::text(run, "/status/outcome"), "Cancelled" | "NodeOnHold")
    })
}

impl Year {
    /// Makes a node request its reboot.
    pub(super) fn request(&mut self, node: &'static str) {
        site::request_reboot(&self.sim, node);
        self.expect_boot(node);
    }

    /// Notes that a node has a reason to boot.
    pub(super) fn expect_boot(&mut self, node: &'static str) {
        let now = self.now();
        self.boots.entry(node).and_modify(|boot| boot.requested = boot.requested.or(Some(now)));
    }

    /// Whether any node waits for its reboot.
    pub(super) fn has_requests(&self) -> bool {
        self.boots.values().any(|boot| boot.requested.is_some())
    }

    /// Notes the boots that maint has verified, and those that have reached `max_uptime`.
    pub(super) fn follow_boots(&mut self) {
        let now = self.now();
        for name in self.site.nodes() {
            let Some(node) = self.sim.object(&ObjectKey::node(name)) else { continue };
            let new = || Boot { id: boot_id(&node).to_owned(), since: now, ..Boot::default() };
            let boot = self.boots.entry(name).or_insert_with(new);
            boot.requested = boot.requested.or(Some(boot.since + MAX_UPTIME).filter(|due| *due <= now));
            // The run of a home cluster can be held for weeks, and its node is not overdue meanwhile.
            if boot.id == boot_id(&node) || !(self.site == Site::Home || super::is_verified(&node)) {
                continue;
            }
            let ended = std::mem::replace(boot, new());
            match ended.requested {
                Some(at) => {
                    self.result.peak("longest wait in days", now.duration_since(at).as_hours().unsigned_abs() / 24);
                }
                None => self.result.problems.push(format!("{name} rebooted without a request")),
            }
            self.count_boot(name);
            if self.story.asking == Some(name) {
                self.result.count("repeated requests");
                self.request(name);
            }
        }
    }

    /// Checks the windows that ended during a history. `may_start` is false if no run was allowed in them.
    pub(super) fn check_progress(&mut self, history: &History, since: Timestamp, may_start: bool) {
        let now = self.now();
        let started = || history.steps.iter().flat_map(views::started);
        for (name, boot) in &mut self.boots {
            let windows = self.rules.occurrences_of(&history.initial, name);
            for window in windows.filter(|window| (since..now).contains(&window.ends)) {
                if !may_start || self.story.failing == Some(*name) || boot.requested.is_none_or(|at| at > window.starts)
                {
                    continue;
                }
                if was_stopped_by_user(history, name, &window.id) {
                    continue;
                }

                boot.missed += 1;
                self.result.peak("most windows missed", boot.missed);
                let id = &window.id;
                if !started().any(|run| object::text(run, "/status/window/opening") == id) {
                    self.result.problems.push(format!("no run started in {id}, although {name} was waiting"));
                } else if boot.missed > MAX_MISSED_WINDOWS {
                    self.result.problems.push(format!("{name} starves: {id} is window {} without it", boot.missed));
                }
            }
        }
    }

    /// Checks that maint's objects stay few and small, and that it does not write to a run again that was done.
    pub(super) fn check_growth(&mut self, history: &History, objects: &Objects) {
        // A run still records the recovery of a workload that it has left down, and the failure of one that it watches.
        let has_failure = |name: &str| {
            let written = history.steps.iter().flat_map(|step| changes(step, "maint.dev", "maintenances"));
            let runs = written.filter_map(|change| change.after.as_deref()).filter(|run| object::name(run) == name);
            runs.flat_map(|run| run["status"]["workloads"].as_array().into_iter().flatten())
                .any(|workload| !workload["downSince"].is_null())
        };
        let was_done = |name: &str| {
            let run = history.initial.get(&ObjectKey::new("maint.dev", "maintenances", "", name));
            run.is_some_and(|run| is_done(run) && run["status"]["unrecovered"][0].is_null())
        };
        let mut writes = history.steps.iter().filter(|step| step.resource == "maintenances" && step.verb != "delete");
        if let Some(step) =
            writes.find(|step| !step.changes.is_empty() && was_done(&step.name) && !has_failure(&step.name))
        {
            self.result.problems.push(format!("a finished run was written again: {}", step.line()));
        }
        let stored = objects.keys().filter(|key| key.resource.group == "maint.dev").count();
        self.result.peak("most runs and reports stored", stored as u64);
        let nightly = if self.site == Site::Home { MAX_NIGHTLY_REPORTS } else { 0 };
        if stored > MAX_OTHER_OBJECTS + nightly + MAX_OBJECTS_PER_NODE * self.boots.len() {
            self.result.problems.push(format!("{stored} runs and reports are stored"));
        }
        for (key, object) in objects {
            let is_written = key.resource.group == "maint.dev"
                || matches!(
                    (key.resource.group.as_str(), key.resource.resource.as_str()),
                    ("", "configmaps" | "nodes")
                );
            if !is_written || history.initial.get(key).is_some_and(|old| std::sync::Arc::ptr_eq(old, object)) {
                continue;
            }
            let bytes = object.to_string().len();
            self.result.peak("largest object in bytes", bytes as u64);
            let has_reminders = self.site == Site::Home
                && views::outbox(object).iter().any(|entry| entry["content"]["reminder"] == true);
            if bytes > if has_reminders { MAX_REMINDED_BYTES } else { MAX_OBJECT_BYTES } {
                self.result.problems.push(format!("{} {} has {bytes} bytes", key.resource.resource, key.name));
            }
        }
    }

    /// Adds the runs and skipped requests of a history to the diary, and counts what they show that the year has covered.
    pub(super) fn record_runs(&mut self, history: &History) {
        let mut active = 0_u64;
        for step in &history.steps {
            let reports = changes(step, "maint.dev", "maintenancereports");
            for report in reports.filter(|change| change.before.as_ref().is_none_or(|old| old["status"].is_null())) {
                let skipped = report.after.as_ref().and_then(|report| report["status"]["skipped"].as_array());
                for entry in skipped.into_iter().flatten() {
                    let [node, reason, why] = ["/node", "/reason", "/message"].map(|field| object::text(entry, field));
                    self.result.note(step.at, &format!("{node} skipped ({reason}): {why}"));
                }
            }
            for change in changes(step, "maint.dev", "maintenances") {
                let [Some(before), Some(run)] = [&change.before, &change.after] else { continue };
                let text = |pointer| object::text(run, pointer);
                if !in_flight(before) && in_flight(run) {
                    active += 1;
                    self.result.peak("most runs at once", active);
                    self.record_start(run, step.at);
                } else if in_flight(before) && !in_flight(run) {
                    active = active.saturating_sub(1);
                    let end = format!("{} {}", phase(run), text("/status/outcome"));
                    self.result.note(step.at, &format!("{} {end}: {}", node_of(run), text("/status/message")));
                    self.result.ends.push(end);
                }
            }
        }
    }

    fn record_start(&mut self, run: &Value, at: Timestamp) {
        let (window, by) = (object::text(run, "/status/window/opening"), object::text(run, "/spec/requestedBy"));
        self.result.note(at, &format!("{} starts in {window}, requested by {by}", node_of(run)));
        let kinds = [
            ("runs", true),
            ("runs in a cron window", window.starts_with("patch-day")),
            ("runs on the day of a clock change", CLOCK_CHANGES.iter().any(|day| window.ends_with(&day.to_string()))),
            ("runs for max_uptime", by == "max_uptime"),
            ("approved runs", run.at("/spec/approved").is_some()),
        ];
        kinds.into_iter().filter(|(_, applies)| *applies).for_each(|(kind, _)| self.result.count(kind));
    }
}

//! Selects the finished Maintenances and window reports that `[retention]` no longer keeps.
//!
//! maint keeps every finished run and window report unless you set `[retention] days`.
//!
//! A node keeps its last successful run and all later ones, whatever their age. Reports of other kinds, such as
//! post-checks, are deleted once they are clear, except the newest 20 of each kind.
//!
//! Without retention, `maint doctor` warns from 2,000 runs and reports on. A long history does not stop the leader or
//! raise its memory, but beyond 500 runs:
//!
//! - A new leader starts no run until it has read the history, and the metrics of finished runs appear only then.
//! - Subcommands take longer.
//! - The health verdict finds a problem that a run left behind only in the newest 100 runs and those of the last three
//!   days.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::api::ReportKind;
use crate::api::v1alpha1::MaintenanceReport;
use crate::api::{Phase, after};
use crate::config::Settings;
use crate::facts::{Facts, Item, MaintenanceSummary};
use crate::scheduling::repeats::Repeats;

/// Maximum number of objects of each kind that one poll deletes.
const MAX_PER_POLL: usize = 20;

fn is_expired(at: Option<Timestamp>, settings: &Settings, now: Timestamp) -> bool {
    let days = i64::from(settings.retention.days);
    days > 0 && at.is_some_and(|at| now > after(at, days * 86_400))
}

/// The Maintenances to delete. An existing node keeps its last successful run and all later ones, because they show
/// when it was last maintained and how long it has waited. It also keeps the runs that show that it repeats.
pub fn expired_runs<'a>(facts: &'a Facts, settings: &Settings, now: Timestamp) -> Vec<&'a MaintenanceSummary> {
    if facts.nodes.known().is_none_or(|nodes| nodes.iter().any(|node| matches!(node, Item::Malformed(_)))) {
        return Vec::new();
    }
    let nodes: BTreeSet<&str> = facts.nodes.valid().map(|node| node.metadata.name.as_str()).collect();
    let mut last_success: BTreeMap<&str, Option<Timestamp>> = BTreeMap::new();
    for run in facts.maintenances.valid().filter(|run| run.phase == Phase::Succeeded) {
        let last = last_success.entry(&run.node_name).or_default();
        *last = (*last).max(run.step_started);
    }
    let repeats = Repeats::from_facts(facts, now);
    let mut expired = Vec::new();
    for run in facts.maintenances.valid().filter(|run| run.phase.get().is_ok_and(Phase::is_terminal)) {
        if !is_expired(run.step_started, settings, now) {
            continue;
        }
        let node = run.node_name.as_str();
        let is_needed = nodes.contains(node)
            && (run.step_started >= last_success.get(node).copied().flatten() || repeats.depends_on(run));
        if !is_needed && run.unrecovered.is_empty() && run.metadata.deletion_timestamp.is_none() {
            expired.push(run);
        }
        if expired.len() == MAX_PER_POLL {
            break;
        }
    }
    expired
}

/// The reports of windows and nights to delete.
pub fn expired_reports<'a>(
    reports: &'a [MaintenanceReport],
    settings: &Settings,
    now: Timestamp,
) -> Vec<&'a MaintenanceReport> {
    reports.iter().filter(|report| is_expired(ended(report), settings, now)).take(MAX_PER_POLL).collect()
}

/// When the window or the night of a report ended. `None` for the other kinds.
fn ended(report: &MaintenanceReport) -> Option<Timestamp> {
    match &report.spec.window {
        Some(window) => window.ends_at.instant(),
        None if report.spec.kind == ReportKind::Night.as_str() => Some(report.metadata.creation_timestamp.as_ref()?.0),
        None => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::SourceId;
    use crate::gates::testing::{World, ago, now};

    const DAY: i64 = 86_400;

    #[test]
    fn only_old_finished_runs_expire_and_only_if_the_user_sets_a_limit() {
        // Node, phase, age in days, and whether it expires after 90 days.
        let rows = [
            ("worker1", "Succeeded", 300, true),
            ("worker1", "Failed", 250, true),
            ("worker1", "Succeeded", 200, false),
            ("worker1", "Failed", 150, false),
            ("worker2", "Cancelled", 300, false),
            ("worker3", "Held", 300, false),
            ("worker3", "Pending", 300, false),
            ("worker3", "Succeeded", 89, false),
            ("worker3", "Succeeded", 1, false),
            ("deleted", "Succeeded", 91, true),
            ("deleted", "OfANewerRelease", 91, false),
        ];
        let mut world = World::healthy();
        *world.of(SourceId::Maintenances) = Vec::from(rows.map(|(node, phase, days, _)| {
            json!({"metadata": {"name": format!("{node}-{days}-{phase}")}, "spec": {"nodeName": node},
                "status": {"phase": phase, "stepStartedAt": ago(days * DAY)}})
        }));
        let mut case = world.case();
        assert!(expired_runs(&case.facts, &case.settings, now()).is_empty());
        case.settings.retention.days = 90;
        let found = expired_runs(&case.facts, &case.settings, now());
        for (node, phase, days, expected) in rows {
            let name = format!("{node}-{days}-{phase}");
            assert_eq!(found.iter().any(|run| run.metadata.name == name), expected, "{name}");
        }
        case.facts.nodes = crate::facts::Observation::NotQueried;
        assert!(expired_runs(&case.facts, &case.settings, now()).is_empty(), "every node would seem deleted");
    }

    #[test]
    fn only_old_window_reports_expire() {
        let report = |days: Option<i64>| -> MaintenanceReport {
            let window =
                days.map(|days| json!({"opening": "a", "startsAt": ago(days * DAY), "endsAt": ago(days * DAY)}));
            serde_json::from_value(json!({"metadata": {}, "spec": {"kind": "any", "window": window}}))
                .expect("a report")
        };
        let (reports, mut settings) = ([Some(91), Some(89), None].map(report), Settings::default());
        assert!(expired_reports(&reports, &settings, now()).is_empty());
        settings.retention.days = 90;
        assert_eq!(expired_reports(&reports, &settings, now()), [&reports[0]]);
    }
}

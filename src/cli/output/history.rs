//! The output of `maint history`: past and current Maintenances, newest first.

use jiff::Timestamp;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Lenient, Phase, Time};
use maint_core::config::Scope;
use maint_core::text::duration;
use serde::Serialize;

use super::header::Header;
use super::text::run_result;
use crate::cli::terminal::{self, Text, local_time};

/// The output of `maint history`. Changes within `maint.dev/v1` are additive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct History {
    #[serde(flatten)]
    pub header: Header,
    /// The Maintenances, newest first.
    pub items: Vec<HistoryEntry>,
    /// The number of older Maintenances that were omitted.
    pub left_out: usize,
}

/// The summary of one Maintenance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HistoryEntry {
    /// The name of the Maintenance.
    pub name: String,
    /// The node.
    pub node: String,
    /// The scope.
    pub scope: String,
    /// When it was created.
    pub created: Option<Timestamp>,
    /// When the run started, or `None` if it has not. A request can wait for days.
    pub started: Option<Timestamp>,
    /// The phase.
    pub phase: Lenient<Phase>,
    /// Why it ended or is waiting.
    pub outcome: String,
    /// Seconds from creation to the end, or `None` if it has not ended.
    pub seconds: Option<i64>,
    /// The duration that the text shows, as in reports and notifications. `None` unless it has started and ended.
    #[serde(skip)]
    pub run_seconds: Option<i64>,
    /// Who requested it.
    pub requested_by: String,
    /// The API server's name for that user, if it was recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requested_by_username: Option<String>,
    /// The status message.
    pub message: String,
}

impl History {
    /// The newest `limit` Maintenances, optionally of one node only.
    pub fn new(maintenances: &[Maintenance], node: Option<&str>, limit: usize, now: Timestamp) -> Self {
        let mut expected: Vec<&Maintenance> = maintenances
            .iter()
            .filter(|maintenance| node.is_none_or(|node| maintenance.spec.node_name == node))
            .collect();
        expected
            .sort_by_key(|maintenance| (std::cmp::Reverse(maintenance.created()), maintenance.metadata.name.clone()));
        let left_out = expected.len().saturating_sub(limit);
        Self {
            header: Header::new("History", now),
            items: expected
                .into_iter()
                .take(limit)
                .map(|maintenance| HistoryEntry::from_run(maintenance, now))
                .collect(),
            left_out,
        }
    }
}

impl HistoryEntry {
    fn from_run(maintenance: &Maintenance, now: Timestamp) -> Self {
        let phase = maintenance.phase();
        let status = maintenance.status.as_ref();
        // The run ended when it entered its terminal phase.
        let ended = status.and_then(|status| status.step_started_at.as_ref()).and_then(Time::instant);
        let seconds = match (ended, maintenance.created()) {
            (Some(ended), Some(created)) if phase.is_terminal() => Some(ended.duration_since(created).as_secs().max(0)),
            _ => None,
        };
        Self {
            name: maintenance.metadata.name.clone().unwrap_or_default(),
            node: maintenance.spec.node_name.clone(),
            scope: maintenance.spec.scope.clone(),
            created: maintenance.created(),
            started: maintenance.started(),
            phase: phase.into(),
            outcome: status.map_or_default(|status| status.outcome.to_string()),
            seconds,
            run_seconds: if phase.is_terminal() { maintenance.run_seconds(now) } else { None },
            requested_by: maintenance.spec.requested_by.clone(),
            requested_by_username: maintenance.spec.requested_by_username.clone(),
            message: status.map_or_default(|status| status.message.clone()),
        }
    }
}

/// The history as text.
pub fn history(report: &History) -> Text {
    if report.items.is_empty() {
        return "no maintenances found".into();
    }
    let titles = ["CREATED", "STARTED", "NAME", "NODE", "SCOPE", "RESULT", "DURATION", "MESSAGE"];
    let mut rows = vec![titles.map(str::to_owned).to_vec()];
    for item in &report.items {
        let result = run_result(&item.phase, item.outcome.as_str());
        rows.push(vec![
            item.created.map_or_else(|| "-".to_owned(), local_time::minute),
            item.started.map_or_else(|| "-".to_owned(), local_time::minute),
            item.name.clone(),
            item.node.clone(),
            item.scope.clone(),
            result,
            item.run_seconds.map_or_else(|| "-".to_owned(), duration),
            item.message.clone(),
        ]);
    }
    if terminal::folds() {
        omit_obvious_columns(&mut rows, &report.items);
    }

    let mut text = Text::new();
    text.table(rows);
    if report.left_out > 0 {
        text.indent(2).line(format!("and {} older: use --limit to show more", report.left_out));
    }
    text
}

/// Removes the creation time if all runs have started, the scope if all have the default one, and the node if all names
/// start with it.
fn omit_obvious_columns(rows: &mut [Vec<String>], items: &[HistoryEntry]) {
    let all_started = items.iter().all(|item| item.started.is_some());
    let has_default_scope = items.iter().all(|item| item.scope == Scope::DEFAULT);
    let names_node = items.iter().all(|item| item.name.starts_with(&format!("{}-", item.node)));

    for (title, is_obvious) in [("CREATED", all_started), ("SCOPE", has_default_scope), ("NODE", names_node)] {
        let column = rows.first().and_then(|header| header.iter().position(|cell| cell == title));
        if is_obvious && let Some(column) = column {
            for row in &mut *rows {
                row.remove(column);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use maint_core::api::v1alpha1::TimelineEntry;

    use super::*;
    use crate::cli::output::testing::{at, maintenance};

    fn named(name: &str, node: &str, phase: &str, time: &str) -> Maintenance {
        let started =
            TimelineEntry { at: at("01:05:00").into(), phase: Phase::Cordoning.into(), message: String::new() };
        let mut run = maintenance(phase, |status| (status.message, status.timeline) = ("m".into(), vec![started]));
        run.metadata.name = Some(name.into());
        run.spec.node_name = node.into();
        run.metadata.creation_timestamp = Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(at(time)));
        run
    }

    #[test]
    fn sorts_newest_first_and_applies_the_limit() {
        let maintenances = [
            named("a", "worker1", "Succeeded", "01:00:00"),
            named("c", "worker2", "Draining", "01:10:00"),
            named("b", "worker1", "Failed", "01:05:00"),
        ];
        let names = |node, limit| -> Vec<String> {
            History::new(&maintenances, node, limit, at("02:00:00")).items.into_iter().map(|item| item.name).collect()
        };
        let rows: [(&str, Option<&str>, usize, &[&str]); 4] = [
            ("all", None, 10, &["c", "b", "a"]),
            ("two", None, 2, &["c", "b"]),
            ("of a node", Some("worker1"), 10, &["b", "a"]),
            ("of no node", Some("worker9"), 10, &[]),
        ];
        for (row, node, limit, expected) in rows {
            assert_eq!(names(node, limit), expected, "{row}");
        }
    }

    #[test]
    fn as_text() {
        let maintenances = [
            named("a", "worker1", "Succeeded", "01:00:00"),
            named("c", "worker2", "Draining", "01:10:00"),
            named("d", "worker2", "Failed", "00:10:00"),
        ];
        let expected =
            "  CREATED               STARTED               NAME  NODE     SCOPE   RESULT     DURATION  MESSAGE
  2026-11-30T01:10:00Z  2026-11-30T01:05:00Z  c     worker2  reboot  Draining   -         m
  2026-11-30T01:00:00Z  2026-11-30T01:05:00Z  a     worker1  reboot  Succeeded  15m       m
  and 1 older: use --limit to show more
";
        assert_eq!(history(&History::new(&maintenances, None, 2, at("02:00:00"))), expected);
        assert_eq!(History::new(&maintenances, Some("worker1"), 1, at("02:00:00")).items[0].seconds, Some(1_200));
        assert_eq!(history(&History::new(&[], None, 2, at("02:00:00"))), "no maintenances found\n");
    }

    #[test]
    fn a_terminal_shows_the_creation_only_if_a_run_has_not_started() {
        let started = named("a", "worker1", "Succeeded", "01:00:00");
        let waiting = maintenance("Pending", |status| status.timeline.clear());
        let columns = |maintenances: &[Maintenance]| {
            let mut rows = [vec!["CREATED".to_owned(), "STARTED".to_owned()]];
            omit_obvious_columns(&mut rows, &History::new(maintenances, None, 2, at("02:00:00")).items);
            rows[0].join(" ")
        };

        assert_eq!(columns(std::slice::from_ref(&started)), "STARTED");
        assert_eq!(columns(&[started, waiting]), "CREATED STARTED");
    }
}

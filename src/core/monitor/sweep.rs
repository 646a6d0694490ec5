//! The slow sweep: a pair that breaks outside any run is told once, and once more when all is healed.
//!
//! It is there for what nothing else shows. A node that is not Ready is every monitoring's news, and one in flight is its
//! run's: their pairs neither break nor heal here. Nor does a pair that could not be judged.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::Input;
use super::reports::{self, Update};
use crate::api::record::{EvidenceRecord, FindingRecord, MaintenanceReportStatus};
use crate::api::{Finding, GateId, MessageKind, Policy, ReportKind, Status, Verdict, after};
use crate::config::Settings;
use crate::facts::Observation;
use crate::gates::{NO_NODE, nodes};
use crate::matrix::diagnosis::{Context, ObservedCell, Problem, diagnose};
use crate::matrix::{Cell, CellVerdict, Matrix};
use crate::post_check::{evaluate_at_settle, some_of};

/// Pairs that a report remembers; who was told of so many needs no word of the next.
const MAX_PATHS: usize = 100;
/// Problems that a report lists, and pairs of each.
const MAX_LISTED: usize = 10;

/// Sweeps in a row, by pair.
type Streaks = BTreeMap<String, i64>;

/// The last sweeps.
#[derive(Debug, Clone, Default)]
pub(super) struct Sweeps {
    /// When the last one was, and the seconds from it to the next.
    last: Option<(Timestamp, i64)>,
    /// For how many in a row each pair has been broken.
    broken: Streaks,
    /// For how many in a row each pair that was told has been whole.
    recovered: Streaks,
}

impl Sweeps {
    /// Seconds until the next one; none where there are none.
    pub(super) fn due_in(&self, settings: &Settings, now: Timestamp) -> Option<i64> {
        if settings.monitor.sweep_seconds == 0 || settings.gates.get(&GateId::KubeletReachability) == Some(&Policy::Off)
        {
            return None;
        }
        // A clock that was set back must not put it off.
        let last = self.last.filter(|(at, _)| *at <= now);
        Some(last.map_or(0, |(at, pause)| after(at, pause).duration_since(now).as_secs().max(0)))
    }

    pub(super) fn interrupted(&mut self) {
        self.recovered.clear();
    }

    /// The report as it should be after a sweep, and the gate's finding; nothing where none was due.
    pub(super) fn step(
        &mut self,
        input: &Input<'_>,
        post_check: Option<&MaintenanceReportStatus>,
    ) -> (Option<Update>, Option<Finding>) {
        if self.due_in(input.settings, input.now) != Some(0) || matches!(input.facts.matrix, Observation::NotAsked) {
            return (None, None);
        }
        let slow = input.settings.monitor.sweep_seconds.max(input.node_count());
        let is_read = input.facts.nodes.known().is_some() && input.facts.maintenances.known().is_some();
        let Some(matrix) =
            input.facts.matrix.known().filter(|all| is_read && !all.cells.is_empty() && !input.is_run_active())
        else {
            *self = Self { last: Some((input.now, slow)), ..Self::default() };
            return (None, None);
        };
        let update = self.count(input, matrix, post_check);
        let in_doubt = |count: &i64| (1..input.settings.run.sweeps).contains(count);
        let soon = self.broken.values().chain(self.recovered.values()).any(in_doubt);
        let pause =
            if soon { input.settings.run.sweep_interval_seconds.max(input.node_count() / 10).min(slow) } else { slow };
        // Sooner than its period a probe would only repeat itself.
        let period = i64::try_from(input.settings.matrix.period().as_secs()).unwrap_or(i64::MAX);
        self.last = Some((input.now, if pause > period { pause } else { period.saturating_add(1) }));
        (update, evaluate_at_settle(&input.post_check_input(), GateId::KubeletReachability, NO_NODE))
    }

    fn count(&mut self, input: &Input<'_>, matrix: &Matrix, check: Option<&MaintenanceReportStatus>) -> Option<Update> {
        let (cells, needed) = (evaluated_cells(input, matrix), input.settings.run.sweeps);
        self.broken =
            extend_streaks(&self.broken, cells.iter().filter(|cell| is_failed(cell)).map(|cell| path_name(cell)));
        let open = reports::open(input.reports, ReportKind::Sweep);
        let (reported, unhealthy) =
            (reported_paths(open.and_then(|report| report.status.as_ref())), unhealthy_paths(input, matrix));
        self.recovered =
            extend_streaks(&self.recovered, reported.iter().filter(|path| !unhealthy.contains(*path)).cloned());
        let is_left = |path: &&String| self.recovered.get(*path).is_none_or(|count| *count < needed);
        let left: Vec<String> = reported.iter().filter(is_left).cloned().collect();
        // A post-check that runs will tell of what stays broken, and one that is red has.
        let will_report =
            check.is_some_and(|status| status.verdict.is_empty() && status.check.iter().all(|one| !one.routine));
        let is_new = |path: &String| !will_report && !reported.contains(path) && !reported_paths(check).contains(path);
        let new_paths = self.broken.iter().filter(|(path, count)| **count >= needed && is_new(path));
        let new_paths: Vec<String> =
            new_paths.map(|(path, _)| path.clone()).take(MAX_PATHS.saturating_sub(left.len())).collect();
        if left.is_empty() && new_paths.is_empty() {
            return open.map(|_| recovered_update(input, reported));
        }
        Some(broken_update(input, &cells, left, &new_paths))
    }
}

/// One more for each of these pairs; the others have ended their row.
fn extend_streaks(before: &Streaks, paths: impl Iterator<Item = String>) -> Streaks {
    paths
        .map(|path| (before.get(&path).map_or(1, |count| count + 1), path))
        .map(|(count, path)| (path, count))
        .collect()
}

fn reported_paths(status: Option<&MaintenanceReportStatus>) -> &[String] {
    status.and_then(|status| status.check.as_ref()).map_or(&[], |check| &check.told)
}

const fn is_failed(cell: &Cell) -> bool {
    !matches!(cell.verdict, CellVerdict::Green | CellVerdict::Unknown)
}

/// The pairs that sweeps would tell of, if they stay as they are now.
pub(super) fn broken_paths(input: &Input<'_>) -> Vec<String> {
    let cells = input.facts.matrix.known().into_iter().flat_map(|matrix| evaluated_cells(input, matrix));
    cells.filter(|cell| is_failed(cell)).map(path_name).take(MAX_PATHS).collect()
}

/// A pair whose node is gone, or ignored, is nobody's worry any more.
fn unhealthy_paths(input: &Input<'_>, matrix: &Matrix) -> BTreeSet<String> {
    let ignored = input.facts.nodes.good().filter(|node| nodes::is_ignored(input.settings, node));
    let ignored: BTreeSet<&String> = ignored.map(|node| &node.metadata.name).collect();
    matrix
        .cells
        .iter()
        .filter(|cell| cell.verdict != CellVerdict::Green && !ignored.contains(&cell.node))
        .map(path_name)
        .collect()
}

fn format_paths(paths: &[String]) -> String {
    some_of(&paths.iter().map(String::as_str).collect::<Vec<_>>())
}

fn path_name(cell: &Cell) -> String {
    format!("{} -> {}", cell.server, cell.node)
}

/// The cells both of whose ends should be well.
fn evaluated_cells<'a>(input: &Input<'_>, matrix: &'a Matrix) -> Vec<&'a Cell> {
    let mut left_out: BTreeSet<&str> = input.in_flight();
    let all = input.facts.nodes.good();
    let excluded = all.filter(|node| nodes::not_ready(node).is_some() || nodes::is_ignored(input.settings, node));
    left_out.extend(excluded.map(|node| node.metadata.name.as_str()));
    let counts = |cell: &&Cell| !left_out.contains(cell.node.as_str()) && !left_out.contains(cell.server.as_str());
    matrix.cells.iter().filter(counts).collect()
}

fn broken_update(input: &Input<'_>, cells: &[&Cell], left: Vec<String>, new_paths: &[String]) -> Update {
    let observed: Vec<ObservedCell<'_>> = cells.iter().map(|cell| ObservedCell::from(*cell)).collect();
    let context =
        Context { ready: cells.iter().map(|cell| (cell.node.as_str(), true)).collect(), ..Context::default() };
    let problems = diagnose(&observed, &context).problems;
    let problems = problems.iter().filter(|problem| problem.is_broken()).take(MAX_LISTED);
    let findings: Vec<FindingRecord> = problems.map(|problem| finding_record(problem, cells)).collect();
    let mut update = reports::open_or_new(input, ReportKind::Sweep);
    let mut check = update.1.check.take().unwrap_or_default();
    update.1.verdict = Verdict::Blocked.to_string();
    check.told = new_paths.iter().cloned().chain(left).collect();
    update.1.message =
        format!("API server to kubelet, broke while the nodes were Ready: {}", format_paths(&check.told));
    if !new_paths.is_empty() {
        reports::notify(&mut update, (MessageKind::Matrix, "warning"), &findings.iter().collect::<Vec<_>>(), input);
    }
    if !reports::same_findings(&check.findings, &findings) {
        check.findings = findings;
    }
    update.1.check = Some(check);
    update
}

fn recovered_update(input: &Input<'_>, reported: &[String]) -> Update {
    let mut update = reports::open_or_new(input, ReportKind::Sweep);
    update.1.verdict = Verdict::Clear.to_string();
    update.1.check.get_or_insert_default().findings.clear();
    update.1.message = "API server to kubelet, no longer broken".to_owned();
    if !reported.is_empty() {
        update.1.message = format!("{}: {}", update.1.message, format_paths(reported));
        reports::notify(&mut update, (MessageKind::Matrix, "info"), &[], input);
    }
    update
}

fn finding_record(problem: &Problem, cells: &[&Cell]) -> FindingRecord {
    let listed = problem.pairs.iter().take(MAX_LISTED);
    let listed =
        listed.filter_map(|path| cells.iter().find(|cell| cell.server == path.server && cell.node == path.node));
    let evidence = listed.map(|cell| EvidenceRecord {
        object: format!("Node {}", cell.node),
        field: format!("kubelet through API server {}", cell.server),
        value: format!("{}: {}", cell.verdict, cell.detail),
        wanted: CellVerdict::Green.to_string(),
    });
    FindingRecord {
        gate: GateId::KubeletReachability.to_string(),
        status: Status::Block.to_string(),
        reason: problem.reason.to_string(),
        message: problem.sentence(),
        evidence: evidence.collect(),
        evidence_left_out: i64::try_from(problem.pairs.len().saturating_sub(MAX_LISTED))
            .ok()
            .filter(|count| *count > 0),
        ..FindingRecord::default()
    }
}

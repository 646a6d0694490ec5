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
use crate::matrix::diagnosis::{Context, Problem, Seen, diagnose};
use crate::matrix::{Cell, CellVerdict, Matrix};
use crate::post_check::{ask_gate, some_of};

/// Pairs that a report remembers; who was told of so many needs no word of the next.
const MAX_PAIRS: usize = 100;
/// Problems that a report lists, and pairs of each.
const LISTED: usize = 10;

/// Sweeps in a row, by pair.
type InARow = BTreeMap<String, i64>;

/// The last sweeps.
#[derive(Debug, Clone, Default)]
pub(super) struct Sweeps {
    /// When the last one was, and the seconds from it to the next.
    last: Option<(Timestamp, i64)>,
    /// For how many in a row each pair has been broken.
    broken: InARow,
    /// For how many in a row each pair that was told has been whole.
    healed: InARow,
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
        self.healed.clear();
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
        let slow = input.settings.monitor.sweep_seconds.max(input.size());
        let is_read = input.facts.nodes.known().is_some() && input.facts.maintenances.known().is_some();
        let Some(matrix) =
            input.facts.matrix.known().filter(|all| is_read && !all.cells.is_empty() && !input.a_run_is_at_work())
        else {
            *self = Self { last: Some((input.now, slow)), ..Self::default() };
            return (None, None);
        };
        let update = self.count(input, matrix, post_check);
        let in_doubt = |count: &i64| (1..input.settings.run.sweeps).contains(count);
        let soon = self.broken.values().chain(self.healed.values()).any(in_doubt);
        let pause =
            if soon { input.settings.run.sweep_interval_seconds.max(input.size() / 10).min(slow) } else { slow };
        // Sooner than its period a probe would only repeat itself.
        let period = i64::try_from(input.settings.matrix.period().as_secs()).unwrap_or(i64::MAX);
        self.last = Some((input.now, if pause > period { pause } else { period.saturating_add(1) }));
        (update, ask_gate(&input.asked(), GateId::KubeletReachability, NO_NODE))
    }

    fn count(&mut self, input: &Input<'_>, matrix: &Matrix, check: Option<&MaintenanceReportStatus>) -> Option<Update> {
        let (cells, needed) = (judged(input, matrix), input.settings.run.sweeps);
        self.broken = counted(&self.broken, cells.iter().filter(|cell| is_red(cell)).map(|cell| name(cell)));
        let open = reports::open(input.reports, ReportKind::Sweep);
        let (told, not_whole) = (told_in(open.and_then(|report| report.status.as_ref())), not_whole(input, matrix));
        self.healed = counted(&self.healed, told.iter().filter(|pair| !not_whole.contains(*pair)).cloned());
        let is_left = |pair: &&String| self.healed.get(*pair).is_none_or(|count| *count < needed);
        let left: Vec<String> = told.iter().filter(is_left).cloned().collect();
        // A post-check that runs will tell of what stays broken, and one that is red has.
        let will_tell =
            check.is_some_and(|status| status.verdict.is_empty() && status.check.iter().all(|one| !one.routine));
        let is_news = |pair: &String| !will_tell && !told.contains(pair) && !told_in(check).contains(pair);
        let news = self.broken.iter().filter(|(pair, count)| **count >= needed && is_news(pair));
        let news: Vec<String> = news.map(|(pair, _)| pair.clone()).take(MAX_PAIRS.saturating_sub(left.len())).collect();
        if left.is_empty() && news.is_empty() {
            return open.map(|_| healed(input, told));
        }
        Some(broken(input, &cells, left, &news))
    }
}

/// One more for each of these pairs; the others have ended their row.
fn counted(before: &InARow, pairs: impl Iterator<Item = String>) -> InARow {
    pairs
        .map(|pair| (before.get(&pair).map_or(1, |count| count + 1), pair))
        .map(|(count, pair)| (pair, count))
        .collect()
}

fn told_in(status: Option<&MaintenanceReportStatus>) -> &[String] {
    status.and_then(|status| status.check.as_ref()).map_or(&[], |check| &check.told)
}

const fn is_red(cell: &Cell) -> bool {
    !matches!(cell.verdict, CellVerdict::Green | CellVerdict::Unknown)
}

/// The pairs that sweeps would tell of, if they stay as they are now.
pub(super) fn broken_pairs(input: &Input<'_>) -> Vec<String> {
    let cells = input.facts.matrix.known().into_iter().flat_map(|matrix| judged(input, matrix));
    cells.filter(|cell| is_red(cell)).map(name).take(MAX_PAIRS).collect()
}

/// A pair whose node is gone, or ignored, is nobody's worry any more.
fn not_whole(input: &Input<'_>, matrix: &Matrix) -> BTreeSet<String> {
    let ignored = input.facts.nodes.good().filter(|node| nodes::is_ignored(input.settings, node));
    let ignored: BTreeSet<&String> = ignored.map(|node| &node.metadata.name).collect();
    matrix
        .cells
        .iter()
        .filter(|cell| cell.verdict != CellVerdict::Green && !ignored.contains(&cell.node))
        .map(name)
        .collect()
}

fn listed(pairs: &[String]) -> String {
    some_of(&pairs.iter().map(String::as_str).collect::<Vec<_>>())
}

fn name(cell: &Cell) -> String {
    format!("{} -> {}", cell.server, cell.node)
}

/// The cells both of whose ends should be well.
fn judged<'a>(input: &Input<'_>, matrix: &'a Matrix) -> Vec<&'a Cell> {
    let mut left_out: BTreeSet<&str> = input.in_flight();
    let all = input.facts.nodes.good();
    let away = all.filter(|node| nodes::not_ready(node).is_some() || nodes::is_ignored(input.settings, node));
    left_out.extend(away.map(|node| node.metadata.name.as_str()));
    let counts = |cell: &&Cell| !left_out.contains(cell.node.as_str()) && !left_out.contains(cell.server.as_str());
    matrix.cells.iter().filter(counts).collect()
}

fn broken(input: &Input<'_>, cells: &[&Cell], left: Vec<String>, news: &[String]) -> Update {
    let seen: Vec<Seen<'_>> = cells.iter().map(|cell| Seen::from(*cell)).collect();
    let context =
        Context { ready: cells.iter().map(|cell| (cell.node.as_str(), true)).collect(), ..Context::default() };
    let problems = diagnose(&seen, &context).problems;
    let problems = problems.iter().filter(|problem| problem.is_broken()).take(LISTED);
    let findings: Vec<FindingRecord> = problems.map(|problem| kept(problem, cells)).collect();
    let mut update = reports::open_or_new(input, ReportKind::Sweep);
    let mut check = update.1.check.take().unwrap_or_default();
    update.1.verdict = Verdict::Blocked.to_string();
    check.told = news.iter().cloned().chain(left).collect();
    update.1.message = format!("API server to kubelet, broke while the nodes were Ready: {}", listed(&check.told));
    if !news.is_empty() {
        reports::tell(&mut update, (MessageKind::Matrix, "warning"), &findings.iter().collect::<Vec<_>>(), input);
    }
    if !reports::are_alike(&check.findings, &findings) {
        check.findings = findings;
    }
    update.1.check = Some(check);
    update
}

fn healed(input: &Input<'_>, told: &[String]) -> Update {
    let mut update = reports::open_or_new(input, ReportKind::Sweep);
    update.1.verdict = Verdict::Clear.to_string();
    update.1.check.get_or_insert_default().findings.clear();
    update.1.message = "API server to kubelet, no longer broken".to_owned();
    if !told.is_empty() {
        update.1.message = format!("{}: {}", update.1.message, listed(told));
        reports::tell(&mut update, (MessageKind::Matrix, "info"), &[], input);
    }
    update
}

fn kept(problem: &Problem, cells: &[&Cell]) -> FindingRecord {
    let listed = problem.pairs.iter().take(LISTED);
    let listed =
        listed.filter_map(|pair| cells.iter().find(|cell| cell.server == pair.server && cell.node == pair.node));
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
        evidence_left_out: i64::try_from(problem.pairs.len().saturating_sub(LISTED)).ok().filter(|count| *count > 0),
        ..FindingRecord::default()
    }
}

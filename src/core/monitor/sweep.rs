//! The slow sweep: a pair that breaks outside any run is told once, and once more when all is healed.
//!
//! It is there for what nothing else shows. A node that is not Ready is every monitoring's news, and one in flight is its
//! run's: their pairs neither break nor heal here. Nor does a pair that could not be judged.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::Input;
use super::reports::{self, Update};
use crate::api::record::{EvidenceRecord, FindingRecord, MaintenanceReportStatus};
use crate::api::{Finding, GateId, MessageKind, Policy, Reason, ReportKind, Status};
use crate::config::Settings;
use crate::facts::Observation;
use crate::gates::{Verdict, nodes};
use crate::matrix::diagnosis::{Context, Problem, Seen, diagnose};
use crate::matrix::{Cell, CellVerdict, Matrix};
use crate::plan::after;
use crate::post_check::{NO_NODE, ask_gate, some_of};

/// Pairs that a report remembers; who was told of so many needs no word of the next.
const MAX_PAIRS: usize = 100;
/// Problems that a report lists, and pairs of each.
const LISTED: usize = 10;

/// The last sweeps.
#[derive(Debug, Clone, Default)]
pub(super) struct Sweeps {
    /// When the last one was, and the seconds from it to the next.
    last: Option<(Timestamp, i64)>,
    /// For how many in a row each pair has been broken.
    broken: BTreeMap<String, i64>,
    /// For how many in a row all that was told has been whole.
    healed: i64,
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
        self.healed = 0;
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
        let Some(matrix) = input.facts.matrix.known().filter(|_| is_read && !input.a_run_is_at_work()) else {
            *self = Self { last: Some((input.now, slow)), ..Self::default() };
            return (None, None);
        };
        let update = self.count(input, matrix, post_check);
        let in_doubt = |count: &i64| (1..input.settings.run.sweeps).contains(count);
        let soon = self.broken.values().chain([&self.healed]).any(in_doubt);
        let pause =
            if soon { input.settings.run.sweep_interval_seconds.max(input.size() / 10).min(slow) } else { slow };
        self.last = Some((input.now, pause));
        (update, ask_gate(&input.asked(&[]), GateId::KubeletReachability, NO_NODE))
    }

    fn count(&mut self, input: &Input<'_>, matrix: &Matrix, check: Option<&MaintenanceReportStatus>) -> Option<Update> {
        let (cells, needed) = (judged(input, matrix), input.settings.run.sweeps);
        let red = cells.iter().filter(|cell| !matches!(cell.verdict, CellVerdict::Green | CellVerdict::Unknown));
        let before = std::mem::take(&mut self.broken);
        self.broken.extend(red.map(|cell| (name(cell), before.get(&name(cell)).map_or(1, |count| count + 1))));
        let open = reports::open(input.reports, ReportKind::Sweep);
        let told = open.and_then(|report| report.status.as_ref()?.check.as_ref()).map_or(&[][..], |check| &check.told);
        let is_healed = |cell: &Cell| cell.verdict == CellVerdict::Green || !told.contains(&name(cell));
        let whole = open.is_some() && self.broken.is_empty() && !cells.is_empty() && matrix.cells.iter().all(is_healed);
        self.healed = if whole { self.healed + 1 } else { 0 };
        if whole && self.healed >= needed {
            return Some(healed(input, told));
        }
        let sure: Vec<&str> = self.broken.iter().filter(|pair| *pair.1 >= needed).map(|pair| pair.0.as_str()).collect();
        (!sure.is_empty() && !check.is_some_and(speaks_of_pairs)).then(|| broken(input, &cells, &sure))
    }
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

/// The post-check will tell of what is broken, or has.
fn speaks_of_pairs(status: &MaintenanceReportStatus) -> bool {
    let of_pairs = |reason: &String| {
        matches!(
            reason.parse(),
            Ok(Reason::KubeletUnreachable | Reason::KubeletUnhealthy | Reason::APIServerUnreachable)
        )
    };
    let told = status.check.iter().flat_map(|check| &check.told).any(of_pairs);
    status.check.as_ref().is_some_and(|check| !check.routine) && (status.verdict.is_empty() || told)
}

fn broken(input: &Input<'_>, cells: &[&Cell], pairs: &[&str]) -> Update {
    let seen: Vec<Seen<'_>> = cells.iter().map(|cell| Seen::from(*cell)).collect();
    let context =
        Context { ready: cells.iter().map(|cell| (cell.node.as_str(), true)).collect(), ..Context::default() };
    let problems = diagnose(&seen, &context).problems;
    let problems = problems.iter().filter(|problem| problem.is_broken()).take(LISTED);
    let findings: Vec<FindingRecord> = problems.map(|problem| kept(problem, cells)).collect();
    let mut update = reports::open_or_new(input, ReportKind::Sweep);
    let mut check = update.1.check.take().unwrap_or_default();
    update.1.verdict = Verdict::Blocked.to_string();
    update.1.message = format!("API server to kubelet, broken although the nodes are Ready: {}", some_of(pairs));
    let untold = pairs.iter().map(|pair| (*pair).to_owned()).filter(|pair| !check.told.contains(pair));
    let untold: Vec<String> = untold.take(MAX_PAIRS.saturating_sub(check.told.len())).collect();
    if !untold.is_empty() {
        check.told.extend(untold);
        reports::tell(&mut update, MessageKind::Matrix, &findings.iter().collect::<Vec<_>>(), input);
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
        let pairs = some_of(&told.iter().map(String::as_str).collect::<Vec<_>>());
        update.1.message = format!("{}: {pairs}", update.1.message);
        reports::tell(&mut update, MessageKind::Matrix, &[], input);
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

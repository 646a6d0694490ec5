//! The periodic sweep. It notifies once when a path breaks outside any run, and once more when the paths that
//! it has reported have recovered.
//!
//! Paths of a node that is not Ready or has a run in flight count as neither broken nor recovered, because other
//! monitoring or the run reports them. The same applies to paths whose state is unknown.
//!
//! A post-check watches its paths for a whole settle period. When it passes, they have recovered without further sweeps.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::Input;
use super::reports::{AlertCause, Condition, Update};
use crate::api::v1alpha1::{EvidenceStatus, FindingStatus};
use crate::api::{Finding, GateId, Policy, ReportKind, Status, Verdict, after};
use crate::config::Settings;
use crate::facts::Observation;
use crate::gates::NO_NODE;
use crate::matrix::diagnosis::{self, Context, diagnose};
use crate::matrix::{Matrix, PathResult, PathVerdict};
use crate::messages::monitor as text;
use crate::post_check::evaluate_at_settle;

/// Maximum number of paths that a report tracks. Further broken paths cause no notification.
const MAX_PATHS: usize = 100;
/// Maximum number of problems that a report lists, and of paths per problem.
const MAX_LISTED: usize = 10;

/// Number of consecutive sweeps, by path.
type Streaks = BTreeMap<String, i64>;

/// State of the recent sweeps.
#[derive(Debug, Clone, Default)]
pub(super) struct Sweeps {
    /// Time of the last sweep, and the seconds from it to the next one.
    last: Option<(Timestamp, i64)>,
    /// For how many consecutive sweeps each path has been broken.
    broken: Streaks,
    /// For how many consecutive sweeps each reported path has been reachable.
    recovered: Streaks,
}

impl Sweeps {
    /// Seconds until the next sweep, or `None` if sweeps are disabled.
    pub(super) fn due_in(&self, settings: &Settings, now: Timestamp) -> Option<i64> {
        if settings.monitor.sweep_seconds == 0 || settings.gates.get(&GateId::KubeletReachability) == Some(&Policy::Off)
        {
            return None;
        }
        // A clock that was set back must not delay the sweep.
        let last = self.last.filter(|(at, _)| *at <= now);
        Some(last.map_or(0, |(at, pause)| after(at, pause).duration_since(now).as_secs().max(0)))
    }

    pub(super) fn interrupted(&mut self) {
        self.recovered.clear();
    }

    /// Evaluates a sweep if one is due. Also returns the gate's finding.
    pub(super) fn watch(&mut self, input: &Input<'_>, post_check: Option<&Update>) -> (Condition, Option<Finding>) {
        let verified = verified_nodes(input, post_check);
        let has_news = !verified.is_empty() && !input.stored(ReportKind::Sweep).notified.is_empty();
        let is_due = self.due_in(input.settings, input.now).is_some_and(|seconds| seconds == 0 || has_news);
        if !is_due || matches!(input.facts.matrix, Observation::NotQueried) {
            return (Condition::Unknown, None);
        }
        let slow = input.settings.monitor.sweep_seconds.max(input.node_count());
        let is_read = input.facts.nodes.known().is_some() && input.facts.maintenances.known().is_some();
        let Some(matrix) =
            input.facts.matrix.known().filter(|all| is_read && !all.paths.is_empty() && !input.is_run_active())
        else {
            *self = Self { last: Some((input.now, slow)), ..Self::default() };
            return (Condition::Unknown, None);
        };
        let condition = self.count(input, matrix, post_check, &verified);
        let in_doubt = 1..input.settings.run.sweeps;
        let soon = self.broken.values().chain(self.recovered.values()).any(|count| in_doubt.contains(count));
        let pause =
            if soon { input.settings.run.sweep_interval_seconds.max(input.node_count() / 10).min(slow) } else { slow };
        // Within its period, a probe only repeats its previous result.
        let period = i64::try_from(input.settings.matrix.period().as_secs()).unwrap_or(i64::MAX);
        self.last = Some((input.now, if pause > period { pause } else { period.saturating_add(1) }));
        (condition, evaluate_at_settle(&input.post_check_input(), GateId::KubeletReachability, NO_NODE))
    }

    fn count(
        &mut self,
        input: &Input<'_>,
        matrix: &Matrix,
        post_check: Option<&Update>,
        verified: &BTreeSet<&str>,
    ) -> Condition {
        let (paths, needed) = (evaluated_paths(input, matrix), input.settings.run.sweeps);
        self.broken = extend_streaks(
            &self.broken,
            paths.iter().filter(|result| is_failed(result)).map(|result| path_name(result)),
        );
        let (reported, unhealthy) = (&input.stored(ReportKind::Sweep).notified, unhealthy_paths(input, matrix));
        self.recovered =
            extend_streaks(&self.recovered, reported.iter().filter(|path| !unhealthy.contains(*path)).cloned());
        for path in paths.iter().filter(|path| verified.contains(path.node.as_str())) {
            if let Some(streak) = self.recovered.get_mut(&path_name(path)) {
                *streak = needed;
            }
        }
        let left: Vec<String> = reported
            .iter()
            .filter(|path| self.recovered.get(*path).is_none_or(|count| *count < needed))
            .cloned()
            .collect();
        let new = self.broken.iter().filter(|(path, count)| {
            **count >= needed && !reported.contains(path) && !is_of_post_check(path, post_check)
        });
        let mut keys: Vec<String> =
            new.map(|(path, _)| path.clone()).take(MAX_PATHS.saturating_sub(left.len())).collect();
        keys.extend(left);
        if keys.is_empty() {
            // A post-check or a later sweep reports these.
            let broken: Vec<&String> = self.broken.keys().collect();
            return Condition::Fine(text::recovered_paths(reported, &broken));
        }

        let findings = findings(&paths);
        let alert = text::broken_paths(&keys, &input.report_name(ReportKind::Sweep), &findings);
        Condition::Wrong(AlertCause { findings, ..AlertCause::new(alert, keys) })
    }
}

/// A running post-check will report the paths that stay broken, and a failed one already has.
fn is_of_post_check(path: &String, post_check: Option<&Update>) -> bool {
    let Some(Update { status, check, .. }) = post_check else { return false };
    (status.verdict.is_empty() && (check.all_nodes || !check.routine)) || check.notified.contains(path)
}

/// The nodes whose paths a post-check has verified, if it passes in this poll.
fn verified_nodes<'a>(input: &Input<'a>, post_check: Option<&Update>) -> BTreeSet<&'a str> {
    let Some(Update { status, check, .. }) = post_check else { return BTreeSet::new() };
    // The post-check also passes if the gate only warns.
    if status.verdict != Verdict::Clear.as_str() || !check.findings.iter().any(is_pass_of_paths) {
        return BTreeSet::new();
    }

    let settings = input.settings_for(check);
    let checked = input.facts.nodes.valid().filter(|node| !node.is_ignored(&settings));
    checked.map(|node| node.metadata.name.as_str()).collect()
}

fn is_pass_of_paths(finding: &FindingStatus) -> bool {
    finding.gate == GateId::KubeletReachability.as_str() && finding.status.as_str() == Status::Pass.as_str()
}

/// Increments the streaks of `paths` and drops all others.
fn extend_streaks(before: &Streaks, paths: impl Iterator<Item = String>) -> Streaks {
    paths
        .map(|path| (before.get(&path).map_or(1, |count| count + 1), path))
        .map(|(count, path)| (path, count))
        .collect()
}

const fn is_failed(path: &PathResult) -> bool {
    !matches!(path.verdict, PathVerdict::Reachable | PathVerdict::Unknown)
}

/// The paths that sweeps would report if their state does not change.
pub(super) fn broken_paths(input: &Input<'_>) -> Vec<String> {
    let paths = input.facts.matrix.known().into_iter().flat_map(|matrix| evaluated_paths(input, matrix));
    paths.filter(|path| is_failed(path)).map(path_name).take(MAX_PATHS).collect()
}

/// The paths that did not pass, except those to deleted or ignored nodes.
fn unhealthy_paths(input: &Input<'_>, matrix: &Matrix) -> BTreeSet<String> {
    let ignored = input.facts.nodes.valid().filter(|node| node.is_ignored(input.settings));
    let ignored: BTreeSet<&String> = ignored.map(|node| &node.metadata.name).collect();
    matrix
        .paths
        .iter()
        .filter(|path| path.verdict != PathVerdict::Reachable && !ignored.contains(&path.node))
        .map(path_name)
        .collect()
}

fn path_name(path: &PathResult) -> String {
    format!("{} -> {}", path.server, path.node)
}

/// The cells whose API server and node are both expected to be healthy.
fn evaluated_paths<'a>(input: &Input<'_>, matrix: &'a Matrix) -> Vec<&'a PathResult> {
    let mut left_out: BTreeSet<&str> = input.in_flight();
    let all = input.facts.nodes.valid();
    let excluded = all.filter(|node| !node.is_ready() || node.is_ignored(input.settings));
    left_out.extend(excluded.map(|node| node.metadata.name.as_str()));
    matrix
        .paths
        .iter()
        .filter(|path| !left_out.contains(path.node.as_str()) && !left_out.contains(path.server.as_str()))
        .collect()
}

fn findings(paths: &[&PathResult]) -> Vec<FindingStatus> {
    let context =
        Context { ready: paths.iter().map(|path| (path.node.as_str(), true)).collect(), ..Context::default() };
    let problems = diagnose(paths.iter().copied(), &context).problems;
    let problems = problems.iter().filter(|problem| problem.is_broken()).take(MAX_LISTED);
    problems.map(|problem| finding_status(problem, paths)).collect()
}

fn finding_status(problem: &diagnosis::PathFault, paths: &[&PathResult]) -> FindingStatus {
    let listed = problem.pairs.iter().take(MAX_LISTED);
    let listed =
        listed.filter_map(|path| paths.iter().find(|result| result.server == path.server && result.node == path.node));
    let evidence = listed.map(|result| EvidenceStatus {
        object: format!("Node {}", result.node),
        field: format!("kubelet through API server {}", result.server),
        value: format!("{}: {}", result.verdict, result.detail),
        wanted: PathVerdict::Reachable.to_string(),
    });
    let evidence: Vec<EvidenceStatus> = evidence.collect();
    let seen = evidence.iter().map(|entry| crate::api::Evidence::from(entry).to_string()).collect();
    FindingStatus {
        explanation: problem.explanation.clone().map(|own| crate::api::Explanation { evidence: seen, ..own }.bounded()),
        gate: GateId::KubeletReachability.to_string(),
        status: Status::Block.into(),
        reason: problem.reason.into(),
        message: problem.sentence(),
        evidence,
        evidence_left_out: i64::try_from(problem.pairs.len().saturating_sub(MAX_LISTED))
            .ok()
            .filter(|count| *count > 0),
        ..FindingStatus::default()
    }
}

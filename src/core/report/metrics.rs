//! The values that `/metrics` exports. They are derived from what the cluster stores, so they are right after a restart.
//!
//! Labels come from fixed tables or from the configuration. Only [`MAX_LABELED_NODES`] nodes get a series of their own.

mod runs;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::api::v1alpha1::MaintenanceReport;
use crate::api::{Phase, ReportKind, Trigger, Verdict};
use crate::config::{Mode, Settings};
use crate::facts::Facts;
use crate::health::{self, Level};
use crate::kured::{LockLocations, find_locks, inspect_lock};
use crate::matrix::{Matrix, PathVerdict};
use crate::monitor::{DnsHealth, open, verdict_of};
use crate::scheduling::breaker::{self, Breaker};
use crate::scheduling::repeats::Repeats;
use crate::scheduling::windows::WindowState;

pub use runs::Runs;

/// Maximum number of nodes that get a series of their own.
pub const MAX_LABELED_NODES: usize = 50;
/// The state label of a post-check that has no verdict yet.
const RUNNING: &str = "running";

/// The labels of a series.
pub type Labels = Vec<(&'static str, String)>;

/// A metric and its series.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Metric {
    /// The name, without the prefix `maint_` and the suffix `_total`.
    pub name: &'static str,
    /// The description.
    pub help: &'static str,
    /// Whether it is a counter. Otherwise it is a gauge.
    pub is_counter: bool,
    /// The series. A value that is not known has none.
    pub series: Vec<(Labels, i64)>,
}

impl Metric {
    /// A gauge with labels.
    pub fn gauge(name: &'static str, help: &'static str, series: impl IntoIterator<Item = (Labels, i64)>) -> Self {
        Self { name, help, is_counter: false, series: series.into_iter().collect() }
    }

    /// A gauge without labels.
    pub fn single(name: &'static str, help: &'static str, value: Option<impl TryInto<i64>>) -> Self {
        Self::gauge(name, help, value.map(|value| (Labels::new(), value.try_into().unwrap_or(i64::MAX))))
    }

    /// A gauge whose value is a time.
    pub fn time(name: &'static str, help: &'static str, at: Option<Timestamp>) -> Self {
        Self::single(name, help, at.map(Timestamp::as_second))
    }

    fn counter(self) -> Self {
        Self { is_counter: true, ..self }
    }
}

/// One label.
pub fn label(name: &'static str, value: impl ToString) -> Labels {
    vec![(name, value.to_string())]
}

fn count(items: impl Iterator) -> i64 {
    items.count().try_into().unwrap_or(i64::MAX)
}

/// The mode and the windows.
pub fn of_settings(settings: &Settings, now: Timestamp) -> Vec<Metric> {
    let state = settings.schedule().state(now);
    let (is_open, next, last) = match state {
        WindowState::Open(_) => (true, None, None),
        WindowState::Closed(closed) => (false, closed.next, closed.last),
    };
    vec![
        Metric::gauge("mode_info", "The mode, as the label `mode`", [(label("mode", settings.mode.as_str()), 1)]),
        Metric::single("window_open", "Whether a window is open", Some(is_open)),
        Metric::time(
            "window_next_open_timestamp_seconds",
            "When the next window opens, while none is open",
            next.map(|next| next.starts_at),
        ),
        Metric::time(
            "window_last_close_timestamp_seconds",
            "When the last window closed, while none is open",
            last.map(|last| last.ends_at),
        ),
    ]
}

/// The halt, the nodes and kured's lock, as of one poll.
pub fn of_cluster(facts: &Facts, settings: &Settings, now: Timestamp) -> Vec<Metric> {
    let is_halted = !facts.halt(settings, now).is_ok_and(|halt| !halt.is_set());
    let unavailable = facts.nodes.valid().filter(|node| node.is_unavailable() && !node.is_ignored(settings));
    let has_nodes = facts.nodes.known().is_some();
    let mut metrics = vec![
        Metric::time("poll_timestamp_seconds", "When the leader last read the nodes", has_nodes.then_some(now)),
        Metric::single("halted", "Whether maintenance is halted", facts.config_maps.known().map(|_| is_halted)),
        Metric::single(
            "nodes_unavailable",
            "Nodes that are cordoned, not Ready, or being deleted or shut down",
            has_nodes.then(|| count(unavailable)),
        ),
        Metric::single(
            "nodes_unavailable_limit",
            "`limits.max_unavailable`, or the sum of the pools' limits if that is higher",
            Some(crate::scheduling::fleet::Fleet::from_facts(facts, settings).total_limit()),
        ),
    ];
    metrics.extend(of_requests(facts, settings, now));
    if let (LockLocations::Found(locations), true, Some(_)) = (find_locks(facts), has_nodes, facts.maintenances.known())
    {
        let nodes: BTreeSet<&str> = facts.nodes.valid().map(|node| node.metadata.name.as_str()).collect();
        let runs: Vec<_> = facts.maintenances.valid().collect();
        let locks: Vec<_> = locations.iter().map(|location| inspect_lock(location, &nodes, &runs, now)).collect();
        let holders = || locks.iter().flat_map(|lock| &lock.holders);
        let is_stuck = locks.iter().any(|lock| lock.parse_error.is_some())
            || holders().any(|holder| health::holder_level(holder, &runs, now) > Level::Ok);
        let oldest = holders().filter_map(|holder| holder.created).min();
        metrics.extend([
            Metric::single("kured_lock_held", "Holders of kured's lock", Some(count(holders()))),
            Metric::single(
                "kured_lock_age_seconds",
                "How long the oldest holder has had kured's lock, or 0",
                Some(oldest.map_or(0, |at| now.duration_since(at).as_secs())),
            ),
            Metric::single("kured_lock_stuck", "Whether no run explains why kured's lock is held", Some(is_stuck)),
        ]);
    }
    metrics
}

/// The circuit breaker, and the requests that need the user.
fn of_requests(facts: &Facts, settings: &Settings, now: Timestamp) -> [Metric; 4] {
    let state = breaker::is_known(facts).then(|| Breaker::from_facts(facts, settings, now));
    let is_open = state.as_ref().map(|state| !state.as_ref().is_ok_and(|state| !state.is_open()));
    let failed_runs = state.and_then(Result::ok).map(|state| state.failed_runs.len());
    let (repeats, is_known) = (Repeats::from_facts(facts, now), facts.maintenances.known().is_some());
    let pending =
        || facts.maintenances.valid().filter(|run| run.phase == Phase::Pending && run.trigger != Trigger::Manual);
    let unapproved = pending().filter(|run| settings.mode == Mode::Approve && !run.approved);
    let repeating = pending().filter(|run| repeats.describe(&run.node_name).is_some());
    [
        Metric::single("breaker_open", "Whether the circuit breaker is open or unreadable", is_open),
        Metric::single("breaker_failed_runs", "Failed runs that the circuit breaker counts", failed_runs),
        Metric::single("approvals_waiting", "Requests that wait for an approval", is_known.then(|| count(unapproved))),
        Metric::single(
            "nodes_repeating",
            "Waiting nodes whose last runs were in vain",
            is_known.then(|| count(repeating)),
        ),
    ]
}

/// The result of the periodic DNS check.
pub fn of_dns(dns: &DnsHealth) -> Vec<Metric> {
    let series = dns.results().map(|(gate, is_healthy)| (label("gate", gate), i64::from(is_healthy)));
    vec![Metric::gauge(
        "dns_healthy",
        "Whether cluster DNS has enough ready replicas, and a working autoscaler, by `gate`",
        series,
    )]
}

/// The post-check, the sweep report and the latest window report.
pub fn of_reports(reports: &[MaintenanceReport]) -> Vec<Metric> {
    let verdict = open(reports, ReportKind::PostCheck).map_or(Some(Verdict::Clear), verdict_of);
    let present = verdict.map_or(RUNNING, Verdict::as_str);
    let states = Verdict::ALL.iter().map(|verdict| verdict.as_str()).chain([RUNNING]);
    let of_windows = reports.iter().filter(|report| report.spec.window.is_some());
    vec![
        Metric::gauge(
            "post_check_state",
            "1 for the `state` of the post-check: `clear`, `running`, `blocked` or `unknown`",
            states.map(|state| (label("state", state), i64::from(state == present))),
        ),
        Metric::single(
            "matrix_broken",
            "Whether a path broke outside a run and has not recovered",
            Some(open(reports, ReportKind::Sweep).is_some()),
        ),
        Metric::time(
            "report_last_timestamp_seconds",
            "When the latest window report was made",
            of_windows.filter_map(|report| report.status.as_ref()?.made_at.instant()).max(),
        ),
    ]
}

/// A full sweep.
pub fn of_matrix(matrix: &Matrix) -> Vec<Metric> {
    let counts = PathVerdict::ALL
        .iter()
        .map(|verdict| (label("verdict", verdict), count(matrix.paths.iter().filter(|path| path.verdict == *verdict))));
    let labeled = if matrix.nodes.len() <= MAX_LABELED_NODES { matrix.paths.as_slice() } else { &[] };
    let paths = labeled.iter().map(|path| {
        let labels = vec![("apiserver", path.server.clone()), ("node", path.node.clone())];
        (labels, i64::from(path.verdict == PathVerdict::Reachable))
    });
    vec![
        Metric::time("matrix_sweep_timestamp_seconds", "Start time of the last full sweep", Some(matrix.swept_at)),
        Metric::gauge("matrix_cells", "Paths from API server to kubelet in the last full sweep, by `verdict`", counts),
        Metric::gauge("matrix_cell_up", "Whether the `apiserver` reached the `node` in the last full sweep", paths),
    ]
}

//! The `/metrics` endpoint: the leader's latest matrix and post-check results. A standby exports only its role.

use std::sync::{Mutex, MutexGuard, PoisonError};

use maint_core::api::record::MaintenanceReport;
use maint_core::api::{ReportKind, Verdict};
use maint_core::matrix::{CellVerdict, Matrix};
use maint_core::monitor::{open, verdict_of};
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;

/// Maximum cluster size, in nodes, for which each path gets its own series.
const MAX_LABELLED_NODES: usize = 50;
/// The state label of a post-check that has no verdict yet.
const RUNNING: &str = "running";

type Labels = Vec<(&'static str, String)>;

/// The latest observations. The series are rebuilt on each scrape, so none outlives its node or its leader.
#[derive(Debug, Default)]
pub struct Metrics(Mutex<MetricValues>);

#[derive(Debug, Default)]
struct MetricValues {
    is_leader: bool,
    matrix: Option<Matrix>,
    /// The state of the post-check, and whether a sweep report is open.
    reports: Option<(&'static str, bool)>,
}

impl Metrics {
    /// The content type of [`Self::text`].
    pub const CONTENT_TYPE: &'static str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

    fn values(&self) -> MutexGuard<'_, MetricValues> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the start or end of a term and clears all other values.
    pub fn set_leader(&self, is_leader: bool) {
        *self.values() = MetricValues { is_leader, ..MetricValues::default() };
    }

    /// Records a full sweep.
    pub fn set_matrix(&self, matrix: &Matrix) {
        self.values().matrix = Some(matrix.clone());
    }

    /// Records the current reports.
    pub fn set_reports(&self, reports: &[MaintenanceReport]) {
        let verdict = open(reports, ReportKind::PostCheck).map_or(Some(Verdict::Clear), verdict_of);
        self.values().reports =
            Some((verdict.map_or(RUNNING, Verdict::as_str), open(reports, ReportKind::Sweep).is_some()));
    }

    /// Renders all series as OpenMetrics text.
    pub fn text(&self) -> Result<String, std::fmt::Error> {
        let (values, mut registry) = (self.values(), Registry::with_prefix("maint"));
        registry.register("leader", "Whether this replica is the leader", ConstGauge::new(i64::from(values.is_leader)));
        if let Some((present, broken)) = values.reports {
            let states = Verdict::ALL.iter().map(|verdict| verdict.as_str()).chain([RUNNING]);
            let states = states.map(|state| (vec![("state", state.to_owned())], i64::from(state == present)));
            registry.register(
                "post_check_state",
                "State of the open post-check, or clear if none is open",
                family(states),
            );
            let help = "Whether a path broke outside a run and has not recovered";
            registry.register("matrix_broken", help, ConstGauge::new(i64::from(broken)));
        }
        if let Some(matrix) = &values.matrix {
            register_matrix(&mut registry, matrix);
        }
        let mut text = String::new();
        encode(&mut text, &registry).map(|()| text)
    }
}

fn register_matrix(registry: &mut Registry, matrix: &Matrix) {
    let at = ConstGauge::new(matrix.swept_at.as_second());
    registry.register("matrix_sweep_timestamp_seconds", "Start time of the last full sweep", at);
    let counts = CellVerdict::ALL.iter().map(|verdict| {
        let count = matrix.cells.iter().map(|cell| i64::from(cell.verdict == *verdict)).sum();
        (vec![("verdict", verdict.to_string())], count)
    });
    registry.register(
        "matrix_cells",
        "Number of paths from API server to kubelet in the last full sweep",
        family(counts),
    );
    if matrix.nodes.len() <= MAX_LABELLED_NODES {
        let cells = matrix.cells.iter().map(|cell| {
            // A server name from the configuration may contain any character.
            let labels = vec![("apiserver", cell.server.replace(['"', '\\', '\n'], "_")), ("node", cell.node.clone())];
            (labels, i64::from(cell.verdict == CellVerdict::Green))
        });
        registry.register(
            "matrix_cell_up",
            "Whether the API server reached the kubelet in the last full sweep",
            family(cells),
        );
    }
}

fn family(series: impl Iterator<Item = (Labels, i64)>) -> Family<Labels, Gauge> {
    let family = Family::<Labels, Gauge>::default();
    for (labels, value) in series {
        family.get_or_create(&labels).set(value);
    }
    family
}

#[cfg(test)]
mod tests {
    use maint_core::matrix::{Cell, Probe};

    use super::*;

    /// One API server that reaches every node but the first.
    fn matrix(nodes: usize) -> Matrix {
        let nodes: Vec<String> = (0..nodes).map(|index| format!("n{index}")).collect();
        let cell = |node: &String| Cell {
            server: "s".to_owned(),
            node: node.clone(),
            diagonal: false,
            verdict: if node == "n0" { CellVerdict::Broken } else { CellVerdict::Green },
            detail: String::new(),
            milliseconds: 1,
        };
        let (servers, cells) = (vec!["s".to_owned()], nodes.iter().map(cell).collect());
        Matrix { servers, nodes, cells, around: None, probe: Probe::NodeProxy, swept_at: jiff::Timestamp::UNIX_EPOCH }
    }

    #[test]
    fn exports_path_series_only_as_leader_of_a_small_cluster() {
        let metrics = Metrics::default();
        let shows = |line: &str| metrics.text().expect("a text").contains(line);
        metrics.set_leader(true);
        assert!(shows("maint_leader 1") && !shows("maint_matrix") && !shows("post_check"), "nothing is known yet");
        metrics.set_matrix(&matrix(50));
        assert!(shows(r#"maint_matrix_cell_up{apiserver="s",node="n0"} 0"#) && shows(r#"node="n1"} 1"#));
        metrics.set_matrix(&matrix(51));
        assert!(shows(r#"maint_matrix_cells{verdict="broken"} 1"#) && !shows("node="));
        metrics.set_leader(false);
        assert!(shows("maint_leader 0") && !shows("maint_matrix"));
    }
}

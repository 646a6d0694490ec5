//! Holds and renders the values of `/metrics`. [`maint_core::report::metrics`] computes them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::Phase;
use maint_core::config::Settings;
use maint_core::facts::Facts;
use maint_core::report::metrics::{self, Labels, Metric, Runs, label};
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use crate::execute::WriteError;
use crate::notify::Delivery;
use crate::runtime::Clock;

/// The buckets of a phase's duration, in seconds.
const PHASE_BUCKETS: [f64; 8] = [5.0, 15.0, 60.0, 120.0, 300.0, 600.0, 1800.0, 7200.0];
/// The buckets of a reconcile's duration, in seconds.
const RECONCILE_BUCKETS: [f64; 9] = [0.025, 0.1, 0.25, 1.0, 2.5, 5.0, 15.0, 30.0, 60.0];

/// The latest observations. The series are rebuilt on each scrape, so none outlives its node or its leader.
#[derive(Default)]
pub struct Metrics(Mutex<Values>);

struct Values {
    config_hash: Option<String>,
    reconciles: Family<Labels, Counter>,
    reconcile_seconds: Histogram,
    write_errors: Family<Labels, Counter>,
    term: Option<TermValues>,
}

impl Default for Values {
    fn default() -> Self {
        Self {
            config_hash: None,
            reconciles: counters_at_zero("result", ReconcileResult::ALL.iter().map(|result| result.as_str())),
            reconcile_seconds: Histogram::new(RECONCILE_BUCKETS),
            write_errors: counters_at_zero("category", WriteError::CATEGORIES),
            term: None,
        }
    }
}

/// One counter for each value of the label `name`.
fn counters_at_zero<'a>(name: &'static str, values: impl IntoIterator<Item = &'a str>) -> Family<Labels, Counter> {
    let family = Family::<Labels, Counter>::default();
    for value in values {
        drop(family.get_or_create(&label(name, value)));
    }
    family
}

maint_core::api::names! {
    /// How a reconcile ended.
    ReconcileResult, "reconcile result", {
        /// It completed.
        Success = "success",
        /// It must be repeated, although no request failed.
        Requeue = "requeue",
        /// The Maintenance could not be read, or a write failed.
        Error = "error",
    }
}

/// What only the leader exports.
struct TermValues {
    number: i64,
    since: Timestamp,
    settings: Arc<Settings>,
    clock: Clock,
    delivery: Delivery,
    /// `None` until the Maintenances have been listed.
    runs: Option<Runs>,
    phase_seconds: Family<Labels, Histogram>,
    groups: BTreeMap<Group, Vec<Metric>>,
}

/// Metrics that are replaced together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Group {
    Cluster,
    Dns,
    Matrix,
    Reports,
}

impl std::fmt::Debug for Metrics {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Metrics").finish_non_exhaustive()
    }
}

impl Metrics {
    /// The content type of [`Self::text`].
    pub const CONTENT_TYPE: &'static str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

    fn values(&self) -> MutexGuard<'_, Values> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_config_hash(&self, hash: String) {
        self.values().config_hash = Some(hash);
    }

    pub(crate) fn count_reconcile(&self, result: ReconcileResult, duration: Duration) {
        let values = self.values();
        values.reconciles.get_or_create(&label("result", result.as_str())).inc();
        values.reconcile_seconds.observe(duration.as_secs_f64());
    }

    pub(crate) fn count_write_error(&self, error: &WriteError) {
        self.values().write_errors.get_or_create(&label("category", error.category())).inc();
    }

    pub(crate) fn start_term(&self, number: i64, settings: Arc<Settings>, clock: Clock, delivery: Delivery) {
        let phase_seconds = Family::<Labels, Histogram>::new_with_constructor(|| Histogram::new(PHASE_BUCKETS));
        let (since, groups) = (clock.now(), BTreeMap::new());
        self.values().term =
            Some(TermValues { number, since, settings, clock, delivery, runs: None, phase_seconds, groups });
    }

    pub(crate) fn end_term(&self) {
        self.values().term = None;
    }

    pub(crate) fn set(&self, group: Group, metrics: Vec<Metric>) {
        if let Some(term) = &mut self.values().term {
            term.groups.insert(group, metrics);
        }
    }

    /// Records which pool each node is in.
    pub(crate) fn set_pools(&self, facts: &Facts) {
        if let Some(term) = &mut self.values().term
            && let Some(runs) = &mut term.runs
        {
            runs.set_pools(facts, &term.settings);
        }
    }

    /// Updates the runs. `update` returns the phase durations of the runs that have finished.
    pub(crate) fn update_runs(&self, update: impl FnOnce(&mut Runs) -> Vec<(Phase, i64)>) {
        let Some(term) = &mut self.values().term else { return };
        for (phase, seconds) in update(term.runs.get_or_insert_default()) {
            let seconds = f64::from(u32::try_from(seconds).unwrap_or(u32::MAX));
            term.phase_seconds.get_or_create(&label("phase", phase)).observe(seconds);
        }
    }

    /// Renders all series as OpenMetrics text.
    pub fn text(&self) -> Result<String, std::fmt::Error> {
        let (values, mut registry) = (self.values(), Registry::with_prefix("maint"));
        let hash = values.config_hash.iter().map(|hash| (label("hash", hash), 1));
        let mut all = vec![
            Metric::gauge("build_info", "The `version`", [(label("version", env!("CARGO_PKG_VERSION")), 1)]),
            Metric::gauge("config_info", "The `hash` of the configuration", hash),
            Metric::single("leader", "Whether this replica is the leader", Some(values.term.is_some())),
        ];
        registry.register("reconcile", "Reconciles, by `result`: success, requeue, error", values.reconciles.clone());
        registry.register("reconcile_duration_seconds", "Time that reconciles took", values.reconcile_seconds.clone());
        registry.register("api_write_errors", "Failed API writes, by `category`", values.write_errors.clone());
        if let Some(term) = &values.term {
            let now = term.clock.now();
            all.push(Metric::single("leader_term", "The leader's term", Some(term.number)));
            all.push(Metric::time("leader_since_timestamp_seconds", "When the term started", Some(term.since)));
            all.extend(metrics::of_settings(&term.settings, now));
            all.extend(term.runs.iter().flat_map(|runs| runs.metrics(&term.settings, now)));
            all.extend(term.delivery.metrics());
            all.extend(term.groups.values().flatten().cloned());
            registry.register(
                "phase_duration_seconds",
                "Time that runs spent in each `phase`",
                term.phase_seconds.clone(),
            );
        }
        for metric in all {
            register(&mut registry, metric);
        }
        let mut text = String::new();
        encode(&mut text, &registry).map(|()| text)
    }
}

fn register(registry: &mut Registry, Metric { name, help, is_counter, series }: Metric) {
    let (counters, gauges) = (Family::<Labels, Counter>::default(), Family::<Labels, Gauge>::default());
    match series.as_slice() {
        [] => return,
        // A family would print empty braces.
        [(labels, value)] if labels.is_empty() && !is_counter => {
            return registry.register(name, help, prometheus_client::metrics::gauge::ConstGauge::new(*value));
        }
        _ => {}
    }
    for (labels, value) in series {
        // Names from the configuration may contain any character, and the encoder escapes none.
        let labels = labels.into_iter().map(|(key, text)| (key, text.replace(['"', '\\', '\n'], "_"))).collect();
        if is_counter {
            counters.get_or_create(&labels).inc_by(value.unsigned_abs());
        } else {
            gauges.get_or_create(&labels).set(value);
        }
    }
    if is_counter { registry.register(name, help, counters) } else { registry.register(name, help, gauges) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notify::Receiver;
    use crate::testing;

    #[test]
    fn every_replica_counts_reconciles_from_zero() {
        let metrics = Metrics::default();
        let zeros = metrics.text().expect("a text");
        let is_zero = |line: &&str| line.contains("_total{") && line.ends_with("} 0");
        assert_eq!(zeros.lines().filter(is_zero).count(), 12, "three results and nine categories: {zeros}");
        assert!(zeros.contains("\nmaint_reconcile_duration_seconds_count 0\n"), "{zeros}");
        metrics.count_reconcile(ReconcileResult::Error, Duration::from_millis(1_500));
        metrics.end_term();
        let text = metrics.text().expect("a text");
        assert!(text.contains("\nmaint_reconcile_total{result=\"error\"} 1\n"), "{text}");
        assert!(text.contains("\nmaint_reconcile_duration_seconds_sum 1.5\n"), "{text}");
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_leader_exports_the_state_of_the_cluster() {
        let ((env, _owner), metrics) = (testing::env(), Metrics::default());
        let shows = |line: &str| metrics.text().expect("a text").contains(line);
        metrics.start_term(7, Arc::default(), env.clock.clone(), Delivery::start(&env, Vec::<Receiver>::new()));
        assert!(shows("\nmaint_leader 1\n") && shows("\nmaint_leader_term 7\n"));
        assert!(!shows("maint_matrix") && !shows("maint_reboot_backlog"), "nothing is known yet");
        metrics.update_runs(|_| vec![(Phase::Draining, 20)]);
        metrics.set(Group::Matrix, vec![Metric::gauge("matrix_cell_up", "", [(label("apiserver", "a\"\nb"), 1)])]);
        for line in [
            "maint_reboot_backlog 0",
            r#"maint_runs_total{result="Failed"} 0"#,
            r#"maint_phase_duration_seconds_sum{phase="Draining"} 20"#,
            r#"maint_matrix_cell_up{apiserver="a__b"} 1"#,
        ] {
            assert!(shows(line), "{line}");
        }
        metrics.end_term();
        assert!(shows("maint_leader 0") && shows("maint_build_info") && !shows("maint_matrix") && !shows("maint_run"));
    }
}

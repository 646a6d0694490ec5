//! Benchmarks maint's drain, matrix, rolling reboot and takeover on a real control plane.
//! All cells share one cluster and run one at a time.

#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::unused_self,
    clippy::unused_async,
    reason = "the harness drives real processes in real time, prints its progress and keeps its methods uniform"
)]

mod fleet;
mod history;
mod matrix;

use std::future::Future;
use std::pin::Pin;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow};
use libtest_mimic::{Arguments, Failed, Trial};
use maint_cluster::{drain, harness};

use drain::cell::Cell;
use drain::{measure, memory};
use harness::Cluster;
use harness::trials::{self, Shared};
use harness::wait::Limit;

type Run = Pin<Box<dyn Future<Output = Result<()>> + Send>>;

/// Three rounds of both sides with 250 pods take about eight minutes.
const CELL: Limit = Limit::seconds("cell", 1800);

fn main() -> ExitCode {
    // `cargo bench` passes --bench, which would skip trials that do their own measuring.
    let arguments = Arguments { bench: false, ..Arguments::from_args() };
    let cluster = Shared::default();
    let mut trials: Vec<Trial> = Cell::table()
        .into_iter()
        .map(|cell| trial(&cluster, cell.name(), true, move |c| Box::pin(measure::cell(c, cell))))
        .collect();
    trials.push(trial(&cluster, "growth".to_string(), true, |c| Box::pin(memory::growth(c))));
    trials.push(trial(&cluster, "matrix-3x1000".to_string(), true, |c| Box::pin(matrix::thousand_nodes(c))));
    trials.push(trial(&cluster, "fleet".to_string(), true, |c| Box::pin(fleet::roll(c))));
    trials.push(trial(&cluster, "history".to_string(), true, |c| Box::pin(history::takeover(c))));
    // Runs last and without a reset, which would take longer than shutting the cluster down.
    trials.push(trial(&cluster, "large-cluster".to_string(), false, |c| Box::pin(memory::large_cluster(c))));
    trials::run(arguments, &cluster, trials, || {})
}

fn trial(cluster: &Shared, name: String, reset: bool, run: impl Fn(Arc<Cluster>) -> Run + Send + 'static) -> Trial {
    let cluster = cluster.clone();
    Trial::test(name, move || {
        let cluster = cluster.get().ok_or("there is no cluster")?;
        let future = run(cluster.clone());
        let result = cluster.run_inside(async move {
            tokio::time::timeout(CELL.duration, future)
                .await
                .unwrap_or_else(|_| Err(anyhow!("limit `{}` of {} s reached", CELL.name, CELL.duration.as_secs())))
        });
        // Reset after a failure too, or the next trial would mistake the holder of an old Lease for its leader.
        let again = cluster.clone();
        let reset = if reset { cluster.run_inside(async move { again.reset().await }).flatten() } else { Ok(()) };
        result.flatten().and(reset.context("reset")).map_err(|error| Failed::from(format!("{error:#}")))
    })
}

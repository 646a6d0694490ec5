//! Runs all trials of a program sequentially on one cluster.

use std::process::ExitCode;
use std::sync::{Arc, OnceLock};

use libtest_mimic::{Arguments, Trial};

use super::Cluster;

/// The cluster, as soon as it is up.
pub type Shared = Arc<OnceLock<Arc<Cluster>>>;

/// Starts the cluster if any trial is selected, runs the trials, calls `after_results`, and shuts the cluster down.
/// Logs are retained if a trial failed.
pub fn run(mut arguments: Arguments, cluster: &Shared, trials: Vec<Trial>, after_results: impl FnOnce()) -> ExitCode {
    // The trials share one cluster, and most of them break it temporarily.
    arguments.test_threads = Some(1);
    // A list or a filter without a match needs no cluster.
    if !arguments.list && trials.iter().any(|trial| !arguments.is_filtered_out(trial)) {
        match Cluster::up() {
            Ok(up) => drop(cluster.set(up)),
            Err(error) => {
                eprintln!("error: the cluster did not come up: {error:#}");
                return ExitCode::from(101);
            }
        }
    }
    let conclusion = libtest_mimic::run(&arguments, trials);
    after_results();
    if let Some(cluster) = cluster.get() {
        if conclusion.has_failed() {
            cluster.keep_logs();
        }
        cluster.shutdown();
    }
    conclusion.exit_code()
}

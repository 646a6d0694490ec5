//! The tests on a real control plane: one cluster for all cases, one case at a time.

#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    clippy::print_stderr,
    clippy::unused_self,
    clippy::unused_async,
    reason = "real processes need real time, a harness prints its progress, and its operations have uniform signatures"
)]

mod cases;
// The simulator compiles this suite only for its own tests.
#[path = "../../src/sim"]
mod sim {
    pub mod conformance;
}

use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use libtest_mimic::{Arguments, Failed, Trial};
use maint_cluster::{drain, harness};
use maint_sim::clock;

use cases::Case;
use harness::Cluster;
use harness::trials::{self, Shared};

/// The duration of each case and of its reset, in execution order.
static TIMES: Mutex<Vec<(&str, Duration, Duration)>> = Mutex::new(Vec::new());

fn main() -> ExitCode {
    let arguments = Arguments::from_args();
    let cluster = Shared::default();
    let all = cases::all();
    if let Some(name) = cases::PER_COMMIT.iter().find(|name| all.iter().all(|case| case.name != **name)) {
        eprintln!("error: PER_COMMIT names {name}, which is not a case");
        return ExitCode::FAILURE;
    }
    let trials: Vec<_> = all
        .into_iter()
        .map(|case| {
            let cluster = cluster.clone();
            let is_deferred = arguments.filter.is_none() && !cases::PER_COMMIT.contains(&case.name);
            Trial::test(case.name, move || run(&case, cluster.get().ok_or("there is no cluster")?))
                .with_ignored_flag(is_deferred)
        })
        .collect();
    trials::run(arguments, &cluster, trials, print_times)
}

/// Prints the duration of each case, which libtest-mimic's output has no place for.
fn print_times() {
    let times = TIMES.lock().unwrap_or_else(PoisonError::into_inner);
    for (name, duration, _) in times.iter() {
        println!("figure case.seconds.{name} {:.1} s", duration.as_secs_f64());
    }
    let resets: Duration = times.iter().map(|(.., reset)| *reset).sum();
    if !times.is_empty() {
        println!("figure case.seconds.resets {:.1} s", resets.as_secs_f64());
    }
}

fn run(case: &Case, cluster: &Arc<Cluster>) -> Result<(), Failed> {
    let (name, limit) = (case.name, case.limit);
    let (future, start) = ((case.run)(cluster.clone()), Instant::now());
    let outcome = cluster.run_inside(async move {
        match tokio::time::timeout(limit.duration, future).await {
            Ok(result) => result,
            Err(_) => Err(anyhow!("limit `{}` of {} s reached by {name}", limit.name, limit.duration.as_secs())),
        }
    });
    // Reset even after a failure or panic, so that the next case finds a healthy cluster.
    let (again, duration) = (cluster.clone(), start.elapsed());
    let reset = cluster.run_inside(async move { again.reset().await });
    let times = (name, duration, start.elapsed().saturating_sub(duration));
    TIMES.lock().unwrap_or_else(PoisonError::into_inner).push(times);
    for (part, result) in [("", outcome), ("reset: ", reset)] {
        if let Err(error) = result.flatten() {
            // The summary has it too, but can be an hour away.
            println!("\n{part}{error:#}");
            return Err(format!("{part}{error:#}").into());
        }
    }
    Ok(())
}

//! Runs simulations in parallel and collects their results.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use console::Term;
use maint_core::jiff::Timestamp;
use maint_engine::runtime::Clock;
use maint_nights::batch::{self, Outcome, Shrunk, SimulationCase, Tally};
use maint_nights::scenarios::Transport;
use maint_sim::faults::Family;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

/// The capacity of the channel for outcomes.
const CHANNEL_CAPACITY: usize = 64;
/// How many failed simulations are shrunk. Each takes dozens of further simulations.
const MAX_SHRUNK: usize = 5;
/// The number of simulations between progress updates.
const PROGRESS_STEP: u64 = 25;

/// A range of simulations to run.
#[derive(Debug, Clone, Copy)]
pub struct Batch {
    /// How the simulated cluster is reached.
    pub transport: Transport,
    /// The family to simulate, or `None` for all.
    pub family: Option<Family>,
    /// The first seed.
    pub first: u64,
    /// The last seed.
    pub last: u64,
    /// The number of workers.
    pub jobs: usize,
    /// Whether to keep the timeline of every simulation.
    pub with_timeline: bool,
}

/// The results of a batch.
#[derive(Debug, Default)]
pub struct BatchResults {
    /// The totals.
    pub tally: Tally,
    /// The outcomes whose timeline was requested.
    pub timelines: Vec<Outcome>,
    /// The shrunk failures, ordered by seed.
    pub shrunk: Vec<Shrunk>,
    /// The total CPU time of all workers.
    pub time: Duration,
    /// The seed and duration of the slowest simulation.
    pub slowest: Option<(u64, Duration)>,
    /// Whether the batch was interrupted.
    pub interrupted: bool,
}

impl Batch {
    /// Runs all simulations.
    /// Fails if a runtime cannot be created or the output cannot be written.
    pub async fn run(&self) -> anyhow::Result<BatchResults> {
        let (sender, mut receiver) = mpsc::channel(CHANNEL_CAPACITY);
        let (next, stop) = (Arc::new(AtomicU64::new(self.first)), Arc::new(AtomicBool::new(false)));
        let workers: Vec<_> = (0..self.jobs)
            .map(|_| {
                let (batch, sender, next, stop) = (*self, sender.clone(), Arc::clone(&next), Arc::clone(&stop));
                tokio::task::spawn_blocking(move || batch.run_worker(&sender, &next, &stop))
            })
            .collect();
        drop(sender);
        let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        let total = self.last - self.first + 1;
        let mut results = BatchResults::default();
        loop {
            let interrupted = async {
                tokio::select! {
                    _ = interrupt.recv() => {}
                    _ = terminate.recv() => {}
                }
            };
            tokio::select! {
                biased;
                () = interrupted, if !results.interrupted => {
                    // Simulations in progress still finish.
                    stop.store(true, Ordering::Relaxed);
                    results.interrupted = true;
                }
                received = receiver.recv() => match received {
                    Some((outcome, took)) => {
                        results.add(self.with_timeline, outcome, took);
                        let (done, failed) = (results.tally.total(), results.tally.failed.len());
                        if done.is_multiple_of(PROGRESS_STEP) {
                            show_progress(&format!("{done} of {total} simulations, {failed} failed"))?;
                        }
                    }
                    None => break,
                },
            }
        }
        show_progress("")?;
        for worker in workers {
            worker.await??;
        }
        Ok(results)
    }

    /// Runs simulations until the seeds are used up or `stop` is set.
    fn run_worker(
        &self,
        sender: &mpsc::Sender<(Outcome, Duration)>,
        next: &AtomicU64,
        stop: &AtomicBool,
    ) -> std::io::Result<()> {
        while !stop.load(Ordering::Relaxed) {
            // Each worker exits once it draws a seed outside the range.
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed > self.last || seed < self.first {
                break;
            }
            if sender.blocking_send(simulate(self, seed)?).is_err() {
                break;
            }
        }
        Ok(())
    }
}

/// Replaces the last line of stderr, if that is a terminal.
fn show_progress(text: &str) -> std::io::Result<()> {
    let terminal = Term::stderr();
    if terminal.is_term() {
        terminal.clear_line()?;
        terminal.write_str(text)?;
    }
    Ok(())
}

impl BatchResults {
    fn add(&mut self, with_timeline: bool, outcome: Outcome, took: Duration) {
        self.time += took;
        if self.slowest.is_none_or(|(_, longest)| took > longest) {
            self.slowest = Some((outcome.case.seed, took));
        }
        if with_timeline {
            self.timelines.push(outcome.clone());
        }
        self.tally.add(outcome);
    }

    /// Simulations per second and core.
    pub fn rate(&self) -> f64 {
        let simulations = f64::from(u32::try_from(self.tally.total()).unwrap_or(u32::MAX));
        simulations / self.time.as_secs_f64().max(f64::MIN_POSITIVE)
    }

    /// Shrinks the first few failed simulations.
    /// Fails if a runtime cannot be created.
    pub async fn shrink(&mut self, transport: Transport) -> anyhow::Result<()> {
        let first: Vec<Outcome> = self.tally.failed.values().take(MAX_SHRUNK).cloned().collect();
        for failed in first {
            self.shrunk.push(tokio::task::spawn_blocking(move || batch::shrink(transport, &failed)).await??);
        }
        Ok(())
    }
}

/// Measures a thread's CPU time, so that other load does not make a simulation appear slow. Uses the first field of
/// Linux's schedstat (nanoseconds), and falls back to wall time.
struct Stopwatch {
    cpu_time: Option<Duration>,
    started: Timestamp,
}

impl Stopwatch {
    /// Starts measuring the current thread.
    fn start() -> Self {
        Self { cpu_time: thread_cpu_time(), started: Clock::real().now() }
    }

    /// The time since the start. Must be called on the same thread.
    fn read(&self) -> Duration {
        match (self.cpu_time, thread_cpu_time()) {
            (Some(before), Some(after)) => after.saturating_sub(before),
            _ => Duration::try_from(Clock::real().now().duration_since(self.started)).unwrap_or_default(),
        }
    }
}

fn thread_cpu_time() -> Option<Duration> {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    let nanoseconds = text.split_whitespace().next()?.parse().ok()?;
    Some(Duration::from_nanos(nanoseconds))
}

/// Runs one simulation and measures its CPU time.
fn simulate(batch: &Batch, seed: u64) -> std::io::Result<(Outcome, Duration)> {
    let watch = Stopwatch::start();
    let outcome = batch::simulate(batch.transport, &SimulationCase::within(batch.family, seed), batch.with_timeline)?;
    Ok((outcome, watch.read()))
}

//! `maint matrix`: probes every kubelet through every API server over a new connection and reports broken paths.

use std::time::Duration;

use clap::Args;
use maint_core::api::{SourceId, names};
use maint_core::config::Settings;
use maint_core::facts::{Facts, MaintenanceSummary};
use maint_core::jiff::SignedDuration;
use maint_core::matrix::Matrix as Sweep;
use maint_core::state::{self, HealthyMatrix};
use maint_engine::observe::Observer;
use maint_engine::ports::Wanted;
use maint_engine::runtime::Clock;

use super::check::targets;
use crate::cli::interrupt::Interrupts;
use crate::cli::live::observe_when_ready;
use crate::cli::output::matrix::{EarlierSweep, MatrixReport, Sweeps, changes, text};
use crate::cli::terminal::Text;
use crate::cli::{Common, Exit, Output, terminal, time};

/// Shown below `maint matrix --help`.
pub const HELP: &str = "\
Examples:
  maint matrix                          probe every path once
  maint matrix --sweeps 3               probe three times, because tunnels can flap right after a boot
  maint matrix --node worker2           probe only the paths to and from worker2
  maint matrix --watch                  probe until Ctrl-C and print changes
  maint matrix -o json | jq '.cells[] | select(.verdict != \"green\")'

Exits with 0 if every path is reachable, 3 if a path is broken or an API server is not ready in any sweep, and 4 if
nothing is broken but something could not be checked. With --watch, the last sweep sets the exit code, and -o json
prints one document per line.

With [matrix] probe = \"pod-log\", maint waits for the probe's period (at least 95s) before each sweep.";

/// The limit of `--sweeps`. Use `--watch` for more.
const MAX_SWEEPS: u64 = 100;
/// How many past sweeps `--watch` keeps to detect flapping paths.
const WATCHED_SWEEPS: usize = 20;

/// Arguments of `matrix`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct Matrix {
    /// Number of sweeps; a path that fails in any of them counts as broken
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=MAX_SWEEPS))]
    sweeps: u64,
    /// Sweep until Ctrl-C and print changes
    #[arg(long, conflicts_with = "sweeps")]
    watch: bool,
    /// Interval between sweeps, such as 30s [default: run.sweep_interval_seconds]
    #[arg(long, value_name = "DURATION", value_parser = time::parse_duration)]
    every: Option<SignedDuration>,
    /// Probe only the paths to this node, and from it if it runs an API server
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// The same as --node
    #[arg(value_name = "NODE", conflicts_with = "node")]
    name: Option<String>,
}

impl Matrix {
    fn node(&self) -> Option<&str> {
        self.node.as_deref().or(self.name.as_deref())
    }

    /// Runs the subcommand.
    /// Fails if the cluster is unreachable or the node does not exist.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let connection = common.connection().await?;
        let (settings, clock) = (&connection.installation.settings, &connection.clock);
        let every = match self.every {
            Some(every) => every.unsigned_abs(),
            None => Duration::from_secs(settings.run.sweep_interval_seconds.max(1).unsigned_abs()),
        };
        // Sweeping faster than the probe period would only repeat cached results.
        let every = every.max(settings.matrix.period());
        let sweeper = Sweeper { args: self, observer: connection.observer(settings), clock, settings, common, every };
        if self.watch {
            sweeper.watch(Interrupts::listen()?).await
        } else {
            sweeper.run_sweeps(Interrupts::listen()?).await
        }
    }
}

struct Sweeper<'a> {
    args: &'a Matrix,
    observer: Observer,
    clock: &'a Clock,
    settings: &'a Settings,
    common: &'a Common,
    every: Duration,
}

impl Sweeper<'_> {
    async fn sweep(&self) -> anyhow::Result<Facts> {
        let sources = [SourceId::ApiServers, SourceId::Matrix, SourceId::Maintenances].into_iter().collect();
        let target = self.args.node().map(str::to_owned);
        let facts = observe_when_ready(&self.observer, self.clock, &Wanted { sources, target, all_paths: false }).await;
        // Reject an unknown node name instead of reporting a matrix without broken paths.
        targets(&facts, self.args.node())?;
        Ok(facts)
    }

    fn report(&self, facts: &Facts, earlier: &[Sweep]) -> MatrixReport {
        let persisted = state::data_of(facts, self.settings).and_then(|data| data.get(names::STATE_MATRIX_KEY));
        let last_healthy = persisted.and_then(|text| HealthyMatrix::parse(text).ok());
        let awaited = Vec::from_iter(facts.awaited_nodes());
        let sweeps = Sweeps {
            api_servers: &facts.api_servers,
            matrix: &facts.matrix,
            earlier,
            nodes: &facts.nodes,
            last_healthy: last_healthy.as_ref(),
            only: self.args.node(),
            is_in_run: facts.maintenances.valid().any(MaintenanceSummary::is_past_commit),
            awaited: &awaited,
        };
        MatrixReport::new(&sweeps, self.observer.source(), self.clock.now())
    }

    /// Runs one sweep. Returns `None` if interrupted.
    async fn sweep_or_interrupt(&self, interrupts: &mut Interrupts) -> anyhow::Result<Option<Facts>> {
        tokio::select! {
            biased;
            () = interrupts.next() => Ok(None),
            facts = self.sweep() => facts.map(Some),
        }
    }

    /// Runs `--sweeps` sweeps and prints one combined report. After an interrupt, reports the completed sweeps.
    async fn run_sweeps(&self, mut interrupts: Interrupts) -> anyhow::Result<Exit> {
        let (mut earlier, mut past): (Vec<Sweep>, Vec<EarlierSweep>) = (Vec::new(), Vec::new());
        let Some(mut facts) = self.sweep_or_interrupt(&mut interrupts).await? else { return Ok(Exit::Interrupted) };
        let mut interrupted = false;
        for number in 1..self.args.sweeps {
            terminal::stderr(format!("sweep {number} of {}: {}", self.args.sweeps, summary(&facts)))?;
            let next =
                if self.pause(&mut interrupts).await { None } else { self.sweep_or_interrupt(&mut interrupts).await? };
            let Some(next) = next else {
                terminal::stderr(format!("interrupted after {number} of {} sweeps", self.args.sweeps))?;
                interrupted = true;
                break;
            };
            past.push(EarlierSweep::from(&self.report(&facts, &[])));
            earlier.extend(facts.matrix.known().cloned());
            facts = next;
        }
        let report = self.report(&facts, &earlier).with_earlier_sweeps(&past);
        self.common.print(&report, text)?;
        let exit = report.verdict.exit();
        // An incomplete series cannot pass, but a broken path still counts.
        Ok(if interrupted && exit != Exit::Blocked { Exit::Interrupted } else { exit })
    }

    /// Sweeps until interrupted. The last sweep sets the exit code.
    async fn watch(&self, mut interrupts: Interrupts) -> anyhow::Result<Exit> {
        let mut before: Option<MatrixReport> = None;
        let mut earlier: Vec<Sweep> = Vec::new();
        while let Some(facts) = self.sweep_or_interrupt(&mut interrupts).await? {
            let report = self.report(&facts, &[]).with_flapping_of(self.report(&facts, &earlier));
            earlier.extend(facts.matrix.known().cloned());
            earlier.drain(..earlier.len().saturating_sub(WATCHED_SWEEPS));
            let changed = before.as_ref().map(|before| changes(before, &report));
            if changed.as_ref().is_none_or(|changed| !changed.is_empty()) {
                self.print_changes(&report, changed.unwrap_or_default())?;
            }
            before = Some(report);
            if self.pause(&mut interrupts).await {
                break;
            }
        }
        Ok(before.as_ref().map_or(Exit::Interrupted, |report| report.verdict.exit()))
    }

    /// Waits until the next sweep is due. Returns true if interrupted.
    async fn pause(&self, interrupts: &mut Interrupts) -> bool {
        tokio::select! {
            biased;
            () = interrupts.next() => true,
            () = self.clock.sleep(self.every) => false,
        }
    }

    /// Prints one sweep of `--watch`.
    fn print_changes(&self, report: &MatrixReport, changed: Vec<String>) -> anyhow::Result<()> {
        if self.common.output == Output::Json {
            return Ok(terminal::serialized(&serde_json::to_string(report)?)?);
        }
        if !changed.is_empty() {
            let at = report.header.generated_at.strftime("%Y-%m-%dT%H:%M:%SZ");
            let mut lines = Text::new();
            lines.group().lines(changed.iter().map(|line| format!("{at} {line}")));
            terminal::stdout(lines)?;
        }
        self.common.print(report, text)
    }
}

/// A one-line summary of a sweep, for progress output.
fn summary(facts: &Facts) -> String {
    use maint_core::matrix::PathVerdict;
    let Some(sweep) = facts.matrix.known() else { return "unknown".to_owned() };
    let reachable = sweep.paths.iter().filter(|path| path.verdict == PathVerdict::Reachable).count();
    format!("{reachable} of {} reachable", maint_core::text::count(sweep.paths.len(), "path"))
}

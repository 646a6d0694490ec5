//! `maint sim`: runs many simulations with injected faults on an in-memory cluster. Needs no cluster.
//!
//! The seed determines a simulation. The number of workers affects only the run time.

mod output;
mod workers;

use clap::Args;
use clap::builder::PossibleValuesParser;
use maint_engine::client::install_crypto_provider;
use maint_sim::faults::Family;
use maint_sim::scenarios::Transport;

use super::{Common, Exit, Failure};
use workers::{Batch, BatchResults};

/// Shown below `maint sim --help`.
const EXITS: &str = "\
Exit codes of sim:
  0    all simulations passed
  1    the simulations could not be run
  5    a simulation violated an invariant or ended badly; its seed is printed
  130  interrupted; the results so far are printed";

/// Arguments of `sim`.
#[derive(Debug, Args)]
#[command(after_long_help = EXITS)]
pub struct Sim {
    /// Number of simulations, with consecutive seeds; with 1, the timeline is printed. Family `year` defaults to 2
    #[arg(long, value_name = "COUNT", default_value_t = 1000, default_value_if("family", "year", "2"), value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    nights: u64,
    /// First seed
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    seed: u64,
    /// Number of parallel simulations [default: the number of cores]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Simulate only this family [default: chosen by the seed]
    #[arg(long, value_name = "NAME", value_parser = PossibleValuesParser::new(Family::ALL.iter().map(|family| family.name())))]
    family: Option<String>,
    /// Use the real client, HTTP and JSON to reach the simulated cluster (slower, but covers more code)
    #[arg(long)]
    api_shell: bool,
}

impl Sim {
    /// Runs the simulations. Exits with 5 if any fails.
    /// Fails if a runtime cannot be created or the output cannot be written.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        install_crypto_provider();
        let last = self.seed.checked_add(self.nights - 1);
        let Some(last) = last else {
            return Err(Failure::usage("the seed range overflows; use a smaller --seed").into());
        };
        let transport = if self.api_shell { Transport::Api } else { Transport::Typed };
        let jobs = self.jobs.map_or_else(|| std::thread::available_parallelism().map_or(1, usize::from), usize::from);
        let family = self.family.as_deref().and_then(Family::named);
        let batch = Batch { transport, family, first: self.seed, last, jobs, with_timeline: self.nights == 1 };
        let mut results = batch.run().await?;
        if !results.interrupted {
            results.shrink(transport).await?;
        }
        common.print(&output::document(&batch, &results), |_, _| output::text(&batch, &results))?;
        Ok(exit(&results))
    }
}

fn exit(results: &BatchResults) -> Exit {
    if !results.tally.failed.is_empty() {
        Exit::NeedsAttention
    } else if results.interrupted {
        Exit::Interrupted
    } else {
        Exit::Success
    }
}

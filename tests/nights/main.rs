//! Runs many simulations with injected faults on an in-memory cluster.
//!
//! The seed determines a simulation. The number of workers affects only the run time.

mod cli {
    pub mod output;
    pub mod workers;
}

use std::io::{self, Write as _};
use std::process::ExitCode;

use clap::builder::PossibleValuesParser;
use clap::error::ErrorKind;
use clap::{CommandFactory as _, Parser, ValueEnum};
use maint_engine::client::install_crypto_provider;
use maint_nights::scenarios::Transport;
use maint_sim::faults::Family;
use tracing::Level;

use cli::output;
use cli::workers::{Batch, BatchResults};

/// Shown below `--help`.
const EXITS: &str = "\
Exit codes:
  0    all simulations passed
  1    the simulations could not be run
  2    the arguments are invalid
  5    a simulation violated an invariant or ended badly; its seed is printed
  130  interrupted; the results so far are printed";

/// The format of the results.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Format {
    Text,
    Json,
}

/// Run many simulations with injected faults and report violations
#[derive(Debug, Parser)]
#[command(after_long_help = EXITS)]
struct Options {
    /// Number of simulations, with consecutive seeds; with 1, the timeline is printed. Family `year` defaults to 2
    #[arg(long, value_name = "COUNT", default_value_t = 1000, default_value_if("family", "year", "2"))]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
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
    /// Output format
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    output: Format,
    /// Log what the simulated services do to stderr (-v for info, -vv for debug)
    #[arg(short, long, action = clap::ArgAction::Count)]
    verbose: u8,
}

#[tokio::main]
async fn main() -> anyhow::Result<ExitCode> {
    let options = Options::parse();
    install_crypto_provider();
    if options.verbose > 0 {
        let level = if options.verbose == 1 { Level::INFO } else { Level::DEBUG };
        tracing_subscriber::fmt().with_max_level(level).with_writer(io::stderr).with_ansi(false).without_time().init();
    }

    let batch = options.batch().unwrap_or_else(|error| error.exit());
    let mut results = batch.run().await?;
    if !results.interrupted {
        results.shrink(batch.transport).await?;
    }

    let text = match options.output {
        Format::Text => output::text(&batch, &results),
        Format::Json => format!("{:#}\n", output::document(&batch, &results)),
    };
    match io::stdout().write_all(text.as_bytes()) {
        // A reader such as `head` does not change the verdict.
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(exit_code(&results)),
    }
}

impl Options {
    fn batch(&self) -> Result<Batch, clap::Error> {
        let Some(last) = self.seed.checked_add(self.nights - 1) else {
            let message = "the seed range overflows; use a smaller --seed";
            return Err(Self::command().error(ErrorKind::ValueValidation, message));
        };
        let transport = if self.api_shell { Transport::Api } else { Transport::Typed };
        let jobs = self.jobs.map_or_else(|| std::thread::available_parallelism().map_or(1, usize::from), usize::from);
        let family = self.family.as_deref().and_then(Family::named);
        Ok(Batch { transport, family, first: self.seed, last, jobs, with_timeline: self.nights == 1 })
    }
}

fn exit_code(results: &BatchResults) -> ExitCode {
    if !results.tally.failed.is_empty() {
        ExitCode::from(5)
    } else if results.interrupted {
        ExitCode::from(130)
    } else {
        ExitCode::SUCCESS
    }
}

//! `maint doctor`: checks that maint's dependencies are set up correctly. Read-only.

use clap::Args;
use maint_core::doctor::{self, Input as Question};

use crate::cli::cluster::Session;
use crate::cli::input::{Input, machine_clock};
use crate::cli::output::{self, DoctorReport};
use crate::cli::{Common, Exit, Output, terminal};

/// Shown below `maint doctor --help`.
pub const HELP: &str = "\
Examples:
  maint doctor                          check the current cluster
  maint doctor --from DUMP              check a dump (kubectl get daemonsets,pods,nodes,leases ... -A -o yaml)
  maint doctor -o json | jq '.checks[].findings[] | select(.status == \"block\")'

Exits with 0 if all checks pass or only warn, 3 if something must be fixed, and 4 if a check could not be evaluated.";

/// Arguments of `doctor`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct Doctor {
    #[command(flatten)]
    input: Input,
}

impl Doctor {
    /// Runs the subcommand.
    /// Fails if the cluster or the dump cannot be read.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let settings = self.input.settings(common).await?;
        let gathered = self.input.gather(common, &settings, doctor::sources(), None).await?;
        let pods = doctor::configured_pods(&gathered.facts, &settings);
        let mut dry_runs = Vec::new();
        if self.input.is_live() && !pods.is_empty() {
            let requests = Session::open(common).await?.requests;
            let node = gathered.facts.nodes.good().next().map_or("", |node| &node.metadata.name);
            for pod in pods {
                let result = requests.dry_run(&settings, &pod, node).await;
                dry_runs.push((pod, result));
            }
        }
        let results = doctor::examine(&Question {
            facts: &gathered.facts,
            settings: &settings,
            dry_runs: &dry_runs,
            now: gathered.now,
        });
        let report = DoctorReport::new(machine_clock(), gathered.now, gathered.origin, results);
        match common.output {
            Output::Text => terminal::stdout(&output::doctor(&report, common.style()))?,
            Output::Json => terminal::json(&report)?,
        }
        Ok(report.verdict.into())
    }
}

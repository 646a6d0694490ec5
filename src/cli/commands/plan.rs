//! `maint plan`: shows what maint would do with a node, or which node is next. Read-only.

use std::fmt::Write as _;

use clap::Args;
use maint_core::config::Scope;
use maint_core::facts::Facts;
use maint_core::jiff::Timestamp;
use maint_core::preview::{self, Options};

use super::check::{targets, unread_sources};
use crate::cli::cluster::Session;
use crate::cli::input::{Gathered, Input, quoted};
use crate::cli::output::{self, PlanHeader, PlanOrderEntry, PlanOrderReport, PlanReport};
use crate::cli::time::machine_clock;
use crate::cli::{Common, Exit, Failure, time};

/// Shown below `maint plan --help`.
const HELP: &str = "\
Examples:
  maint plan worker2                                 show what is down, what stays and what is at risk
  maint plan worker2 -v                              also list each pod and step
  maint plan worker2 --at 2026-12-05T01:00:00Z       evaluate windows, halts and holds at that time
  maint plan                                         show which nodes reboot in the next window, and why not the others
  maint plan worker2 --from DUMP                     plan from a dump

Exits with 0 if a run could start, 3 if it is blocked or its drain could never finish, and 4 if something could not be
evaluated. With several nodes, the worst result sets the exit code.";

/// Arguments of `plan`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct Plan {
    /// Node to plan for; if omitted, show the order of the nodes and when each would start
    node: Option<String>,
    /// Evaluate windows, halts and holds at this time, such as 2026-01-31T23:59:59Z; everything else uses the current
    /// state
    #[arg(long, value_name = "TIME", value_parser = time::parse_timestamp)]
    at: Option<Timestamp>,
    /// Kind of maintenance [default: the scope of the pending request, or reboot]
    #[arg(long, value_name = "NAME")]
    scope: Option<String>,
    /// Plan a manual run instead of the pending request or an unattended run
    #[arg(long)]
    manual: bool,
    #[command(flatten)]
    input: Input,
}

impl Plan {
    /// Runs the subcommand.
    /// Fails if the cluster or the dump cannot be read, or the node or scope does not exist.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let settings = self.input.settings(common).await?;
        if let Some(scope) = &self.scope {
            Scope::find(&settings, scope).map_err(|unknown| Failure::usage(unknown.to_string()))?;
        }
        let gathered = self
            .input
            .gather(common, &settings, preview::sources_with_metrics(&settings), self.node.as_deref())
            .await?;
        let leader = if self.input.is_live() { Box::pin(leader(common, &gathered.facts)).await } else { None };
        let options = Options {
            settings: &settings,
            leader: leader.as_deref(),
            scope: self.scope.as_deref(),
            manual: self.manual,
            now: gathered.now,
            at: self.at,
        };
        match &self.node {
            Some(node) => self.plan_node(common, &gathered, &options.with(&gathered.facts), node),
            None => self.plan_order(common, gathered, options),
        }
    }

    fn plan_node(
        &self,
        common: &Common,
        gathered: &Gathered,
        input: &preview::Input<'_>,
        node: &str,
    ) -> anyhow::Result<Exit> {
        targets(input.facts, Some(node))?;
        let preview = preview::node(input, node).map_err(|unknown| unknown_pending_scope(&unknown.to_string()))?;
        let expected = input.settings.expected_duration_seconds;
        let report = PlanReport::new(self.head(gathered), preview, &self.input.arguments(), expected);
        common.print(&report, output::plan)?;
        Ok(report.verdict.into())
    }

    fn plan_order(&self, common: &Common, mut gathered: Gathered, options: Options<'_>) -> anyhow::Result<Exit> {
        let candidates = preview::candidates(&options.with(&gathered.facts), &targets(&gathered.facts, None)?);
        let (forecast, entries) =
            preview::forecast_with(&mut gathered.facts, options, &candidates, PlanOrderEntry::from_preview)
                .map_err(|unknown| unknown_pending_scope(&unknown.to_string()))?;
        let leader = options.leader.map(str::to_owned);
        let limit = options.settings.max_nodes_per_window;
        let mut arguments = String::new();
        if let Some(scope) = &self.scope {
            let _ = write!(arguments, " --scope {}", quoted(scope));
        }
        if self.manual {
            arguments.push_str(" --manual");
        }
        if let Some(at) = self.at {
            let _ = write!(arguments, " --at {at}");
        }
        arguments.push_str(&self.input.arguments());
        let report =
            PlanOrderReport::new(self.head(&gathered), candidates, entries, forecast, leader, limit, arguments);
        common.print(&report, output::order)?;
        Ok(report.verdict.into())
    }

    fn head(&self, gathered: &Gathered) -> PlanHeader {
        let Gathered { facts, now, origin } = gathered;
        PlanHeader::new(machine_clock(), *now, self.at, origin.clone(), &unread_sources(facts))
    }
}

/// The error for a pending Maintenance whose scope is not in the local settings, which must differ from the leader's.
fn unknown_pending_scope(unknown: &str) -> Failure {
    Failure::usage(format!(
        "invalid pending request: {unknown}\n  hint: pass the leader's configuration with --config, or use \
         --scope NAME"
    ))
}

/// The node of the leader's pod. It affects only the order of requests, so failures are ignored.
async fn leader(common: &Common, facts: &Facts) -> Option<String> {
    Session::open(common).await.ok()?.leader_node(facts).await
}

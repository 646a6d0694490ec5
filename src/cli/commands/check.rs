//! `maint check`: gathers facts, evaluates all gates and prints the findings. Read-only.

use std::collections::BTreeMap;

use clap::Args;
use maint_core::api::{Finding, GateId, Moment, SourceId, Status, Trigger, UnknownName};
use maint_core::config::{Scope, Settings};
use maint_core::facts::{Facts, Observation};
use maint_core::gates::{BatchEvaluation, sources_of};
use maint_core::state::{FindingTimes, fill_since_from_request};

use crate::cli::input::{Gathered, Input};
use crate::cli::output::{self, CheckParameters, CheckReport};
use crate::cli::time::machine_clock;
use crate::cli::{Common, Exit, Failure, Output, terminal};

/// Arguments of `check`.
#[derive(Debug, Args)]
pub struct Check {
    /// Node to check; if omitted, all nodes are checked and the worst result sets the exit code
    node: Option<String>,
    /// Kind of maintenance: service-restart, reboot, power-off, or a configured scope
    #[arg(long, value_name = "NAME", default_value = Scope::DEFAULT)]
    scope: String,
    #[command(flatten)]
    input: Input,
    /// Moment of the run to evaluate: start, cordoned, handover, verify or settle
    #[arg(long, default_value = "start")]
    moment: Moment,
    /// Evaluate for a manual run instead of an unattended one
    #[arg(long)]
    manual: bool,
}

impl Check {
    /// Runs the subcommand.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let settings = self.input.settings(common).await?;
        let scope = Scope::find(&settings, &self.scope).map_err(|unknown| Failure::usage(unknown.to_string()))?;
        let mut sources = sources_of(self.moment, &settings);
        if self.moment == Moment::Start {
            sources.extend(maint_core::drain::MEMORY_READS);
        }
        let mut gathered = self.input.gather(common, &settings, sources, self.node.as_deref()).await?;
        let trigger = if self.manual { Trigger::Manual } else { Trigger::Unattended };
        let nodes = targets(&gathered.facts, self.node.as_deref())?;
        let report = evaluate(&mut gathered, nodes, &settings, &scope, self.moment, trigger);
        common.print(&report, output::check)?;
        let mut findings = report.nodes.iter().flat_map(|node| &node.findings);
        if !self.manual
            && common.output == Output::Text
            && findings.any(|finding| finding.gate == GateId::Window && finding.status == Status::Block)
        {
            terminal::stdout(["", output::MANUAL_HINT])?;
        }
        Ok(report.verdict.into())
    }
}

/// Evaluates the gates of a moment for these nodes.
pub fn evaluate(
    gathered: &mut Gathered,
    nodes: Vec<String>,
    settings: &Settings,
    scope: &Scope,
    moment: Moment,
    trigger: Trigger,
) -> CheckReport {
    let Gathered { facts, now, origin } = gathered;
    let since = FindingTimes::from_facts(facts, settings);
    let survey = BatchEvaluation { settings, scope, moment, trigger, now: *now };
    let findings = survey.findings(facts, &nodes);
    let mut results: Vec<(String, Vec<Finding>)> = nodes.into_iter().zip(findings).collect();
    let waiting = facts.maintenances.valid().filter(|request| !request.waits_since.is_empty());
    let requests: BTreeMap<_, _> = waiting.map(|request| (request.node_name.as_str(), request)).collect();
    for (node, findings) in &mut results {
        survey.add_failed_pull(facts, node, findings);
        since.fill(findings);
        if let Some(request) = requests.get(node.as_str()) {
            fill_since_from_request(request, findings);
        }
    }
    let params = CheckParameters {
        scope: scope.name.clone(),
        strategy: scope.strategy,
        strategy_reason: scope.strategy_reason().to_owned(),
        moment,
        trigger,
    };
    CheckReport::new(machine_clock(), *now, origin.clone(), params, results, &unread_sources(facts))
}

/// Returns the nodes to check. Malformed nodes are included, so that their gates report the problem.
pub fn targets(facts: &Facts, node: Option<&str>) -> anyhow::Result<Vec<String>> {
    let known = match (&facts.nodes, node) {
        (Observation::Known { .. }, _) => facts.nodes.names().map(str::to_owned).collect::<Vec<_>>(),
        // Without a node list the name cannot be validated. The gates then report unknown.
        (_, Some(node)) => return Ok(vec![node.to_owned()]),
        (Observation::Failed { kind, detail, .. }, None) => {
            let text = format!("cannot list nodes ({kind}): {detail}");
            return Err(Failure { exit: Exit::Unknown, text }.into());
        }
        (_, None) => {
            let text = "cannot list nodes".to_owned();
            return Err(Failure { exit: Exit::Unknown, text }.into());
        }
    };
    match node {
        None => Ok(known),
        Some(node) if known.iter().any(|name| name == node) => Ok(vec![node.to_owned()]),
        Some(node) => Err(Failure::usage(UnknownName::new("node", node, known).to_string()).into()),
    }
}

/// The live-only sources that were not read.
pub fn unread_sources(facts: &Facts) -> Vec<SourceId> {
    let mut sources = Vec::new();
    if matches!(facts.api_servers, Observation::NotQueried) {
        sources.push(SourceId::ApiServers);
    }
    if matches!(facts.matrix, Observation::NotQueried) {
        sources.push(SourceId::Matrix);
    }
    sources
}

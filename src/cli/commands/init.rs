//! `maint init`: prints a configuration for a cluster, and what would block its runs. Read-only.

use std::fmt::Write as _;

use clap::Args;
use maint_core::api::{Status, names};
use maint_core::config::Settings;
use maint_core::setup::init::{self, InitInput, Obstacle};
use maint_core::text::{count, list, sanitize};
use maint_core::trust;
use serde_json::json;

use super::check::targets;
use crate::cli::input::{Gathered, Input};
use crate::cli::{Common, Exit, Output, terminal};

/// The maximum number of nodes that a line names.
const MAX_NODES: usize = 5;

const HELP: &str = "\
Examples:
  maint init > maint.toml  write a configuration for the current cluster
  maint init --from dump.json  do the same for a saved cluster

The configuration goes to stdout, and the problems that would block reboots go to stderr.";

/// Arguments of `init`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct Init {
    #[command(flatten)]
    input: Input,
}

impl Init {
    /// Runs the subcommand.
    /// Fails if the cluster or the dump cannot be read, or its nodes are unknown.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let namespace = self.input.settings(common).await?.namespace;
        let defaults = Settings { namespace: namespace.clone(), ..Settings::default() };
        let mut gathered = self.input.gather(common, &defaults, init::sources(), None).await?;
        targets(&gathered.facts, None)?;
        let context = self.input.context(&gathered.origin);
        let Gathered { facts, now, .. } = &gathered;
        let proposal =
            init::propose(&InitInput { facts, namespace: &namespace, context: context.as_deref(), now: *now });
        let settings = &proposal.settings;
        if settings.longhorn != defaults.longhorn || settings.coredns.namespace != defaults.coredns.namespace {
            gathered = self.input.gather(common, settings, init::sources(), None).await?;
        }
        let obstacles = init::obstacles(&mut gathered.facts, settings, gathered.now);
        let look_alikes = trust::look_alikes(&gathered.facts);
        match common.output {
            Output::Text => {
                terminal::document(&proposal.text)?;
                for found in &look_alikes {
                    let (message, remedy) = (found.to_string(), found.remedy());
                    terminal::stderr(&format!("\nwarning: {}\n  help: {}\n", sanitize(&message), sanitize(&remedy)))?;
                }
                terminal::stderr(&describe(&obstacles))?;
            }
            Output::Json => terminal::json(&json!({
                "apiVersion": names::OUTPUT_API_VERSION,
                "kind": "InitReport",
                "source": gathered.origin,
                "config": proposal.text,
                "obstacles": obstacles,
                "lookAlikes": look_alikes,
            }))?,
        }
        Ok(Exit::Success)
    }
}

fn describe(obstacles: &[Obstacle]) -> String {
    let mut text = String::new();
    let groups = [(Status::Block, "would block reboots every night"), (Status::Unknown, "could not be ruled out")];
    for (status, title) in groups {
        let found: Vec<&Obstacle> = obstacles.iter().filter(|obstacle| obstacle.status == status).collect();
        if !found.is_empty() {
            let _ = writeln!(text, "\n{} {title}:", count(found.len(), "problem"));
        }
        for Obstacle { reason, nodes, message, fix, .. } in found {
            let nodes = if nodes.is_empty() { "every node".to_owned() } else { sanitize(&list(nodes, MAX_NODES)) };
            let _ = writeln!(text, "\n  {reason} ({nodes})\n    {}\n    {}", sanitize(message), sanitize(fix));
        }
    }
    match obstacles.first() {
        None => "\nWith this configuration, nothing that was checked would block reboots every night.\n".to_owned(),
        Some(first) => format!("{text}\nEach problem has a runbook, such as `maint explain {}`.\n", first.reason),
    }
}

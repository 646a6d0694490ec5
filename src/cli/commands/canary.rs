//! `maint canary`: what the canary's pod runs. Asks DNS and no API server.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use clap::{Args, value_parser};
use maint_core::api::names;
use maint_core::config;
use maint_engine::canary;
use maint_engine::runtime::Clock;
use serde_json::json;

use crate::cli::{Common, Exit, Failure, Output, terminal};

const RESOLV_CONF: &str = "/etc/resolv.conf";

/// Arguments of `canary`.
#[derive(Debug, Args)]
pub struct Canary {
    /// The DNS server; else the first one of /etc/resolv.conf
    #[arg(long, value_name = "ADDRESS:PORT")]
    server: Option<SocketAddr>,
    /// The full name that is asked for
    #[arg(long, default_value_t = config::Canary::default().name)]
    name: String,
    /// Queries over UDP, and as many over TCP
    #[arg(long, value_name = "COUNT", default_value_t = config::Canary::default().queries, value_parser = value_parser!(u16).range(1..))]
    queries: u16,
    /// Queries that may be lost over each of the two; with more the exit code is 3
    #[arg(long, value_name = "COUNT", default_value_t = config::Canary::default().max_lost)]
    max_lost: u16,
    /// How long each answer is waited for
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 2000, value_parser = value_parser!(u64).range(1..=60_000))]
    query_timeout_ms: u64,
    /// Write the counts to this file too, as JSON
    #[arg(long, value_name = "PATH")]
    result_file: Option<PathBuf>,
}

impl Canary {
    /// Runs it.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let server = self.server.map_or_else(nameserver, Ok)?;
        let canary =
            canary::Canary::new(server, &self.name, Duration::from_millis(self.query_timeout_ms), Clock::real());
        let result = canary.map_err(|error| Failure::usage(format!("--name: {error}")))?.run(self.queries).await;
        let passed = result.passes(self.max_lost);
        if let Some(path) = &self.result_file {
            fs::write(path, serde_json::to_vec(&result)?)
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
        match common.output {
            Output::Text => terminal::stdout(&format!("{}: {result}\n", if passed { "PASSED" } else { "FAILED" }))?,
            Output::Json => terminal::json(&json!({
                "apiVersion": names::OUTPUT_API_VERSION, "kind": "CanaryResult", "passed": passed, "result": result,
            }))?,
        }
        Ok(if passed { Exit::Success } else { Exit::Blocked })
    }
}

fn nameserver() -> anyhow::Result<SocketAddr> {
    let none = || format!("no DNS server could be taken from {RESOLV_CONF}; name one by --server");
    canary::first_nameserver(&fs::read_to_string(RESOLV_CONF).with_context(none)?).with_context(none)
}

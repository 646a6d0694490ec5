//! `maint canary`: the command that the canary pod runs. It queries DNS and does not contact an API server.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use clap::{Args, value_parser};
use maint_core::config;
use maint_engine::canary;
use maint_engine::runtime::Clock;
use serde_json::json;

use crate::cli::{Common, Exit, Failure};

const RESOLV_CONF: &str = "/etc/resolv.conf";

/// Arguments of `canary`.
#[derive(Debug, Args)]
pub struct Canary {
    /// DNS server to query [default: the first nameserver in /etc/resolv.conf]
    #[arg(long, value_name = "ADDRESS:PORT", value_parser = socket_address)]
    server: Option<String>,
    /// Fully qualified name to look up [default: kubernetes.default.svc in the domain that /etc/resolv.conf searches]
    #[arg(long)]
    name: Option<String>,
    /// Number of queries per protocol (UDP and TCP)
    #[arg(long, value_name = "COUNT", default_value_t = config::Canary::default().queries, value_parser = value_parser!(u16).range(1..))]
    queries: u16,
    /// Lost queries allowed per protocol; more result in exit code 3
    #[arg(long, value_name = "COUNT", default_value_t = config::Canary::default().max_lost)]
    max_lost: u16,
    /// Timeout for each query
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 2000, value_parser = value_parser!(u64).range(1..=60_000))]
    query_timeout_ms: u64,
    /// Also write the counts to this file as JSON
    #[arg(long, value_name = "PATH")]
    result_file: Option<PathBuf>,
}

impl Canary {
    /// Runs the subcommand.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let server = self.server.as_ref().map_or_else(nameserver, |text| Ok(text.parse()?))?;
        let name = self
            .name
            .clone()
            .unwrap_or_else(|| canary::api_service_name(&fs::read_to_string(RESOLV_CONF).unwrap_or_default()));
        let canary = canary::Canary::new(server, &name, Duration::from_millis(self.query_timeout_ms), Clock::real());
        let result = canary.map_err(|error| Failure::usage(format!("--name: {error}")))?.run(self.queries).await;
        let passed = result.passes(self.max_lost);
        if let Some(path) = &self.result_file {
            fs::write(path, serde_json::to_vec(&result)?)
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
        let text = format!("{}: {result}", if passed { "PASSED" } else { "FAILED" });
        common.print_result(text, "CanaryResult", json!({"passed": passed, "result": result}))?;
        Ok(if passed { Exit::Success } else { Exit::Blocked })
    }
}

/// Validates `--server`. It replaces the common option of that name, so it must have the same type.
fn socket_address(text: &str) -> Result<String, std::net::AddrParseError> {
    text.parse::<SocketAddr>().map(|_| text.to_owned())
}

fn nameserver() -> anyhow::Result<SocketAddr> {
    let none = || format!("cannot read a nameserver from {RESOLV_CONF}; specify one with --server");
    canary::first_nameserver(&fs::read_to_string(RESOLV_CONF).with_context(none)?).with_context(none)
}

//! Tests that run whole simulations.

mod conditions;
mod crashes;
mod delivery;
mod downtime;
mod drain_speed;
mod drains;
mod frozen;
mod hand_over;
mod history;
mod hooks;
mod hosts;
mod metrics;
mod one_server;
mod outdated_crds;
mod plain_drain;
mod power_cycle;
mod queries;
mod recoveries;
mod request_counts;
mod retries;
pub(crate) mod roll;
mod scenarios;
mod seeds;
mod steering;
mod surges;
mod tenant;
mod timing;
mod transports;
mod unattended;
mod with_kured;

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use maint_core::config::Settings;
use serde_json::Value;

use super::*;
use crate::apiserver::http::{Cluster, Cut, Inner};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, object};
use crate::clock::{Clock, sleep};
use crate::faults::Faults;
use crate::invariants::{History, Violation};
use crate::random::Random;
use crate::sample;

/// Runs a simulation with the real client in its own runtime.
fn run_scenario(scenario: &Scenario, plan: &Plan) -> SimulationResult {
    run_scenario_with(Transport::Api, scenario, plan)
}

/// Runs a simulation with the given transport.
fn run_scenario_with(transport: Transport, scenario: &Scenario, plan: &Plan) -> SimulationResult {
    sample::block_on(simulate(transport, scenario, plan))
}

/// Reads a number from an environment variable. Panics on an invalid value instead of running a different simulation.
fn env_number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |text| text.parse().expect("a number"))
}

/// A readable summary of the run.
fn details(result: &SimulationResult) -> String {
    result.details()
}

/// The writes of a client since the warm-up, in order.
fn writes_of<'a, E>(result: &'a SimulationResult<E>, client: &'a str) -> impl Iterator<Item = &'a crate::trace::Step> {
    let verbs = ["create", "update", "patch", "delete"];
    let all = result.history.steps.iter().filter(move |step| step.client == client && verbs.contains(&step.verb));
    let uncounted = all.clone().count().saturating_sub(usize::try_from(result.writes[client]).expect("few"));
    all.skip(uncounted)
}

/// The numbers of the writes at which a client is interrupted. A sample leaves out Lease renewals and Events.
fn fault_points(result: &SimulationResult, client: &str) -> Vec<u64> {
    if sample::is_full() {
        return (1..=result.writes[client]).collect();
    }
    let numbered = (1..).zip(writes_of(result, client));
    numbered.filter(|(_, step)| !matches!(step.resource.as_str(), "leases" | "events")).map(|(k, _)| k).collect()
}

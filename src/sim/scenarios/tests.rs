//! Nights.

mod crashes;
mod drains;
mod frozen;
mod pace;
mod questions;
mod scenarios;
mod seeds;
mod transports;
mod with_kured;

use std::collections::BTreeMap;
use std::sync::Arc;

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

/// Plays a night with the real client, in a runtime of its own.
fn night(scenario: &Scenario, plan: &Plan) -> SimulationResult {
    night_in(Transport::Api, scenario, plan)
}

/// Plays a night in a shell.
fn night_in(transport: Transport, scenario: &Scenario, plan: &Plan) -> SimulationResult {
    sample::block_on(simulate(transport, scenario, plan))
}

/// What a person asks for by an environment variable; what is no number is an error, or another night would be played.
fn asked_for(variable: &str, otherwise: u64) -> u64 {
    std::env::var(variable).map_or(otherwise, |text| text.parse().expect("a number"))
}

/// What a person would read of the record.
fn story(night: &SimulationResult) -> String {
    night.story()
}

/// The writes of a client since the warm-up, in order.
fn writes_of<'a>(night: &'a SimulationResult, client: &'a str) -> impl Iterator<Item = &'a crate::trace::Step> {
    let verbs = ["create", "update", "patch", "delete"];
    let all = night.history.steps.iter().filter(move |step| step.client == client && verbs.contains(&step.verb));
    let uncounted = all.clone().count().saturating_sub(usize::try_from(night.writes[client]).expect("few"));
    all.skip(uncounted)
}

/// The numbers of the writes at which a client is interrupted. A sample leaves out Lease renewals and Events.
fn fault_points(night: &SimulationResult, client: &str) -> Vec<u64> {
    if sample::is_full() {
        return (1..=night.writes[client]).collect();
    }
    let numbered = (1..).zip(writes_of(night, client));
    numbered.filter(|(_, step)| !matches!(step.resource.as_str(), "leases" | "events")).map(|(k, _)| k).collect()
}

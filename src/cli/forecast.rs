//! Reads the forecast for `maint status` and the status page. It never fails, and it probes no kubelet: a path that the
//! leader's sweep found broken blocks through its report.

use std::time::Duration;

use maint_core::api::{SourceId, Status};
use maint_core::code;
use maint_core::config::Settings;
use maint_core::facts::Facts;
use maint_core::jiff::Timestamp;
use maint_core::preview::{self, Expectation, Forecast};
use maint_core::text::duration;

use super::cluster::Session;
use super::health::Observed;

/// The timeout for reading what the gates need.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Forecasts the next window. The sources of the gates are read only if a node needs a reboot, and only in a cluster of
/// at most `max_nodes`.
pub async fn read(session: &Session, observed: &mut Observed, max_nodes: usize) -> Forecast {
    let settings = session.leader_settings();
    let cluster = observed.input(settings);
    let (now, nodes) = (cluster.now, cluster.facts.nodes.valid().count());
    let leader = cluster.lease.known().and_then(|lease| cluster.facts.leader_node(lease, settings, now));
    let leader = leader.map(str::to_owned);
    let facts = observed.facts_mut();
    if session.installation.published.is_none() && !session.installation.is_configured() {
        let forecast = needs_only(facts, settings, now, "the leader's windows and mode are unknown");
        return Forecast { window: None, ..forecast };
    }
    if !preview::needs_gates(facts, settings, now) {
        return preview::forecast(facts, settings, leader.as_deref(), now);
    }
    if nodes > max_nodes {
        return needs_only(
            facts,
            settings,
            now,
            &format!("with more than {max_nodes} nodes, use {}", code!("maint status")),
        );
    }
    let sources: Vec<SourceId> = preview::sources(settings).into_iter().filter(|id| *id != SourceId::Matrix).collect();
    if let Ok(mut all) = session.clock.timeout(TIMEOUT, Box::pin(session.facts(&sources))).await {
        return preview::forecast(&mut all, settings, leader.as_deref(), session.clock.now());
    }
    let why = format!(
        "reading the cluster took more than {}; {} waits longer",
        duration(TIMEOUT.as_secs()),
        code!("maint plan")
    );
    needs_only(facts, settings, now, &why)
}

/// A forecast that says only which nodes need a reboot, because the facts for the gates are missing.
pub fn needs_only(facts: &mut Facts, settings: &Settings, now: Timestamp, why: &str) -> Forecast {
    let mut forecast = preview::forecast(facts, settings, None, now);
    for node in forecast.nodes.iter_mut().filter(|node| node.need.is_some() && node.expected != Expectation::InFlight) {
        (node.expected, node.obstacle, node.next_attempt, node.starts_if_allowed) =
            (Expectation::Unknown, None, None, None);
        node.blockers.clear();
        why.clone_into(&mut node.message);
    }
    without_starts(forecast, why)
}

/// Withdraws every expected start, for this reason.
pub fn without_starts(mut forecast: Forecast, why: &str) -> Forecast {
    for node in &mut forecast.nodes {
        (node.order, node.starts_at) = (None, None);
        if node.expected == Expectation::Starts {
            (node.expected, node.next_attempt) = (Expectation::Unknown, None);
            why.clone_into(&mut node.message);
        }
    }
    let headline = format!("The forecast is unknown: {why}.");
    Forecast { headline, status: Status::Unknown, unknown: Some(why.to_owned()), ..forecast }
}

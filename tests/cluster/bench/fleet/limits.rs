//! Replays maint's writes from the audit log, and checks the pool's rules after each.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use serde_json::Value;

use super::text;
use crate::harness::audit::Log;

/// What the audit log shows about a roll.
pub struct Replay {
    /// When the first run started.
    pub started: Timestamp,
    /// When the last run succeeded.
    pub ended: Timestamp,
    /// The most nodes that were down at once.
    pub most_down: usize,
}

/// Checks the limit, the zones and the canary, and that each node was rebooted once, while it was cordoned. A node is
/// down while it is cordoned or its run is in flight. `zones` has the zone of each node.
pub fn check(log: &Log, runs: &[Value], zones: &BTreeMap<String, String>, limit: usize) -> Result<Replay> {
    let nodes: BTreeMap<&str, &str> =
        runs.iter().map(|run| (text(&run["metadata"]["name"]), text(&run["spec"]["nodeName"]))).collect();
    let [mut in_flight, mut cordoned, mut rebooted, mut succeeded] = [(); 4].map(|()| BTreeSet::<&str>::new());
    let (mut started, mut ended, mut most_down) = (None, None, 0);
    for entry in log.writes() {
        let (at, sent) = (&entry.time, &entry.request);
        if entry.resource == "maintenances/status" {
            let node = *nodes.get(entry.name.as_str()).with_context(|| format!("unknown run {}", entry.name))?;
            match text(&sent["status"]["phase"]) {
                "" | "Pending" => {}
                "Succeeded" => {
                    in_flight.remove(node);
                    if succeeded.insert(node) {
                        ended = Some(at);
                    }
                }
                _ => {
                    in_flight.insert(node);
                    started.get_or_insert(at);
                }
            }
        } else if let Some(is_cordon) = entry.sets_unschedulable() {
            if is_cordon {
                cordoned.insert(&entry.name);
            } else {
                cordoned.remove(entry.name.as_str());
            }
        } else if entry.resource == "pods" && sent["metadata"]["labels"]["maint.dev/action"] == "pod" {
            let node = text(&sent["spec"]["nodeName"]);
            ensure!(cordoned.contains(node), "{at}: {node} was rebooted without a cordon");
            ensure!(rebooted.insert(node), "{at}: {node} was rebooted twice");
        }
        let down: Vec<&str> = in_flight.union(&cordoned).copied().collect();
        let affected: BTreeSet<Option<&String>> = down.iter().map(|node| zones.get(*node)).collect();
        ensure!(down.len() <= limit, "{at}: more than {limit} nodes are down: {down:?}");
        ensure!(affected.len() <= 1, "{at}: nodes of several zones are down: {down:?}");
        ensure!(down.len() <= 1 || !succeeded.is_empty(), "{at}: {down:?} are down before the canary has succeeded");
        most_down = most_down.max(down.len());
    }
    let all: BTreeSet<&str> = zones.keys().map(String::as_str).collect();
    ensure!(rebooted == all && succeeded == all, "rebooted: {rebooted:?}; succeeded: {succeeded:?}");
    ensure!(cordoned.is_empty(), "still cordoned: {cordoned:?}");
    let time = |at: Option<&String>| Ok::<Timestamp, anyhow::Error>(at.context("the log shows no run")?.parse()?);
    Ok(Replay { started: time(started)?, ended: time(ended)?, most_down })
}

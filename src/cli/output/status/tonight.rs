//! What `maint status` adds to the forecast: each node's last reboot, and the commands that keep nodes up.

use std::collections::BTreeMap;

use jiff::Timestamp;
use maint_core::api::{Document as _, NextStep, VerifiedBoot, names};
use maint_core::command;
use maint_core::facts::{Facts, Node};
use maint_core::health::HealthInput;
use maint_core::preview::{Expectation, Forecast, NodeForecast};
use maint_core::scheduling::fleet::schedule_of;
use maint_core::text::quoted;
use serde::Serialize;

/// When a node last rebooted. A Node has no boot time, so this is the time at which maint saw the node
/// return, or verified the boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LastReboot {
    /// The time. It is never before the boot.
    pub at: Timestamp,
    /// Whether a run rebooted the node then. Otherwise the boot may be much older.
    pub observed: bool,
}

/// The times of the boots that runs caused, by node and boot ID.
pub(super) struct Boots<'a>(BTreeMap<(&'a str, &'a str), Timestamp>);

impl<'a> Boots<'a> {
    pub(super) fn collect(facts: &'a Facts) -> Self {
        let rebooted = facts.maintenances.valid().filter(|run| {
            !run.reboot.boot_id_after.is_empty() && run.reboot.boot_id_after != run.reboot.boot_id_before
        });
        let boots = rebooted.filter_map(|run| {
            Some((
                (run.node_name.as_str(), run.reboot.boot_id_after.as_str()),
                run.reboot.returned_at.or(run.step_started)?,
            ))
        });
        Self(boots.collect())
    }

    pub(super) fn last_reboot(&self, node: &Node) -> Option<LastReboot> {
        let verified = node.metadata.annotations.get(names::ANNOTATION_PROVEN);
        let verified = verified.and_then(|text| VerifiedBoot::parse(text).ok());
        let verified = verified.filter(|boot| boot.boot_id == node.boot_id).map(|boot| boot.at);
        let of_run = self.0.get(&(node.metadata.name.as_str(), node.boot_id.as_str())).copied();
        Some(LastReboot { at: verified.into_iter().chain(of_run).min()?, observed: of_run.is_some() })
    }
}

/// The commands that keep the first node, or all nodes, from their expected unattended runs.
pub(super) fn ways_out(cluster: &HealthInput<'_>, forecast: &Forecast) -> Vec<NextStep> {
    let HealthInput { facts, settings, now, .. } = *cluster;
    let starts: Vec<(&str, Timestamp)> = forecast
        .nodes
        .iter()
        .filter(|node| is_unattended(node))
        .filter_map(|node| Some((node.node.as_str(), node.starts_at?)))
        .collect();
    let Some(&(node, first)) = starts.first() else { return Vec::new() };
    // The advice must not seem to be about a node that is already being maintained.
    let (to_keep_one, to_keep_all) = if forecast.nodes.iter().any(|node| node.expected == Expectation::InFlight) {
        (format!("{node} is next. To keep it up"), "To pause the current run, and keep the other nodes up")
    } else {
        (format!("To keep {node} up"), "To keep all nodes up")
    };
    let hours = |end: Timestamp| end.duration_since(now).as_hours() + 1;
    let (schedule, name) = (schedule_of(facts, settings, node), quoted(node));
    let own = schedule.period_at(first).and_then(|period| period.ends_at).map(|end| {
        // A halt or an earlier hold can move the start beyond the window that `maint skip` covers.
        let skipped =
            facts.nodes.named(node).and_then(|node| maint_core::preview::period_of_node(facts, settings, node, now));
        let command = if skipped.is_some_and(|skipped| skipped.ends_at >= Some(end)) {
            command!("maint skip {name}")
        } else {
            command!("maint hold {name} --reason skip --for {}h", hours(end))
        };
        NextStep::optional(to_keep_one, command)
    });
    // No halt with an end covers a window that never closes.
    let ends: Option<Vec<Timestamp>> =
        starts.iter().map(|&(node, at)| schedule_of(facts, settings, node).period_at(at)?.ends_at).collect();
    let all = ends.and_then(|ends| ends.into_iter().max());
    let all = all.map(|end| NextStep::optional(to_keep_all, command!("maint halt --for {}h", hours(end))));
    own.into_iter().chain(all).collect()
}

fn is_unattended(node: &NodeForecast) -> bool {
    node.need.as_ref().is_some_and(|need| !need.is_manual())
}

/// The result of the latest window that has a report.
pub(super) fn last_window(cluster: &HealthInput<'_>) -> Option<String> {
    let reports = cluster.reports.iter().filter_map(|report| {
        let message = &report.status.as_ref()?.message;
        if message.is_empty() {
            return None;
        }
        Some((report.spec.window.as_ref()?.ends_at.instant()?, message))
    });
    reports.max().map(|(_, message)| message.clone())
}

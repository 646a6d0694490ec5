//! Detects nodes and API servers that returned outside a maint run.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::boots::Boots;
use super::outages::Outages;
use super::reboots::{self, KuredLocks, Reboot};
use super::{Input, reports, shutdown};
use crate::api::names::ANNOTATION_PROVEN;
use crate::api::{CheckStatus, Phase, ReportKind, Shutdown, after};
use crate::facts::{MaintenanceSummary, Node};
use crate::matrix::Readiness;
use crate::post_check::SHOWN;
use crate::shutdown::release;

/// Nodes and Maintenances are read concurrently. For this many seconds, a Maintenance may show success before its Node
/// shows the annotation.
const SKEW_SECONDS: i64 = 30;

/// Events that no post-check covers yet.
#[derive(Default)]
pub(super) struct Causes<'a> {
    /// Nodes that have rebooted since their last known boot.
    pub booted: Vec<&'a Node>,
    /// The reboots of `booted` that no run caused.
    pub outside: Vec<Reboot<'a>>,
    /// Nodes that were never checked: new nodes, or all nodes after installation.
    pub new: Vec<&'a Node>,
    /// API servers that were down and are ready again.
    pub servers: Vec<&'a str>,
    /// Whether a shutdown has ended.
    pub after_shutdown: bool,
    /// Whether `booted` and `new` include every node that is not ignored.
    every_node: bool,
}

impl Causes<'_> {
    /// Whether a node, an API server or the applications went down and returned.
    pub(super) fn has_restart(&self) -> bool {
        self.after_shutdown || !self.booted.is_empty() || !self.servers.is_empty()
    }

    /// Whether all nodes must be checked. A worker's boot affects only its own paths, but an API server's start affects
    /// the paths to every node.
    pub(super) fn affects_all_nodes(&self) -> bool {
        self.after_shutdown || self.every_node || !self.servers.is_empty() || self.nodes().any(Node::is_control_plane)
    }

    /// Whether maint was just installed in a cluster whose nodes have all been Ready for longer than a post-check of
    /// their boots could have taken.
    pub(super) fn is_only_installation(&self, input: &Input<'_>) -> bool {
        self.every_node && !self.has_restart() && self.new.iter().all(|node| is_long_up(node, input))
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.booted.iter().chain(&self.new).copied()
    }

    /// Describes the causes, and the reboots outside maint that `check` has recorded. Empty if there are none.
    pub(super) fn describe(&self, check: &CheckStatus) -> String {
        if check.after_shutdown && check.rebooted.is_empty() {
            return "the end of a shutdown".to_owned();
        }
        if self.every_node && self.new.is_empty() && check.rebooted_by_kured.is_empty() {
            return "every node booted".to_owned();
        }
        if self.every_node && self.booted.is_empty() {
            return "no node had been verified before".to_owned();
        }
        fn names<'a>(nodes: &[&'a Node]) -> Vec<&'a str> {
            nodes.iter().map(|node| node.metadata.name.as_str()).collect()
        }
        let mut unverified = names(&self.booted);
        unverified.retain(|name| check.rebooted.iter().all(|known| known != name));
        let parts = [
            ("", unverified, " booted and no run verified it"),
            ("first check of ", names(&self.new), ""),
            ("API server ", self.servers.clone(), " came back"),
        ];
        let parts = parts.iter().filter(|(_, names, _)| !names.is_empty());
        let parts = parts.map(|(before, names, after)| format!("{before}{}{after}", crate::text::list(names, SHOWN)));
        crate::messages::post_check::reboots(check).into_iter().chain(parts).collect::<Vec<_>>().join("; ")
    }
}

/// Whether the node has been Ready for as long as a post-check may take.
fn is_long_up(node: &Node, input: &Input<'_>) -> bool {
    let Some(since) = node.condition("Ready").and_then(|ready| ready.last_transition) else { return false };
    node.is_ready() && input.now >= after(since, input.settings.monitor.post_check_timeout_seconds)
}

/// Finds the causes for a post-check. If Maintenances are unreadable, this is deferred to a later poll, because a run
/// may be responsible.
pub(super) fn find<'a>(input: &Input<'a>, outages: &mut Outages, locks: &KuredLocks) -> Causes<'a> {
    if !input.settings.monitor.post_check {
        return Causes::default();
    }
    outages.observe(input.facts, input.now);
    let after_shutdown = shutdown::has_just_ended(input);
    if input.facts.maintenances.known().is_none() {
        return Causes { after_shutdown, ..Causes::default() };
    }
    let checks = reports::of_kind(input.reports, ReportKind::PostCheck);
    let known = Boots::collect(
        checks.filter_map(|report| report.status.as_ref()?.check.as_ref()).flat_map(|check| &check.boots),
    );
    let (in_flight, succeeded) = (input.in_flight(), successes(input));
    let counted = || input.facts.nodes.valid().filter(|node| !node.is_ignored(input.settings));
    let (booted, new): (Vec<&Node>, Vec<&Node>) = counted()
        .filter(|node| !node.boot_id.is_empty() && !node.is_verified() && !known.has_boot(node))
        .filter(|node| {
            let name = node.metadata.name.as_str();
            let has_just_succeeded =
                succeeded.get(name).is_some_and(|at| (*at..after(*at, SKEW_SECONDS)).contains(&input.now));
            !in_flight.contains(name) && !has_just_succeeded
        })
        .partition(|node| node.metadata.annotations.contains_key(ANNOTATION_PROVEN) || known.has_node(node));
    let mut servers = Vec::new();
    for server in input.facts.api_servers.known().into_iter().flatten() {
        let node = server.node.as_deref().unwrap_or_default();
        // A run in flight may still verify the return. If it rolls back instead, the monitor verifies it.
        if server.readiness == Readiness::Ready
            && !in_flight.contains(node)
            && outages
                .take_outage(&server.name)
                .is_some_and(|down_at| succeeded.get(node).is_none_or(|at| *at < down_at))
        {
            servers.push(server.name.as_str());
        }
    }
    let mut runs: BTreeMap<&str, Vec<&MaintenanceSummary>> = BTreeMap::new();
    for run in input.facts.maintenances.valid() {
        runs.entry(&run.node_name).or_default().push(run);
    }
    let mut outside = Vec::new();
    for node in booted.iter().copied().filter(|node| !follows_shutdown(node, input)) {
        let runs = runs.get(node.metadata.name.as_str()).map_or_default(Vec::as_slice);
        outside.extend(reboots::outside_maint(node, runs, locks));
    }
    let due = booted.len() + new.len();
    Causes { booted, outside, new, servers, after_shutdown, every_node: due > 0 && due == counted().count() }
}

/// Whether no boot of the node has been verified since the last shutdown.
fn follows_shutdown(node: &Node, input: &Input<'_>) -> bool {
    let stored = input.facts.shutdown(input.settings);
    let Some(shutdown) = stored.document() else { return false };
    release::has_booted(shutdown, node) && !is_verified_since(shutdown, node)
}

fn is_verified_since(shutdown: &Shutdown, node: &Node) -> bool {
    let Some(verified) = node.verified_boot() else { return false };
    shutdown.boots.get(&node.metadata.name) != Some(&verified.boot_id) && verified.at >= shutdown.since
}

/// When a run last succeeded, by node.
fn successes<'a>(input: &Input<'a>) -> BTreeMap<&'a str, Timestamp> {
    let runs = input.facts.maintenances.valid().filter(|run| run.phase == Phase::Succeeded);
    let mut ends: Vec<_> = runs.filter_map(|run| Some((run.node_name.as_str(), run.step_started?))).collect();
    ends.sort_unstable();
    ends.into_iter().collect()
}

//! Node helpers that several gates share.

use jiff::Timestamp;

use crate::api::{Evidence, Reason, Status, Subject};
use crate::facts::{Lease, Node};
use crate::gates::{GateInput, Problem};
use crate::text::duration;

/// The interval at which a kubelet renews its Lease. A smaller difference between two clocks explains nothing.
const RENEWAL_SECONDS: i64 = 10;

/// Returns the message, start time and evidence for a node that is not Ready, or `None` for a Ready node. A missing or
/// `Unknown` condition counts as not Ready.
pub(crate) fn not_ready(node: &Node) -> Option<(String, Option<Timestamp>, Evidence)> {
    let name = &node.metadata.name;
    let (value, since) = match node.condition("Ready") {
        _ if node.is_ready() => return None,
        Some(ready) => (format!("{} ({})", ready.status.as_str(), ready.reason), ready.last_transition),
        None => ("missing".to_owned(), None),
    };
    let evidence = Evidence::new(Subject::node(name), "status.conditions[Ready]", &value, "True");
    Some((format!("node {name} is not Ready: {value}"), since, evidence))
}

/// Whether the kubelet's Lease was renewed within the limit. A missing Lease counts as stale.
pub(crate) fn lease_is_fresh(input: &GateInput<'_>, leases: &[&Lease], node: &str) -> bool {
    lease_age_seconds(input, leases, node).is_some_and(|age| age <= input.settings.limits.node_lease_max_age_seconds)
}

/// Seconds since the kubelet's Lease was renewed.
pub(crate) fn lease_age_seconds(input: &GateInput<'_>, leases: &[&Lease], node: &str) -> Option<i64> {
    lease_of(leases, node).and_then(|lease| lease.renew_time).map(|renewed| input.now.duration_since(renewed).as_secs())
}

/// The Lease of a node's kubelet.
pub(crate) fn lease_of<'a>(leases: &[&'a Lease], node: &str) -> Option<&'a Lease> {
    leases
        .iter()
        .copied()
        .find(|lease| lease.metadata.namespace == Lease::NODE_NAMESPACE && lease.metadata.name == node)
}

/// Why the Lease of a node does not show a working kubelet with a correct clock. The reason is `NodeLeaseStale` or
/// `NodeClockBehind`.
pub(crate) fn lease_problem(input: &GateInput<'_>, node: &Node, lease: Option<&Lease>) -> Option<Problem> {
    let (name, limit) = (&node.metadata.name, input.settings.limits.node_lease_max_age_seconds);
    let age = lease.and_then(|lease| lease.renew_time).map(|renewed| input.now.duration_since(renewed).as_secs());
    let (status, reason, observed, message) = match age {
        Some(age) if age.abs() <= limit => return None,
        Some(age) if age < 0 => {
            let ahead = duration(-age);
            let message = format!(
                "the Lease of node {name} has a renewal time {ahead} in the future; check the clocks of the node and maint"
            );
            (Status::Unknown, Reason::NodeLeaseStale, format!("{} s in the future", -age), message)
        }
        Some(age) if lease.is_some_and(|lease| is_clock_behind(input, node, lease)) => {
            let message = format!("the clock of node {name} is about {} behind", duration(age));
            (Status::Block, Reason::NodeClockBehind, format!("{age} s ago"), message)
        }
        Some(age) => {
            let message =
                format!("the Lease of node {name} was last renewed {} ago (limit {})", duration(age), duration(limit));
            (Status::Block, Reason::NodeLeaseStale, format!("{age} s ago"), message)
        }
        None => {
            let message = format!("the Lease of node {name} is missing or was never renewed");
            (Status::Block, Reason::NodeLeaseStale, "never".to_owned(), message)
        }
    };
    let object = Subject::new("Lease", &format!("{}/{name}", Lease::NODE_NAMESPACE));
    let evidence = Evidence::new(object, "spec.renewTime", observed, format!("<= {limit} s ago"));
    Some(Problem::new(status, reason, message, evidence))
}

/// Whether a Lease with an old renewal time is being renewed. The API server's time of the last write shows that. On
/// the node of that API server both times are wrong, but after a reboot they are earlier than a renewal seen before.
fn is_clock_behind(input: &GateInput<'_>, node: &Node, lease: &Lease) -> bool {
    let Some(renewed) = lease.renew_time else { return false };
    if !node.is_ready() {
        return false;
    }
    let limit = input.settings.limits.node_lease_max_age_seconds;
    if let Some(written) = lease.written
        && input.now.duration_since(written).as_secs() <= limit
        && written.duration_since(renewed).as_secs() > RENEWAL_SECONDS
    {
        return true;
    }
    commit_before_reboot(input, node).is_some_and(|committed| committed.duration_since(renewed).as_secs() > limit)
}

/// When the run was committed, if the node is its target and has rebooted.
fn commit_before_reboot(input: &GateInput<'_>, node: &Node) -> Option<Timestamp> {
    let run = input.run?;
    let has_rebooted = run.boot_id_before.as_ref().is_some_and(|before| *before != node.boot_id);
    if node.metadata.name == input.target && has_rebooted { run.committed_at } else { None }
}

/// Like [`others`], without the nodes that another run is maintaining in parallel.
pub(crate) fn idle_others<'a>(input: &GateInput<'_>, nodes: &[&'a Node]) -> Vec<&'a Node> {
    let busy = super::parallel::busy_nodes(input);
    others(input, nodes).into_iter().filter(|node| !busy.contains(node.metadata.name.as_str())).collect()
}

/// All nodes except the target and ignored nodes.
pub(crate) fn others<'a>(input: &GateInput<'_>, nodes: &[&'a Node]) -> Vec<&'a Node> {
    nodes
        .iter()
        .copied()
        .filter(|node| node.metadata.name != input.target && !node.is_ignored(input.settings))
        .collect()
}

/// Only the failure of such a node can be tolerated.
pub(crate) fn is_other_worker(input: &GateInput<'_>, node: &Node) -> bool {
    !node.is_server(input.settings) && node.metadata.name != input.target
}

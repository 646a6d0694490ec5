//! Gate `control-plane`: the expected API servers are ready, and etcd keeps quorum without the target.
//!
//! Source of truth: `/readyz` of each expected API server at its own address, the nodes' role labels, and the
//! `EtcdIsVoter` condition (k3s, RKE2). Only the etcd leader writes that condition and it can be stale, so the gate
//! also checks its heartbeat and the node's readiness and Lease.
//!
//! Without that condition, members are found by their static pods, by the control-plane label on Talos, or in the
//! configuration. The gate warns if it finds none. Each server's `/readyz` covers an external datastore.
//!
//! A dump has no `/readyz`, so the EndpointSlice of Service `kubernetes` stands in for it.
//!
//! When unknown: a server was not queried, its response is inconclusive, or a member reports no status.

mod endpoints;
pub(super) mod etcd;

use std::collections::BTreeSet;

use super::support::batch::nodes_that;
use super::support::listing::{Listing, read_built_in};
use super::support::nodes;
use super::support::reading::may_be_a_dump;
use super::{Batch, Check, GateInput, GateSpec, Options, Problem, Read};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Status, Subject};
use crate::facts::{Lease, Node};
use crate::matrix::{ApiServer, Readiness};

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::ControlPlane,
    moments: &[Moment::Start, Moment::Cordoned, Moment::Handover, Moment::Verify, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::Leases,
        SourceId::Maintenances,
        SourceId::ApiServers,
        SourceId::ControlPlanePods,
    ],
    reasons: &[
        Reason::APIServerNotReady,
        Reason::EtcdQuorumAtRisk,
        Reason::EtcdMemberNotVoter,
        Reason::EtcdHeartbeatStale,
        Reason::EtcdVotersEven,
        Reason::EtcdMembersUnknown,
    ],
    default_policy: Policy::Require,
    doc: "expected API servers ready; the other etcd voters keep quorum",
    check,
    options: Options { batch: Batch::UniformExcept(outliers), ..Options::DEFAULT },
};

/// The workers whose finding at moment `start` may differ from that of the other workers.
fn outliers<'a>(input: &'a GateInput<'a>) -> BTreeSet<&'a str> {
    let servers = input.facts.api_servers.known().map_or(&[][..], Vec::as_slice);
    let mut apart = nodes_that(input, |node| servers.iter().any(|server| serves(server, node)));
    apart.extend(input.settings.control_plane.etcd_members.iter().map(String::as_str));
    apart.extend(input.settings.control_plane.api_servers.keys().map(String::as_str));
    let pods = input.facts.control_plane_pods.valid().filter_map(|pod| pod.0.as_deref());
    apart.extend(pods.filter(|pod| pod.is_component("etcd")).filter_map(|pod| pod.node_name.as_deref()));
    apart
}

/// The evidence field that marks the last working control-plane node.
const OTHER_SERVERS: &str = "other Ready control-plane nodes";

/// Whether a finding from start predicts an API outage while the target is down.
pub(crate) fn predicts_api_outage(finding: &Finding) -> bool {
    finding.evidence.iter().any(|evidence| [OTHER_SERVERS, etcd::REMAINING_VOTERS].contains(&evidence.field.as_str()))
}

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::ControlPlane, input);
    let nodes = read_built_in(&mut check, SourceId::Nodes, &input.facts.nodes);
    let leases = read_built_in(&mut check, SourceId::Leases, &input.facts.leases);
    let servers = check.observe(SourceId::ApiServers, &input.facts.api_servers);
    let (Some(nodes), Some(leases)) = (nodes, leases) else { return check.finish_early() };
    let servers = match servers {
        Read::Known(servers) => {
            check_expected_servers(&mut check, input, &nodes, servers);
            Some(servers.as_slice())
        }
        Read::Absent | Read::NotQueried => {
            if may_be_a_dump(input) {
                endpoints::check(&mut check, input, nodes.items.iter().copied());
            } else {
                let evidence = Evidence::new(SourceId::ApiServers, "/readyz", "not queried", "a response");
                check.unknown(Reason::NotAsked, "the API servers were not queried for /readyz", evidence);
            }
            None
        }
        Read::Unreadable => None,
    };
    check_last_control_plane(&mut check, input, &nodes, &leases);
    let voters = etcd::check(&mut check, input, &nodes, &leases);
    let summary = summarize(servers, voters.as_deref());
    let server_expected = servers.is_none_or(|servers| !servers.is_empty());
    if !server_expected && voters.is_none() {
        return check.not_applicable(Reason::NotInstalled, "no node runs an API server or an etcd member");
    }
    check.finish(summary)
}

fn summarize(servers: Option<&[ApiServer]>, etcd: Option<&str>) -> String {
    let servers = match servers {
        None => "API servers were not queried for /readyz".to_owned(),
        Some([]) => "no API server is expected".to_owned(),
        Some([other]) => format!("checked API server {}", other.name),
        Some(servers) => {
            let names: Vec<&str> = servers.iter().map(|server| server.name.as_str()).collect();
            format!("checked API servers {}", names.join(", "))
        }
    };
    format!("{servers}; {}", etcd.unwrap_or("etcd quorum is not applicable: no node runs the control plane"))
}

fn is_on(server: &ApiServer, node: &str) -> bool {
    server.node.as_deref().unwrap_or(&server.name) == node
}

/// Whether an API server runs on this node, matched by name or address.
pub(super) fn serves(server: &ApiServer, node: &Node) -> bool {
    let host = server.address.rsplit_once(':').map_or(server.address.as_str(), |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    is_on(server, &node.metadata.name) || (server.node.is_none() && node.addresses().iter().any(|ip| ip == host))
}

fn check_expected_servers(
    check: &mut Check<'_>,
    input: &GateInput<'_>,
    nodes: &Listing<'_, Node>,
    servers: &[ApiServer],
) {
    for node in nodes.items.iter().filter(|node| node.is_control_plane()) {
        let name = &node.metadata.name;
        let is_required = match input.moment {
            Moment::Verify => name == input.target,
            Moment::Settle => true,
            Moment::Start | Moment::Cordoned | Moment::Handover => name != input.target || servers.is_empty(),
        };
        if is_required && !servers.iter().any(|server| serves(server, node)) {
            check.unknown(
                Reason::APIServerNotReady,
                format!("node {name} has the control-plane label, but no API server on it was queried"),
                Evidence::new(Subject::node(name), "/readyz", "not queried", "ready"),
            );
        }
    }
    for server in servers {
        match (input.moment, is_on_target(input, nodes, server)) {
            // A failure on another node blocks later runs. It does not keep the target cordoned.
            (Moment::Verify, false) => {}
            // An unhealthy target must not block the maintenance that may fix it.
            (Moment::Start | Moment::Cordoned | Moment::Handover, true) => check_readiness(check, server, true),
            _ => check_readiness(check, server, false),
        }
    }
}

fn is_on_target(input: &GateInput<'_>, nodes: &Listing<'_, Node>, server: &ApiServer) -> bool {
    is_on(server, input.target)
        || nodes.items.iter().any(|node| node.metadata.name == input.target && serves(server, node))
}

fn check_readiness(check: &mut Check<'_>, server: &ApiServer, on_target: bool) {
    let (status, value) = match &server.readiness {
        Readiness::Ready => return,
        Readiness::NotReady { failing } if failing.is_empty() => (Status::Block, "not ready".to_owned()),
        Readiness::NotReady { failing } => (Status::Block, format!("not ready: {} failed", failing.join(", "))),
        Readiness::Unreachable { detail } => (Status::Block, format!("not reachable: {detail}")),
        Readiness::Unknown { detail } => (Status::Unknown, format!("not known to be ready: {detail}")),
    };
    let status = if on_target { Status::Warn } else { status };
    let note = if on_target { "; this does not block, because it runs on the target" } else { "" };
    let (name, address) = (&server.name, &server.address);
    let message = format!("API server {name} ({address}) is {value}{note}");
    let evidence = Evidence::new(Subject::api_server(name), "/readyz", value, "ready");
    check.push(Problem::new(status, Reason::APIServerNotReady, message, evidence));
}

/// Protects the last working control-plane node, regardless of etcd (kubereboot/kured#841). With a single control-plane
/// node, it warns that the API goes down with the node. The other nodes are checked for every target, because the
/// target may have lost its role label.
fn check_last_control_plane(
    check: &mut Check<'_>,
    input: &GateInput<'_>,
    nodes: &Listing<'_, Node>,
    leases: &Listing<'_, Lease>,
) {
    if matches!(input.moment, Moment::Verify | Moment::Settle) {
        return;
    }
    let (own, others): (Vec<&Node>, Vec<&Node>) =
        nodes.items.iter().filter(|node| node.is_control_plane()).partition(|node| node.metadata.name == input.target);
    let target = input.target;
    let field = OTHER_SERVERS;
    if others.is_empty() {
        if !own.is_empty() && nodes.complete {
            let message = format!("{target} is the only control-plane node: the API is unavailable while it is down");
            let evidence = Evidence::new(Subject::node(target), field, "0", ">= 1");
            check.push(
                Problem::warn(Reason::APIServerNotReady, message, evidence)
                    .needs_more_nodes("more control-plane nodes to keep the API available"),
            );
        }
    } else if !others.iter().any(|node| is_working(input, leases, node)) {
        let message = format!("no control-plane node other than {target} is Ready ({} checked)", others.len());
        let evidence = Evidence::new(Subject::node(target), field, "0", ">= 1");
        check.block(Reason::APIServerNotReady, message, evidence);
    }
}

fn is_working(input: &GateInput<'_>, leases: &Listing<'_, Lease>, node: &Node) -> bool {
    node.is_ready() && nodes::lease_is_fresh(input, &leases.items, &node.metadata.name)
}

#[cfg(test)]
mod tests;

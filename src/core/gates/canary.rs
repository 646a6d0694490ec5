//! What a canary says about the pod network. Runs and the post-check share these rules
//! (`runbooks/decisions/0023-dns-figures-and-canary.md`).
//!
//! Lost queries are a fault. But a node that is cut off from all DNS pods gets no answer at all, and neither does a healthy
//! one under a network policy. Only other nodes tell these apart: a policy denies its protocol on every node.

pub(crate) mod records;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::api::v1alpha1::{CanaryResult, QueryCounts};
use crate::facts::{CanaryPod, Facts, Node, Pod};
use crate::text::shorten;

/// The most characters of a cause.
const MAX_CHARS: usize = 400;
/// The most nodes that one node is compared with.
const MAX_PEERS: usize = 3;

/// A protocol of the canary's queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Protocol {
    Udp,
    Tcp,
}

pub(crate) type Protocols = BTreeSet<Protocol>;

impl Protocol {
    pub(crate) const ALL: [Self; 2] = [Self::Udp, Self::Tcp];

    const fn counts(self, result: &CanaryResult) -> &QueryCounts {
        match self {
            Self::Udp => &result.udp,
            Self::Tcp => &result.tcp,
        }
    }

    pub(crate) const fn is_answered(self, result: &CanaryResult) -> bool {
        self.counts(result).answered > 0
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Udp => "UDP",
            Self::Tcp => "TCP",
        })
    }
}

/// How a canary's pod has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Ended {
    /// It has sent its queries.
    Counted(CanaryResult),
    /// It has run, and left no result.
    Crashed(String),
    /// The API server or the kubelet did not admit it, which says nothing about the node's network.
    Refused(String),
}

impl Ended {
    /// `None` while the pod may still get a result.
    pub(crate) fn from_pod(pod: &CanaryPod, max_lost: u16) -> Option<Self> {
        if let Some(cause) = pod.refusal() {
            return Some(Self::Refused(one_line(&cause.to_string())));
        }

        // The phase follows only when the kubelet has removed the pod's sandbox, and never beside an injected sidecar.
        if pod.exit_code.is_none() && !pod.phase.is_finished() {
            return None;
        }
        Some(match serde_json::from_str::<CanaryResult>(&pod.output) {
            // The program fails if it has lost queries. Any other failure leaves its counts in doubt.
            Ok(result) if pod.exit_code == Some(0) || !result.passes(max_lost) => Self::Counted(result),
            _ => Self::Crashed(format!("no result, {}", describe_pod(pod))),
        })
    }
}

/// Whether every protocol works that is not `denied` by a policy.
pub(crate) fn passes(result: &CanaryResult, denied: &Protocols, max_lost: u16) -> bool {
    Protocol::ALL.iter().all(|protocol| denied.contains(protocol) || protocol.counts(result).passes(max_lost))
}

/// The protocols that have no answer in any of the results.
pub(crate) fn unanswered(results: &[&CanaryResult]) -> Protocols {
    Protocol::ALL.into_iter().filter(|protocol| !results.iter().any(|result| protocol.is_answered(result))).collect()
}

/// Why protocols are taken to be denied.
pub(crate) fn describe_denial(denied: &Protocols) -> String {
    let protocols: Vec<String> = denied.iter().map(Protocol::to_string).collect();
    format!("DNS answered the canary over {} on no node, as under a network policy", protocols.join(" or "))
}

/// The sentence for a result that does not pass.
pub(crate) fn describe_fault(node: &str, result: &CanaryResult) -> String {
    one_line(&format!("the pod network loses traffic from node {node}: {result}"))
}

/// The other nodes whose canaries a node's is compared with. Those with a DNS pod come first, because they reach it even if
/// the network between the nodes is broken.
pub(crate) fn peers<'a>(node: &Node, facts: &'a Facts, is_eligible: impl Fn(&Node) -> bool) -> Vec<&'a Node> {
    let with_dns = nodes_with_dns(facts);
    let mut peers: Vec<&Node> = facts.nodes.valid().filter(|other| other.metadata.name != node.metadata.name).collect();
    peers.retain(|peer| peer.is_ready() && is_eligible(peer) && !has_run(peer, facts));
    peers.sort_by_key(|peer| (!with_dns.contains(peer.metadata.name.as_str()), peer.metadata.name.as_str()));
    peers.truncate(MAX_PEERS);
    peers
}

/// The nodes that have a Ready DNS pod.
fn nodes_with_dns(facts: &Facts) -> BTreeSet<&str> {
    facts.dns_pods.valid().filter(|pod| pod.is_ready()).filter_map(|pod| pod.node_name.as_deref()).collect()
}

/// Whether a run is in flight on the node. It has its own canary.
pub(crate) fn has_run(node: &Node, facts: &Facts) -> bool {
    facts.maintenances.valid().any(|run| run.in_flight() && run.node_name == node.metadata.name)
}

/// What DNS lacks, if that is no fault of a node's network.
pub(crate) fn awaited_dns(facts: &Facts) -> Option<String> {
    crate::mutant!(IgnoresDnsEndpoints => return None);
    if facts.dns_pods.known().is_none() || facts.services.known().is_none() || facts.endpoint_slices.known().is_none() {
        return Some("the pods and endpoints of DNS to be read".to_owned());
    }

    // The only node may have no DNS pod yet after its reboot. Elsewhere, DNS may be one that maint does not know.
    let expects_pod = facts.dns_pods.valid().next().is_some() || crate::drain::is_only_node(facts);
    if expects_pod && !facts.dns_pods.valid().any(Pod::is_ready) {
        return Some("DNS to start".to_owned());
    }
    let pod = crate::gates::outdated_dns_endpoint(facts)?;
    Some(format!("the controller manager to update the endpoint of DNS pod {}", pod.metadata.full_name()))
}

pub(crate) fn describe_pod(pod: &CanaryPod) -> String {
    let why = if pod.reasons.is_empty() { String::new() } else { format!(" ({})", pod.reasons.join(": ").trim()) };
    one_line(&format!("its pod is {}{why}", pod.phase))
}

/// Shortens what a pod, the kubelet or the API server has written.
pub(crate) fn one_line(text: &str) -> String {
    shorten(&text.split_whitespace().collect::<Vec<_>>().join(" "), MAX_CHARS)
}

//! The NetworkPolicies of maint's namespace, as far as they can keep its replicas from the API server.

use std::ops::RangeInclusive;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Fields, Malformed, Metadata, Pod};
use crate::api::SourceId;
use crate::api::meta::selector::LabelSelector;

/// A NetworkPolicy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkPolicy {
    /// Name and namespace.
    pub metadata: Metadata,
    /// `spec.podSelector`
    selector: LabelSelector,
    /// Whether `spec.policyTypes` has `Egress`. The API server fills in that list.
    limits_egress: bool,
    /// `spec.egress`
    egress: Vec<EgressRule>,
}

/// Which nodes a policy lets a pod connect to, from none to all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeAccess {
    /// It admits only pods, or only other ports.
    None,
    /// It admits ranges of addresses.
    ByAddress,
    /// It admits every destination.
    All,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct EgressRule {
    nodes: NodeAccess,
    /// The TCP ports.
    ports: Vec<RangeInclusive<i64>>,
}

const ALL_PORTS: RangeInclusive<i64> = 1..=65535;

impl NetworkPolicy {
    /// Whether the pod may make only the connections that this policy or another one lists.
    pub fn limits_egress_of(&self, pod: &Pod) -> bool {
        self.limits_egress
            && self.metadata.namespace == pod.metadata.namespace
            && self.selector.matches(&pod.metadata.labels)
    }

    /// The access that its rules give to a TCP port of the nodes. An unknown port may be any that they list.
    pub fn access_to(&self, port: Option<i64>) -> NodeAccess {
        let mut access = NodeAccess::None;
        for rule in &self.egress {
            if rule.ports.iter().any(|range| port.is_none_or(|port| range.contains(&port))) {
                access = access.max(rule.nodes);
            }
        }
        access
    }
}

impl Source for NetworkPolicy {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::NetworkPolicies,
        group: "networking.k8s.io",
        version: "v1",
        kind: "NetworkPolicy",
        resource: "networkpolicies",
        namespaces: Namespaces::Own,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let spec = root.object("spec")?;
        Ok(Self {
            metadata: Metadata::decode(root)?,
            selector: LabelSelector::decode(&spec.object_or_empty("podSelector")?)?,
            limits_egress: spec.strings("policyTypes")?.iter().any(|kind| kind == "Egress"),
            egress: spec.objects("egress")?.iter().map(egress_rule).collect::<Result<_, _>>()?,
        })
    }
}

fn egress_rule(rule: &Fields<'_>) -> Result<EgressRule, Malformed> {
    let peers = rule.objects("to")?;
    let mut nodes = if peers.is_empty() { NodeAccess::All } else { NodeAccess::None };
    for peer in &peers {
        if peer.optional_object("ipBlock")?.is_some() {
            nodes = NodeAccess::ByAddress;
        }
    }

    let entries = rule.objects("ports")?;
    let mut ports = if entries.is_empty() { vec![ALL_PORTS] } else { Vec::new() };
    for entry in &entries {
        ports.extend(tcp_ports(entry)?);
    }
    Ok(EgressRule { nodes, ports })
}

fn tcp_ports(entry: &Fields<'_>) -> Result<Option<RangeInclusive<i64>>, Malformed> {
    if entry.optional_str("protocol")?.is_some_and(|protocol| protocol != "TCP") {
        return Ok(None);
    }
    let Some(port) = entry.optional_int_or_string("port")? else { return Ok(Some(ALL_PORTS)) };
    // A name stands for the port of a pod.
    let Ok(first) = port.parse() else { return Ok(None) };
    Ok(Some(first..=entry.optional_i64("endPort")?.unwrap_or(first)))
}

//! A snapshot of cluster DNS. Later EndpointSlice changes can be counted against it without another full read.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::{
    EndpointState, RawEndpoint, group_by_pod, ready_dns_endpoints, services, slice_endpoints, slices, state_on_node,
};
use crate::api::names::LABEL_SERVICE_NAME;
use crate::api::{GateId, Moment, SourceId, Strategy, Trigger};
use crate::config::{Scope, Settings};
use crate::facts::{EndpointSlice, Facts};
use crate::gates::support::listing::read_built_in;
use crate::gates::{Check, GateInput};

/// The DNS endpoints at one observation.
#[derive(Debug, Clone)]
pub(crate) struct DnsSnapshot {
    /// The slices of the DNS Services.
    pub slices: Vec<EndpointSlice>,
    /// The names of the DNS Services. Empty if pods are counted instead.
    services: BTreeSet<String>,
    /// Nodes that are down but still have a ready endpoint.
    down: BTreeSet<String>,
    /// The number of endpoints that counted.
    ready: usize,
}

impl DnsSnapshot {
    /// Takes a snapshot. Returns `None` if the endpoint count is uncertain.
    pub(crate) fn from_facts(facts: &Facts, settings: &Settings, now: Timestamp) -> Option<Self> {
        // The count does not depend on the target or the scope.
        let (strategy, moment, trigger) = (Strategy::CordonOnly, Moment::Settle, Trigger::Manual);
        let scope = &Scope { name: String::new(), strategy, reboots: false };
        let input =
            &GateInput { facts, settings, target: "", scope, strategy, moment, trigger, action: None, run: None, now };
        let ready = ready_dns_endpoints(input)?;
        let check = &mut Check::new(GateId::CorednsReplicas, input);
        let services = services(check, input)?;
        let slices = slices(check, input, &services)?.items;
        let nodes = read_built_in(check, SourceId::Nodes, &facts.nodes)?;
        let leases = read_built_in(check, SourceId::Leases, &facts.leases)?;
        let serving = slices.iter().flat_map(|slice| slice_endpoints(slice)).filter(|found| found.fault.is_none());
        let down = serving
            .filter_map(|found| found.node)
            .filter(|node| !matches!(state_on_node(input, node, &nodes, &leases), EndpointState::ReadyOn(_)));
        Some(Self {
            down: down.map(str::to_owned).collect(),
            services: services.items.iter().map(|service| service.metadata.name.clone()).collect(),
            slices: slices.into_iter().cloned().collect(),
            ready,
        })
    }

    /// Whether a ready endpoint was excluded because its node is down.
    pub(crate) fn has_endpoint_on_down_node(&self) -> bool {
        !self.down.is_empty()
    }

    /// Whether a slice belongs to a DNS Service.
    pub(crate) fn covers(&self, slice: &EndpointSlice) -> bool {
        slice.metadata.labels.get(LABEL_SERVICE_NAME).is_some_and(|name| self.services.contains(name))
    }

    /// Counts the endpoints in these slices, using the node states from the snapshot.
    pub(crate) fn ready_with<'a>(&self, slices: impl Iterator<Item = &'a EndpointSlice>) -> usize {
        if self.services.is_empty() {
            return self.ready;
        }
        let found: Vec<RawEndpoint<'_>> = slices.filter(|slice| self.covers(slice)).flat_map(slice_endpoints).collect();
        group_by_pod(&found).iter().filter(|same| same.iter().all(|endpoint| self.serves(endpoint))).count()
    }

    fn serves(&self, endpoint: &RawEndpoint<'_>) -> bool {
        endpoint.fault.is_none() && endpoint.node.is_some_and(|node| !self.down.contains(node))
    }
}

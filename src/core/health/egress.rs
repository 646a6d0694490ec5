//! NetworkPolicies that explain why no replica renews the Lease. A replica that loses the API server stays Ready.

use super::{HealthEntry, MAX_NAMES};
use crate::facts::{Facts, NetworkPolicy, NodeAccess};
use crate::text::command::Command;
use crate::text::list;

/// Policies that limit the egress of the replicas, and are not known to admit the API server.
pub(super) struct LimitedEgress<'a> {
    policies: Vec<&'a NetworkPolicy>,
    /// The API server's own port. A policy sees a connection after the Service has translated it.
    port: Option<i64>,
    access: NodeAccess,
}

impl<'a> LimitedEgress<'a> {
    /// Finds nothing if one replica has access, or if a policy is unreadable, since that one may give it.
    pub(super) fn find(facts: &'a Facts) -> Option<Self> {
        if !facts.network_policies.is_complete() || !facts.own_pods.is_complete() {
            return None;
        }
        let slice = facts.endpoint_slices.valid().find(|slice| slice.lists_api_servers());
        let port = slice.and_then(|slice| slice.ports.first().copied());

        let mut found = None;
        for pod in facts.own_pods.valid().filter(|pod| pod.is_live()) {
            let policies = Vec::from_iter(facts.network_policies.valid().filter(|policy| policy.limits_egress_of(pod)));
            // Policies only add to each other, and without any, a pod has full access.
            let access = policies.iter().map(|policy| policy.access_to(port)).max()?;
            if access == NodeAccess::All {
                return None;
            }
            found = Some(Self { policies, port, access });
        }
        found
    }

    /// Adds this possible cause to the problem. It says what the policies contain, since not every network plugin enforces them.
    pub(super) fn explain(&self, problem: HealthEntry) -> HealthEntry {
        let names: Vec<String> = self
            .policies
            .iter()
            .map(|policy| format!("{}/{}", policy.metadata.namespace, policy.metadata.name))
            .collect();
        let limited = format!("the replicas' egress is limited by NetworkPolicy {}", list(&names, MAX_NAMES));
        let server = match self.port {
            Some(port) => format!("the API server (port {port})"),
            None => "the API server".to_owned(),
        };

        if self.access == NodeAccess::ByAddress {
            return problem.detail(format!(
                "{limited}, and only a rule with addresses can admit {server}; it needs those of all servers, and by \
                 default Cilium matches no node by its address"
            ));
        }

        problem.detail(format!(
            "{limited}, and no NetworkPolicy admits {server}; unless a policy of the network plugin's own kind does, set \
             the chart's networkPolicy.enabled and networkPolicy.egress, as {} shows",
            Command::explain("platforms/network-policies-and-default-deny").code()
        ))
    }
}

//! Finds the DNS endpoints for the CoreDNS gates, from the DNS Service and its EndpointSlices or, without a Service,
//! from the pods.
//!
//! An endpoint counts if it is ready, not terminating, and on a Ready node with a fresh Lease. The Lease matters
//! because an endpoint on a dead node stays ready for up to 50s.

pub(crate) mod placement;
pub(crate) mod replicas;
pub(crate) mod snapshot;

use std::collections::BTreeSet;

use super::baseline::is_no_lower;
use super::listing::{Listing, read_built_in};
use super::nodes;
use crate::api::names::{LABEL_DNS, LABEL_SERVICE_NAME, is_dns};
use crate::api::{Evidence, Finding, GateId, Moment, Reason, SourceId, Status, Subject};
use crate::facts::{Deployment, Endpoint, EndpointSlice, Facts, Lease, Node, Pod, Service, TriState};
use crate::gates::{Check, GateInput, Problem};
use crate::mutant;

/// One DNS endpoint, merged across address families.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DnsEndpoint {
    /// The pod name, or the address if the endpoint is not a pod.
    pub name: String,
    /// Whether the endpoint counts, and on which node.
    pub state: EndpointState,
}

/// Whether an endpoint counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum EndpointState {
    /// It counts. It is on this node, which is Ready and has a fresh Lease.
    ReadyOn(String),
    /// It does not count, for this reason.
    Excluded(String),
    /// Whether it counts is unknown, for this reason.
    Undetermined(String),
}

/// The observed state of cluster DNS.
#[derive(Debug)]
pub(crate) struct Dns<'a> {
    /// The name for messages: `Service kube-system/kube-dns`, or a description of the pods if there is no Service.
    pub backend: Subject,
    /// All endpoints, including those that do not count.
    pub endpoints: Vec<DnsEndpoint>,
    /// No Service, slice or pod was malformed, so there are no other endpoints.
    pub complete: bool,
    /// The nodes.
    pub nodes: Listing<'a, Node>,
}

/// An endpoint before address families are merged.
struct RawEndpoint<'a> {
    uid: Option<&'a str>,
    name: Option<&'a str>,
    addresses: &'a [String],
    node: Option<&'a str>,
    /// Why the endpoint is not serving. `None` if it is.
    fault: Option<String>,
}

/// Reads the DNS endpoints. Returns `None` and adds an unknown or a block to the check if they are unreadable or there
/// are none.
pub(crate) fn read<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<Dns<'a>> {
    let services = services(check, input);
    let nodes = read_built_in(check, SourceId::Nodes, &input.facts.nodes);
    let leases = read_built_in(check, SourceId::Leases, &input.facts.leases);
    let services = services?;
    let (found, complete, backend, two_families) = if services.items.is_empty() {
        let pods = pods(check, input)?;
        let backend = Subject::labeled_pods(LABEL_DNS, &input.settings.coredns.namespace);
        (pods.items.iter().map(|pod| pod_endpoint(pod)).collect(), pods.complete, backend, false)
    } else {
        let slices = slices(check, input, &services)?;
        let families: BTreeSet<&str> = slices.items.iter().map(|slice| slice.address_type.as_str()).collect();
        let names: Vec<String> = services.items.iter().map(|service| service.metadata.full_name()).collect();
        let backend = Subject::new("Service", &names.join(" and "));
        (
            slices.items.iter().flat_map(|slice| slice_endpoints(slice)).collect(),
            slices.complete,
            backend,
            families.len() > 1,
        )
    };
    let found: Vec<RawEndpoint<'_>> = found;
    let complete = complete && services.complete;
    if found.is_empty() {
        if complete {
            check.block(
                Reason::CoreDNSNotFound,
                format!("no DNS endpoints found behind {backend}"),
                Evidence::new(backend, "endpoints", "none", "ready endpoints"),
            );
        }
        return None;
    }
    let (nodes, leases) = (nodes?, leases?);
    let endpoints =
        group_by_pod(&found).into_iter().map(|same| endpoint(input, &same, two_families, &nodes, &leases)).collect();
    Some(Dns { backend, endpoints, complete, nodes })
}

/// The finding at the hand-over of a single-node cluster, whose drain has stopped DNS. Returns `None` in any other case.
pub(crate) fn single_node_handover<'a>(gate: GateId, input: &'a GateInput<'a>) -> Option<Finding> {
    if input.moment != Moment::Handover || !placement::is_outage_accepted(input) {
        return None;
    }
    let mut check = Check::new(gate, input);
    // Reports a stale list.
    read_built_in(&mut check, SourceId::Nodes, &input.facts.nodes);
    Some(check.not_applicable(Reason::Passed, format!("{} is the only node, so DNS is down with it", input.target)))
}

/// The sources that [`ready_dns_endpoints`] needs.
pub(crate) const READS: &[SourceId] =
    &[SourceId::Nodes, SourceId::Leases, SourceId::Services, SourceId::EndpointSlices, SourceId::DnsPods];

/// Counts DNS endpoints as gate `coredns-replicas` does, for the run's DNS record. Returns `None` if the count is
/// uncertain, so that a failed API request is never recorded as a DNS outage.
fn ready_dns_endpoints(input: &GateInput<'_>) -> Option<usize> {
    let mut check = Check::new(GateId::CorednsReplicas, input);
    let counted = match read(&mut check, input) {
        Some(dns) if dns.undetermined() > 0 => return None,
        Some(dns) => dns.serving_nodes().count(),
        None => 0,
    };
    (check.finish(String::new()).status != Status::Unknown).then_some(counted)
}

/// A DNS pod that still gets queries although it is not Ready, or gets them at an address that it no longer has. That
/// lasts while no controller manager leads, as after an outage of the API.
pub(crate) fn outdated_endpoint(facts: &Facts) -> Option<&Pod> {
    let mut pods = facts.dns_pods.valid().filter(|pod| is_dns(&pod.metadata.labels));
    pods.find(|pod| {
        let slices = facts.endpoint_slices.valid().filter(|slice| is_of_dns_service(slice, facts));
        let endpoints = slices.flat_map(|slice| &slice.endpoints);
        let mut own = endpoints.filter(|endpoint| endpoint.target_uid.as_ref() == Some(&pod.metadata.uid));
        own.any(|endpoint| is_outdated(endpoint, pod))
    })
}

fn is_of_dns_service(slice: &EndpointSlice, facts: &Facts) -> bool {
    facts.services.valid().any(|service| is_dns(&service.metadata.labels) && is_of(slice, service))
}

fn is_outdated(endpoint: &Endpoint, pod: &Pod) -> bool {
    let has_old_address = !pod.ips.is_empty() && endpoint.addresses.iter().any(|address| !pod.ips.contains(address));
    endpoint.serving && endpoint.ready && (!pod.is_ready() || has_old_address)
}

/// The DNS Services. There are often several: NodeLocal DNSCache adds `kube-dns-upstream` for the same pods.
pub(crate) fn services<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<Listing<'a, Service>> {
    let mut services = read_built_in(check, SourceId::Services, &input.facts.services)?.in_namespace(
        check,
        "Service",
        &input.settings.coredns.namespace,
        |service| &service.metadata,
    );
    services.items.retain(|service| is_dns(&service.metadata.labels));
    Some(services)
}

/// Returns the Deployments that a DNS Service selects or that have the DNS label, and all Deployments in the DNS
/// namespace.
pub(crate) fn deployments<'a>(
    check: &mut Check<'a>,
    input: &'a GateInput<'a>,
    services: &Listing<'a, Service>,
) -> Option<(Vec<&'a Deployment>, Vec<&'a Deployment>)> {
    let all = read_built_in(check, SourceId::Deployments, &input.facts.deployments)?.in_namespace(
        check,
        "Deployment",
        &input.settings.coredns.namespace,
        |deployment| &deployment.metadata,
    );
    for deployment in &all.items {
        // apps/v1 requires labels that match spec.selector, so a template without labels is incomplete.
        if deployment.pod_labels.is_empty() {
            let object = deployment.metadata.subject("Deployment");
            check.unknown(
                Reason::ObservationMalformed,
                format!("{object}: spec.template.metadata.labels is missing"),
                Evidence::new(object, "spec.template.metadata.labels", "missing", "labels"),
            );
        }
    }
    let dns = all.items.iter().filter(|deployment| serves_dns(deployment, services)).copied().collect();
    Some((dns, all.items))
}

fn serves_dns(deployment: &Deployment, services: &Listing<'_, Service>) -> bool {
    let labels = &deployment.pod_labels;
    is_dns(labels) || services.items.iter().any(|service| service.selects(labels))
}

fn slices<'a>(
    check: &mut Check<'a>,
    input: &'a GateInput<'a>,
    services: &Listing<'a, Service>,
) -> Option<Listing<'a, EndpointSlice>> {
    let mut slices = read_built_in(check, SourceId::EndpointSlices, &input.facts.endpoint_slices)?.in_namespace(
        check,
        "EndpointSlice",
        &input.settings.coredns.namespace,
        |slice| &slice.metadata,
    );
    slices.items.retain(|slice| services.items.iter().any(|service| is_of(slice, service)));
    Some(slices)
}

fn is_of(slice: &EndpointSlice, service: &Service) -> bool {
    slice.metadata.namespace == service.metadata.namespace
        && slice.metadata.labels.get(LABEL_SERVICE_NAME) == Some(&service.metadata.name)
}

fn pods<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<Listing<'a, Pod>> {
    let mut pods = read_built_in(check, SourceId::DnsPods, &input.facts.dns_pods)?.in_namespace(
        check,
        "Pod",
        &input.settings.coredns.namespace,
        |pod| &pod.metadata,
    );
    pods.items.retain(|pod| is_dns(&pod.metadata.labels));
    Some(pods)
}

fn pod_endpoint(pod: &Pod) -> RawEndpoint<'_> {
    let ready = pod.conditions.iter().find(|condition| condition.kind == "Ready").map(|condition| condition.status);
    let fault = match ready {
        _ if pod.metadata.deletion_timestamp.is_some() => Some("terminating".to_owned()),
        Some(TriState::True) => None,
        other => Some(format!("not ready: {}", other.map_or("no Ready condition", TriState::as_str))),
    };
    RawEndpoint {
        uid: if pod.metadata.uid.is_empty() { None } else { Some(&pod.metadata.uid) },
        name: Some(&pod.metadata.name),
        addresses: &[],
        node: pod.node_name.as_deref(),
        fault,
    }
}

fn slice_endpoints(slice: &EndpointSlice) -> impl Iterator<Item = RawEndpoint<'_>> {
    slice.endpoints.iter().map(|endpoint| {
        let fault = match (endpoint.terminating, endpoint.ready) {
            (true, _) => Some("terminating".to_owned()),
            (false, false) => Some("not ready".to_owned()),
            (false, true) => None,
        };
        mutant!(CountsTerminating => let fault = if endpoint.terminating { None } else { fault });
        RawEndpoint {
            uid: endpoint.target_uid.as_deref(),
            name: endpoint.target_name.as_deref(),
            addresses: &endpoint.addresses,
            node: endpoint.node_name.as_deref(),
            fault,
        }
    })
}

/// Groups endpoints that are the same pod, by UID, name or shared address. A dual-stack Service has one slice per
/// address family, and two Services can share pods.
fn group_by_pod<'a, 'b>(found: &'b [RawEndpoint<'a>]) -> Vec<Vec<&'b RawEndpoint<'a>>> {
    let mut groups: Vec<Vec<&RawEndpoint<'_>>> = Vec::new();
    for next in found {
        // An entry can link groups that were separate, so merge all that match.
        let (matching, mut rest): (Vec<_>, Vec<_>) =
            groups.into_iter().partition(|group| group.iter().any(|member| is_same_pod(member, next)));
        let mut joined: Vec<&RawEndpoint<'_>> = matching.into_iter().flatten().collect();
        joined.push(next);
        rest.push(joined);
        groups = rest;
    }
    groups
}

fn is_same_pod(endpoint: &RawEndpoint<'_>, other: &RawEndpoint<'_>) -> bool {
    (endpoint.uid.is_some() && endpoint.uid == other.uid)
        || (endpoint.name.is_some() && endpoint.name == other.name)
        || ((endpoint.uid.is_none() || other.uid.is_none())
            && endpoint.addresses.iter().any(|address| other.addresses.contains(address)))
}

fn endpoint(
    input: &GateInput<'_>,
    same: &[&RawEndpoint<'_>],
    two_families: bool,
    nodes: &Listing<'_, Node>,
    leases: &Listing<'_, Lease>,
) -> DnsEndpoint {
    let name = same
        .iter()
        .find_map(|found| found.name)
        .or_else(|| same.iter().flat_map(|found| found.addresses).next().map(String::as_str))
        .unwrap_or("an endpoint without a name")
        .to_owned();
    // A pod counts only if it serves every address family.
    let fault = same.iter().find_map(|found| found.fault.clone());
    let anonymous = same.iter().all(|found| found.uid.is_none() && found.name.is_none());
    let hosts: BTreeSet<Option<&str>> = same.iter().map(|found| found.node).collect();
    let location = match (fault, hosts.first().copied().flatten()) {
        (Some(fault), _) => EndpointState::Excluded(fault),
        (None, _) if anonymous && two_families => {
            EndpointState::Undetermined("it has no targetRef and may duplicate another endpoint".to_owned())
        }
        (None, Some(node)) if hosts.len() == 1 => state_on_node(input, node, nodes, leases),
        (None, _) => EndpointState::Undetermined("its nodeName is missing or ambiguous".to_owned()),
    };
    DnsEndpoint { name, state: location }
}

fn state_on_node(
    input: &GateInput<'_>,
    name: &str,
    nodes: &Listing<'_, Node>,
    leases: &Listing<'_, Lease>,
) -> EndpointState {
    let Some(node) = nodes.items.iter().find(|node| node.metadata.name == name) else {
        let why = format!("node {name} does not exist");
        return if nodes.complete {
            EndpointState::Excluded(why)
        } else {
            EndpointState::Undetermined(format!("node {name} could not be read"))
        };
    };
    if let Some((why, _, _)) = nodes::not_ready(node) {
        return EndpointState::Excluded(why);
    }
    match nodes::lease_age_seconds(input, &leases.items, name) {
        _ if nodes::lease_is_fresh(input, &leases.items, name) => EndpointState::ReadyOn(name.to_owned()),
        Some(age) => match nodes::lease_problem(input, node, nodes::lease_of(&leases.items, name)) {
            Some(Problem { reason: Reason::NodeClockBehind, message, .. }) => EndpointState::Excluded(message),
            _ => EndpointState::Excluded(format!(
                "node {name} last renewed its Lease {} ago",
                crate::text::duration(age)
            )),
        },
        None if leases.complete => EndpointState::Excluded(format!("node {name} has no Lease")),
        None => EndpointState::Undetermined(format!("the Lease of node {name} could not be read")),
    }
}

impl DnsEndpoint {
    fn describe(&self) -> String {
        match &self.state {
            EndpointState::ReadyOn(node) => format!("{} on {node}", self.name),
            EndpointState::Excluded(why) | EndpointState::Undetermined(why) => {
                format!("{} not counted ({why})", self.name)
            }
        }
    }
}

impl Dns<'_> {
    /// The node of each endpoint that counts. A node appears once per endpoint.
    pub(crate) fn serving_nodes(&self) -> impl Iterator<Item = &str> {
        self.endpoints.iter().filter_map(|endpoint| match &endpoint.state {
            EndpointState::ReadyOn(node) => Some(node.as_str()),
            EndpointState::Excluded(_) | EndpointState::Undetermined(_) => None,
        })
    }

    /// The number of endpoints whose state is undetermined.
    pub(crate) fn undetermined(&self) -> usize {
        self.endpoints.iter().filter(|endpoint| matches!(endpoint.state, EndpointState::Undetermined(_))).count()
    }

    /// Describes the endpoints: `coredns-a on worker1, coredns-b not counted (not ready)`.
    pub(crate) fn describe(&self) -> String {
        // Keep the message short. The evidence has the counts.
        let shown = 6;
        let mut parts: Vec<String> = self.endpoints.iter().take(shown).map(DnsEndpoint::describe).collect();
        if self.endpoints.len() > shown {
            parts.push(format!("{} more", self.endpoints.len() - shown));
        }
        parts.join(", ")
    }

    /// Reports too few endpoints: a block if that is certain, otherwise an unknown.
    pub(crate) fn shortage(&self, counted: usize, wanted: usize, shortage: Shortage) -> Option<Problem> {
        let evidence = Evidence::new(&self.backend, shortage.field, counted.to_string(), format!(">= {wanted}"));
        if counted + self.undetermined() >= wanted {
            let message =
                format!("{}, plus {} undetermined: {}", shortage.message, self.undetermined(), self.describe());
            return Some(Problem::unknown(Reason::ObservationMalformed, message, evidence));
        }
        // For an incomplete list, the check already has an unknown.
        if !self.complete {
            return None;
        }
        Some(Problem::block(shortage.reason, format!("{}: {}", shortage.message, self.describe()), evidence))
    }
}

/// Describes a shortage of endpoints.
pub(crate) struct Shortage {
    /// The reason to report if the shortage is certain.
    pub reason: Reason,
    /// The field of the evidence.
    pub field: &'static str,
    /// The message, without the list of endpoints.
    pub message: String,
}

/// At verify and settle, turns a finding into a warning if it is no worse than the baseline. The baseline must have the
/// same reason, and no count may have dropped.
pub(crate) fn no_worse_than_baseline(input: &GateInput<'_>, finding: Finding) -> Finding {
    let settling = matches!(input.moment, Moment::Verify | Moment::Settle);
    let (Some(run), true, true) = (input.run, settling, finding.blocks()) else { return finding };
    let covered = run.baseline.iter().any(|then| {
        then.gate == finding.gate
            && then.reason == finding.reason
            && then.status >= finding.status
            && finding.evidence.iter().all(|now| then.evidence.iter().any(|then| is_no_lower(then, now)))
    });
    if !covered {
        return finding;
    }
    let message = format!("no worse than at the start: {}", finding.message);
    // Its evidence can name other pods than the baseline does, but none of its problems is new.
    Finding { status: Status::Warn, message, problems: Vec::new(), ..finding }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::{FailureKind, Observation};
    use crate::gates::testing::{Case, NODES, World, node_lease, now};
    use serde_json::json;

    /// The name, the cluster mutation, the case mutation and the expected count.
    type Row = (&'static str, fn(&mut World), fn(&mut Case), Option<usize>);

    #[test]
    fn failed_read_is_not_a_dns_outage() {
        let failed = |case: &mut Case| {
            case.facts.services =
                Observation::Failed { kind: FailureKind::Transport, detail: "no".to_owned(), at: now() };
        };
        let rows: [Row; 8] = [
            ("both", |_| {}, |_| {}, Some(2)),
            ("Services not read", |_| {}, failed, None),
            ("slices not read", |_| {}, |case| case.facts.endpoint_slices = Observation::NotQueried, None),
            ("nodes not read", |_| {}, |case| case.facts.nodes = Observation::NotQueried, None),
            ("no endpoint at all", |world| world.of(SourceId::EndpointSlices).clear(), |_| {}, Some(0)),
            (
                "one on a dead node, whose endpoint stays ready",
                |world| world.of(SourceId::Leases)[2] = node_lease(NODES[2], 41),
                |_| {},
                Some(1),
            ),
            ("no Service, and the pods answer", |world| world.of(SourceId::Services).clear(), |_| {}, Some(2)),
            (
                "one that cannot be placed",
                |world| world.of(SourceId::EndpointSlices)[0]["endpoints"][1]["nodeName"] = json!(null),
                |_| {},
                None,
            ),
        ];
        for (name, mutate, configure, wanted) in rows {
            let mut world = World::healthy();
            mutate(&mut world);
            let mut case = world.case();
            configure(&mut case);
            assert_eq!(ready_dns_endpoints(&case.input()), wanted, "{name}");
        }
    }
}

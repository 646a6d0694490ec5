//! Gate `coredns-replicas`: the DNS Service has at least two ready endpoints that are not terminating.
//!
//! Source of truth: `endpoints[].conditions` in the `discovery.k8s.io` EndpointSlices of the Services labeled
//! `k8s-app=kube-dns`, and the nodes and Leases of those endpoints. At start and settle, also the backing Deployment.
//!
//! When unknown: a list could not be read, or the node of an endpoint that decides the result is unknown.

use super::support::dns::{self, Dns, Shortage, placement, replicas};
use super::support::parallel::OtherRuns;
use super::{Batch, Check, GateInput, GateSpec, Options, Problem};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Strategy};
use crate::facts::Deployment;

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::CorednsReplicas,
    moments: &[Moment::Start, Moment::Handover, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::Leases,
        SourceId::Services,
        SourceId::EndpointSlices,
        SourceId::DnsPods,
        SourceId::Deployments,
    ],
    reasons: &[Reason::CoreDNSNotFound, Reason::CoreDNSReplicasInsufficient, Reason::CoreDNSRollingOut],
    default_policy: Policy::Require,
    doc: "the DNS Service has at least two ready endpoints that are not terminating",
    check,
    options: Options { batch: Batch::Uniform, ..Options::DEFAULT },
};

fn check(input: &GateInput<'_>) -> Finding {
    if let Some(finding) = dns::single_node_handover(GateId::CorednsReplicas, input) {
        return finding;
    }
    let mut check = Check::new(GateId::CorednsReplicas, input);
    let dns = dns::read(&mut check, input);
    if input.moment != Moment::Handover {
        check_rollout(&mut check, input);
    }
    let pass = dns.map_or_default(|dns| check_count(&mut check, input, &dns));
    dns::no_worse_than_baseline(input, check.finish(pass))
}

/// Checks the number of endpoints and returns the pass message.
fn check_count(check: &mut Check<'_>, input: &GateInput<'_>, dns: &Dns<'_>) -> String {
    let (wanted, without_target) = required_endpoints(input, dns);
    let counted = dns.serving_nodes().filter(|node| !without_target || *node != input.target).count();
    let location = if without_target { format!(" not on {}", input.target) } else { String::new() };
    let noun = if counted == 1 { "endpoint" } else { "endpoints" };
    let message = format!("{counted} ready DNS {noun}{location} behind {} (minimum {wanted})", dns.backend);
    if counted < wanted {
        let field = if without_target { "ready endpoints not on the target" } else { "ready endpoints" };
        let lack = Shortage { reason: Reason::CoreDNSReplicasInsufficient, field, message };
        check.extend(dns.shortage(counted, wanted, lack).map(|problem| replicas::with_fix(input, problem)));
        return String::new();
    }
    format!("{message}: {}", dns.describe())
}

/// The required number of endpoints, and whether those on the target are excluded.
///
/// After the cordon, the evicted pod may be unschedulable: k3s enforces its spread constraint, and an autoscaler that
/// counts schedulable nodes scales down. The requirement therefore drops to one unless two other nodes accept the pods.
/// The scheduler's own refusal covers the remaining causes, such as a zone constraint or a full node.
fn required_endpoints(input: &GateInput<'_>, dns: &Dns<'_>) -> (usize, bool) {
    let full = OtherRuns::from_input(input).dns_minimum(input.settings.coredns.min_replicas);
    if input.moment != Moment::Handover {
        return (full, false);
    }
    if placement::keeps_serving(input) {
        return (full.min(1), false);
    }
    // Unreadable pods only make the requirement stricter.
    let pods = placement::live_pods(&mut Check::new(GateId::CorednsReplicas, input), input).unwrap_or_default();
    let placed = pods.iter().filter(|pod| pod.node_name.as_deref().is_some_and(|node| node != input.target)).count();
    let refused = placed < 2 && pods.iter().any(|pod| pod.unschedulable().is_some());
    let has_room = !refused && placement::hosts(input, dns, &pods).len() >= 2;
    let reachable = if input.strategy == Strategy::Drain && has_room { 2 } else { 1 };
    (full.min(reachable), true)
}

/// Blocks during a rollout, which replaces the pods that this gate counts.
fn check_rollout<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) {
    let mut scratch = Check::new(GateId::CorednsReplicas, input);
    // Errors from reading the Services were already reported with the endpoints.
    let Some(services) = dns::services(&mut scratch, input) else { return };
    let Some((behind, _)) = dns::deployments(check, input, &services) else { return };
    for deployment in behind {
        let Some((field, value, wanted)) = rollout_lag(deployment) else { continue };
        let object = deployment.metadata.subject("Deployment");
        let message = format!("{object} is being rolled out: {field} is {value}, expected {wanted}");
        let evidence = vec![Evidence::new(object, field, value, wanted)];
        check.push(Problem::block(Reason::CoreDNSRollingOut, message, evidence));
    }
}

fn rollout_lag(deployment: &Deployment) -> Option<(&'static str, String, String)> {
    let number = |value: Option<i64>| value.map_or_else(|| "missing".to_owned(), |value| value.to_string());
    if deployment.observed_generation != deployment.metadata.generation {
        let (seen, wanted) = (number(deployment.observed_generation), number(deployment.metadata.generation));
        return Some(("status.observedGeneration", seen, wanted));
    }
    if deployment.updated_replicas < deployment.replicas {
        let (seen, wanted) = (deployment.updated_replicas.to_string(), deployment.replicas.to_string());
        return Some(("status.updatedReplicas", seen, wanted));
    }
    None
}

#[cfg(test)]
mod tests;

//! Gate `coredns-spread`: DNS endpoints run on two different Ready nodes, and at least one of those nodes stays up.
//!
//! At the start, it warns if the drain can leave the pods on too few nodes, which would block every later run.
//!
//! Source of truth: the same as for `coredns-replicas`, plus the active Maintenances. A node under maintenance does not
//! count as staying up.
//!
//! When unknown: a list could not be read, or an endpoint that decides the result has no `nodeName`.

mod remedy;

use std::collections::BTreeSet;

use super::support::dns::{self, Dns, Shortage, placement, replicas};
use super::support::flight;
use super::support::parallel::OtherRuns;
use super::{Batch, Check, GateInput, GateSpec, Options, Problem};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Strategy};
use crate::drain::Treatment;
use crate::facts::Pod;

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::CorednsSpread,
    moments: &[Moment::Start, Moment::Handover, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::Leases,
        SourceId::Services,
        SourceId::EndpointSlices,
        SourceId::DnsPods,
        SourceId::Maintenances,
    ],
    reasons: &[Reason::CoreDNSNotFound, Reason::CoreDNSReplicasColocated, Reason::CoreDNSOnlyOnTarget],
    default_policy: Policy::Require,
    doc: "DNS endpoints on two different Ready nodes, at least one of which stays up",
    check,
    options: Options { batch: Batch::UniformExcept(outliers), ..Options::DEFAULT },
};

fn check(input: &GateInput<'_>) -> Finding {
    if let Some(finding) = dns::single_node_handover(GateId::CorednsSpread, input) {
        return finding;
    }
    let mut check = Check::new(GateId::CorednsSpread, input);
    let dns = dns::read(&mut check, input);
    // At settle, no node is about to go down.
    let leaving = input.moment != Moment::Settle;
    let nodes = dns.as_ref().map_or_default(|dns| dns.nodes.items.clone());
    let away = if leaving { flight::nodes_in_flight(&mut check, input, &nodes) } else { None };
    let mut pass = String::new();
    if let Some(dns) = dns {
        let nodes: BTreeSet<&str> = dns.serving_nodes().collect();
        if input.moment != Moment::Handover {
            check_distinct_nodes(&mut check, input, &dns, nodes.len());
        }
        if let Some(away) = away {
            check_remaining_endpoint(&mut check, input, &dns, &away);
        }
        if input.moment == Moment::Start && input.strategy == Strategy::Drain && !check.is_blocking() {
            check_room_to_stay_apart(&mut check, input, &dns);
        }
        pass = format!("ready DNS endpoints on {}: {}", ready_nodes(nodes.len()), dns.describe());
    }
    dns::no_worse_than_baseline(input, check.finish(pass))
}

/// The nodes whose finding at start can differ from the others: those that serve DNS.
fn outliers<'a>(input: &'a GateInput<'a>) -> BTreeSet<&'a str> {
    let dns = dns::read(&mut Check::new(GateId::CorednsSpread, input), input);
    let hosts: BTreeSet<&str> = dns.iter().flat_map(Dns::serving_nodes).collect();
    input.facts.nodes.valid().map(|node| node.metadata.name.as_str()).filter(|name| hosts.contains(name)).collect()
}

fn ready_nodes(count: usize) -> String {
    if count == 1 { "1 Ready node".to_owned() } else { format!("{count} Ready nodes") }
}

/// The pods, if there are enough DNS endpoints and no pod is still starting. Nothing moves a running pod.
fn placed_pods<'a>(input: &'a GateInput<'a>, dns: &Dns<'_>, wanted: usize) -> Option<Vec<&'a Pod>> {
    let serving = dns.serving_nodes().count();
    let pods = placement::live_pods(&mut Check::new(GateId::CorednsSpread, input), input)?;
    (serving >= wanted && pods.len() == serving).then_some(pods)
}

fn check_distinct_nodes<'a>(check: &mut Check<'_>, input: &'a GateInput<'a>, dns: &Dns<'_>, nodes: usize) {
    let wanted = OtherRuns::from_input(input).dns_minimum(input.settings.coredns.min_nodes);
    if nodes >= wanted {
        return;
    }
    let message = format!("ready DNS endpoints on {} (minimum {wanted})", ready_nodes(nodes));
    let (reason, field) = (Reason::CoreDNSReplicasColocated, "Ready nodes with an endpoint");
    let placed = placed_pods(input, dns, wanted);
    let problem = if placed.is_some() && input.moment == Moment::Settle && input.run.is_some() {
        // Waiting would only hold a healthy node. The run warns, and no other starts until a pod has moved.
        let evidence = Evidence::new(&dns.backend, field, nodes.to_string(), format!(">= {wanted}"));
        Some(Problem::warn(reason, format!("{message}: {}", dns.describe()), evidence))
    } else {
        dns.shortage(nodes, wanted, Shortage { reason, field, message })
    };
    let Some(problem) = problem else { return };
    check.push(if wanted > 1 && placement::is_single_node(input) {
        problem.needs_more_nodes(replicas::ON_ONE_NODE)
    } else if let Some(pods) = placed
        && dns.complete
        && dns.undetermined() == 0
    {
        problem.with_outlook(remedy::move_a_pod(input, &pods, wanted))
    } else {
        replicas::with_fix(input, problem)
    });
}

/// Warns if the target's pod must join another, unless its spec makes it wait for the target instead.
fn check_room_to_stay_apart(check: &mut Check<'_>, input: &GateInput<'_>, dns: &Dns<'_>) {
    let (target, wanted) = (input.target, usize::try_from(input.settings.coredns.min_nodes).unwrap_or(usize::MAX));
    let moving: Vec<&Pod> = input.facts.dns_pods.valid().filter(|pod| can_join_another(pod, target)).collect();
    if moving.is_empty() || dns.serving_nodes().all(|node| node != target) {
        return;
    }
    let hosts = placement::hosts(input, dns, &moving).into_iter().filter(|node| node.is_ready());
    let mut nodes: BTreeSet<&str> = hosts.map(|node| node.metadata.name.as_str()).collect();
    if nodes.is_empty() {
        return;
    }
    nodes.extend(dns.serving_nodes().filter(|node| *node != target));
    if nodes.len() < wanted {
        let message = format!(
            "the drain can leave DNS on {} (minimum {wanted}), which then blocks every node",
            ready_nodes(nodes.len())
        );
        let evidence =
            Evidence::new(&dns.backend, "other eligible nodes", nodes.len().to_string(), format!(">= {wanted}"));
        check.push(
            Problem::warn(Reason::CoreDNSReplicasColocated, message, evidence)
                .with_outlook(remedy::spread(moving.first().copied())),
        );
    }
}

/// Whether a drain of the target can move the pod to the node of another replica.
fn can_join_another(pod: &Pod, target: &str) -> bool {
    pod.node_name.as_deref() == Some(target) && pod.would_move() && !remedy::stays_apart(pod)
}

/// Requires an endpoint on a node that stays up. With `min_nodes` at most 1, the user has accepted that DNS moves
/// during a drain, so the gate only warns at start, provided that another node accepts the pod.
fn check_remaining_endpoint<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, dns: &Dns<'_>, away: &BTreeSet<&str>) {
    let staying = dns.serving_nodes().filter(|node| !stops_serving(input, away, node)).count();
    let wanted = usize::try_from(input.settings.coredns.min_nodes).unwrap_or(usize::MAX).min(1);
    if staying >= wanted {
        return;
    }
    let message = format!("no ready DNS endpoint remains while {} is down", input.target);
    let field = "ready endpoints on nodes that stay";
    let is_served_here = input.moment == Moment::Start && dns.serving_nodes().any(|node| node == input.target);
    let evidence = Evidence::new(&dns.backend, field, "0", ">= 1");
    if is_served_here && placement::is_outage_accepted(input) {
        check.push(
            Problem::warn(Reason::CoreDNSOnlyOnTarget, format!("{message}, because it is the only node"), evidence)
                .needs_more_nodes("a second node to keep DNS available"),
        );
    } else if is_served_here && input.strategy == Strategy::Drain && input.settings.coredns.min_nodes <= 1 {
        let Some(pods) = placement::live_pods(check, input) else { return };
        if placement::hosts(input, dns, &pods).iter().all(|node| stops_serving(input, away, &node.metadata.name)) {
            let message = format!("{message}, and no other node accepts the DNS pods: {}", dns.describe());
            return check.block(Reason::CoreDNSOnlyOnTarget, message, evidence);
        }
        let may_surge = pods.iter().any(|pod| Treatment::for_pod(pod, &input.settings.drain).surge.is_some());
        let condition = if may_surge { ", unless its replacement starts first (surge)" } else { "" };
        let message = format!("{message}, so DNS fails until its pod has moved{condition}: {}", dns.describe());
        check.push(Problem::warn(Reason::CoreDNSOnlyOnTarget, message, evidence).lasting());
    } else {
        let problem = dns.shortage(staying, wanted, Shortage { reason: Reason::CoreDNSOnlyOnTarget, field, message });
        check.extend(problem.map(|problem| replicas::with_fix(input, problem)));
    }
}

/// Whether this run or another takes DNS on the node down. `away` are the nodes of the other runs.
fn stops_serving(input: &GateInput<'_>, away: &BTreeSet<&str>, node: &str) -> bool {
    (node == input.target && !placement::keeps_serving(input)) || away.contains(node)
}

#[cfg(test)]
mod tests;

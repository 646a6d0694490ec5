//! Gate `coredns-spread`: DNS endpoints run on two different Ready nodes, and at least one of those nodes stays up.
//!
//! Source of truth: the same as for `coredns-replicas`, plus the active Maintenances. A node under maintenance does not
//! count as staying up.
//!
//! When unknown: a list could not be read, or an endpoint that decides the result has no `nodeName`.

use std::collections::BTreeSet;

use super::support::dns::{self, Dns, Shortage, placement};
use super::support::flight;
use super::support::parallel::OtherRuns;
use super::{Batch, Draft, GateInput, GateSpec, Options};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, Remediation, SelfResolving, SourceId, Strategy};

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
    let mut draft = Draft::new(GateId::CorednsSpread, input);
    let dns = dns::read(&mut draft, input);
    // At settle, no node is about to go down.
    let leaving = input.moment != Moment::Settle;
    let nodes = dns.as_ref().map(|dns| dns.nodes.items.clone()).unwrap_or_default();
    let away = if leaving { flight::nodes_in_flight(&mut draft, input, &nodes) } else { None };
    let mut pass = String::new();
    if let Some(dns) = dns {
        let nodes: BTreeSet<&str> = dns.serving_nodes().collect();
        if input.moment != Moment::Handover {
            check_distinct_nodes(&mut draft, input, &dns, nodes.len());
        }
        if let Some(away) = away {
            check_remaining_endpoint(&mut draft, input, &dns, &away);
        }
        pass = format!("ready DNS endpoints on {}: {}", ready_nodes(nodes.len()), dns.describe());
    }
    dns::no_worse_than_baseline(input, draft.finish(pass))
}

/// The nodes whose finding at start can differ from the others: those that serve DNS.
fn outliers<'a>(input: &'a GateInput<'a>) -> BTreeSet<&'a str> {
    let dns = dns::read(&mut Draft::new(GateId::CorednsSpread, input), input);
    let places: BTreeSet<&str> = dns.iter().flat_map(Dns::serving_nodes).collect();
    input.facts.nodes.good().map(|node| node.metadata.name.as_str()).filter(|name| places.contains(name)).collect()
}

fn ready_nodes(count: usize) -> String {
    if count == 1 { "1 Ready node".to_owned() } else { format!("{count} Ready nodes") }
}

/// Whether a settling run has enough DNS endpoints and no pod is still starting. Nothing moves a running pod, so waiting
/// would only hold a healthy node. The run ends with a warning instead, and no other starts until a pod has moved.
fn is_placement_final<'a>(input: &'a GateInput<'a>, dns: &Dns<'_>, wanted: usize) -> bool {
    let serving = dns.serving_nodes().count();
    let pods = || placement::live_pods(&mut Draft::new(GateId::CorednsSpread, input), input);
    input.moment == Moment::Settle
        && input.run.is_some()
        && serving >= wanted
        && pods().is_some_and(|pods| pods.len() == serving)
}

fn check_distinct_nodes<'a>(draft: &mut Draft<'_>, input: &'a GateInput<'a>, dns: &Dns<'_>, nodes: usize) {
    let wanted = OtherRuns::of(input).dns_minimum(input.settings.coredns.min_nodes);
    if nodes < wanted {
        let message = format!("ready DNS endpoints on {} (minimum {wanted})", ready_nodes(nodes));
        let (reason, field) = (Reason::CoreDNSReplicasColocated, "Ready nodes with an endpoint");
        if is_placement_final(input, dns, wanted) {
            let evidence = Evidence::new(&dns.backend, field, nodes.to_string(), format!(">= {wanted}"));
            return draft.warn(reason, format!("{message}: {}", dns.describe()), evidence);
        }
        dns.report_shortage(draft, nodes, wanted, Shortage { reason, field, message });
        if wanted > 1 && placement::is_single_node(input) {
            let needs = "a second node, or `min_nodes = 1` under [coredns]".to_owned();
            draft.set_remediation(Remediation { needs, heals: SelfResolving::No, wait_ends: None });
        }
    }
}

/// Requires an endpoint on a node that stays up. With `min_nodes` at most 1, the user has accepted that DNS moves
/// during a drain, so the gate only warns at start, provided that another node accepts the pod.
fn check_remaining_endpoint<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>, dns: &Dns<'_>, away: &BTreeSet<&str>) {
    let leaving = |node: &str| node == input.target || away.contains(node);
    let staying = dns.serving_nodes().filter(|node| !leaving(node)).count();
    let wanted = usize::try_from(input.settings.coredns.min_nodes).unwrap_or(usize::MAX).min(1);
    if staying >= wanted {
        return;
    }
    let message = format!("no ready DNS endpoint remains while {} is down", input.target);
    let field = "ready endpoints on nodes that stay";
    let is_served_here = input.moment == Moment::Start && dns.serving_nodes().any(|node| node == input.target);
    let evidence = Evidence::new(&dns.backend, field, "0", ">= 1");
    if is_served_here && placement::is_outage_accepted(input) {
        draft.warn(Reason::CoreDNSOnlyOnTarget, format!("{message}, because it is the only node"), evidence);
    } else if is_served_here && input.strategy == Strategy::Drain && input.settings.coredns.min_nodes <= 1 {
        let Some(pods) = placement::live_pods(draft, input) else { return };
        if placement::hosts(input, dns, &pods).iter().all(|node| leaving(&node.metadata.name)) {
            let message = format!("{message}, and no other node accepts the DNS pods: {}", dns.describe());
            return draft.block(Reason::CoreDNSOnlyOnTarget, message, evidence);
        }
        let message = format!("{message}, so DNS fails until its pod has moved: {}", dns.describe());
        draft.warn(Reason::CoreDNSOnlyOnTarget, message, evidence);
    } else {
        dns.report_shortage(draft, staying, wanted, Shortage { reason: Reason::CoreDNSOnlyOnTarget, field, message });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::testing::table::{Row, Table};
    use super::super::testing::*;
    use super::*;
    use crate::api::Status;
    use crate::facts::{FailureKind, Observation};

    const TABLE: Table = Table(&GATE, World::healthy);

    const BLOCK: Status = Status::Block;
    const PASS: Status = Status::Pass;
    const UNKNOWN: Status = Status::Unknown;
    const COLOCATED: Reason = Reason::CoreDNSReplicasColocated;
    const ONLY: Reason = Reason::CoreDNSOnlyOnTarget;

    fn endpoints(world: &mut World) -> &mut Value {
        &mut world.named(SourceId::EndpointSlices, "kube-dns-x4k2p")["endpoints"]
    }

    fn on(world: &mut World, nodes: [&str; 2]) {
        for (endpoint, node) in [0, 1].into_iter().zip(nodes) {
            endpoints(world)[endpoint]["nodeName"] = json!(node);
        }
        for (pod, node) in world.of(SourceId::DnsPods).iter_mut().zip(nodes) {
            pod["spec"]["nodeName"] = json!(node);
        }
    }

    /// Puts worker3 under maintenance by another run: cordoned, annotated and with a Maintenance.
    fn in_flight(world: &mut World) {
        let node = world.named(SourceId::Nodes, "worker3");
        node["spec"]["unschedulable"] = json!(true);
        node["metadata"]["annotations"] = json!({"maint.dev/owner": "{}"});
        world.of(SourceId::Maintenances).push(json!({
            "metadata": {"name": "worker3-1"}, "spec": {"nodeName": "worker3"}, "status": {"phase": "Draining"},
        }));
    }

    fn one_on_target(world: &mut World) {
        *endpoints(world) = json!([dns_endpoint("coredns-a", "worker2")]);
        *world.of(SourceId::DnsPods) = vec![dns_pod("coredns-a", "worker2")];
    }

    fn same(_: &mut World) {}
    fn start(_: &mut Case) {}
    fn handover(case: &mut Case) {
        case.moment = Moment::Handover;
        *case = std::mem::take(case).with_run();
    }
    fn settle(case: &mut Case) {
        handover(case);
        case.moment = Moment::Settle;
    }

    #[rustfmt::skip]
    const ROWS: &[Row] = &[
        ("healthy, exactly two nodes", same, start, PASS, Reason::Passed, "ready DNS endpoints on 2 Ready nodes: coredns-a on worker1, coredns-b on worker3"),
        ("one of the two is the target", |world| on(world, ["worker1", "worker2"]), start, PASS, Reason::Passed, "ready DNS endpoints on 2 Ready nodes: coredns-a on worker1, coredns-b on worker2"),
        ("kops#16982: both on one node", |world| on(world, ["worker1", "worker1"]), start, BLOCK, COLOCATED, "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker1, coredns-b on worker1"),
        ("homelab#431: both on the target", |world| on(world, ["worker2", "worker2"]), start, BLOCK, COLOCATED, "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker2, coredns-b on worker2; and 1 \
             more"),
        ("the second node is not Ready", |world| world.named(SourceId::Nodes, "worker3")["status"]["conditions"][0]["status"] = json!("False"), start, BLOCK, COLOCATED, "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker1, coredns-b not counted (node \
             worker3 is not Ready: False (KubeletReady))"),
        ("no nodeName: it cannot be placed", |world| endpoints(world)[1]["nodeName"] = Value::Null, start, UNKNOWN, Reason::ObservationMalformed, "ready DNS endpoints on 1 Ready node (minimum 2), plus 1 undetermined: coredns-a on worker1, \
             coredns-b not counted (its nodeName is missing or ambiguous)"),
        ("the other node is in maintenance", |world| { on(world, ["worker2", "worker3"]); in_flight(world); }, start, BLOCK, ONLY, "no ready DNS endpoint remains while worker2 is down: coredns-a on worker2, coredns-b on worker3"),
        ("a finished Maintenance is ignored", |world| { on(world, ["worker2", "worker3"]); world.of(SourceId::Maintenances).push(json!({"metadata": {"name": "a"}, "spec": {"nodeName": "worker3"}, "status": {"phase": "Succeeded"}})); }, start, PASS, Reason::Passed, "ready DNS endpoints on 2 Ready nodes: coredns-a on worker2, coredns-b on worker3"),
        ("k3s#1606: one endpoint on the target, one node accepted", one_on_target, |case| case.settings.coredns.min_nodes = 1, Status::Warn, ONLY, "no ready DNS endpoint remains while worker2 is down, so DNS fails until its pod has moved: \
             coredns-a on worker2"),
        ("k3s#1606: the same without a drain, nothing moves", one_on_target, |case| { case.settings.coredns.min_nodes = 1; case.strategy = Strategy::CordonOnly; }, BLOCK, ONLY, "no ready DNS endpoint remains while worker2 is down: coredns-a on worker2"),
        ("k8s-snap#2811: one node will do at hand-over", |world| on(world, ["worker1", "worker1"]), handover, PASS, Reason::Passed, "ready DNS endpoints on 1 Ready node: coredns-a on worker1, coredns-b on worker1"),
        ("all still on the target at hand-over", |world| on(world, ["worker2", "worker2"]), handover, BLOCK, ONLY, "no ready DNS endpoint remains while worker2 is down: coredns-a on worker2, coredns-b on worker2"),
        ("all still on the target at hand-over, one node accepted", |world| on(world, ["worker2", "worker2"]), |case| { handover(case); case.settings.coredns.min_nodes = 1; }, BLOCK, ONLY, "no ready DNS endpoint remains while worker2 is down: coredns-a on worker2, coredns-b on worker2"),
        ("k3s#9274: one node after the return", |world| { endpoints(world)[1]["conditions"]["ready"] = json!(false); world.named(SourceId::DnsPods, "coredns-b")["status"]["conditions"][0]["status"] = json!("False"); }, settle, BLOCK, COLOCATED, "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker1, coredns-b not counted (not \
             ready)"),
        ("the drain left both on one node", |world| on(world, ["worker1", "worker1"]), settle, Status::Warn, COLOCATED, "ready DNS endpoints on 1 Ready node (minimum 2): coredns-a on worker1, coredns-b on worker1"),
        ("settled with one of them on the target", |world| { on(world, ["worker2", "worker3"]); in_flight(world); }, settle, PASS, Reason::Passed, "ready DNS endpoints on 2 Ready nodes: coredns-a on worker2, coredns-b on worker3"),
        ("no endpoints", |world| { *endpoints(world) = Value::Null; world.of(SourceId::DnsPods).clear(); }, start, BLOCK, Reason::CoreDNSNotFound, "no DNS endpoints found behind Service kube-system/kube-dns"),
        ("maint's kinds are absent", |world| drop(world.0.remove(&SourceId::Maintenances)), start, PASS, Reason::Passed, "ready DNS endpoints on 2 Ready nodes: coredns-a on worker1, coredns-b on worker3"),
        ("a dump without Maintenances", same, |case| case.facts.maintenances = Observation::NotAsked, PASS, Reason::Passed, "ready DNS endpoints on 2 Ready nodes: coredns-a on worker1, coredns-b on worker3"),
        ("a run that did not query Maintenances", same, |case| { handover(case); case.facts.maintenances = Observation::NotAsked; }, UNKNOWN, Reason::NotAsked, "no data for maintenances: not queried"),
        ("Maintenances failed", same, |case| case.facts.maintenances = Observation::Failed { kind: FailureKind::Timeout, detail: "5 s".to_owned(), at: now() }, UNKNOWN, Reason::ObservationFailed, "cannot read maintenances (timeout): 5 s"),
        ("Maintenances stale", same, |case| if let Observation::Known { at, .. } = &mut case.facts.maintenances { *at = now() - jiff::SignedDuration::from_secs(31) }, UNKNOWN, Reason::ObservationStale, "data for maintenances is stale: 31s old (limit 30s)"),
        ("a malformed Maintenance", |world| world.of(SourceId::Maintenances).push(json!({"metadata": {"name": "a"}, "spec": {}})), start, UNKNOWN, Reason::ObservationMalformed, "Maintenance a: spec.nodeName is missing"),
    ];

    fn single_node(world: &mut World) {
        one_on_target(world);
        *world.of(SourceId::Nodes) = vec![node("worker2")];
    }

    #[test]
    #[rustfmt::skip]
    fn dns_on_one_node() {
        const ROWS: &[Row] = &[
            ("a single node", single_node, start, BLOCK, COLOCATED, "(minimum 2)"),
            ("a single node, accepted", single_node, |case| case.settings.coredns.min_nodes = 1, Status::Warn, ONLY, "it is the only node"),
            ("a single node, drained", |world| { single_node(world); *endpoints(world) = json!([]); }, |case| { handover(case); case.settings.coredns.min_nodes = 1; }, Status::NotApplicable, Reason::Passed, "the only node"),
            ("three nodes, drained", |world| *endpoints(world) = json!([]), |case| { handover(case); case.settings.coredns.min_nodes = 1; }, BLOCK, Reason::CoreDNSNotFound, "no DNS endpoints"),
            ("the pod cannot move", |world| { one_on_target(world); world.named(SourceId::DnsPods, "coredns-a")["spec"]["nodeSelector"] = json!({"dns": "yes"}); }, |case| case.settings.coredns.min_nodes = 1, BLOCK, ONLY, "no other node accepts"),
        ];
        TABLE.check(ROWS);
    }

    #[test]
    fn spread() {
        TABLE.check_exact(ROWS);
    }

    #[test]
    fn mutations_do_not_turn_a_block_into_a_pass() {
        for (name, mutate, configure, status, ..) in ROWS {
            // This mutation is allowed, because an absent `ready` means true (EndpointConditions).
            let allowed = |left: &String| left.contains("endpoints.1.conditions");
            if *status != BLOCK {
                continue;
            }
            let mut world = World::healthy();
            mutate(&mut world);
            let left = survivors(&GATE, &world, configure);
            let left: Vec<String> = left.into_iter().filter(|left| !allowed(left)).collect();
            assert_eq!(left, Vec::<String>::new(), "{name}");
        }
    }
}

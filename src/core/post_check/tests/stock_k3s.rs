//! The post-check of a k3s as it is installed: one DNS replica, and charts that the server applies when it starts.

use serde_json::json;

use super::{check, line, world};
use crate::api::{Reason, SourceId, Status, Verdict};
use crate::facts::Job;
use crate::gates::testing::{World, ago, dns_deployment, dns_endpoint, dns_pod, dns_slice};

/// A cluster with one DNS pod, whose Deployment wants this many.
fn one_dns_pod(replicas: i64) -> World {
    let mut world = world();
    world.set(SourceId::EndpointSlices, &[dns_slice(&[dns_endpoint("coredns-a", "worker1")])]);
    world.set(SourceId::DnsPods, &[dns_pod("coredns-a", "worker1")]);
    world.set(SourceId::Deployments, &[dns_deployment(replicas)]);
    world
}

#[test]
fn one_dns_replica_only_warns_if_nothing_asks_for_more() {
    // The replicas of the Deployment, whether the autoscaler with a minimum of two exists, and the result.
    for (replicas, has_autoscaler, expected) in
        [(1, false, Status::Warn), (2, false, Status::Block), (1, true, Status::Block)]
    {
        let mut world = one_dns_pod(replicas);
        world.of(SourceId::HorizontalPodAutoscalers).retain(|_| has_autoscaler);
        let found = check(&world.case(), &[], false);

        let dns = line(&found, "coredns-replicas");
        assert_eq!((dns.status, dns.reason), (expected, Reason::CoreDNSReplicasInsufficient), "{found:?}");
        assert_eq!(found.verdict == Verdict::Clear, expected == Status::Warn, "{found:?}");
    }
}

#[test]
fn an_autoscaler_can_ask_for_more_than_its_minimum() {
    for (desired, expected) in [(1, Status::Warn), (3, Status::Block)] {
        let mut world = one_dns_pod(1);
        let change = json!({"spec": {"minReplicas": 1}, "status": {"desiredReplicas": desired}});
        json_patch::merge(&mut world.of(SourceId::HorizontalPodAutoscalers)[0], &change);
        assert_eq!(line(&check(&world.case(), &[], false), "coredns-replicas").status, expected);
    }
}

#[test]
fn the_only_dns_replica_must_work() {
    let mut world = one_dns_pod(1);
    world.of(SourceId::HorizontalPodAutoscalers).clear();
    world.of(SourceId::EndpointSlices)[0]["endpoints"][0]["conditions"]["ready"] = json!(false);
    assert_eq!(line(&check(&world.case(), &[], false), "coredns-replicas").status, Status::Block);
}

#[test]
fn a_chart_of_the_system_that_fails_is_named() {
    let rows = [
        ("traefik", "kube-system", json!({"active": 1}), Status::Block),
        ("traefik", "kube-system", json!({"conditions": [{"type": "Failed", "status": "True"}]}), Status::Warn),
        ("traefik", "kube-system", json!({"conditions": [{"type": "Complete", "status": "True"}]}), Status::Pass),
        ("wiki", "apps", json!({"active": 1}), Status::NotApplicable),
    ];
    for (chart, namespace, status, expected) in rows {
        let (mut world, name) = (world(), format!("helm-install-{chart}"));
        let container = json!({"env": [{"name": "TARGET_NAMESPACE", "value": namespace}]});
        world.of(SourceId::Jobs).push(json!({
            "metadata": {"name": name, "namespace": "kube-system", "labels": {Job::LABEL_CHART: chart}},
            "spec": {"template": {"spec": {"containers": [container]}}}, "status": status}));

        let found = check(&world.case(), &[], false);
        let upgrades = line(&found, "upgrades");
        assert_eq!(upgrades.status, expected, "{upgrades:?}");
        assert_eq!(upgrades.message.contains(&name), expected >= Status::Warn, "{upgrades:?}");
    }
}

#[test]
fn the_clock_of_a_node_without_a_current_lease_is_not_said_to_agree() {
    let mut world = world();
    world.named(SourceId::Leases, "worker3")["spec"]["renewTime"] = json!(ago(2 * 86_400));
    let found = check(&world.case(), &[], false);
    assert_eq!(line(&found, "clocks").message, "not compared with worker3, for lack of a current Lease");
}

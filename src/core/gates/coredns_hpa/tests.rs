//! Tests for gate `coredns-hpa`.

use serde_json::{Value, json};

use super::super::testing::table::{Row, Table};
use super::super::testing::*;
use super::*;
use crate::facts::{FailureKind, Observation};

const TABLE: Table = Table(&GATE, World::healthy);

const BLOCK: Status = Status::Block;
const PASS: Status = Status::Pass;
const UNKNOWN: Status = Status::Unknown;
const INACTIVE: Reason = Reason::HPAScalingInactive;
const SCALES: &str = "HorizontalPodAutoscaler kube-system/coredns is active: 2 replicas (minimum 2)";

fn hpa(world: &mut World) -> &mut Value {
    world.named(SourceId::HorizontalPodAutoscalers, "coredns")
}

fn active(world: &mut World) -> &mut Value {
    &mut hpa(world)["status"]["conditions"][1]
}

fn lone_server(world: &mut World, version: &str) {
    world.of(SourceId::Leases).pop();
    world.of(SourceId::Nodes).truncate(1);
    let server = world.named(SourceId::Nodes, "worker1");
    server["metadata"]["labels"] = json!({"node-role.kubernetes.io/control-plane": "true"});
    server["status"]["nodeInfo"]["kubeletVersion"] = json!(version);
}

fn no_hpa(world: &mut World) {
    world.of(SourceId::HorizontalPodAutoscalers).clear();
}

fn proportional(world: &mut World, label: &str, image: &str, ready: i64) {
    let mut deployment = dns_deployment(1);
    deployment["metadata"]["name"] = json!("kube-dns-autoscaler");
    deployment["spec"]["template"]["metadata"]["labels"] = json!({"k8s-app": label});
    deployment["spec"]["template"]["spec"]["containers"][0]["image"] = json!(image);
    deployment["status"]["readyReplicas"] = json!(ready);
    world.of(SourceId::Deployments).push(deployment);
}

fn budget(world: &mut World, label: &str, desired: i64) {
    world.of(SourceId::PodDisruptionBudgets).push(json!({
        "metadata": {"name": "dns", "namespace": "kube-system"},
        "spec": {"selector": {"matchLabels": {"k8s-app": label}}},
        "status": {"disruptionsAllowed": 1, "currentHealthy": 2, "desiredHealthy": desired, "expectedPods": 2, "observedGeneration": 1},
    }));
}

fn lease(world: &mut World) -> &mut Value {
    world.named(SourceId::Leases, "kube-controller-manager")
}

fn same(_: &mut World) {}
fn start(_: &mut Case) {}
fn settle(case: &mut Case) {
    *case = std::mem::take(case).with_run();
    case.moment = Moment::Settle;
}

#[rustfmt::skip]
const ROWS: &[Row] = &[
    ("quiet: ScalingLimited True/TooFewReplicas at the minimum", same, start, PASS, Reason::Passed, SCALES),
    ("kubernetes#55418: conditions missing after a restart", |world| hpa(world)["status"]["conditions"] = Value::Null, start, BLOCK, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: condition ScalingActive is missing"),
    ("just created: no status", |world| drop(hpa(world).as_object_mut().and_then(|hpa| hpa.remove("status"))), start, BLOCK, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: condition ScalingActive is missing; and 1 \
         more"),
    ("metrics-server#906: no metrics", |world| *active(world) = json!({"type": "ScalingActive", "status": "False", "reason": "FailedGetResourceMetric", "message": "no metrics returned from resource metrics API", "lastTransitionTime": ago(180)}), start, BLOCK, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: ScalingActive is False \
         (FailedGetResourceMetric): no metrics returned from resource metrics API"),
    ("kubernetes#102017: the same after the return", |world| *active(world) = json!({"type": "ScalingActive", "status": "False", "reason": "FailedGetResourceMetric"}), settle, BLOCK, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: ScalingActive is False \
         (FailedGetResourceMetric)"),
    ("Unknown is not scaling", |world| active(world)["status"] = json!("Unknown"), start, BLOCK, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: ScalingActive is Unknown (ValidMetricFound)"),
    ("the Deployment was scaled to zero", |world| { active(world)["status"] = json!("False"); active(world)["reason"] = json!("ScalingDisabled"); hpa(world)["status"]["currentReplicas"] = json!(0); }, start, BLOCK, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: ScalingActive is False (ScalingDisabled); \
         and 1 more"),
    ("it computes and cannot write", |world| hpa(world)["status"]["conditions"][0] = json!({"type": "AbleToScale", "status": "False", "reason": "FailedUpdateScale"}), start, BLOCK, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: AbleToScale is False (FailedUpdateScale)"),
    ("an unknown condition type is ignored", |world| hpa(world)["status"]["conditions"][2] = json!({"type": "ScaledToZero", "status": "False"}), start, PASS, Reason::Passed, SCALES),
    ("minReplicas is 1 by default", |world| hpa(world)["spec"]["minReplicas"] = Value::Null, start, BLOCK, Reason::HPAFloorTooLow, "HorizontalPodAutoscaler kube-system/coredns has minReplicas 1, expected at least 2"),
    ("one replica is accepted", |world| hpa(world)["spec"]["minReplicas"] = json!(1), |case| case.settings.coredns.min_replicas = 1, PASS, Reason::Passed, "HorizontalPodAutoscaler kube-system/coredns is active: 2 replicas (minimum 1)"),
    ("below its minimum the conditions are old", |world| hpa(world)["status"]["currentReplicas"] = json!(1), start, BLOCK, Reason::HPAStale, "HorizontalPodAutoscaler kube-system/coredns is below its minimum: expected at least 2, found 1"),
    ("an older generation", |world| { hpa(world)["metadata"]["generation"] = json!(3); hpa(world)["status"]["observedGeneration"] = json!(2); }, start, BLOCK, Reason::HPAStale, "the status of HorizontalPodAutoscaler kube-system/coredns is stale: observedGeneration is 2, \
         expected 3"),
    ("the boundary: controller manager 60 s ago", |world| *lease(world) = controller_manager_lease(60), start, PASS, Reason::Passed, SCALES),
    ("the controller manager is dead", |world| *lease(world) = controller_manager_lease(61), start, BLOCK, Reason::HPAStale, "no controller manager is updating autoscalers: Lease kube-system/kube-controller-manager was \
         renewed 1m1s ago (limit 1m)"),
    ("the controller manager released its Lease", |world| lease(world)["spec"]["holderIdentity"] = json!(""), start, BLOCK, Reason::HPAStale, "no controller manager is updating autoscalers: Lease kube-system/kube-controller-manager was \
         released (limit 1m)"),
    ("a long Lease is given twice its duration", |world| { *lease(world) = controller_manager_lease(110); lease(world)["spec"]["leaseDurationSeconds"] = json!(60); }, start, PASS, Reason::Passed, SCALES),
    ("no Lease: a managed control plane, or one without election", |world| drop(world.of(SourceId::Leases).pop()), start, UNKNOWN, Reason::HPAStale, "Lease kube-system/kube-controller-manager does not exist, so maint cannot verify that autoscalers \
         are being updated"),
    ("no Lease: one k3s server with another cloud controller", |world| lone_server(world, "v1.33.4+k3s1"), start, PASS, Reason::Passed, SCALES),
    ("no Lease: one server of another distribution", |world| lone_server(world, "v1.33.4"), start, UNKNOWN, Reason::HPAStale, "Lease kube-system/kube-controller-manager does not exist, so maint cannot verify that autoscalers are being updated"),
    ("two autoscalers on one Deployment", |world| { let mut second = dns_autoscaler(); second["metadata"]["name"] = json!("dns-two"); world.of(SourceId::HorizontalPodAutoscalers).push(second); }, start, Status::Warn, Reason::HPAConflict, "2 autoscalers set the replicas of Deployment kube-system/coredns: HorizontalPodAutoscaler kube-system/coredns, HorizontalPodAutoscaler kube-system/dns-two"),
    ("beside a proportional autoscaler (RKE2)", |world| proportional(world, "kube-dns-autoscaler", "rancher/hardened-cluster-autoscaler:v1.9.0", 1), start, Status::Warn, Reason::HPAConflict, "2 autoscalers set the replicas of Deployment kube-system/coredns: HorizontalPodAutoscaler kube-system/coredns, Deployment kube-system/kube-dns-autoscaler"),
    ("another Deployment's autoscaler is ignored", |world| hpa(world)["spec"]["scaleTargetRef"]["name"] = json!("metrics-server"), start, Status::Warn, Reason::CoreDNSFloorMissing, "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to maintain \
         a minimum"),
    ("another namespace's autoscaler is ignored", |world| hpa(world)["metadata"]["namespace"] = json!("web"), start, Status::Warn, Reason::CoreDNSFloorMissing, "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to maintain \
         a minimum"),
    ("none, and nothing maintains a minimum (k3s as shipped)", no_hpa, start, Status::Warn, Reason::CoreDNSFloorMissing, "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to maintain \
         a minimum"),
    ("none, a budget protects the replicas", |world| { no_hpa(world); budget(world, "kube-dns", 1); }, start, Status::NotApplicable, Reason::NotInstalled, "no HorizontalPodAutoscaler; PodDisruptionBudget kube-system/dns protects 1 replica of Deployment \
         kube-system/coredns"),
    ("none, a budget of other pods", |world| { no_hpa(world); budget(world, "web", 1); }, start, Status::Warn, Reason::CoreDNSFloorMissing, "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to maintain \
         a minimum"),
    ("none, a budget that demands nothing", |world| { no_hpa(world); budget(world, "kube-dns", 0); }, start, Status::Warn, Reason::CoreDNSFloorMissing, "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to maintain \
         a minimum"),
    ("none, a proportional autoscaler is active", |world| { no_hpa(world); proportional(world, "dns-scaler", "registry.k8s.io/cpa/cluster-proportional-autoscaler:v1.9.0", 1); }, start, Status::NotApplicable, Reason::NotInstalled, "no HorizontalPodAutoscaler; Deployment kube-system/kube-dns-autoscaler scales the replicas"),
    ("none, a proportional autoscaler that is not ready", |world| { no_hpa(world); proportional(world, "kube-dns-autoscaler", "x", 0); }, start, Status::Warn, Reason::CoreDNSFloorMissing, "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to maintain \
         a minimum"),
    ("CoreDNS as a DaemonSet", |world| { no_hpa(world); world.of(SourceId::Deployments).clear(); }, start, Status::NotApplicable, Reason::NotInstalled, "no Deployment backs the DNS Service"),
    ("failed", same, |case| case.facts.horizontal_pod_autoscalers = Observation::Failed { kind: FailureKind::Server, detail: "500".to_owned(), at: now() }, UNKNOWN, Reason::ObservationFailed, "cannot read horizontal-pod-autoscalers (server): 500"),
    ("absent, though built in", same, |case| case.facts.horizontal_pod_autoscalers = Observation::Absent { at: now() }, UNKNOWN, Reason::ObservationFailed, "the API server reports that horizontal-pod-autoscalers do not exist, although the kind is built in"),
    ("stale", same, |case| if let Observation::Known { at, .. } = &mut case.facts.horizontal_pod_autoscalers { *at = now() - SignedDuration::from_secs(31) }, UNKNOWN, Reason::ObservationStale, "data for horizontal-pod-autoscalers is stale: 31s old (limit 30s)"),
    ("malformed", |world| active(world)["status"] = json!(true), start, UNKNOWN, Reason::ObservationMalformed, "HorizontalPodAutoscaler kube-system/coredns: status.conditions[1].status is a boolean, expected a string"),
    ("budgets failed and there is no autoscaler", no_hpa, |case| case.facts.pod_disruption_budgets = Observation::Failed { kind: FailureKind::Forbidden, detail: "403".to_owned(), at: now() }, UNKNOWN, Reason::ObservationFailed, "cannot read pod-disruption-budgets (forbidden): 403"),
];

#[test]
fn autoscaler() {
    TABLE.check_exact(ROWS);
}

#[test]
fn reports_a_missing_condition_and_the_transition_time() {
    let mut world = World::healthy();
    hpa(&mut world)["status"]["conditions"] = json!([]);
    let missing = world.case().evaluate(&GATE);
    assert_eq!(missing.evidence[0].value, "missing");
    let mut world = World::healthy();
    active(&mut world)["status"] = json!("False");
    active(&mut world)["lastTransitionTime"] = json!(ago(180));
    assert_eq!(world.case().evaluate(&GATE).since, Some(now() - SignedDuration::from_secs(180)));
}

#[test]
fn mutations_do_not_turn_a_block_into_a_pass() {
    for (name, mutate, configure, status, ..) in ROWS.iter().filter(|row| row.3 == BLOCK) {
        let mut world = World::healthy();
        mutate(&mut world);
        let left = survivors(&GATE, &world, configure);
        // The controller writes AbleToScale first in every sync, so it cannot be the only missing condition. If it
        // is absent, ScalingActive is absent too, which blocks.
        let able = |left: &&String| !(name.starts_with("it computes") && left.contains("conditions.0"));
        let left: Vec<&String> = left.iter().filter(able).collect();
        assert_eq!(left, Vec::<&String>::new(), "{name} ({status})");
    }
}

//! Tests for gate `coredns-hpa`.

use jiff::SignedDuration;

use super::GATE;
use crate::gates::testing::prelude::*;

const INACTIVE: Reason = HPAScalingInactive;
const SCALES: &str = "HorizontalPodAutoscaler kube-system/coredns is active: 2 replicas (minimum 2)";

fn hpa(world: &mut World) -> &mut Value {
    world.named(HorizontalPodAutoscalers, "coredns")
}

fn active(world: &mut World) -> &mut Value {
    &mut hpa(world)["status"]["conditions"][1]
}

fn lone_server(world: &mut World, version: &str) {
    world.of(Leases).pop();
    world.of(Nodes).truncate(1);
    let server = world.named(Nodes, "worker1");
    server["metadata"]["labels"] = json!({"node-role.kubernetes.io/control-plane": "true"});
    server["status"]["nodeInfo"]["kubeletVersion"] = json!(version);
}

fn no_hpa(world: &mut World) {
    world.of(HorizontalPodAutoscalers).clear();
}

fn proportional(world: &mut World, label: &str, image: &str, ready: i64) {
    let mut deployment = dns_deployment(1);
    deployment["metadata"]["name"] = json!("kube-dns-autoscaler");
    deployment["spec"]["template"]["metadata"]["labels"] = json!({"k8s-app": label});
    deployment["spec"]["template"]["spec"]["containers"][0]["image"] = json!(image);
    deployment["status"]["readyReplicas"] = json!(ready);
    world.of(Deployments).push(deployment);
}

fn budget(world: &mut World, label: &str, desired: i64) {
    world.of(PodDisruptionBudgets).push(json!({
        "metadata": {"name": "dns", "namespace": "kube-system"},
        "spec": {"selector": {"matchLabels": {"k8s-app": label}}},
        "status": {"disruptionsAllowed": 1, "currentHealthy": 2, "desiredHealthy": desired, "expectedPods": 2, "observedGeneration": 1},
    }));
}

fn lease(world: &mut World) -> &mut Value {
    world.named(Leases, "kube-controller-manager")
}

#[rustfmt::skip]
const ROWS: &[Row] = &[
    ("quiet: ScalingLimited True/TooFewReplicas at the minimum", same, start, Pass, Passed, SCALES),
    ("kubernetes#55418: conditions missing after a restart", |world| hpa(world)["status"]["conditions"] = Value::Null, start, Block, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: condition ScalingActive is missing"),
    ("just created: no status", |world| drop(hpa(world).as_object_mut().and_then(|hpa| hpa.remove("status"))), start, Block, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: condition ScalingActive is missing; and 1 \
         more"),
    ("metrics-server#906: no metrics", |world| *active(world) = json!({"type": "ScalingActive", "status": "False", "reason": "FailedGetResourceMetric", "message": "no metrics returned from resource metrics API", "lastTransitionTime": ago(180)}), start, Block, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: ScalingActive is False \
         (FailedGetResourceMetric): no metrics returned from resource metrics API"),
    ("kubernetes#102017: the same after the return", |world| *active(world) = json!({"type": "ScalingActive", "status": "False", "reason": "FailedGetResourceMetric"}), settle, Block, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: ScalingActive is False \
         (FailedGetResourceMetric)"),
    ("Unknown is not scaling", |world| active(world)["status"] = json!("Unknown"), start, Block, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: ScalingActive is Unknown (ValidMetricFound)"),
    ("the Deployment was scaled to zero", |world| { active(world)["status"] = json!("False"); active(world)["reason"] = json!("ScalingDisabled"); hpa(world)["status"]["currentReplicas"] = json!(0); }, start, Block, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: ScalingActive is False (ScalingDisabled); \
         and 1 more"),
    ("it computes and cannot write", |world| hpa(world)["status"]["conditions"][0] = json!({"type": "AbleToScale", "status": "False", "reason": "FailedUpdateScale"}), start, Block, INACTIVE, "HorizontalPodAutoscaler kube-system/coredns is inactive: AbleToScale is False (FailedUpdateScale)"),
    ("an unknown condition type is ignored", |world| hpa(world)["status"]["conditions"][2] = json!({"type": "ScaledToZero", "status": "False"}), start, Pass, Passed, SCALES),
    ("minReplicas is 1 by default", |world| hpa(world)["spec"]["minReplicas"] = Value::Null, start, Block, HPAFloorTooLow, "HorizontalPodAutoscaler kube-system/coredns has minReplicas 1, expected at least 2"),
    ("one replica is accepted", |world| hpa(world)["spec"]["minReplicas"] = json!(1), |case| case.settings.coredns.min_replicas = 1, Pass, Passed, "HorizontalPodAutoscaler kube-system/coredns is active: 2 replicas (minimum 1)"),
    ("below its minimum the conditions are old", |world| hpa(world)["status"]["currentReplicas"] = json!(1), start, Block, HPAStale, "HorizontalPodAutoscaler kube-system/coredns is below its minimum: expected at least 2, found 1"),
    ("an older generation", |world| { hpa(world)["metadata"]["generation"] = json!(3); hpa(world)["status"]["observedGeneration"] = json!(2); }, start, Block, HPAStale, "the status of HorizontalPodAutoscaler kube-system/coredns is stale: observedGeneration is 2, \
         expected 3"),
    ("the boundary: controller manager 60 s ago", |world| *lease(world) = controller_manager_lease(60), start, Pass, Passed, SCALES),
    ("the controller manager is dead", |world| *lease(world) = controller_manager_lease(61), start, Block, HPAStale, "no controller manager is updating autoscalers: Lease kube-system/kube-controller-manager was \
         renewed 1m1s ago (limit 1m)"),
    ("the controller manager released its Lease", |world| lease(world)["spec"]["holderIdentity"] = json!(""), start, Block, HPAStale, "no controller manager is updating autoscalers: Lease kube-system/kube-controller-manager was \
         released (limit 1m)"),
    ("a long Lease is given twice its duration", |world| { *lease(world) = controller_manager_lease(110); lease(world)["spec"]["leaseDurationSeconds"] = json!(60); }, start, Pass, Passed, SCALES),
    ("no Lease: a managed control plane, or one without election", |world| drop(world.of(Leases).pop()), start, Unknown, HPAStale, "Lease kube-system/kube-controller-manager does not exist, so maint cannot verify that autoscalers \
         are being updated"),
    ("no Lease: one k3s server with another cloud controller", |world| lone_server(world, "v1.33.4+k3s1"), start, Pass, Passed, SCALES),
    ("no Lease: one server of another distribution", |world| lone_server(world, "v1.33.4"), start, Unknown, HPAStale, "Lease kube-system/kube-controller-manager does not exist, so maint cannot verify that autoscalers are being updated"),
    ("two autoscalers on one Deployment", |world| { let mut second = dns_autoscaler(); second["metadata"]["name"] = json!("dns-two"); world.of(HorizontalPodAutoscalers).push(second); }, start, Warn, HPAConflict, "2 autoscalers set the replicas of Deployment kube-system/coredns: HorizontalPodAutoscaler kube-system/coredns, HorizontalPodAutoscaler kube-system/dns-two"),
    ("beside a proportional autoscaler (RKE2)", |world| proportional(world, "kube-dns-autoscaler", "rancher/hardened-cluster-autoscaler:v1.9.0", 1), start, Warn, HPAConflict, "2 autoscalers set the replicas of Deployment kube-system/coredns: HorizontalPodAutoscaler kube-system/coredns, Deployment kube-system/kube-dns-autoscaler"),
    ("another Deployment's autoscaler is ignored", |world| hpa(world)["spec"]["scaleTargetRef"]["name"] = json!("metrics-server"), start, Warn, CoreDNSFloorMissing, "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to maintain \
         a minimum"),
    ("another namespace's autoscaler is ignored", |world| hpa(world)["metadata"]["namespace"] = json!("web"), start, Warn, CoreDNSFloorMissing, "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to maintain \
         a minimum"),
    ("none, and nothing maintains a minimum (k3s as shipped)", no_hpa, start, Warn, CoreDNSFloorMissing, "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to maintain \
         a minimum"),
    ("none, a budget protects the replicas", |world| { no_hpa(world); budget(world, "kube-dns", 1); }, start, NotApplicable, NotInstalled, "no HorizontalPodAutoscaler; PodDisruptionBudget kube-system/dns protects 1 replica of Deployment \
         kube-system/coredns"),
    ("none, a budget of other pods", |world| { no_hpa(world); budget(world, "web", 1); }, start, Warn, CoreDNSFloorMissing, "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to maintain \
         a minimum"),
    ("none, a budget that demands nothing", |world| { no_hpa(world); budget(world, "kube-dns", 0); }, start, Warn, CoreDNSFloorMissing, "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to maintain \
         a minimum"),
    ("none, a proportional autoscaler is active", |world| { no_hpa(world); proportional(world, "dns-scaler", "registry.k8s.io/cpa/cluster-proportional-autoscaler:v1.9.0", 1); }, start, NotApplicable, NotInstalled, "no HorizontalPodAutoscaler; Deployment kube-system/kube-dns-autoscaler scales the replicas"),
    ("none, a proportional autoscaler that is not ready", |world| { no_hpa(world); proportional(world, "kube-dns-autoscaler", "x", 0); }, start, Warn, CoreDNSFloorMissing, "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to maintain \
         a minimum"),
    ("CoreDNS as a DaemonSet", |world| { no_hpa(world); world.of(Deployments).clear(); }, start, NotApplicable, NotInstalled, "no Deployment backs the DNS Service"),
    ("failed", same, |case| case.facts.horizontal_pod_autoscalers = Observation::Failed { kind: FailureKind::Server, detail: "500".to_owned(), at: now() }, Unknown, ObservationFailed, "cannot read horizontal-pod-autoscalers (server): 500"),
    ("absent, though built in", same, |case| case.facts.horizontal_pod_autoscalers = Observation::Absent { at: now() }, Unknown, ObservationFailed, "the API server reports that horizontal-pod-autoscalers do not exist, although the kind is built in"),
    ("stale", same, |case| if let Observation::Known { at, .. } = &mut case.facts.horizontal_pod_autoscalers { *at = now() - SignedDuration::from_secs(31) }, Unknown, ObservationStale, "data for horizontal-pod-autoscalers is stale: 31s old (limit 30s)"),
    ("malformed", |world| active(world)["status"] = json!(true), start, Unknown, ObservationMalformed, "HorizontalPodAutoscaler kube-system/coredns: status.conditions[1].status is a boolean, expected a string"),
    ("budgets failed and there is no autoscaler", no_hpa, |case| case.facts.pod_disruption_budgets = Observation::Failed { kind: FailureKind::Forbidden, detail: "403".to_owned(), at: now() }, Unknown, ObservationFailed, "cannot read pod-disruption-budgets (forbidden): 403"),
];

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

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![Table::new(World::healthy, ROWS).exact()]
}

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

const ROWS: &[Row] = &[
    when("quiet: ScalingLimited True/TooFewReplicas at the minimum").passes(SCALES),
    when("kubernetes#55418: conditions missing after a restart")
        .cluster(|world| hpa(world)["status"]["conditions"] = Value::Null)
        .blocks(
            INACTIVE,
            "HorizontalPodAutoscaler kube-system/coredns is inactive: condition ScalingActive is missing",
        ),
    when("just created: no status")
        .cluster(|world| drop(hpa(world).as_object_mut().and_then(|hpa| hpa.remove("status"))))
        .blocks(
            INACTIVE,
            "HorizontalPodAutoscaler kube-system/coredns is inactive: condition ScalingActive is \
             missing; and 1 more",
        ),
    when("metrics-server#906: no metrics")
        .cluster(|world| {
            *active(world) = json!({
                "type": "ScalingActive",
                "status": "False",
                "reason": "FailedGetResourceMetric",
                "message": "no metrics returned from resource metrics API",
                "lastTransitionTime": ago(180),
            });
        })
        .blocks(
            INACTIVE,
            "HorizontalPodAutoscaler kube-system/coredns is inactive: ScalingActive is False \
             (FailedGetResourceMetric): no metrics returned from resource metrics API",
        ),
    when("kubernetes#102017: the same after the return")
        .cluster(|world| {
            *active(world) = json!({"type": "ScalingActive", "status": "False", "reason": "FailedGetResourceMetric"});
        })
        .input(settle)
        .blocks(
            INACTIVE,
            "HorizontalPodAutoscaler kube-system/coredns is inactive: ScalingActive is False \
             (FailedGetResourceMetric)",
        ),
    when("Unknown is not scaling").cluster(|world| active(world)["status"] = json!("Unknown")).blocks(
        INACTIVE,
        "HorizontalPodAutoscaler kube-system/coredns is inactive: ScalingActive is Unknown \
             (ValidMetricFound)",
    ),
    when("the Deployment was scaled to zero")
        .cluster(|world| {
            active(world)["status"] = json!("False");
            active(world)["reason"] = json!("ScalingDisabled");
            hpa(world)["status"]["currentReplicas"] = json!(0);
        })
        .blocks(
            INACTIVE,
            "HorizontalPodAutoscaler kube-system/coredns is inactive: ScalingActive is False \
             (ScalingDisabled); and 1 more",
        ),
    when("it computes and cannot write")
        .cluster(|world| {
            hpa(world)["status"]["conditions"][0] =
                json!({"type": "AbleToScale", "status": "False", "reason": "FailedUpdateScale"});
        })
        .blocks(
            INACTIVE,
            "HorizontalPodAutoscaler kube-system/coredns is inactive: AbleToScale is False \
             (FailedUpdateScale)",
        ),
    when("an unknown condition type is ignored")
        .cluster(|world| hpa(world)["status"]["conditions"][2] = json!({"type": "ScaledToZero", "status": "False"}))
        .passes(SCALES),
    when("minReplicas is 1 by default")
        .cluster(|world| hpa(world)["spec"]["minReplicas"] = Value::Null)
        .blocks(HPAFloorTooLow, "HorizontalPodAutoscaler kube-system/coredns has minReplicas 1, expected at least 2"),
    when("one replica is accepted")
        .cluster(|world| hpa(world)["spec"]["minReplicas"] = json!(1))
        .input(|case| case.settings.coredns.min_replicas = 1)
        .passes("HorizontalPodAutoscaler kube-system/coredns is active: 2 replicas (minimum 1)"),
    when("below its minimum the conditions are old")
        .cluster(|world| hpa(world)["status"]["currentReplicas"] = json!(1))
        .blocks(
            HPAStale,
            "HorizontalPodAutoscaler kube-system/coredns is below its minimum: expected at least 2, \
             found 1",
        ),
    when("an older generation")
        .cluster(|world| {
            hpa(world)["metadata"]["generation"] = json!(3);
            hpa(world)["status"]["observedGeneration"] = json!(2);
        })
        .blocks(
            HPAStale,
            "the status of HorizontalPodAutoscaler kube-system/coredns is stale: observedGeneration is \
             2, expected 3",
        ),
    when("the boundary: controller manager 60 s ago")
        .cluster(|world| *lease(world) = controller_manager_lease(60))
        .passes(SCALES),
    when("the controller manager is dead").cluster(|world| *lease(world) = controller_manager_lease(61)).blocks(
        HPAStale,
        "no controller manager is updating autoscalers: Lease kube-system/kube-controller-manager \
             was renewed 1m1s ago (limit 1m)",
    ),
    when("the controller manager released its Lease")
        .cluster(|world| lease(world)["spec"]["holderIdentity"] = json!(""))
        .blocks(
            HPAStale,
            "no controller manager is updating autoscalers: Lease kube-system/kube-controller-manager \
             was released (limit 1m)",
        ),
    when("a long Lease is given twice its duration")
        .cluster(|world| {
            *lease(world) = controller_manager_lease(110);
            lease(world)["spec"]["leaseDurationSeconds"] = json!(60);
        })
        .passes(SCALES),
    when("no Lease: a managed control plane, or one without election")
        .cluster(|world| drop(world.of(Leases).pop()))
        .is_unknown(
            HPAStale,
            "Lease kube-system/kube-controller-manager does not exist, so maint cannot verify that \
             autoscalers are being updated",
        ),
    when("no Lease: one k3s server with another cloud controller")
        .cluster(|world| lone_server(world, "v1.33.4+k3s1"))
        .passes(SCALES),
    when("no Lease: one server of another distribution").cluster(|world| lone_server(world, "v1.33.4")).is_unknown(
        HPAStale,
        "Lease kube-system/kube-controller-manager does not exist, so maint cannot verify that \
             autoscalers are being updated",
    ),
    when("two autoscalers on one Deployment")
        .cluster(|world| {
            let mut second = dns_autoscaler();
            second["metadata"]["name"] = json!("dns-two");
            world.of(HorizontalPodAutoscalers).push(second);
        })
        .warns(
            HPAConflict,
            "2 autoscalers set the replicas of Deployment kube-system/coredns: HorizontalPodAutoscaler \
             kube-system/coredns, HorizontalPodAutoscaler kube-system/dns-two",
        ),
    when("beside a proportional autoscaler (RKE2)")
        .cluster(|world| proportional(world, "kube-dns-autoscaler", "rancher/hardened-cluster-autoscaler:v1.9.0", 1))
        .warns(
            HPAConflict,
            "2 autoscalers set the replicas of Deployment kube-system/coredns: HorizontalPodAutoscaler \
             kube-system/coredns, Deployment kube-system/kube-dns-autoscaler",
        ),
    when("another Deployment's autoscaler is ignored")
        .cluster(|world| hpa(world)["spec"]["scaleTargetRef"]["name"] = json!("metrics-server"))
        .warns(
            CoreDNSFloorMissing,
            "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to \
             maintain a minimum",
        ),
    when("another namespace's autoscaler is ignored")
        .cluster(|world| hpa(world)["metadata"]["namespace"] = json!("web"))
        .warns(
            CoreDNSFloorMissing,
            "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to \
             maintain a minimum",
        ),
    when("none, and nothing maintains a minimum (k3s as shipped)").cluster(no_hpa).warns(
        CoreDNSFloorMissing,
        "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to \
             maintain a minimum",
    ),
    when("none, a budget protects the replicas")
        .cluster(|world| {
            no_hpa(world);
            budget(world, "kube-dns", 1);
        })
        .does_not_apply(
            NotInstalled,
            "no HorizontalPodAutoscaler; PodDisruptionBudget kube-system/dns protects 1 replica of \
             Deployment kube-system/coredns",
        ),
    when("none, a budget of other pods")
        .cluster(|world| {
            no_hpa(world);
            budget(world, "web", 1);
        })
        .warns(
            CoreDNSFloorMissing,
            "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to \
             maintain a minimum",
        ),
    when("none, a budget that demands nothing")
        .cluster(|world| {
            no_hpa(world);
            budget(world, "kube-dns", 0);
        })
        .warns(
            CoreDNSFloorMissing,
            "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to \
             maintain a minimum",
        ),
    when("none, a proportional autoscaler is active")
        .cluster(|world| {
            no_hpa(world);
            proportional(world, "dns-scaler", "registry.k8s.io/cpa/cluster-proportional-autoscaler:v1.9.0", 1);
        })
        .does_not_apply(
            NotInstalled,
            "no HorizontalPodAutoscaler; Deployment kube-system/kube-dns-autoscaler scales the replicas",
        ),
    when("none, a proportional autoscaler that is not ready")
        .cluster(|world| {
            no_hpa(world);
            proportional(world, "kube-dns-autoscaler", "x", 0);
        })
        .warns(
            CoreDNSFloorMissing,
            "Deployment kube-system/coredns (replicas: 2) has no autoscaler or PodDisruptionBudget to \
             maintain a minimum",
        ),
    when("CoreDNS as a DaemonSet")
        .cluster(|world| {
            no_hpa(world);
            world.of(Deployments).clear();
        })
        .does_not_apply(NotInstalled, "no Deployment backs the DNS Service"),
    when("failed")
        .input(|case| {
            case.facts.horizontal_pod_autoscalers =
                Observation::Failed { kind: FailureKind::Server, detail: "500".to_owned(), at: now() }
        })
        .is_unknown(ObservationFailed, "cannot read horizontal-pod-autoscalers (server): 500"),
    when("absent, though built in")
        .input(|case| case.facts.horizontal_pod_autoscalers = Observation::Absent { at: now() })
        .is_unknown(
            ObservationFailed,
            "the API server reports that horizontal-pod-autoscalers do not exist, although the kind is \
             built in",
        ),
    when("stale")
        .input(|case| {
            if let Observation::Known { at, .. } = &mut case.facts.horizontal_pod_autoscalers {
                *at = now() - SignedDuration::from_secs(31);
            }
        })
        .is_unknown(ObservationStale, "data for horizontal-pod-autoscalers is stale: 31s old (limit 30s)"),
    when("malformed").cluster(|world| active(world)["status"] = json!(true)).is_unknown(
        ObservationMalformed,
        "HorizontalPodAutoscaler kube-system/coredns: status.conditions[1].status is a boolean, \
             expected a string",
    ),
    when("budgets failed and there is no autoscaler")
        .cluster(no_hpa)
        .input(|case| {
            case.facts.pod_disruption_budgets =
                Observation::Failed { kind: FailureKind::Forbidden, detail: "403".to_owned(), at: now() }
        })
        .is_unknown(ObservationFailed, "cannot read pod-disruption-budgets (forbidden): 403"),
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

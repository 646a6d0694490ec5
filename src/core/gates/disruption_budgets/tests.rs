//! Tests for gate `disruption-budgets`.

use serde_json::json;

use super::super::support::drain::testing::{budget, daemon, daemon_set, pod};
use super::super::testing::table::{Row, Table};
use super::super::testing::{Case, World, survivors};
use super::GATE;
use crate::api::{Reason, SourceId, Status, Strategy};
use crate::facts::{FailureKind, Observation};

/// Two of three pods are on the node, and the budget allows one eviction at a time.
fn world() -> World {
    let mut world = World::healthy();
    *world.of(SourceId::TargetPods) = vec![pod("web-a"), pod("web-b")];
    *world.of(SourceId::PodDisruptionBudgets) = vec![budget("web", 2, 3, 3)];
    world
}

const TABLE: Table = Table(&GATE, world);

fn same(_: &mut World) {}
fn start(_: &mut Case) {}

#[test]
fn permanent_budgets_block_and_exhausted_budgets_warn() {
    let rows: [Row; 13] = [
        ("one at a time", same, start, Status::Pass, Reason::Passed, "worker2 has 2 pods to evict in 1 wave"),
        (
            "minAvailable equals the replica count",
            |w| w.of(SourceId::PodDisruptionBudgets)[0] = budget("web", 3, 3, 3),
            start,
            Status::Block,
            Reason::DisruptionBudgetPermanent,
            "budget shop/web: ",
        ),
        (
            "two on one pod",
            |w| {
                let mut second = budget("all", 1, 3, 3);
                second["spec"]["selector"] = json!({});
                w.of(SourceId::PodDisruptionBudgets).push(second);
            },
            start,
            Status::Block,
            Reason::DisruptionBudgetsOverlap,
            "shop/web-a has more than one budget (shop/web, shop/all)",
        ),
        (
            "a pod elsewhere is not Ready: for now",
            |w| w.of(SourceId::PodDisruptionBudgets)[0] = budget("web", 2, 2, 3),
            start,
            Status::Warn,
            Reason::DisruptionBudgetExhausted,
            "budget shop/web: ",
        ),
        (
            "without /scale",
            |w| {
                let one = &mut w.of(SourceId::PodDisruptionBudgets)[0];
                one["status"]["disruptionsAllowed"] = json!(0);
                one["status"]["conditions"] = json!([{"type": "DisruptionAllowed", "status": "False", "reason": "SyncFailed", "message": "foos.example.com does not implement the scale subresource"}]);
            },
            start,
            Status::Block,
            Reason::DisruptionBudgetPermanent,
            "scale subresource",
        ),
        (
            "a budget of another namespace",
            |w| {
                let mut other = budget("web", 3, 3, 3);
                other["metadata"]["namespace"] = json!("other");
                w.of(SourceId::PodDisruptionBudgets)[0] = other;
            },
            start,
            Status::Pass,
            Reason::Passed,
            "worker2 has 2 pods to evict",
        ),
        (
            "a permanent one over pods that stay",
            |w| {
                *w.of(SourceId::TargetPods) = vec![daemon("agent-a", "agent")];
                *w.of(SourceId::DaemonSets) = vec![daemon_set("agent")];
                w.of(SourceId::PodDisruptionBudgets)[0] = budget("web", 3, 3, 3);
            },
            start,
            Status::Pass,
            Reason::Passed,
            "worker2 has nothing to drain",
        ),
        (
            "a permanent one over pods of another node",
            |w| {
                for pod in w.of(SourceId::TargetPods) {
                    pod["spec"]["nodeName"] = json!("worker1");
                }
                w.of(SourceId::PodDisruptionBudgets)[0] = budget("web", 3, 3, 3);
            },
            start,
            Status::Pass,
            Reason::Passed,
            "worker2 has nothing to drain",
        ),
        (
            "cordon-only",
            |w| w.of(SourceId::PodDisruptionBudgets)[0] = budget("web", 3, 3, 3),
            |case| case.strategy = Strategy::CordonOnly,
            Status::NotApplicable,
            Reason::Passed,
            "cordon-only evicts no pod",
        ),
        (
            "budgets failed",
            same,
            |case| {
                case.facts.pod_disruption_budgets =
                    Observation::Failed { kind: FailureKind::Forbidden, detail: "no".to_owned(), at: case.now }
            },
            Status::Unknown,
            Reason::ObservationFailed,
            "cannot read pod-disruption-budgets",
        ),
        (
            "pods failed",
            same,
            |case| {
                case.facts.target_pods =
                    Observation::Failed { kind: FailureKind::Timeout, detail: "no".to_owned(), at: case.now }
            },
            Status::Unknown,
            Reason::ObservationFailed,
            "cannot read target-pods",
        ),
        (
            "pods not queried",
            same,
            |case| case.facts.target_pods = Observation::NotAsked,
            Status::Unknown,
            Reason::NotAsked,
            "no data for target-pods: not queried",
        ),
        (
            "a pod without its phase",
            |w| w.of(SourceId::TargetPods)[0]["status"]["conditions"] = json!("odd"),
            start,
            Status::Unknown,
            Reason::ObservationMalformed,
            "Pod shop/web-a",
        ),
    ];
    TABLE.check(&rows);
}

#[test]
fn mutations_do_not_turn_a_block_into_a_pass() {
    let mut world = world();
    *world.of(SourceId::TargetPods) = vec![pod("web-a")];
    world.of(SourceId::PodDisruptionBudgets)[0] = budget("web", 3, 3, 3);
    let left = survivors(&GATE, &world, |_| {});
    // Each of these mutations yields a different pod or budget, or a pod that Kubernetes allows to be evicted.
    let allowed = [
        "target-pods web-a: metadata.namespace",
        "target-pods web-a: metadata.labels",
        "target-pods web-a: metadata.ownerReferences",
        "target-pods web-a: spec.nodeName",
        "target-pods web-a: status.phase",
        "target-pods web-a: status.conditions",
        "pod-disruption-budgets web: metadata.namespace",
        "pod-disruption-budgets web: spec.selector",
        // Without these fields, the budget counts as not yet computed and is reported as exhausted.
        "pod-disruption-budgets web: metadata.generation",
        "pod-disruption-budgets web: status.observedGeneration",
    ];
    let bad: Vec<_> = left.iter().filter(|path| !allowed.iter().any(|start| path.starts_with(start))).collect();
    assert!(bad.is_empty(), "{bad:#?}");
}

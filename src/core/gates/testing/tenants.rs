//! What the owner of one namespace can create there must not change the findings of nodes on which it has no pod.

use super::prelude::*;
use crate::config::Exemption;
use crate::facts::{EndpointSlice, Item, Pod, Source};
use crate::gates::{GateSpec, backups, daemon_sets_of, databases, disruption_budgets, static_pods, workloads};

fn of_tenant(mut object: Value) -> Value {
    object["metadata"]["namespace"] = json!("a-tenant");
    object
}

/// A pod that is not Ready and claims to be a static scheduler.
fn scheduler(node: &str, is_annotated: bool, status: Value) -> Value {
    let mut pod = of_tenant(static_pods::tests::mirror_pod("kube-scheduler", node));
    pod["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "v1", "kind": "Node", "name": node, "controller": true}]);
    if !is_annotated {
        pod["metadata"]["annotations"] = json!({});
    }
    pod["status"] = status;
    pod
}

#[test]
fn static_pod_outside_kube_system_needs_the_status_of_a_kubelet() {
    let running = || json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]});
    let mut unscheduled = scheduler("worker1", false, json!({"phase": "Pending"}));
    unscheduled["spec"]["nodeName"] = Value::Null;
    for (moment, node) in [(Start, "worker1"), (Handover, "worker1"), (Verify, "worker2"), (Settle, "worker1")] {
        for (name, pod, status) in [
            ("a real one", scheduler(node, true, running()), Block),
            ("no kubelet runs it", scheduler(node, true, json!({"phase": "Pending"})), NotApplicable),
            ("an ordinary pod that names its node as owner", scheduler(node, false, running()), NotApplicable),
            ("the same, but not scheduled", unscheduled.clone(), NotApplicable),
        ] {
            let mut world = World::healthy();
            world.0.extend([StaticPods, TargetPods].map(|source| (source, vec![pod.clone()])));
            let finding = Case { moment, ..world.case() }.evaluate(&static_pods::GATE);
            assert_eq!(finding.status, status, "{name} at {moment}: {finding:?}");
        }
    }
}

/// A cluster of one instance with reconciliation disabled, a backup of it, and pods with its label.
fn database(status: &Value, pods: &[Value]) -> World {
    let mut world = World::healthy();
    let metadata = json!({"name": "pg", "annotations": {"cnpg.io/reconciliationLoop": "disabled"}});
    let cluster = json!({"metadata": metadata, "spec": {"instances": 1}, "status": status});
    let backup = json!({"metadata": {"name": "pg"}, "spec": {"cluster": {"name": "pg"}}});
    *world.of(CnpgClusters) = vec![of_tenant(cluster)];
    *world.of(CnpgBackups) = vec![of_tenant(backup)];
    *world.of(CnpgPods) = pods.iter().cloned().map(of_tenant).collect();
    world
}

#[test]
fn database_blocks_only_the_nodes_of_its_pods_or_can_be_exempted() {
    let healthy = json!({"readyInstances": 1, "currentPrimary": "pg-1", "targetPrimary": "pg-1",
        "conditions": [{"type": "Ready", "status": "True"}]});
    let member = |spec: Value, phase: &str| {
        let metadata = json!({"name": "pg-2", "labels": {"cnpg.io/cluster": "pg"}});
        json!({"metadata": metadata, "spec": spec, "status": {"phase": phase}})
    };
    let here = || member(json!({"nodeName": "worker2"}), "Running");
    for (name, mut world, expected) in [
        ("never reconciled", database(&Value::Null, &[]), [Warn, Pass]),
        ("never reconciled, with a pod on the target", database(&Value::Null, &[here()]), [Block, Block]),
        ("a pod that is not scheduled", database(&healthy, &[member(json!({}), "Pending")]), [Warn, Pass]),
        ("a running pod whose node is unknown", database(&healthy, &[member(json!({}), "Running")]), [Block, Block]),
    ] {
        let findings = [&databases::GATE, &backups::GATE].map(|gate: &GateSpec| world.case().evaluate(gate));
        assert_eq!(findings.each_ref().map(|finding| finding.status), expected, "{name}: {findings:#?}");
    }
    let mut world = database(&Value::Null, &[]);
    for moment in [Handover, Settle] {
        assert_eq!(Case { moment, ..world.case() }.evaluate(&databases::GATE).status, Warn, "created before {moment}");
    }
    // Its status counts a pod that is gone. That pod could be on any node.
    let mut world = database(&healthy, &[]);
    assert_eq!(world.case().evaluate(&databases::GATE).status, Block);
    let mut case = world.case();
    case.settings.exemptions.push(Exemption { object: "Cluster a-tenant/pg".to_owned(), reason: "a test".to_owned() });
    assert_eq!(case.evaluate(&databases::GATE).status, Warn);
}

#[test]
fn many_daemon_sets_displace_none_of_another_namespace() {
    let mut world = World::healthy();
    let many = (0..workloads::MAX_DAEMON_SETS).map(|number| format!("set-{number}"));
    *world.of(TargetPods) = many.map(|name| of_tenant(daemon(&name, &name))).chain([daemon("a", "agent")]).collect();
    let recorded = daemon_sets_of(&world.case().facts.target_pods, "worker2");
    assert_eq!(recorded.len(), workloads::MAX_DAEMON_SETS);
    assert!(recorded.is_sorted() && recorded.last().is_some_and(|name| name.ends_with("/agent")), "{recorded:?}");
}

/// The estimate of a drain is the sum of its waves.
#[test]
fn longest_grace_period_only_warns() {
    let mut endless = of_tenant(pod("web-a"));
    endless["spec"]["terminationGracePeriodSeconds"] = json!(i64::MAX);
    let mut later = pod("dns");
    later["spec"]["priorityClassName"] = json!("system-cluster-critical");
    let mut world = World::healthy();
    *world.of(TargetPods) = vec![endless.clone(), later];
    assert_eq!(world.case().evaluate(&disruption_budgets::GATE).status, Pass);
    assert_eq!(world.case().evaluate(&workloads::GATE).reason, GraceTooLong);
    endless["metadata"]["deletionGracePeriodSeconds"] = json!(i64::MAX);
    assert!(matches!(Pod::item(&endless), Item::Valid(pod) if pod.deletion_grace_seconds == Some(pod.grace_seconds)));
}

#[test]
fn pods_that_service_kubernetes_selects_are_no_api_servers() {
    for (namespace, manager, expected) in [
        ("default", None, true),
        ("default", Some("endpointslicemirroring-controller.k8s.io"), true),
        ("default", Some("endpointslice-controller.k8s.io"), false),
        ("a-tenant", None, false),
    ] {
        let mut labels = json!({"kubernetes.io/service-name": "kubernetes"});
        if let Some(manager) = manager {
            labels["endpointslice.kubernetes.io/managed-by"] = json!(manager);
        }
        let slice = EndpointSlice::item(&json!({"metadata": {"name": "a", "namespace": namespace, "labels": labels}}));
        assert!(
            matches!(slice, Item::Valid(slice) if slice.lists_api_servers() == expected),
            "{namespace} {manager:?}"
        );
    }
}

//! Tests of the drain preview as text and JSON.

use serde_json::{Value, json};

use super::DrainPlan;
use crate::drain::testing::{
    Cluster, budget_document, now, pod_document, settings, stateful_pod, status, with_view, workload,
};
use crate::text::command::plain;

fn plan(cluster: &Cluster) -> DrainPlan {
    with_view(&cluster.facts(now()), &settings(""), now(), |view| DrainPlan::from_view(view, 1800))
}

fn grace(name: &str, labels: Value, seconds: i64) -> Value {
    pod_document(name, json!({"metadata": {"labels": labels}, "spec": {"terminationGracePeriodSeconds": seconds}}))
}

#[test]
fn prints_the_verdict_before_the_details() {
    let cluster = Cluster {
        pods: vec![
            grace("web-1", json!({"app": "web"}), 10),
            grace("web-2", json!({"app": "web"}), 10),
            grace("api-1", json!({"app": "api"}), 20),
            pod_document(
                "dns-1",
                json!({"metadata": {"namespace": "kube-system"}, "spec": {"priorityClassName": "system-cluster-critical"}}),
            ),
            pod_document(
                "static",
                json!({"metadata": {"annotations": {"kubernetes.io/config.mirror": "x"}, "ownerReferences": []}}),
            ),
            pod_document("done", json!({"status": {"phase": "Succeeded"}})),
        ],
        budgets: vec![budget_document("web", json!({}))],
        replica_sets: vec![workload("web", 1, 1)],
        ..Cluster::default()
    };
    let expected = "\
n1 has 4 pods to evict in 2 waves, at most 1m20s of grace periods
budget shop/web (waves): 2 pods on this node, 1 at a time
wave 1 (ordinary): 3 pods, at most 50s
  shop/api-1 (grace 20s)
  shop/web-1 (grace 10s, budget shop/web)
  shop/web-2 (grace 10s, budget shop/web)
wave 2 (critical): 1 pod, at most 30s
  kube-system/dns-1 (grace 30s)
stays: 2 pods
  shop/done (finished)
  shop/static (static pod)
note: has one replica, and is briefly down: kube-system/web, shop/web
";
    assert_eq!(plan(&cluster).to_string(), expected);
}

#[test]
fn lists_unevictable_pods_first_with_a_remedy() {
    let web = || pod_document("web-1", json!({}));
    let bare = || pod_document("bare", json!({"metadata": {"labels": {"app": "x"}, "ownerReferences": []}}));
    let rows: Vec<(&str, Vec<Value>, Vec<Value>, &str)> = vec![
        (
            "bare",
            vec![bare()],
            vec![],
            "n1 cannot be drained: 1 pod cannot be evicted\ncannot evict: shop/bare has no controller and would \
             not be recreated\n  delete it, or allow its eviction: kubectl -n shop annotate pod bare \
             maint.dev/evict=true\n",
        ),
        (
            "two budgets",
            vec![web()],
            vec![budget_document("a", json!({})), budget_document("b", json!({}))],
            "n1 cannot be drained: 1 pod cannot be evicted\ncannot evict: shop/web-1 has more than one budget \
             (shop/a, shop/b), so every eviction is refused\n  change the selectors so that only one budget \
             covers it\n",
        ),
        (
            "a permanent budget",
            vec![web()],
            vec![budget_document("a", crate::drain::testing::status(0, 2, 2, 2))],
            "n1 cannot be drained: 1 pod cannot be evicted\ncannot evict: shop/web-1 is blocked by budget \
             shop/a: it requires all of its pods (2) to be healthy\n  minAvailable is ? with 2 pods: replace it with \
             maxUnavailable: 1, or scale the workload up\n",
        ),
        (
            "two of them",
            vec![bare(), web()],
            vec![budget_document("a", status(0, 2, 2, 2))],
            "n1 cannot be drained: 2 pods cannot be evicted\n",
        ),
        (
            "blocked for now",
            vec![web()],
            vec![budget_document("a", status(0, 2, 2, 3))],
            "n1 has 1 pod to evict, but 1 budget currently allows no eviction\nbudget shop/a (now): 1 of 3 pods \
             unhealthy, and it needs 2 healthy\n  it allows evictions again when the pods recover\nwave 1 \
             (ordinary): 1 pod, at most 30s\n  shop/web-1 is blocked by budget shop/a: it needs 2 healthy pods and \
             has 2\n",
        ),
        ("nothing", vec![], vec![], "n1 has nothing to drain\n"),
        (
            "malformed budgets",
            vec![web()],
            vec![budget_document("a", json!({"status": {"expectedPods": null}}))],
            "cannot determine whether n1 can be drained: PodDisruptionBudget shop/a: status.expectedPods is \
             null\nunknown: PodDisruptionBudget shop/a: status.expectedPods is null\n",
        ),
    ];
    for (row, pods, budgets, expected) in rows {
        let found = plan(&Cluster { pods, budgets, ..Cluster::default() });
        assert!(plain(&found.to_string()).starts_with(expected), "{row}:\n{found}");
        assert_eq!(found.estimate_seconds.is_none(), row != "nothing", "{row}: an estimate only where nothing blocks");
    }
}

#[test]
fn estimate_counts_the_rounds_of_the_slowest_queue() {
    let web = |count: usize| -> Vec<Value> {
        (0..count).map(|n| grace(&format!("web-{n}"), json!({"app": "web"}), 30)).collect()
    };
    let sets = |count: usize| -> Vec<Value> { (0..count).map(|n| stateful_pod("db", n)).collect() };
    let unready = pod_document(
        "web-9",
        json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}, "spec": {"terminationGracePeriodSeconds": 5}}),
    );
    let rows: Vec<(&str, Vec<Value>, i64, i64)> = vec![
        ("one", web(1), 1, 30),
        ("two, one at a time", web(2), 1, 90),
        ("five, two at a time", web(5), 2, 150),
        ("five, five at a time", web(5), 5, 30),
        ("a StatefulSet's, one at a time", sets(3), 1, 150),
        ("one that the budget lets go beside", [web(1), vec![unready]].concat(), 1, 30),
    ];
    for (row, pods, allowed, expected) in rows {
        let budgets = vec![budget_document("web", status(allowed, 9, 4, 9))];
        let found = plan(&Cluster { pods, budgets, ..Cluster::default() });
        assert_eq!(found.estimate_seconds, Some(expected), "{row}:\n{found}");
    }
    let long = plan(&Cluster { pods: vec![grace("web-0", json!({}), 7200)], ..Cluster::default() });
    assert!(
        long.verdict_line().ends_with("at most 2h of grace periods (the timeout is 30m)"),
        "{}",
        long.verdict_line()
    );
}

#[test]
fn serializes_as_json() {
    let cluster = Cluster {
        pods: vec![pod_document("web-1", json!({}))],
        budgets: vec![budget_document("web", json!({}))],
        ..Cluster::default()
    };
    let expected = json!({
        "node": "n1",
        "waves": [{"wave": {"order": 0, "kind": "ordinary"}, "estimateSeconds": 30,
            "pods": [{"namespace": "shop", "name": "web-1", "graceSeconds": 30, "budget": "shop/web"}]}],
        "stays": [], "never": [],
        "budgets": [{"namespace": "shop", "name": "web", "verdict": "waves", "pods": 1, "allowed": 1, "rounds": 1,
            "why": "1 pod on this node, 1 at a time"}],
        "warnings": [], "estimateSeconds": 30, "deadlineSeconds": 1800,
    });
    assert_eq!(serde_json::to_value(plan(&cluster)).expect("JSON"), expected);
}

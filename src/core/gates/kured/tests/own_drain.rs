//! Rows for the only node, whose pods must survive kured's own drain.

use crate::api::Action;
use crate::gates::testing::prelude::*;

/// One node with one replica of maint that tolerates the cordon.
fn world() -> World {
    let mut world = World::healthy().with_kured();
    world.of(Nodes).retain(|node| node["metadata"]["name"] == "worker2");
    let mut own = pod("maint-a");
    own["metadata"]["namespace"] = json!("maint");
    own["metadata"]["labels"]["app.kubernetes.io/name"] = json!("maint");
    own["spec"]["tolerations"] = json!([{"key": "node.kubernetes.io/unschedulable", "operator": "Exists"}]);
    world.of(TargetPods).push(own);
    world
}

fn intolerant(world: &mut World) {
    world.named(TargetPods, "maint-a")["spec"]["tolerations"] = json!([]);
}

fn protect(world: &mut World, namespace: &str, desired: i64, expected: i64) {
    let mut budget = budget("budget", desired, 1, expected);
    budget["metadata"]["namespace"] = json!(namespace);
    world.of(PodDisruptionBudgets).push(budget);
}

fn protected_dns(world: &mut World) {
    let mut dns = pod("coredns-a");
    dns["metadata"]["namespace"] = json!("kube-system");
    dns["metadata"]["labels"]["k8s-app"] = json!("kube-dns");
    world.of(TargetPods).push(dns);
    protect(world, "kube-system", 1, 1);
}

pub(super) fn table() -> Table {
    use Reason::OwnPodCannotRestart as Own;
    fn by_pod(case: &mut Case) {
        case.run = Some(RunContext { action: Some(Action::Pod), ..RunContext::default() });
    }
    let rows: &[Row] = &[
        ("one replica", |w| protect(w, "maint", 0, 1), start, Pass, Passed, ""),
        ("no toleration", intolerant, start, Block, Own, "would stay cordoned"),
        ("another action", intolerant, by_pod, NotApplicable, Passed, ""),
        ("a second replica is Pending", |w| protect(w, "maint", 1, 2), start, Block, Own, "singleNode=true"),
        ("DNS has a budget", protected_dns, start, Block, DisruptionBudgetPermanent, "coredns-a"),
    ];
    Table::new(world, rows)
}

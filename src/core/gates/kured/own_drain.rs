//! Checks the pods that maint leaves running and kured's own drain evicts: maint's pod, and DNS on the only node.
//!
//! kured removes only its own cordon, so nothing would uncordon the node if maint's replacement could not start on it.

use super::super::support::drain;
use super::super::{Draft, GateInput};
use crate::api::{Evidence, Moment, Reason};
use crate::drain::{Disposition, StayReason, budget_conflict, is_only_node};

const REMEDY: &str = "run one replica that tolerates node.kubernetes.io/unschedulable (chart value singleNode=true)";

pub(super) fn check<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) {
    if input.moment != Moment::Start || !(input.settings.run.allow_self || is_only_node(input.facts)) {
        return;
    }
    let Some(view) = drain::classify_pods(draft, input) else { return };
    for entry in view.entries.iter().filter(|entry| entry.is_left_running()) {
        let name = entry.pod.metadata.full_name();
        let object = format!("Pod {name}");
        let is_own = entry.disposition == Disposition::Stays(StayReason::Own);
        if is_own && !entry.pod.placement.tolerates_cordon() {
            let message = format!(
                "kured's drain would evict maint's pod {name}, whose replacement could start on no node, so {} would \
                 stay cordoned; {REMEDY}",
                input.target
            );
            draft.block(
                Reason::OwnPodCannotRestart,
                message,
                Evidence::new(object, "tolerates the cordon", "no", "yes"),
            );
        } else if let Some(conflict) = budget_conflict(&view, entry) {
            let (reason, remedy) = if is_own {
                (Reason::OwnPodCannotRestart, REMEDY)
            } else {
                (Reason::DisruptionBudgetPermanent, "let the budget allow all DNS pods to be down, or remove it")
            };
            let message = format!("kured's drain could not evict pod {name}, which {}; {remedy}", conflict.why);
            draft.block(reason, message, Evidence::new(object, "eviction", "refused", "allowed"));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::GATE;
    use crate::api::{Action, Reason, SourceId, Status};
    use crate::gates::RunContext;
    use crate::gates::testing::table::{Row, Table};
    use crate::gates::testing::{Case, World};
    use crate::testing::{budget, pod};

    /// One node with one replica of maint that tolerates the cordon.
    fn world() -> World {
        let mut world = World::healthy().with_kured();
        world.of(SourceId::Nodes).retain(|node| node["metadata"]["name"] == "worker2");
        let mut own = pod("maint-a");
        own["metadata"]["namespace"] = json!("maint");
        own["metadata"]["labels"]["app.kubernetes.io/name"] = json!("maint");
        own["spec"]["tolerations"] = json!([{"key": "node.kubernetes.io/unschedulable", "operator": "Exists"}]);
        world.of(SourceId::TargetPods).push(own);
        world
    }

    fn intolerant(world: &mut World) {
        world.named(SourceId::TargetPods, "maint-a")["spec"]["tolerations"] = json!([]);
    }

    fn protect(world: &mut World, namespace: &str, desired: i64, expected: i64) {
        let mut budget = budget("budget", desired, 1, expected);
        budget["metadata"]["namespace"] = json!(namespace);
        world.of(SourceId::PodDisruptionBudgets).push(budget);
    }

    fn protected_dns(world: &mut World) {
        let mut dns = pod("coredns-a");
        dns["metadata"]["namespace"] = json!("kube-system");
        dns["metadata"]["labels"]["k8s-app"] = json!("kube-dns");
        world.of(SourceId::TargetPods).push(dns);
        protect(world, "kube-system", 1, 1);
    }

    #[test]
    fn only_node_must_survive_the_drain_of_kured() {
        use {Reason::OwnPodCannotRestart as Own, Status::Block};
        fn start(_: &mut Case) {}
        fn by_pod(case: &mut Case) {
            case.run = Some(RunContext { action: Some(Action::Pod), ..RunContext::default() });
        }
        let rows: &[Row] = &[
            ("one replica", |w| protect(w, "maint", 0, 1), start, Status::Pass, Reason::Passed, ""),
            ("no toleration", intolerant, start, Block, Own, "would stay cordoned"),
            ("another action", intolerant, by_pod, Status::NotApplicable, Reason::Passed, ""),
            ("a second replica is Pending", |w| protect(w, "maint", 1, 2), start, Block, Own, "singleNode=true"),
            ("DNS has a budget", protected_dns, start, Block, Reason::DisruptionBudgetPermanent, "coredns-a"),
        ];
        Table(&GATE, world).check(rows);
    }
}

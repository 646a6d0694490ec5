//! Drains node n1 of database `shop/db`. Its primary is `db-1` until a test switches over.

use serde_json::{Value, json};

use super::*;
use crate::drain::testing::{self, NODE, merge, now, pod_document, settings, with_view};
use crate::drain::{DatabaseBaseline, DrainPlan, EvictionHistory, WaitReason, expected_downtime, next_step};
use crate::facts::Facts;
use crate::facts::{FailureKind, Listed, Source};
use crate::text::command::plain;

struct World {
    cluster: Value,
    pods: Vec<Value>,
    outage_is_accepted: bool,
    was_failing: bool,
    is_readable: bool,
}

fn known<S: Source>(documents: &[Value]) -> Listed<S> {
    Observation::Known { value: documents.iter().map(S::item).collect(), at: now() }
}

impl World {
    /// One Ready instance on each of these nodes, without budgets.
    fn on(nodes: &[&str]) -> Self {
        let instance = |(node, number): (&&str, usize)| {
            let role = if number == 1 { "primary" } else { "replica" };
            let owner = json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "name": "db", "uid": "db",
                "controller": true});
            let over = json!({
                "metadata": {"ownerReferences": [owner], "labels": {"cnpg.io/cluster": "db", "cnpg.io/instanceRole": role}},
                "spec": {"nodeName": node, "restartPolicy": "Always", "terminationGracePeriodSeconds": 1800,
                    "volumes": [{"name": "shm", "emptyDir": {}}]}});
            pod_document(&format!("db-{number}"), over)
        };
        let cluster = json!({"metadata": {"name": "db", "namespace": "shop"}, "spec": {"instances": nodes.len()},
            "status": {"currentPrimary": "db-1", "targetPrimary": "db-1"}});
        let pods = nodes.iter().zip(1..).map(instance).collect();
        Self { cluster, pods, outage_is_accepted: false, was_failing: false, is_readable: true }
    }

    fn with(mut self, pod: &str, over: Value) -> Self {
        merge(self.pods.iter_mut().find(|one| one["metadata"]["name"] == pod).expect("the pod"), over);
        self
    }

    fn without(mut self, pod: &str) -> Self {
        self.pods.retain(|one| one["metadata"]["name"] != pod);
        self
    }

    fn status(mut self, over: Value) -> Self {
        merge(&mut self.cluster["status"], over);
        self
    }

    fn role(self, pod: &str, role: &str) -> Self {
        self.with(pod, json!({"metadata": {"labels": {"cnpg.io/instanceRole": role}}}))
    }

    fn unready(self, pod: &str) -> Self {
        self.with(pod, json!({"status": {"conditions": []}}))
    }

    fn unschedulable(self, pod: &str) -> Self {
        let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable"});
        self.with(pod, json!({"spec": {"nodeName": null}, "status": {"phase": "Pending", "conditions": [condition]}}))
    }

    fn pinned(self, pod: &str) -> Self {
        self.with(pod, json!({"spec": {"nodeSelector": {"kubernetes.io/hostname": NODE}}}))
    }

    fn switching(self) -> Self {
        self.status(json!({"targetPrimary": "db-2"})).role("db-1", "unhealthy")
    }

    fn promoted(self) -> Self {
        self.switching().status(json!({"currentPrimary": "db-2"}))
    }

    fn switched(self) -> Self {
        self.promoted().role("db-1", "replica").role("db-2", "primary")
    }

    fn failing_at_start(self) -> Self {
        Self { was_failing: true, ..self }
    }

    fn operator(mut self) -> Self {
        self.pods.push(pod_document(
            "operator",
            json!({"metadata": {"labels": {"app.kubernetes.io/name": cnpg::OPERATOR}}}),
        ));
        self
    }

    fn plugin(mut self) -> Self {
        self.pods.push(pod_document("plugin", json!({})));
        self
    }

    fn inspect<T>(&self, inspect: impl FnOnce(&DrainView<'_>) -> T) -> T {
        let failed = Observation::Failed { kind: FailureKind::Timeout, detail: "timed out".to_owned(), at: now() };
        let slice = json!({"metadata": {"name": "s", "namespace": "shop", "labels": {cnpg::PLUGIN_LABEL: "barman"}},
            "endpoints": [{"targetRef": {"name": "plugin"}}]});
        let facts = Facts {
            cnpg_plugins: known(&[slice]),
            cnpg_clusters: known(std::slice::from_ref(&self.cluster)),
            cnpg_pods: if self.is_readable { known(&self.pods) } else { failed },
            ..testing::Cluster { pods: self.pods.clone(), ..Default::default() }.facts(now())
        };
        with_view(&facts, &settings(""), now(), |view| {
            let named_if = |is_named: bool| is_named.then(|| "shop/db".to_owned()).into_iter().collect();
            let mut view = view.clone();
            view.databases =
                DatabaseBaseline { failing: named_if(self.was_failing), outages: named_if(self.outage_is_accepted) };
            inspect(&view)
        })
    }

    /// Each pod that must leave, with `goes` or the cause of its wait.
    fn step(&self) -> String {
        let step = self.inspect(|view| next_step(view, &EvictionHistory::default(), now()));
        let describe = |pod: &crate::drain::WaitingPod| match &pod.why {
            WaitReason::Evicting => format!("{} goes", pod.name),
            WaitReason::DatabaseOrder(wait) => format!("{}: {}", pod.name, wait.detail()),
            other => format!("{} {}", pod.name, other.summary()),
        };
        step.waiting.iter().map(describe).collect::<Vec<_>>().join("; ")
    }
}

fn assert_steps<const N: usize>(rows: [(World, &str); N]) {
    for (world, expected) in rows {
        assert_eq!(crate::text::command::plain(&world.step()), expected);
    }
}

#[test]
fn a_primary_stays_until_another_instance_has_its_role() {
    let pair = || World::on(&["n1", "n2"]);
    assert_steps([
        (pair(), "db-1: the operator has not begun the switchover"),
        (pair().switching(), "db-1: it is switching over to db-2"),
        (pair().promoted(), "db-1: the operator has not labeled db-2 as the primary"),
        (pair().switched().unready("db-2"), "db-1: its primary db-2 is not Ready"),
        (pair().status(json!({"targetPrimary": "pending"})), "db-1: it is failing over"),
        (pair().switched(), "db-1 goes"),
        (pair().switched().unready("db-1"), "db-1 goes"),
        (World { is_readable: false, ..pair().switched() }, "db-1: cannot read their pods: timed out"),
    ]);
}

#[test]
fn standbys_leave_first_and_one_at_a_time() {
    let (shared, two) = (|| World::on(&["n1", "n2", "n1"]), || World::on(&["n2", "n1", "n1"]));
    let starting = json!({"spec": {"nodeName": "n2"}, "status": {"phase": "Pending", "conditions": []}});
    assert_steps([
        (shared(), "db-1: db-3 leaves first; db-3 goes"),
        // The primary's wave does not hold up a standby that would be evicted late.
        (shared().pinned("db-3"), "db-1: db-3 leaves first; db-3 goes"),
        (shared().switched().pinned("db-3").unschedulable("db-3"), "db-1 goes"),
        (two(), "db-2 goes; db-3: another one is leaving"),
        (two().without("db-2"), "db-3: the operator has not created all of them"),
        (
            two().with("db-2", starting),
            "db-3: db-2 is not Ready (its containers have not started; see `kubectl -n shop describe pod db-2`)",
        ),
        (two().with("db-2", json!({"spec": {"nodeName": "n2"}})), "db-3 goes"),
        (two().unready("db-3"), "db-2: db-3 is not Ready (Running, but its readiness checks do not pass); db-3 goes"),
    ]);
}

#[test]
fn a_primary_without_a_successor_goes_only_if_that_was_expected() {
    let stranded = || World::on(&["n1", "n1"]).unschedulable("db-2");
    let waits = "db-1: the operator has not begun the switchover";
    assert_steps([
        (World::on(&["n1"]), "db-1 goes"),
        (stranded(), waits),
        (stranded().pinned("db-2"), "db-1 goes"),
        (World { outage_is_accepted: true, ..stranded() }, "db-1 goes"),
        (World { outage_is_accepted: true, ..World::on(&["n1", "n2"]) }, waits),
        (World::on(&["n1", "n2"]).unready("db-2"), waits),
        (World::on(&["n1", "n2"]).unready("db-2").failing_at_start(), "db-1 goes"),
        (World::on(&["n1", "n2", "n2"]).unready("db-3").failing_at_start(), "db-1 goes"),
        (World::on(&["n1", "n2", "n2"]).unschedulable("db-3").failing_at_start(), waits),
    ]);
}

#[test]
fn the_operator_leaves_when_no_database_needs_it() {
    let (pair, elsewhere) = (|| World::on(&["n1", "n2"]).operator(), || World::on(&["n2", "n2"]).operator());
    assert_steps([
        (pair().switched(), "db-1 goes; operator: shop/db-1 leaves first"),
        (pair().switched().pinned("db-1"), "db-1 goes; operator: shop/db-1 leaves first"),
        (pair().switched().without("db-1"), "operator: an instance of shop/db has no pod yet"),
        (pair().switched().unschedulable("db-1"), "operator goes"),
        (elsewhere(), "operator goes"),
        (elsewhere().switching(), "operator: shop/db has no primary: it is switching over to db-2"),
        (elsewhere().switching().failing_at_start(), "operator goes"),
        (elsewhere().switching().unready("operator"), "operator goes"),
        (World::on(&["n1"]).operator().unschedulable("db-1"), "operator goes"),
    ]);
}

#[test]
fn the_plan_predicts_the_time_without_a_primary() {
    let rows = [
        (World::on(&["n1", "n2"]), true, Some("switched-over")),
        (World::on(&["n1", "n2"]), false, Some("switched-over")),
        (World::on(&["n1", "n2", "n1"]), true, Some("switched-over")),
        (World::on(&["n1", "n2", "n1"]), false, Some("node-returns")),
        (World::on(&["n1", "n2", "n2"]).unready("db-3").failing_at_start(), true, Some("replaced")),
        (World::on(&["n2", "n1"]), true, None),
        (World::on(&["n1"]), true, Some("replaced")),
        (World::on(&["n1"]).pinned("db-1"), true, Some("node-returns")),
        (World { is_readable: false, ..World::on(&["n1", "n2"]) }, true, Some("unknown")),
    ];
    for (row, (world, evicts, expected)) in rows.into_iter().enumerate() {
        let found = world.inspect(|view| expected_downtime(view, evicts, true));
        assert_eq!(found.iter().map(|one| one.until.as_str()).collect::<Vec<_>>(), Vec::from_iter(expected), "{row}");
    }
}

#[test]
fn the_plan_describes_instances_as_they_behave() {
    let plan = |world: World| world.inspect(|view| DrainPlan::from_view(view, 600).to_string());
    let expected = "\
        n1 has 2 pods to evict in 2 waves, at most 1m of grace periods\n\
        wave 1 (pinned database): 1 pod, at most 30s\n  shop/db-1 (grace 30m)\n\
        wave 2 (database-operator): 1 pod, at most 30s\n  shop/operator (grace 30s)\n\
        warning: shop/db-1 is the primary of database shop/db, which refuses writes during the switchover; the pod is \
        evicted after that\n\
        note: runs only on n1, and waits for it: shop/db-1\n";
    assert_eq!(plan(World::on(&["n1", "n2"]).pinned("db-1").operator()), expected);
    let single = plan(World::on(&["n1"]));
    assert!(single.contains("at most 3m30s") && !single.contains("switchover"), "{single}");
}

#[test]
fn the_report_names_a_standby_whose_deletion_spreads_the_instances() {
    let term =
        json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"cnpg.io/cluster": "db"}}});
    let apart = json!({"spec": {"affinity": {"podAntiAffinity": {
        "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": term}]}}}});
    let on = |nodes: &[&str]| World::on(nodes).with("db-2", apart.clone());
    let advice =
        "database shop/db has 2 of its 2 instances on n1; to spread them, run: kubectl -n shop delete pod db-2";
    let rows = [
        ("together", on(&["n1", "n1"]), Some(advice)),
        ("apart", on(&["n1", "n2"]), None),
        ("no free node", on(&["n1", "n1", "n2"]), None),
        ("pinned", on(&["n1", "n1"]).pinned("db-2"), None),
        ("without anti-affinity", World::on(&["n1", "n1"]), None),
        ("in a switchover", on(&["n1", "n1"]).switching(), None),
    ];
    for (row, world, expected) in rows {
        let found = world.inspect(|view| crate::report::shared_nodes(view.facts).next());
        assert_eq!(found.as_deref().map(plain).as_deref(), expected, "{row}");
    }
}

#[test]
fn a_plugin_stays_as_long_as_the_operator_would() {
    let states: [fn(World) -> World; 3] = [
        World::switching,
        |world| world.switched().without("db-1"),
        |world| world.switched().with("db-1", json!({"spec": {"nodeName": "n2"}})),
    ];
    for (state, goes) in states.into_iter().zip([false, false, true]) {
        let step = state(World::on(&["n1", "n2"])).plugin().step();
        assert_eq!(step.contains("plugin goes"), goes, "{step}");
    }
}

#[test]
fn the_plan_lists_a_database_whose_commits_wait_for_the_standby_on_the_node() {
    for (is_pinned, expected) in
        [(false, crate::drain::DownUntil::Replaced), (true, crate::drain::DownUntil::NodeReturns)]
    {
        let mut world = World::on(&["n2", "n1"]);
        world.cluster["spec"]["postgresql"] = json!({"synchronous": {"number": 1}});
        let world = if is_pinned { world.pinned("db-2") } else { world };
        let down = world.inspect(|view| expected_downtime(view, true, true));
        assert_eq!(down.iter().map(|one| (one.name.as_str(), one.until)).collect::<Vec<_>>(), [("db", expected)]);
        let plan = world.inspect(|view| DrainPlan::from_view(view, 600));
        assert!(plan.notes.iter().any(|note| note.kind == crate::drain::NoteKind::CommitsWait));
    }
}

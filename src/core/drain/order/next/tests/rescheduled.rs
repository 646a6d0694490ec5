//! Tests for pods that return to the node after their eviction, and for drains that cannot finish.

use super::*;
use crate::drain::testing::merge;
use crate::facts::{Observation, PersistentVolume, Pod, Source};

/// The pod as its controller creates it this many seconds from now. The cutoff is one second ago.
fn created(mut pod: Value, seconds: i64) -> Value {
    merge(&mut pod, json!({"metadata": {"creationTimestamp": later(seconds).to_string()}}));
    pod
}

fn elsewhere(name: &str, ready: &str) -> Value {
    pod_document(
        name,
        json!({"spec": {"nodeName": "n2"}, "status": {"conditions": [{"type": "Ready", "status": ready}]}}),
    )
}

fn step(cluster: &Cluster) -> DrainStep {
    decide(cluster, &EvictionHistory::default(), 0)
}

#[test]
fn only_pods_from_before_the_cutoff_are_evicted() {
    let bare = pod_document("bare", json!({"metadata": {"ownerReferences": []}}));
    let job = labelled("job", json!({"cluster.x-k8s.io/drain": "wait-completed"}));
    let rows = [
        ("at the cutoff", created(web("a"), -1), "[a] "),
        ("after it", created(web("a"), 0), "[] "),
        ("with the name of its predecessor", created(stateful_pod("db", 0), 0), "[] "),
        (
            "without a controller",
            created(bare, 0),
            "[] bare is not evicted: it has no controller and would not be recreated",
        ),
        ("left to complete", created(job, 0), "[] job is left to run to completion"),
    ];
    for (row, pod, expected) in rows {
        assert_eq!(describe(&step(&cluster(vec![pod], vec![]))), expected, "{row}");
    }
}

#[test]
fn budget_must_allow_the_loss_of_returned_pods() {
    let back = |name: &str| created(web(name), 0);
    let again = "is on the node again after its eviction: it";
    let waits = format!("[] a {again} is blocked by budget shop/web: it needs 2 healthy pods and has 2");
    let never = format!(
        "{again} cannot go down with the node: budget shop/web allows 1 disruption, and the reboot would stop 2 pods"
    );
    let rows = [
        ("allowed", vec![back("a")], status(1, 3, 2, 3), "[] ".to_owned(), 0),
        ("another replica is starting", vec![back("a")], status(0, 2, 2, 3), waits, 0),
        ("too many", vec![back("a"), back("b")], status(1, 3, 2, 3), format!("[] a {never}; b {never}"), 2),
    ];
    for (row, pods, status, expected, dead_ends) in rows {
        let found = step(&cluster(pods, vec![budget_document("web", status)]));
        assert_eq!((describe(&found), found.dead_ends.len()), (expected, dead_ends), "{row}");
    }
}

#[test]
fn returned_replica_serves_until_another_is_ready() {
    let back = |name: &str| created(web(name), 0);
    let starting =
        "[] a is the last Ready replica of web: pod c is not Ready (Running, but its readiness checks do not pass)";
    let both = "[] b is on the node again after its eviction: the reboot would stop all 2 replicas of web";
    let rows = [
        ("it lets the other pod leave", vec![back("a"), web("b")], vec![], "[b] "),
        ("the other's replacement is starting", vec![back("a")], vec![elsewhere("c", "False")], starting),
        ("that one is Ready", vec![back("a")], vec![elsewhere("c", "True")], "[] "),
        ("both have returned", vec![back("a"), back("b")], vec![], both),
    ];
    for (row, pods, others, expected) in rows {
        let value = pods.iter().chain(&others).map(Pod::item).collect();
        let mut facts = Cluster { pods, replica_sets: vec![workload("web", 2, 2)], ..Cluster::default() }.facts(now());
        facts.replica_pods = Observation::Known { value, at: now() };
        let found = with_view(&facts, &settings(""), now(), |view| next_step(view, &EvictionHistory::default(), now()));
        assert_eq!(
            (describe(&found).as_str(), found.dead_ends.len()),
            (expected, usize::from(expected == both)),
            "{row}"
        );
    }
}

#[test]
fn returned_member_waits_for_the_rest_of_its_stateful_set() {
    let member = |ordinal| created(stateful_pod("db", ordinal), 0);
    let of = |pods, ready| step(&Cluster { pods, stateful_sets: vec![workload("db", 3, ready)], ..Cluster::default() });
    assert_eq!(describe(&of(vec![member(0), stateful_pod("db", 1)], 3)), "[db-1] ");
    assert_eq!(
        describe(&of(vec![member(0)], 2)),
        "[] db-0 waits for StatefulSet db: 1 of 2 pods on other nodes are Ready"
    );
    assert_eq!(describe(&of(vec![member(0)], 3)), "[] ");
    assert!(
        of(vec![member(0), member(1)], 3).dead_ends[0].why.ends_with("would stop 2 pods of StatefulSet db together")
    );
}

#[test]
fn returned_pod_with_a_longhorn_volume_is_a_dead_end() {
    let user = pod_document("a", json!({"spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}}));
    let manager = labelled("manager", json!({"longhorn.io/component": "instance-manager"}));
    for (mode, dead_ends) in [("ReadWriteOnce", 1), ("ReadWriteMany", 0)] {
        let volume = json!({"metadata": {"name": "pv"}, "spec": {"accessModes": [mode],
            "claimRef": {"namespace": "shop", "name": "data"}, "csi": {"driver": "driver.longhorn.io"}}});
        let mut facts = cluster(vec![created(user.clone(), 0), manager.clone()], vec![]).facts(now());
        facts.persistent_volumes = Observation::Known { value: vec![PersistentVolume::item(&volume)], at: now() };
        let found = with_view(&facts, &settings(""), now(), |view| next_step(view, &EvictionHistory::default(), now()));
        assert_eq!(found.dead_ends.len(), dead_ends, "{mode}: {found:?}");
    }
}

#[test]
fn recognizes_waits_that_only_a_user_can_end() {
    let bare = |policy: &str| {
        pod_document("a", json!({"metadata": {"ownerReferences": []}, "spec": {"restartPolicy": policy}}))
    };
    let closed = || budget_document("web", status(0, 3, 3, 3));
    let mut owned = closed();
    owned["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "example.com/v1", "kind": "Search", "name": "s", "uid": "u"}]);
    let rows = [
        ("a service without a controller", bare("Always"), vec![], true),
        ("a pod that can finish", bare("Never"), vec![], false),
        ("a budget that allows nothing", web("a"), vec![closed()], true),
        ("the same, maintained by an operator", web("a"), vec![owned], false),
        ("a budget that lacks a pod", web("a"), vec![budget_document("web", status(0, 2, 2, 3))], false),
        ("two budgets", web("a"), vec![budget_document("web", json!({})), budget_document("x", json!({}))], true),
        ("overdue", terminating("a", -599), vec![], false),
        ("overdue for ten minutes", terminating("a", -600), vec![], true),
    ];
    for (row, pod, budgets, expected) in rows {
        assert_eq!(!step(&cluster(vec![pod], budgets)).dead_ends.is_empty(), expected, "{row}");
    }
}

#[test]
fn pod_arrives_when_it_is_scheduled() {
    let scheduled = |at: i64, started: Option<i64>| {
        let condition = json!({"type": "PodScheduled", "status": "True", "lastTransitionTime": later(at).to_string()});
        let status = json!({"conditions": [condition], "startTime": started.map(|at| later(at).to_string())});
        created(pod_document("a", json!({"status": status})), -86_400)
    };
    let rows = [
        ("before the cutoff", scheduled(-5, Some(0)), "[a] ", -5),
        ("after it", scheduled(0, Some(1)), "[] ", 0),
        ("not yet started", scheduled(0, None), "[] ", 0),
        ("a restarted kubelet rewrote the condition", scheduled(0, Some(-3600)), "[a] ", -3600),
    ];
    for (row, pod, expected, arrived) in rows {
        let cluster = cluster(vec![pod], vec![]);
        assert_eq!(describe(&step(&cluster)), expected, "{row}");
        let cutoff = with_view(&cluster.facts(now()), &settings(""), now(), crate::drain::cutoff);
        assert_eq!(cutoff, Some(later(arrived)), "{row}");
    }
}

#[test]
fn budget_of_an_operator_is_no_dead_end_for_returned_pods() {
    let mut closed = budget_document("web", status(0, 3, 3, 3));
    closed["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "example.com/v1", "kind": "Search", "name": "s", "uid": "u"}]);
    let found = step(&cluster(vec![created(web("a"), 0)], vec![closed]));
    assert_eq!((found.waiting.len(), found.dead_ends.len()), (1, 0), "{found:?}");

    let osd = |name: &str| created(labelled(name, json!({"app": "rook-ceph-osd", "ceph_daemon_id": name})), 0);
    for (allowed, waiting) in [(1, 0), (0, 2)] {
        let mut budget = budget_document("osd", status(allowed, 5 + allowed, 5, 6));
        budget["spec"]["selector"]["matchLabels"]["app"] = json!("rook-ceph-osd");
        let found = step(&cluster(vec![osd("a"), osd("b")], vec![budget]));
        assert_eq!((found.waiting.len(), found.dead_ends.len()), (waiting, 0), "{found:?}");
    }
}

#[test]
fn plan_blocks_if_all_replicas_can_return() {
    use crate::drain::{DrainPlan, WarningKind};
    let tolerant = |name: &str| pod_document(name, json!({"spec": {"tolerations": [{"operator": "Exists"}]}}));
    let pinned = |name: &str| {
        let mut pod = tolerant(name);
        pod["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "n1"});
        pod
    };
    let both = || vec![tolerant("a"), tolerant("b")];
    let rows = [
        ("both can return", both(), 2, "", 2, true),
        ("neither can", vec![web("a"), web("b")], 2, "", 0, false),
        ("a single replica", vec![tolerant("a")], 1, "", 0, false),
        ("a third is elsewhere", both(), 3, "", 0, false),
        ("a rollout has one elsewhere", vec![tolerant("a"), tolerant("b"), elsewhere("c", "True")], 2, "", 0, true),
        ("pinned", vec![pinned("a"), pinned("b")], 2, "", 0, true),
        (
            "the rule is off",
            both(),
            2,
            "[[drain.rules]]\nname = \"r\"\npods = \"app=web\"\nkeep_last_replica = false\n",
            0,
            true,
        ),
    ];
    for (row, pods, replicas, rules, blocked, warns) in rows {
        let cluster = Cluster { pods, replica_sets: vec![workload("web", replicas, replicas)], ..Cluster::default() };
        let plan = with_view(&cluster.facts(now()), &settings(rules), now(), |view| DrainPlan::from_view(view, 1800));
        let has_warning = plan.warnings.iter().any(|warning| warning.kind == WarningKind::AllReplicasHere);
        assert_eq!((plan.never.len(), has_warning), (blocked, warns), "{row}: {plan}");
    }
}

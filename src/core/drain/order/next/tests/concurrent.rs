//! Tests of StatefulSets during the drains of other runs.

use super::*;

#[test]
fn concurrent_drains_evict_stateful_set_pods_in_turn() {
    let of = |replicas: i64, budgets: Vec<Value>| Cluster {
        pods: vec![stateful_pod("db", 0), web("web-0")],
        stateful_sets: vec![workload("db", replicas, replicas)],
        budgets,
        ..Cluster::default()
    };
    let selects = json!({"spec": {"selector": {"matchLabels": {"app": "db"}}}});
    let force = "[[drain.rules]]\nname = \"db\"\npods = \"app=db\"\nforce = true\n";
    let rows = [
        ("no other drain", None, "", of(2, vec![]), "[db-0 web-0] "),
        (
            "another one",
            Some("n2"),
            "",
            of(2, vec![]),
            "[web-0] db-0 waits for StatefulSet db: n2 is also being drained, and its pods are evicted first",
        ),
        ("all of it are here", Some("n2"), "", of(1, vec![]), "[db-0 web-0] "),
        ("a budget counts for both", Some("n2"), "", of(2, vec![budget_document("db", selects)]), "[db-0 web-0] "),
        ("a rule lets them go together", Some("n2"), force, of(2, vec![]), "[db-0 web-0] "),
    ];
    for (row, first, rule, cluster, expected) in rows {
        let found = with_view(&cluster.facts(now()), &settings(rule), now(), |view| {
            let mut view = view.clone();
            view.preceding_nodes.extend(first);
            next_step(&view, &EvictionHistory::default(), now())
        });
        assert_eq!(describe(&found), expected, "{row}");
    }
}

/// The StatefulSet's status counts all three members as Ready.
#[test]
fn stateful_set_waits_only_for_a_preceding_run_that_affects_it() {
    let member = |ordinal: usize, node: &str| {
        let mut pod = stateful_pod("db", ordinal);
        pod["spec"]["nodeName"] = json!(node);
        pod
    };
    let waits = "[] db-0 waits for StatefulSet db";
    let rows = [
        (Some("n2"), format!("{waits}: n2 is also being drained, and its pods are evicted first")),
        (None, format!("{waits}: 1 of 2 pods on other nodes are Ready")),
        (Some("n4"), "[db-0] ".to_owned()),
    ];
    let mut settings = settings("");
    settings.limits.max_unavailable = 2;
    let cluster =
        Cluster { pods: vec![stateful_pod("db", 0)], stateful_sets: vec![workload("db", 3, 3)], ..Cluster::default() };
    let mut facts = cluster.facts(now());
    let selected = crate::gates::follow_up::selections(crate::api::SourceId::ReplicaPods, &facts, &settings);
    assert_eq!(selected, [("shop".to_owned(), String::new())]);
    for (node, expected) in rows {
        let members: Vec<Value> = node.map(|node| member(1, node)).into_iter().chain([member(2, "n3")]).collect();
        facts.replica_pods = crate::testing::known(&members);
        let found = with_view(&facts, &settings, now(), |view| {
            let mut view = view.clone();
            view.preceding_nodes.push("n2");
            next_step(&view, &EvictionHistory::default(), now())
        });
        assert_eq!(describe(&found), expected);
    }
}

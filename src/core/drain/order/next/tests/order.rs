//! Tests the order of evictions for pinned pods, operators and storage.

use super::*;

#[test]
fn pinned_pod_goes_last_in_its_queue() {
    let pinned = pod_document("a", json!({"spec": {"nodeSelector": {"disk": "fast"}}}));
    let cluster = cluster(vec![pinned, web("b")], vec![budget_document("web", json!({}))]);
    assert_eq!(
        describe(&decide(&cluster, &EvictionHistory::default(), 0)),
        "[b] a waits for the pods before it (ordinary)"
    );
}

#[test]
fn a_drain_that_ends_claims_no_eviction_that_it_does_not_send() {
    let step = decide(&cluster(vec![web("a")], vec![]), &EvictionHistory::default(), 0);
    assert_eq!(describe(&step.unsent()), "[] a waits for its turn");
}

#[test]
fn stateful_set_on_a_single_node_does_not_wait_for_replacements() {
    let cluster =
        Cluster { pods: vec![stateful_pod("db", 1)], stateful_sets: vec![workload("db", 2, 1)], ..Cluster::default() };
    let mut facts = cluster.facts(now());
    if let crate::facts::Observation::Known { value, .. } = &mut facts.nodes {
        value.truncate(1);
    }
    let found = with_view(&facts, &settings(""), now(), |view| next_step(view, &EvictionHistory::default(), now()));
    assert_eq!(describe(&found), "[db-1] ");
}

#[test]
fn operators_that_wait_for_an_eviction_get_one_despite_the_budget() {
    let of =
        |key: &str| cluster(vec![labelled("a", json!({key: "x"}))], vec![budget_document("web", status(0, 1, 1, 1))]);
    assert!(decide(&of("cnpg.io/cluster"), &EvictionHistory::default(), 0).send.is_empty());
    for key in ["kubevirt.io", "strimzi.io/cluster"] {
        let (cluster, mut history, mut at) = (of(key), EvictionHistory::default(), 0);
        for pause in [10, 20, 40, 60, 60] {
            let refused =
                EvictionResponse::RefusedByBudget { budget: None, message: String::new(), retry_after_seconds: None };
            history.record(result_for(&decide(&cluster, &history, at), "a", refused, at));
            at += pause;
            assert!(decide(&cluster, &history, at - 1).send.is_empty(), "{key} before {at}s");
        }
    }
}

#[test]
fn storage_waits_for_a_client_that_a_budget_holds() {
    let evicted = |held: Value| {
        let pods = vec![labelled("osd", json!({"app": "rook-ceph-osd"})), held];
        let found =
            decide(&cluster(pods, vec![budget_document("web", status(0, 2, 2, 3))]), &EvictionHistory::default(), 0);
        found.send.into_iter().map(|eviction| eviction.name).collect::<Vec<_>>()
    };
    assert!(evicted(web("client")).is_empty());
    assert_eq!(evicted(labelled("mon", json!({"rook_cluster": "ceph"}))), ["osd"], "a pod of the storage system");
}

#[test]
fn a_standby_leaves_before_the_pinned_pods_and_a_leader_last() {
    let own = json!({"metadata": {"namespace": "maint", "labels": {"app.kubernetes.io/name": "maint"}}});
    let pods = vec![
        pod_document("maint-0", own),
        pod_document("pinned", json!({"spec": {"nodeSelector": {"disk": "fast"}}})),
        labelled("storage", json!({"longhorn.io/component": "instance-manager"})),
        web("web"),
    ];
    let rows = [("", "web maint-0 pinned storage"), ("run.allow_self = true", "web pinned storage maint-0")];
    for (text, expected) in rows {
        let (mut cluster, mut steps) = (cluster(pods.clone(), vec![]), Vec::new());
        for _ in 0..pods.len() {
            let step = decide_with(&cluster, &settings(text), &EvictionHistory::default(), 0);
            let [eviction] = &step.send[..] else { panic!("{text}: {}", describe(&step)) };
            cluster.pods.retain(|pod| pod["metadata"]["name"] != eviction.name.as_str());
            steps.push(eviction.name.clone());
        }
        assert_eq!(steps.join(" "), expected, "{text}");
    }
}

//! Tests of the budget checks, in the API server's order.

use serde_json::{Value, json};

use super::*;
use crate::drain::testing::{Cluster, budget_document, merge, now, pod_document, settings, status, with_view};
use crate::facts::{FailureKind, Observation};
use crate::text::command::plain;

fn unready() -> Value {
    json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}})
}

fn with(mut over: Value, more: Value) -> Value {
    merge(&mut over, more);
    over
}

fn describe_check(pod: Value, budgets: Vec<Value>) -> String {
    let cluster = Cluster { pods: vec![pod_document("web-0", pod)], budgets, ..Cluster::default() };
    with_view(&cluster.facts(now()), &settings(""), now(), |view| match check_eviction(&view.entries[0]) {
        EvictionCheck::Unrestricted => "unrestricted".to_owned(),
        EvictionCheck::Unhealthy => "unhealthy".to_owned(),
        EvictionCheck::UsesBudget => "uses budget".to_owned(),
        EvictionCheck::Refused(why) => format!("no: {}: {}", why.summary(), why.detail()),
    })
}

#[test]
fn checks_budgets_in_the_api_servers_order() {
    let one = |over: Value| vec![budget_document("web", over)];
    let none = || status(0, 2, 2, 3);
    let policy = |word: &str| json!({"spec": {"unhealthyPodEvictionPolicy": word}});
    let stale = json!({"metadata": {"generation": 2}});
    let sync = json!({
        "status": {
            "conditions": [{
                "type": "DisruptionAllowed",
                "status": "False",
                "reason": "SyncFailed",
                "message": "foos.example.com does not implement the scale subresource.",
            }],
        },
    });
    let many: serde_json::Map<String, Value> =
        (0..2001).map(|n| (format!("p{n}"), json!("2026-11-30T00:00:00Z"))).collect();
    let two = || {
        vec![
            budget_document("web", none()),
            budget_document("all", json!({"spec": {"selector": {"matchLabels": null}}})),
        ]
    };
    let blocked = "no: is blocked by budget shop/web: it needs 2 healthy pods and has 2";
    let phase = |phase: &str| json!({"status": {"phase": phase}});
    let rows: Vec<(&str, Value, Vec<Value>, &str)> = vec![
        ("no budget", json!({}), vec![], "unrestricted"),
        (
            "another's budget",
            json!({}),
            one(json!({"spec": {"selector": {"matchLabels": {"app": "db"}}}})),
            "unrestricted",
        ),
        ("another namespace's", json!({}), one(json!({"metadata": {"namespace": "other"}})), "unrestricted"),
        ("allows one", json!({}), one(json!({})), "uses budget"),
        ("allows none", json!({}), one(none()), blocked),
        (
            "requires all pods, owned by an operator",
            json!({}),
            one(with(status(0, 1, 1, 1), json!({"metadata": {"labels": {"cnpg.io/cluster": "db"}}}))),
            "no: is blocked by budget shop/web: it needs 1 healthy pod and has 1; CloudNativePG relaxes it \
             automatically",
        ),
        (
            "requires all pods, which an operator owns",
            json!({"metadata": {"labels": {"strimzi.io/cluster": "k"}}}),
            one(status(0, 3, 3, 3)),
            "no: is blocked by budget shop/web: it needs 3 healthy pods and has 3; Strimzi relaxes it automatically",
        ),
        (
            "lacks a healthy pod, owned by an operator",
            json!({}),
            one(with(none(), json!({"metadata": {"labels": {"cnpg.io/cluster": "db"}}}))),
            blocked,
        ),
        ("pending", phase("Pending"), one(none()), "unrestricted"),
        ("finished", phase("Succeeded"), one(none()), "unrestricted"),
        ("failed", phase("Failed"), one(none()), "unrestricted"),
        ("phase Unknown is checked", phase("Unknown"), one(none()), blocked),
        (
            "terminating",
            json!({"metadata": {"deletionTimestamp": "2026-11-30T01:00:30Z"}}),
            one(none()),
            "unrestricted",
        ),
        (
            "two budgets",
            json!({}),
            two(),
            "no: is blocked by more than one budget (shop/web, shop/all): the API server refuses to evict such \
             a pod",
        ),
        ("two budgets, pending", phase("Pending"), two(), "unrestricted"),
        (
            "not observed",
            json!({}),
            one(stale.clone()),
            "no: is blocked by budget shop/web: its status is not up to date yet",
        ),
        (
            "cannot be computed",
            json!({}),
            one(with(none(), sync.clone())),
            "no: is blocked by budget shop/web: its status cannot be computed: foos.example.com does not \
             implement the scale subresource",
        ),
        (
            "never computed, and never changed",
            json!({}),
            one(with(with(none(), sync.clone()), json!({"status": {"observedGeneration": 0}}))),
            "no: is blocked by budget shop/web: its status cannot be computed: foos.example.com does not \
             implement the scale subresource",
        ),
        (
            "could not be computed before it was changed",
            json!({}),
            one(with(with(none(), sync), stale.clone())),
            "no: is blocked by budget shop/web: its status is not up to date yet, and the last sync failed: \
             foos.example.com does not implement the scale subresource",
        ),
        (
            "too many disrupted",
            json!({}),
            one(json!({"status": {"disruptedPods": many}})),
            "no: is blocked by budget shop/web: it lists more than 2000 disrupted pods",
        ),
        (
            "2000 are not too many",
            json!({}),
            one(json!({"status": {"disruptedPods": {"p": "2026-11-30T00:00:00Z"}}})),
            "uses budget",
        ),
        ("not Ready, enough are healthy", unready(), one(none()), "unhealthy"),
        ("not Ready, and the status is old", unready(), one(with(none(), stale)), "unhealthy"),
        (
            "not Ready, too few are healthy",
            unready(),
            one(status(0, 1, 2, 3)),
            "no: is blocked by budget shop/web: it needs 2 healthy pods and has 1; set unhealthyPodEvictionPolicy: \
             AlwaysAllow to evict pods that are not Ready",
        ),
        (
            "not Ready, none is wanted",
            unready(),
            one(status(0, 0, 0, 3)),
            "no: is blocked by budget shop/web: it needs 0 healthy pods and has 0; set unhealthyPodEvictionPolicy: \
             AlwaysAllow to evict pods that are not Ready",
        ),
        ("not Ready, always", unready(), one(with(status(0, 0, 2, 3), policy("AlwaysAllow"))), "unhealthy"),
        ("Ready, always", json!({}), one(with(none(), policy("AlwaysAllow"))), blocked),
        (
            "not Ready, unknown policy, though it allows one",
            unready(),
            one(policy("Sometimes")),
            "no: is blocked by budget shop/web: it has the unknown unhealthyPodEvictionPolicy `Sometimes`",
        ),
        ("Ready, unknown policy", json!({}), one(policy("Sometimes")), "uses budget"),
        (
            "a malformed budget",
            json!({}),
            one(json!({"status": {"disruptionsAllowed": "1"}})),
            "no: is waiting because its budgets are unknown: PodDisruptionBudget shop/web: \
             status.disruptionsAllowed is a string, expected an integer",
        ),
        (
            "a malformed budget in another namespace",
            json!({}),
            one(json!({"metadata": {"namespace": "other"}, "status": {"disruptionsAllowed": "1"}})),
            "unrestricted",
        ),
        ("malformed, pending", phase("Pending"), one(json!({"status": {"disruptionsAllowed": "1"}})), "unrestricted"),
    ];
    for (row, pod, budgets, expected) in rows {
        assert_eq!(describe_check(pod, budgets), expected, "{row}");
    }
}

#[test]
fn unreadable_budgets_block_all_evictions() {
    let cluster = Cluster { pods: vec![pod_document("web-0", json!({}))], ..Cluster::default() };
    let later = now() + jiff::SignedDuration::from_secs(31);
    let failed = Observation::Failed { kind: FailureKind::Forbidden, detail: "403".to_owned(), at: now() };
    let rows = [
        ("failed", failed, "403"),
        ("absent", Observation::Absent { at: now() }, "the API server does not serve this kind"),
        ("not requested", Observation::NotQueried, "not requested"),
        ("old", cluster.facts(now()).pod_disruption_budgets, "the last response is 31s old"),
    ];
    for (row, budgets, expected) in rows {
        let mut facts = cluster.facts(later);
        facts.pod_disruption_budgets = budgets;
        let found = with_view(&facts, &settings(""), later, |view| check_eviction(&view.entries[0]));
        let expected = Refusal::Unknown(format!("cannot read PodDisruptionBudgets: {expected}"));
        assert_eq!(found, EvictionCheck::Refused(expected), "{row}");
    }
}

/// `verdict (rounds): why | advice`
fn verdict(pods: Vec<Value>, budgets: Vec<Value>) -> String {
    let cluster = Cluster { pods, budgets, ..Cluster::default() };
    with_view(&cluster.facts(now()), &settings(""), now(), |view| {
        let lines = summaries(view).into_iter().map(|summary| {
            let rounds = summary.rounds.map_or_else(|| "-".to_owned(), |rounds| rounds.to_string());
            format!("{} ({rounds}): {} | {}", summary.verdict, summary.why, summary.advice)
        });
        lines.collect::<Vec<_>>().join("\n")
    })
}

#[test]
fn each_budget_has_a_verdict_and_a_remedy() {
    let web =
        |count: usize| -> Vec<Value> { (0..count).map(|n| pod_document(&format!("web-{n}"), json!({}))).collect() };
    let unhealthy = || vec![pod_document("web-0", json!({})), pod_document("web-1", unready())];
    let one = |over: Value| vec![budget_document("web", over)];
    let says = |spec: Value, over: Value| one(with(over, json!({"spec": spec})));
    let labelled = |labels: Value| vec![pod_document("db-1", json!({"metadata": {"labels": labels}}))];
    let metadata = json!({"ownerReferences": [], "annotations": {"maint.dev/evict": "true"}});
    let bare = || vec![pod_document("debug", json!({"metadata": metadata}))];
    let cnpg = || labelled(json!({"cnpg.io/cluster": "db", "cnpg.io/instanceRole": "primary"}));
    let longhorn = || labelled(json!({"longhorn.io/component": "instance-manager"}));
    let selects = |labels: Value, over: Value| one(with(over, json!({"spec": {"selector": {"matchLabels": labels}}})));
    let sync = json!({
        "status": {
            "disruptionsAllowed": 0,
            "conditions": [{
                "type": "DisruptionAllowed",
                "status": "False",
                "reason": "SyncFailed",
                "message": "no scale",
            }],
        },
    });
    let rows: Vec<(&str, Vec<Value>, Vec<Value>, &str)> = vec![
        ("one at a time", web(3), one(json!({})), "waves (3): 3 pods on this node, 1 at a time | "),
        ("two at a time", web(3), one(status(2, 5, 3, 5)), "waves (2): 3 pods on this node, 2 at a time | "),
        ("enough", web(2), one(status(2, 5, 3, 5)), "waves (1): 2 pods on this node, 2 at a time | "),
        (
            "one replica, minAvailable 1",
            vec![pod_document(
                "web-7d-x",
                json!({"metadata": {"labels": {"pod-template-hash": "7d"}, "ownerReferences": [
                    {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-7d", "uid": "u", "controller": true}]}}),
            )],
            says(json!({"minAvailable": 1}), status(0, 1, 1, 1)),
            "permanent (-): it requires all of its pods (1) to be healthy | scale the workload to 2, or replace minAvailable with \
             maxUnavailable: 1 (causes brief downtime), or move the pod after the cordon: kubectl -n shop \
             rollout restart deployment/web",
        ),
        (
            "minAvailable 100%",
            web(1),
            says(json!({"minAvailable": "100%"}), status(0, 3, 3, 3)),
            "permanent (-): it requires all of its pods (3) to be healthy | minAvailable is 100% with 3 pods: \
             replace it with maxUnavailable: 1, or scale the workload up",
        ),
        (
            "maxUnavailable 0",
            web(1),
            says(json!({"maxUnavailable": 0}), status(0, 3, 3, 3)),
            "permanent (-): it requires all of its pods (3) to be healthy | maxUnavailable is 0: set it to 1, \
             or remove the budget during the maintenance",
        ),
        (
            "cannot be computed",
            web(1),
            one(sync.clone()),
            "permanent (-): its status cannot be computed: no scale | the pods' owner has no scale subresource: \
             use an integer minAvailable",
        ),
        (
            "never computed, and never changed",
            web(1),
            one(with(sync.clone(), json!({"status": {"observedGeneration": null}}))),
            "permanent (-): its status cannot be computed: no scale | the pods' owner has no scale subresource: \
             use an integer minAvailable",
        ),
        (
            "changed since it could not be computed",
            web(1),
            one(with(sync, json!({"metadata": {"generation": 2}}))),
            "now (-): its status is not up to date yet, and the last sync failed: no scale | maint checks it \
             again after the disruption controller has synced it",
        ),
        (
            "unhealthy elsewhere",
            web(1),
            one(status(0, 2, 2, 3)),
            "now (-): 1 of 3 pods unhealthy, and it needs 2 healthy | it allows evictions again when the pods \
             recover",
        ),
        (
            "unhealthy here",
            unhealthy(),
            one(status(0, 1, 2, 3)),
            "now (-): 2 of 3 pods unhealthy, and it needs 2 healthy; not Ready on this node: shop/web-1 | it \
             allows evictions again when the pods recover",
        ),
        (
            "only an unhealthy pod is held",
            vec![pod_document("web-1", unready())],
            one(status(0, 1, 2, 3)),
            "now (-): 2 of 3 pods unhealthy, and it needs 2 healthy; not Ready on this node: shop/web-1 | set \
             unhealthyPodEvictionPolicy: AlwaysAllow to evict pods that are not Ready",
        ),
        (
            "maxUnavailable never counts a pod without a controller",
            bare(),
            says(json!({"minAvailable": null, "maxUnavailable": 1}), status(0, 1, 0, 0)),
            "permanent (-): it counts the replicas of a controller, and its pods have none | remove the budget, or give it \
             only minAvailable: 0 (causes downtime)",
        ),
        (
            "so it is no remedy for such a pod",
            bare(),
            says(json!({"minAvailable": 1}), status(0, 1, 1, 1)),
            "permanent (-): it requires all of its pods (1) to be healthy | minAvailable is 1: lower it to 0 (causes downtime)",
        ),
        ("counts none yet", web(1), one(status(0, 0, 0, 0)), "now (-): it does not count any pods yet | "),
        (
            "not observed",
            web(1),
            one(json!({"metadata": {"generation": 2}})),
            "now (-): its status is not up to date yet | ",
        ),
        (
            "only unready ones",
            vec![pod_document("web-1", unready())],
            one(status(0, 2, 2, 3)),
            "free (0): no pod on this node counts against it | ",
        ),
        (
            "a database's primary is waited for",
            cnpg(),
            selects(json!({"cnpg.io/cluster": "db", "cnpg.io/instanceRole": "primary"}), status(0, 1, 1, 1)),
            "now (-): it protects the primary until the switchover; CloudNativePG relaxes it automatically | \
             a switchover needs another instance that can take over; gate databases checks that",
        ),
        (
            "an instance manager is waited for",
            longhorn(),
            selects(json!({"longhorn.io/component": "instance-manager"}), status(0, 1, 1, 1)),
            "now (-): it currently protects all of its pods; Longhorn removes it once no volume needs this node | \
             if a volume's last replica is here, see Longhorn's node-drain-policy setting",
        ),
        ("no pod of it here", web(1), selects(json!({"app": "db"}), json!({})), ""),
    ];
    for (row, pods, budgets, expected) in rows {
        assert_eq!(plain(&verdict(pods, budgets)), expected, "{row}");
    }
}

#[test]
fn the_patch_of_a_budget_also_lets_a_crashing_pod_go() {
    for (pod, healthy, needs_policy) in [(json!({}), 1, false), (unready(), 0, true)] {
        let pod = pod_document("web-1", pod);
        let owner = &pod["metadata"]["ownerReferences"][0];
        let set = json!({
            "metadata": {"namespace": "shop", "name": owner["name"], "uid": owner["uid"]},
            "spec": {"replicas": 1, "selector": {"matchLabels": {"app": "web"}}, "template": {"spec": {}}},
            "status": {"replicas": 1, "readyReplicas": healthy},
        });
        let budget = budget_document("web", with(status(0, healthy, 1, 1), json!({"spec": {"minAvailable": 1}})));
        let mut facts = Cluster { pods: vec![pod], budgets: vec![budget], ..Cluster::default() }.facts(now());
        facts.replica_sets = crate::testing::valid(&[set]);

        with_view(&facts, &settings(""), now(), |view| {
            let fix = summaries(view).remove(0).fix.expect("a patch");
            assert!(fix.command.line().contains(r#""maxUnavailable":1"#), "{fix:?}");
            assert_eq!(fix.command.line().contains(r#""unhealthyPodEvictionPolicy":"AlwaysAllow""#), needs_policy);
        });
    }
}

#[test]
fn longhorn_removes_a_sidecar_budget_if_the_drain_detaches_all_volumes() {
    use crate::drain::{EvictionHistory, next_step};
    use crate::gates::testing::{longhorn::longhorn_volume, valid};

    for (name, attached_to, expected) in [
        ("csi-attacher", "n1", BudgetVerdict::Now),
        ("csi-attacher", "n2", BudgetVerdict::Permanent),
        ("other", "n1", BudgetVerdict::Permanent),
    ] {
        let budget = budget_document("web", with(status(0, 1, 1, 1), json!({"metadata": {"name": name}})));
        let cluster = Cluster { pods: vec![pod_document("a", json!({}))], budgets: vec![budget], ..Cluster::default() };
        let (mut facts, mut volume) = (cluster.facts(now()), longhorn_volume("data", 1, attached_to));
        volume["metadata"]["namespace"] = json!("shop");
        facts.longhorn_volumes = valid(&[volume]);
        with_view(&facts, &settings(""), now(), |view| {
            assert_eq!(summaries(view)[0].verdict, expected, "{name} {attached_to}");
            let step = next_step(view, &EvictionHistory::default(), now());
            assert!(step.send.is_empty() && step.dead_ends.is_empty() == (name != "other"), "{step:?}");
        });
    }
}

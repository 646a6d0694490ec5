//! Tests the notes of a drain, on the workloads of a home cluster.

use serde_json::{Value, json};

use super::NoteKind;
use crate::drain::testing::{
    Cluster, budget_document, now, pod_document, settings, status, with_kured_view, with_view, workload,
};
use crate::drain::{DrainPlan, expected_downtime};
use crate::facts::{Facts, Listed, Observation, Source};

fn known<S: Source>(documents: &[Value]) -> Listed<S> {
    Observation::Known { value: documents.iter().map(S::item).collect(), at: now() }
}

/// Node n1 has a label for its USB stick and offers a GPU. Each workload is a Deployment with one pod on it.
fn facts(workloads: &[(&str, Value)]) -> Facts {
    let pod = |(name, spec): &(&str, Value)| {
        let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("{name}-7d"),
            "uid": format!("uid-{name}-7d"), "controller": true});
        let metadata = json!({"labels": {"pod-template-hash": "7d"}, "ownerReferences": [owner]});
        pod_document(&format!("{name}-7d-x"), json!({"metadata": metadata, "spec": spec}))
    };
    let replica_sets = workloads.iter().map(|(name, _)| workload(&format!("{name}-7d"), 1, 1)).collect();
    let cluster = Cluster { pods: workloads.iter().map(pod).collect(), replica_sets, ..Cluster::default() };
    let node = |name: &str, stick: &str, gpus: &str| {
        json!({"metadata": {"name": name, "labels": {"usb": stick}}, "spec": {}, "status": {"nodeInfo": {"bootID": "b"},
            "allocatable": {"gpu.intel.com/i915": gpus}, "conditions": [{"type": "Ready", "status": "True"}]}})
    };
    Facts { nodes: known(&[node("n1", "zigbee", "1"), node("n2", "none", "0")]), ..cluster.facts(now()) }
}

fn plan(facts: &Facts) -> DrainPlan {
    with_view(facts, &settings(""), now(), |view| DrainPlan::from_view(view, 1800))
}

fn remarks(facts: &Facts) -> Vec<String> {
    let text = plan(facts).to_string();
    text.lines()
        .skip_while(|line| !line.starts_with("note: ") && !line.starts_with("warning: "))
        .map(Into::into)
        .collect()
}

#[test]
fn one_line_lists_the_workloads_of_each_effect() {
    let gpu = json!({"containers": [{"resources": {"limits": {"gpu.intel.com/i915": "1"}}}]});
    let volumes = json!([{"name": "temp", "emptyDir": {}}, {"name": "data", "emptyDir": {}}]);
    let facts = facts(&[
        ("flux", json!({"volumes": [{"name": "data", "emptyDir": {}}, {"name": "disk", "iscsi": {}}]})),
        ("grafana", json!({"volumes": volumes, "priorityClassName": "system-cluster-critical"})),
        ("sonarr", json!({})),
        ("plex", gpu),
        ("zigbee2mqtt", json!({"nodeSelector": {"usb": "zigbee"}})),
        ("zwave", json!({"nodeSelector": {"usb": "zwave"}})),
    ]);
    let expected = [
        "note: has one replica, and is briefly down: shop/flux, shop/sonarr",
        "note: runs only on n1, and waits for it: shop/plex, shop/zigbee2mqtt",
        "note: stays on n1 because a move would harm it, unless the kubelet's graceful shutdown is on: shop/grafana (emptyDir data)",
        "note: matches no node, not even n1, and stays Pending: shop/zwave",
        "note: loses its emptyDir or ephemeral data: shop/flux (data)",
    ];
    assert_eq!(remarks(&facts), expected);
}

#[test]
fn the_lost_volumes_are_those_that_a_plain_reboot_would_keep() {
    let facts = facts(&[
        ("jellyfin", json!({"volumes": [{"name": "library", "ephemeral": {"volumeClaimTemplate": {}}}]})),
        ("prometheus", json!({"volumes": [{"name": "config-out", "emptyDir": {"medium": "Memory"}}]})),
    ]);

    let note = plan(&facts).notes.into_iter().find(|note| note.kind == super::NoteKind::EmptyDir);
    assert_eq!(note.map(|note| note.objects), Some(vec!["shop/jellyfin (library)".to_owned()]));
}

#[test]
fn a_workload_that_is_down_already_is_not_briefly_down() {
    for (ready, expected) in [("True", true), ("False", false)] {
        let pod = pod_document("web-1", json!({"status": {"conditions": [{"type": "Ready", "status": ready}]}}));
        let replica_sets = vec![workload("web", 1, expected.into())];
        let cluster = Cluster { pods: vec![pod], replica_sets, ..Cluster::default() };
        let text = plan(&Facts { nodes: facts(&[]).nodes, ..cluster.facts(now()) }).to_string();

        assert_eq!(text.contains("briefly down"), expected, "{text}");
    }
}

#[test]
fn a_workload_is_down_if_it_loses_its_last_ready_pod() {
    let pod = |name: &str, over: Value| pod_document(name, over);
    let web = || pod("web-1", json!({}));
    let owned_by = |kind: &str| {
        let owner = json!({"apiVersion": "apps/v1", "kind": kind, "name": "other", "uid": "u", "controller": true});
        let restart = if kind == "Job" { "Never" } else { "Always" };
        pod("x", json!({"metadata": {"ownerReferences": [owner]}, "spec": {"restartPolicy": restart}}))
    };
    let bare = pod("bare", json!({"metadata": {"ownerReferences": []}, "spec": {"restartPolicy": "Always"}}));
    let failing = pod("web-1", json!({"status": {"conditions": []}}));
    let nowhere = pod("web-1", json!({"spec": {"nodeSelector": {"usb": "zwave"}}}));
    let skipped = pod("web-1", json!({"metadata": {"labels": {"app": "skipped"}}}));
    let unguarded = |name: &str| pod(name, json!({"metadata": {"labels": {"app": "unguarded"}}}));
    let (drain, cordon_only, restart) = ((true, true), (false, true), (false, false));
    // Columns: the pods, the desired and Ready replicas of `web`, whether the run evicts and reboots, and the result.
    let rows = [
        ("one replica", vec![web()], (1, 1), drain, "web replaced"),
        ("already down", vec![failing], (1, 0), drain, ""),
        ("a replica elsewhere", vec![web()], (2, 2), drain, ""),
        ("the last replica waits", vec![web(), pod("web-2", json!({}))], (2, 2), drain, ""),
        ("all replicas leave at once", vec![unguarded("web-1"), unguarded("web-2")], (2, 2), drain, "web replaced"),
        ("no node admits it", vec![nowhere], (1, 1), drain, "web repaired"),
        ("no controller", vec![bare], (0, 0), drain, "bare repaired"),
        ("it stays", vec![skipped], (1, 1), drain, "web node-returns"),
        ("a reboot without a drain", vec![web(), pod("web-2", json!({}))], (2, 2), cordon_only, "web node-returns"),
        ("the same with a replica elsewhere", vec![web()], (2, 2), cordon_only, ""),
        ("neither a drain nor a reboot", vec![web()], (1, 1), restart, ""),
        ("an operator's pod", vec![owned_by("Operator")], (0, 0), drain, "other unknown"),
        ("a Job", vec![owned_by("Job")], (0, 0), drain, ""),
    ];
    let settings = settings(
        "[[drain.rules]]\nname = 'a'\npods = 'app=skipped'\nthen = 'skip'\n\
         [[drain.rules]]\nname = 'b'\npods = 'app=unguarded'\nkeep_last_replica = false",
    );
    for (row, pods, (desired, ready), (evicts, reboots), expected) in rows {
        let cluster = Cluster { pods, replica_sets: vec![workload("web", desired, ready)], ..Cluster::default() };
        let found = with_view(&cluster.facts(now()), &settings, now(), |view| expected_downtime(view, evicts, reboots));
        let found: Vec<String> = found.iter().map(|one| format!("{} {}", one.name, one.until)).collect();
        assert_eq!(found.join(", "), expected, "{row}");
    }
}

#[test]
fn a_pod_whose_image_no_other_node_has_is_not_just_briefly_down() {
    let node = |name: &str, image: &str| {
        json!({"metadata": {"name": name}, "spec": {},
            "status": {"nodeInfo": {"bootID": "b"}, "images": [{"names": [image]}]}})
    };
    for (image, until, kind) in
        [("own:1", "replaced", NoteKind::BrieflyDown), ("other:1", "repaired", NoteKind::LeavesNode)]
    {
        let spec = json!({"containers": [{"image": "own:1", "imagePullPolicy": "Never"}]});
        let facts = Facts { nodes: known(&[node("n1", "own:1"), node("n2", image)]), ..facts(&[("meter", spec)]) };
        let (found, plan) = with_kured_view(&facts, &settings(""), now(), |view| {
            (expected_downtime(view, true, true), DrainPlan::from_view(view, 1800))
        });
        let kinds: Vec<NoteKind> = plan.notes.iter().map(|note| note.kind).collect();
        assert_eq!((found[0].until.as_str(), kinds), (until, vec![kind]), "{image}");
    }
}

#[test]
fn a_webhook_whose_backends_are_all_on_the_node_is_noted() {
    for (nodes, is_noted) in [(["n1", "n1"], true), (["n1", "n2"], false)] {
        let endpoints = nodes.map(|node| json!({"addresses": ["10.42.0.1"], "nodeName": node}));
        let facts = Facts {
            validating_webhooks: known(&[json!({"webhooks": [{"name": "webhook.cert-manager.io", "rules": [{}],
                "clientConfig": {"service": {"namespace": "shop", "name": "hook"}}}]})]),
            webhook_endpoints: known(&[json!({"endpoints": endpoints,
                "metadata": {"name": "x", "namespace": "shop", "labels": {"kubernetes.io/service-name": "hook"}}})]),
            ..facts(&[("hook", json!({}))])
        };
        let note = "note: webhook that rejects its requests until its backend runs again: webhook.cert-manager.io";
        assert_eq!(remarks(&facts).iter().any(|line| line == note), is_noted, "{nodes:?}");
    }
}

#[test]
fn an_injector_that_goes_down_with_the_pods_that_it_changes_is_warned_of() {
    for (other_node, resource, is_warned) in [("n1", "pods", true), ("n2", "pods", false), ("n1", "secrets", false)] {
        let endpoints = ["n1", other_node].map(|node| json!({"addresses": ["10.42.0.1"], "nodeName": node}));
        let rule = json!({"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": [resource]});
        let facts = Facts {
            mutating_webhooks: known(&[
                json!({"webhooks": [{"name": "vault", "rules": [rule], "failurePolicy": "Ignore",
                "clientConfig": {"service": {"namespace": "shop", "name": "hook"}}}]}),
            ]),
            webhook_endpoints: known(&[json!({"endpoints": endpoints,
                "metadata": {"name": "x", "namespace": "shop", "labels": {"kubernetes.io/service-name": "hook"}}})]),
            ..facts(&[("web", json!({}))])
        };
        let text = plan(&facts).to_string();
        assert_eq!(text.contains("can start without what the webhook adds"), is_warned, "{text}");
    }
}

#[test]
fn the_budget_of_a_healthy_instance_manager_is_routine() {
    let labels = json!({"longhorn.io/component": "instance-manager"});
    for (desired, is_routine) in [(1, true), (2, false)] {
        let mut budget = budget_document("manager", status(0, 1, desired, 1));
        budget["spec"]["selector"]["matchLabels"] = labels.clone();
        let pods = vec![pod_document("manager", json!({"metadata": {"labels": labels}}))];
        let plan = plan(&Cluster { pods, budgets: vec![budget], ..Cluster::default() }.facts(now()));
        assert_eq!(plan.exhausted_budgets() == 0, is_routine, "{plan}");
        assert_eq!(plan.estimate_seconds.is_some(), is_routine, "{plan}");
        assert_eq!(plan.to_string().contains("node-drain-policy"), !is_routine, "{plan}");
    }
}

#[test]
fn an_instance_manager_is_no_workload_that_goes_down() {
    for (kind, expected) in [("InstanceManager", 0), ("Runner", 1)] {
        let owner = json!({"apiVersion": "longhorn.io/v1beta2", "kind": kind, "name": "a", "controller": true});
        let parts = json!({"metadata": {"ownerReferences": [owner]}, "spec": {"restartPolicy": "Always"}});
        let facts = Cluster { pods: vec![pod_document("a", parts)], ..Cluster::default() }.facts(now());
        let down = with_view(&facts, &settings(""), now(), |view| expected_downtime(view, true, true));
        assert_eq!(down.len(), expected, "{down:?}");
    }
}

#[test]
fn a_load_balancer_is_down_with_the_only_node_that_announces_its_address() {
    // The speaker's arguments, whether n2 is excluded from load balancers, and whether the ingress on n2 is down.
    let rows = [
        (json!([]), true, true),
        (json!(["--ignore-exclude-lb=false"]), true, true),
        (json!(["--ignore-exclude-lb"]), true, false),
        (json!([]), false, false),
    ];
    for (args, is_excluded, is_down) in rows {
        let node = |name: &str, labels: Value| {
            json!({"metadata": {"name": name, "labels": labels}, "spec": {},
                "status": {"nodeInfo": {"bootID": "b"}, "conditions": [{"type": "Ready", "status": "True"}]}})
        };
        let label = if is_excluded { "node.kubernetes.io/exclude-from-external-load-balancers" } else { "other" };
        let speaker = json!({"name": "speaker", "image": "quay.io/metallb/speaker:v0.14.9", "args": args});
        let ingress =
            pod_document("ingress", json!({"metadata": {"labels": {"app": "in"}}, "spec": {"nodeName": "n2"}}));
        let service = json!({"metadata": {"name": "in", "namespace": "shop"},
            "spec": {"type": "LoadBalancer", "selector": {"app": "in"}},
            "status": {"loadBalancer": {"ingress": [{"ip": "10.0.0.80"}]}}});
        let facts = Facts {
            nodes: known(&[node("n1", json!({})), node("n2", json!({label: ""}))]),
            daemon_sets: known(&[json!({"metadata": {"name": "speaker", "namespace": "metallb-system"},
                "spec": {"template": {"spec": {"containers": [speaker]}}},
                "status": {"desiredNumberScheduled": 2, "numberReady": 2}})]),
            other_pods: known(&[ingress]),
            load_balancers: known(&[service]),
            ..facts(&[])
        };
        for reboots in [true, false] {
            let down = with_view(&facts, &settings(""), now(), |view| expected_downtime(view, true, reboots));
            assert_eq!(down.len(), usize::from(is_down && reboots), "{args} {is_excluded}: {down:?}");
        }
    }
}

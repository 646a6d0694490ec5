//! Tests for what `maint init` and `maint doctor` say blocks the reboots.

use proptest::prelude::*;
use proptest::sample::select;
use serde_json::json;

use super::*;
use crate::api::Remediation;
use crate::api::SourceId::{
    CnpgClusters, CnpgPods, LonghornEngines, LonghornReplicas, LonghornSettings, LonghornVolumes, PodDisruptionBudgets,
    ReplicaSets, TargetPods,
};
use crate::gates::testing::{Case, NODES, World, ago, longhorn_engine, longhorn_replica, now, valid};
use crate::text::command;

fn obstacles(facts: &mut Facts, settings: &Settings, now: Timestamp) -> Vec<Obstacle> {
    review(facts, settings, now).obstacles
}

#[test]
fn a_worker_that_is_off_is_one_problem_that_its_fix_removes() {
    let mut world = World::healthy();
    world.of(crate::api::SourceId::Nodes).push(json!({"metadata": {"name": "gpu"}, "spec": {},
        "status": {"nodeInfo": {"bootID": "b"}}}));
    world.switch_off_worker("gpu");
    let mut case = world.case();
    let found = obstacles(&mut case.facts, &case.settings, now());
    assert_eq!(found.len(), 1, "{found:?}");
    let (_, key) = found[0].fix.split_once("[limits] ").expect("a key");
    case.settings.limits = Settings::parse(&format!("[limits]\n{key}"), "f").expect("settings").limits;
    assert_eq!(obstacles(&mut case.facts, &case.settings, now()), []);
}

#[test]
fn a_lasting_problem_of_one_node_does_not_make_that_of_another_last() {
    for lasting in NODES {
        let mut obstacles = Vec::new();
        for node in NODES {
            let reason = Reason::NodeNotReady;
            let heals = if node == lasting { SelfResolving::No } else { SelfResolving::Yes };
            let (status, message, outlook) =
                (Status::Block, String::new(), Remediation::default_for(reason).with_resolution(heals, None));
            let part = Problem::new(status, reason, message, Vec::new()).with_outlook(outlook);
            obstacles = Obstacle::group(obstacles, [(node, part)]);
        }

        let review = Review { obstacles, nodes: NODES.map(str::to_owned).into(), ..Review::default() };
        assert_eq!(review.blocked_nodes(), [lasting]);
    }
}

#[test]
fn a_run_in_flight_is_not_said_to_block_every_night() {
    let mut world = World::healthy();
    let run = json!({"metadata": {"name": "a"}, "spec": {"nodeName": "worker3"}, "status": {"phase": "Draining"}});
    world.set(crate::api::SourceId::Maintenances, &[run]);
    let mut case = world.case();

    let found = obstacles(&mut case.facts, &case.settings, now());
    assert!(found.iter().any(|obstacle| obstacle.reason == Reason::TooManyUnavailable), "{found:?}");
    assert!(found.iter().all(|obstacle| obstacle.status == Status::Unknown), "{found:?}");
    assert!(found.iter().all(|obstacle| obstacle.is_during_run), "{found:?}");
}

#[test]
fn two_nodes_are_told_that_a_drain_joins_the_dns_pods() {
    let mut world = World::healthy();
    world.of(crate::api::SourceId::Nodes).retain(|node| node["metadata"]["name"] != "worker2");
    for pod in world.of(crate::api::SourceId::DnsPods) {
        pod["metadata"]["labels"]["pod-template-hash"] = json!("7d");
        pod["metadata"]["ownerReferences"] = json!([{"kind": "ReplicaSet", "name": "dns-7d", "controller": true}]);
    }
    let mut case = world.case();
    let found = obstacles(&mut case.facts, &case.settings, now());
    let dns = found.iter().find(|obstacle| obstacle.reason == Reason::CoreDNSReplicasColocated).expect("predicted");
    assert!(dns.status == Status::Warn && dns.nodes.is_empty(), "{dns:?}");
    assert!(dns.fix.contains("kubectl -n kube-system patch deployment dns -p '{"), "{dns:?}");
}

#[test]
fn a_post_check_is_an_obstacle_only_if_it_has_failed_or_does_not_end() {
    let rows = [
        (None, 60, None),
        (Some("blocked"), 60, Some(Reason::PostCheckRed)),
        (None, 90_000, Some(Reason::PostCheckRunning)),
    ];
    for (verdict, age, expected) in rows {
        let mut case = World::healthy().case();
        case.facts.maintenance_reports = valid(&[json!({
            "metadata": {"name": "post-check-1", "creationTimestamp": ago(age)},
            "spec": {"kind": "post-check"}, "status": {"verdict": verdict},
        })]);
        let mut reasons = obstacles(&mut case.facts, &case.settings, now()).into_iter().map(|obstacle| obstacle.reason);
        let found = reasons.find(|reason| matches!(reason, Reason::PostCheckRed | Reason::PostCheckRunning));
        assert_eq!(found, expected, "{verdict:?} after {age}s");
    }
}

/// A small `kubectl`: applies a printed command to the object that it names.
fn paste(world: &mut World, line: &str) {
    let (words, patch) = line.split_once(" --type merge -p ").unwrap_or((line, ""));
    let (source, name, patch) = match words.split_whitespace().collect::<Vec<_>>()[..] {
        ["kubectl", "-n", _, "annotate", "pod", name, pair] => {
            let (key, value) = pair.split_once('=').expect("an annotation");
            (TargetPods, name, json!({"metadata": {"annotations": {key: value}}}))
        }
        ["kubectl", "-n", _, "patch", resource, name] => {
            let source = match resource {
                "clusters.postgresql.cnpg.io" => CnpgClusters,
                "volumes.longhorn.io" => LonghornVolumes,
                "settings.longhorn.io" => LonghornSettings,
                "poddisruptionbudget" => PodDisruptionBudgets,
                _ => panic!("an unknown resource: {line}"),
            };
            (source, name, serde_json::from_str(patch.trim_matches('\'')).expect("nothing follows the patch"))
        }
        _ => panic!("an unknown command: {line}"),
    };
    json_patch::merge(world.named(source, name), &patch);
}

/// What Longhorn and the disruption controller do after such changes.
fn reconcile(world: &mut World, objects: &[(Kind, &str)]) {
    for (index, (kind, node)) in objects.iter().enumerate() {
        let name = format!("app{index}");
        if *kind == Kind::Volume && world.named(LonghornVolumes, &name)["spec"]["numberOfReplicas"] == 2 {
            let nodes = [*node, NODES.into_iter().find(|other| other != node).expect("another node")];
            world.of(LonghornReplicas).push(longhorn_replica(&name, nodes[1]));
            *world.named(LonghornEngines, &format!("{name}-e-0")) = longhorn_engine(&name, &nodes);
        }
        if *kind == Kind::Budget && world.named(PodDisruptionBudgets, &name)["spec"]["maxUnavailable"] == 1 {
            let status = &mut world.named(PodDisruptionBudgets, &name)["status"];
            (status["desiredHealthy"], status["disruptionsAllowed"]) = (json!(0), json!(1));
        }
    }
}

/// What blocks its node for good.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Database,
    Volume,
    DetachedVolume,
    Budget,
    BarePod,
}

/// A cluster in which each object is named after its position.
fn cluster_with(objects: &[(Kind, &str)]) -> World {
    let mut world = World::healthy().with_longhorn();
    for (index, (kind, node)) in objects.iter().enumerate() {
        let name = format!("app{index}");
        let mut pod = crate::testing::pod(&name);
        (pod["spec"]["nodeName"], pod["metadata"]["labels"]) = (json!(node), json!({"app": name}));
        let metadata = json!({"name": name, "namespace": "shop", "uid": format!("set-{name}")});

        match kind {
            Kind::Volume => world.attach(&name, node, &[node]),
            Kind::DetachedVolume => world.detach(&name, &[node]),
            Kind::BarePod => {
                pod["metadata"]["ownerReferences"] = json!([]);
                world.of(TargetPods).push(pod);
            }
            Kind::Budget => {
                let mut budget = crate::testing::budget(&name, 1, 1, 1);
                budget["spec"]["selector"]["matchLabels"] = json!({"app": name});
                pod["metadata"]["ownerReferences"][0]["name"] = json!(name);
                pod["metadata"]["ownerReferences"][0]["uid"] = metadata["uid"].clone();
                world
                    .of(ReplicaSets)
                    .push(json!({"metadata": metadata, "spec": {"replicas": 1}, "status": {"readyReplicas": 1}}));
                world.of(PodDisruptionBudgets).push(budget);
                world.of(TargetPods).push(pod);
            }
            Kind::Database => {
                pod["metadata"]["labels"] =
                    json!({"cnpg.io/cluster": name, "cnpg.io/instanceName": name, "cnpg.io/podRole": "instance"});
                let status = json!({"readyInstances": 1, "currentPrimary": name, "targetPrimary": name,
                    "conditions": [{"type": "Ready", "status": "True"}]});
                world.of(CnpgClusters).push(json!({"metadata": metadata, "spec": {"instances": 1}, "status": status}));
                world.of(CnpgPods).push(pod);
            }
        }
    }
    world
}

fn review_of(world: &mut World) -> Review {
    let mut case = world.case();
    review(&mut case.facts, &case.settings, now())
}

fn printed(review: &Review) -> Vec<String> {
    review
        .obstacles
        .iter()
        .flat_map(|obstacle| obstacle.lines(false))
        .map(|line| command::plain(&line).into_owned())
        .collect()
}

proptest! {
    #![proptest_config(crate::testing::properties(24))]

    #[test]
    fn one_pass_through_the_printed_commands_clears_every_node(
        objects in prop::collection::vec(
            (select(vec![Kind::Database, Kind::Volume, Kind::DetachedVolume, Kind::Budget, Kind::BarePod]), select(NODES.to_vec())),
            1..70,
        ),
    ) {
        let mut world = cluster_with(&objects);
        let first = review_of(&mut world);
        let named: BTreeSet<&str> = first.obstacles.iter().flat_map(|one| &one.objects).filter_map(|one| one.object.rsplit('/').next()).collect();
        prop_assert_eq!(named.len(), objects.len(), "{:#?}", printed(&first));

        let blocked: BTreeSet<&str> = objects.iter().map(|(_, node)| *node).collect();
        prop_assert_eq!(first.blocked_nodes(), blocked.iter().copied().collect::<Vec<_>>());
        prop_assert_eq!(first.headline().is_some_and(|line| line == "no node can reboot"), blocked.len() == NODES.len());

        for line in printed(&first).iter().filter_map(|line| line.strip_prefix("  ")) {
            paste(&mut world, line);
        }
        reconcile(&mut world, &objects);
        prop_assert_eq!(review_of(&mut world).obstacles, []);

        for node in NODES {
            let case = Case { target: node.to_owned(), trigger: Trigger::Manual, ..world.case() };
            let blocking: Vec<Finding> = crate::gates::evaluate(&case.input()).into_iter().filter(Finding::blocks).collect();
            prop_assert_eq!(blocking, []);
        }
    }
}

#[test]
fn the_field_is_named_where_a_tool_applies_the_object() {
    let rows = [
        ("labels", "kustomize.toolkit.fluxcd.io/name", "Flux's Kustomization apps applies", "in Git"),
        ("labels", "helm.toolkit.fluxcd.io/name", "Flux's HelmRelease apps applies", "through the chart's values"),
        ("annotations", "argocd.argoproj.io/tracking-id", "Argo CD's Application applies", "in Git"),
        ("annotations", "meta.helm.sh/release-name", "Helm release apps applies", "through the chart's values"),
    ];
    let kinds =
        [(Kind::Database, CnpgClusters, "spec.enablePDB"), (Kind::Budget, PodDisruptionBudgets, "spec.maxUnavailable")];
    for ((map, key, manager, place), (kind, source, field)) in
        rows.into_iter().flat_map(|row| kinds.map(|kind| (row, kind)))
    {
        let mut world = cluster_with(&[(kind, "worker1"), (kind, "worker2")]);
        world.named(source, "app1")["metadata"][map] = json!({key: "apps"});

        let lines = printed(&review_of(&mut world));
        let advice: Vec<&String> = lines.iter().filter(|line| line.contains(" applies ")).collect();
        let is_right = |line: &str| {
            line.starts_with(manager) && line.contains("shop/app1") && line.contains(field) && line.ends_with(place)
        };
        assert!(matches!(advice[..], [line] if is_right(line)), "{lines:#?}");
    }
}

#[test]
fn data_that_stays_behind_is_named_while_its_gate_blocks() {
    let mut world = cluster_with(&[(Kind::BarePod, "worker2"), (Kind::Budget, "worker2")]);
    let spec = &mut world.named(TargetPods, "app1")["spec"];
    spec["volumes"] = json!([{"name": "data", "hostPath": {"path": "/srv/photos"}}]);
    spec["containers"] = json!([{"name": "main", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}]);

    let effects: Vec<String> = review_of(&mut world).unpinned.iter().map(ToString::to_string).collect();
    assert!(
        matches!(&effects[..], [effect] if effect.contains("shop/app1 stays") && effect.contains("host path /srv/photos")),
        "{effects:?}"
    );
}

fn with_node_labels(labels: &serde_json::Value) -> World {
    let mut world = World::healthy();
    for node in world.of(crate::api::SourceId::Nodes) {
        node["status"]["conditions"].as_array_mut().expect("conditions").retain(|one| one["type"] != "EtcdIsVoter");
        node["metadata"]["labels"] = labels.clone();
    }
    world
}

#[test]
fn the_servers_of_microk8s_are_proposed_and_never_ignored() {
    let mut world = with_node_labels(&json!({"node.kubernetes.io/microk8s-controlplane": "microk8s-controlplane"}));
    let case = world.case();
    let input =
        super::super::InitInput { facts: &case.facts, namespace: "maint", context: None, zone: None, now: now() };
    let mut proposal = super::super::propose(&input);
    assert!(proposal.text.contains("MicroK8s with 3 nodes (3 in the control plane)"), "{}", proposal.text);
    assert_eq!(proposal.settings.control_plane.api_servers["worker2"], "10.0.0.2:16443");

    proposal.settings.limits.ignore_nodes.push("worker3".to_owned());
    assert!(!case.facts.nodes.named("worker3").expect("a node").is_ignored(&proposal.settings));
}

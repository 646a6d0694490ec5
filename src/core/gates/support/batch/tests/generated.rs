//! On generated clusters with Longhorn and agents, all nodes together get the verdicts of each node alone.

use proptest::prelude::*;

use super::*;
use crate::api::{Reason, SelfResolving, Status};
use crate::facts::Item;
use crate::gates::testing::longhorn::longhorn_setting;
use crate::setup::init::review;

const POLICIES: &[&str] = &[
    "block-if-contains-last-replica",
    "allow-if-replica-is-stopped",
    "always-allow",
    "block-for-eviction",
    "block-for-eviction-if-contains-last-replica",
];
/// A server and three agents. They are few, so that pods and volumes often meet.
const HOSTS: &[&str] = &["worker2", "w1", "w2", "w5"];

#[derive(Debug, Clone)]
enum Data {
    /// A Longhorn volume with replicas on these nodes.
    Longhorn(Vec<&'static str>),
    /// A Longhorn volume whose only replica is on the pod's node.
    Beside,
    /// A share that this node exports.
    Share(&'static str),
    HostPath,
    ImportedImage,
    HostPort,
}

#[derive(Debug, Clone)]
struct App {
    node: &'static str,
    data: Data,
    is_pinned: bool,
}

fn host() -> impl Strategy<Value = &'static str> {
    prop::sample::select(HOSTS)
}

fn app() -> impl Strategy<Value = App> {
    let data = prop_oneof![
        3 => prop::sample::subsequence(HOSTS, 1..=3).prop_map(Data::Longhorn),
        3 => Just(Data::Beside),
        1 => host().prop_map(Data::Share),
        2 => prop::sample::select(vec![Data::HostPath, Data::ImportedImage, Data::HostPort]),
    ];
    (host(), data, any::<bool>()).prop_map(|(node, data, is_pinned)| App { node, data, is_pinned })
}

/// Adds a ReplicaSet with one pod, and returns the pod's `spec`.
fn add_workload<'w>(world: &'w mut World, namespace: &str, name: &str, node: &str) -> &'w mut Value {
    let mut pod = on(node, pod(name));
    pod["metadata"]["namespace"] = json!(namespace);
    pod["metadata"]["labels"] = json!({"app": name});
    pod["metadata"]["ownerReferences"][0]["name"] = json!(name);
    pod["metadata"]["ownerReferences"][0]["uid"] = json!(name);
    world.of(TargetPods).push(pod);

    let metadata = json!({"name": name, "namespace": namespace, "uid": name});
    let status = json!({"replicas": 1, "readyReplicas": 1});
    world.of(ReplicaSets).push(json!({"metadata": metadata, "spec": {"replicas": 1}, "status": status}));
    &mut world.named(TargetPods, name)["spec"]
}

fn add_app(world: &mut World, name: &str, app: &App) {
    let spec = add_workload(world, "shop", name, app.node);
    spec["containers"] = json!([{"name": "main", "image": "app:1"}]);
    if app.is_pinned {
        spec["nodeSelector"] = json!({"kubernetes.io/hostname": app.node});
    }

    match &app.data {
        Data::Longhorn(replicas) => add_longhorn_claim(world, name, app.node, replicas),
        Data::Beside => add_longhorn_claim(world, name, app.node, &[app.node]),
        Data::Share(server) => add_claim(world, name, json!({"nfs": {"server": server}})),
        Data::HostPath => add_claim(world, name, json!({"hostPath": {"path": "/srv/data"}})),
        Data::HostPort => spec["containers"][0]["ports"] = json!([{"containerPort": 80, "hostPort": 8080}]),
        Data::ImportedImage => {
            spec["containers"][0]["imagePullPolicy"] = json!("Never");
            world.named(Nodes, app.node)["status"]["images"] = json!([{"names": ["docker.io/library/app:1"]}]);
        }
    }
}

fn add_longhorn_claim(world: &mut World, name: &str, node: &str, replicas: &[&str]) {
    volume(world, name, node, replicas);
    world.named(LonghornVolumes, name)["status"]["kubernetesStatus"] =
        json!({"namespace": "shop", "pvcName": name, "pvName": name});
    add_claim(world, name, json!({"csi": {"driver": "driver.longhorn.io", "volumeHandle": name}}));
}

fn add_claim(world: &mut World, name: &str, mut spec: Value) {
    let claim = json!({"namespace": "shop", "name": name});
    world.of(PersistentVolumeClaims).push(json!({"metadata": claim, "spec": {"volumeName": name}}));
    spec["claimRef"] = claim;
    spec["accessModes"] = json!(["ReadWriteOnce"]);
    world.of(PersistentVolumes).push(json!({"metadata": {"name": name}, "spec": spec}));
    world.named(TargetPods, name)["spec"]["volumes"] =
        json!([{"name": "data", "persistentVolumeClaim": {"claimName": name}}]);
}

/// A cluster whose only attached volumes are those of the apps. `sidecars` are the nodes of its one attacher and its
/// one provisioner.
fn cluster(apps: &[App], sidecars: &[&str], policy: &str) -> Case {
    let mut world = world();
    for source in [LonghornVolumes, LonghornReplicas, LonghornEngines, LonghornAttachments] {
        world.of(source).clear();
    }
    *world.of(LonghornInstanceManagers) = targets().iter().map(|node| instance_manager(node, &[])).collect();
    *world.named(LonghornSettings, "node-drain-policy") = longhorn_setting("node-drain-policy", policy);
    world.detach("idle", &NODES);

    for (name, node) in ["csi-attacher", "csi-provisioner"].into_iter().zip(sidecars) {
        add_workload(&mut world, "longhorn-system", name, node);
        let mut budget = budget(name, 1, 1, 1);
        budget["metadata"]["namespace"] = json!("longhorn-system");
        budget["spec"]["selector"]["matchLabels"]["app"] = json!(name);
        world.of(PodDisruptionBudgets).push(budget);
    }
    for (number, app) in apps.iter().enumerate() {
        add_app(&mut world, &format!("app{number}"), app);
    }

    let pods = world.of(TargetPods).clone();
    *world.of(OtherPods) = pods;
    case(&mut world, PathVerdict::Reachable)
}

/// Compares `check` with `check NODE`, and that with the review of `init` and `doctor`.
fn assert_agreement(case: &mut Case) {
    let Case { facts, settings, scope, trigger, now, .. } = case;
    let batch = BatchEvaluation { settings, scope, moment: Moment::Start, trigger: *trigger, now: *now };
    let (together, review) = (batch.findings(facts, &targets()), review(facts, settings, *now));

    for (node, together) in targets().iter().zip(together) {
        let mut own = facts.clone();
        if let Observation::Known { value: pods, .. } = &mut own.target_pods {
            pods.retain(|item| matches!(item, Item::Valid(pod) if pod.node_name.as_ref() == Some(node)));
        }
        let alone = evaluate(&batch.input(&own, node));
        assert_eq!(together.len(), alone.len(), "{node}");
        for (together, alone) in together.iter().zip(&alone) {
            assert_eq!(together, alone, "{node}");
        }

        let is_for_good = |finding: &Finding| {
            finding.status == Status::Block
                && finding.outlook.as_ref().is_some_and(|one| one.heals == SelfResolving::No)
        };
        if review.blocked_nodes().contains(&node) {
            // The review also covers what blocks only an unattended run.
            let at_night = evaluate(&GateInput { trigger: Trigger::Unattended, ..batch.input(&own, node) });
            assert!(at_night.iter().any(Finding::blocks), "{node} is clear: {review:?}");
        } else {
            assert!(!alone.iter().any(is_for_good), "{node} is blocked: {review:?}");
        }
    }
}

proptest! {
    #![proptest_config(crate::testing::properties(100))]

    #[test]
    fn all_nodes_together_get_the_verdicts_of_each_node_alone(
        apps in prop::collection::vec(app(), 1..6),
        sidecars in prop::collection::vec(host(), 0..=2),
        policy in prop::sample::select(POLICIES),
        is_large in prop::bool::weighted(0.7),
        trigger in prop::sample::select(Trigger::ALL),
        has_kured in any::<bool>(),
    ) {
        let mut case = Case { trigger, ..cluster(&apps, &sidecars, policy) };
        // Only without kured can a pod stay for the reboot.
        if !has_kured {
            (case.facts.daemon_sets, case.facts.kured_pods) = (valid(&[]), valid(&[]));
        }
        if is_large {
            case.settings.workloads.set_large_above(0);
        }
        assert_agreement(&mut case);
    }
}

#[test]
fn a_single_attacher_blocks_its_node_and_gets_a_second_replica() {
    let apps = ["w1", "w1", "w2"].map(|node| App { node, data: Data::Longhorn(vec!["w1", "w2"]), is_pinned: false });
    for limit in [0, 50] {
        let mut case = cluster(&apps, &["w1"], POLICIES[0]);
        case.settings.workloads.set_large_above(limit);
        assert_agreement(&mut case);

        let review = review(&mut case.facts, &case.settings, case.now);
        assert_eq!(review.blocked_nodes(), ["w1"], "{review:?}");
        let budget = review.obstacles.iter().find(|one| one.reason == Reason::DisruptionBudgetPermanent);
        let text = budget.expect("the budget blocks").lines(false).join("\n");
        assert!(text.contains("csi.attacherReplicaCount") && !text.contains("patch"), "{text}");
        assert!(limit == 0 || text.contains("scale deployment/csi-attacher --replicas=2"), "{text}");
    }
}

//! Tests that batch evaluation gives exactly the same findings as evaluating each node separately.

mod generated;

use serde_json::{Value, json};

use super::*;
use crate::api::SourceId::{self, *};
use crate::facts::Observation;
use crate::gates::testing::longhorn::{instance_manager, instance_manager_budget, longhorn_attachment, longhorn_node};
use crate::gates::testing::*;
use crate::matrix::{PathResult, PathVerdict};
use crate::testing::{budget, daemon, daemon_set, pod, worker};

/// Each row mutates `w1`. The last two workers are the samples.
const WORKERS: [&str; 6] = ["w1", "w10", "w2", "w3", "w4", "w5"];

fn on(node: &str, mut pod: Value) -> Value {
    pod["spec"]["nodeName"] = json!(node);
    pod
}

fn volume(world: &mut World, name: &str, attached_to: &str, replica_nodes: &[&str]) {
    world.of(LonghornVolumes).push(longhorn_volume(name, replica_nodes.len(), attached_to));
    world.of(LonghornReplicas).extend(replica_nodes.iter().map(|node| longhorn_replica(name, node)));
    world.of(LonghornEngines).push(longhorn_engine(name, replica_nodes));
}

fn world() -> World {
    let mut world = World::healthy().with_kured().with_longhorn();
    for (name, number) in WORKERS.into_iter().zip(1..) {
        let mut worker = worker(name);
        worker["status"]["addresses"][0]["address"] = json!(format!("10.0.1.{number}"));
        world.of(Nodes).push(worker);
        world.of(Leases).push(node_lease(name, 5));
        world.of(KuredPods).push(kured_pod(name));
        world.of(LonghornNodes).push(longhorn_node(name));
        world.of(LonghornInstanceManagers).push(instance_manager(name, &[]));
        world.of(PodDisruptionBudgets).push(instance_manager_budget(name));
        world.of(TargetPods).push(on(name, pod(name)));
        world.of(NetworkAgentPods).push(on(name, daemon(name, "cilium")));
    }
    let mut agents = daemon_set("cilium");
    agents["spec"]["selector"] = json!({"matchLabels": {"k8s-app": "cilium"}});
    agents["metadata"]["generation"] = json!(1);
    agents["status"]["observedGeneration"] = json!(1);
    agents["status"]["updatedNumberScheduled"] = json!(3);
    world.of(DaemonSets).push(agents);
    volume(&mut world, "v", "w3", &["w1", "w2"]);
    world
}

fn case(world: &mut World, at_w1: PathVerdict) -> Case {
    let mut case = world.case();
    let mut matrix = healthy_matrix();
    for (server, node) in NODES.into_iter().flat_map(|server| WORKERS.map(|node| (server, node))) {
        let verdict = if node == "w1" { at_w1 } else { PathVerdict::Reachable };
        matrix.paths.push(PathResult { server: server.into(), node: node.into(), verdict, ..matrix.paths[1].clone() });
    }
    case.facts.matrix = Observation::Known { value: matrix, at: now() };
    case
}

fn targets() -> Vec<String> {
    NODES.into_iter().chain(WORKERS).map(str::to_owned).collect()
}

/// The cluster counts as large, because only then are there shortcuts.
fn assert_same_findings(row: &str, mut case: Case) -> Vec<Vec<Finding>> {
    let Case { facts, settings, scope, moment, trigger, now, .. } = &mut case;
    settings.workloads.set_large_above(0);
    let batch = BatchEvaluation { settings, scope, moment: *moment, trigger: *trigger, now: *now };
    let results = batch.findings(facts, &targets());
    for (target, together) in targets().iter().zip(&results) {
        let alone = evaluate(&batch.input(facts, target));
        assert_eq!(together.len(), alone.len(), "{row}, {target}");
        for (together, alone) in together.iter().zip(&alone) {
            assert_eq!(together, alone, "{row}, {target}");
        }
    }
    results
}

fn maintenance(phase: &str) -> Value {
    json!({"metadata": {"name": "r"}, "spec": {"nodeName": "w1"}, "status": {"phase": phase, "window": {"opening": "always-2026-11-30"}}})
}

fn w1(world: &mut World, source: SourceId) -> &mut Value {
    world.named(source, "w1")
}

const ROWS: &[(&str, fn(&mut World))] = &[
    ("not Ready", |w| w1(w, Nodes)["status"]["conditions"][0]["status"] = json!("False")),
    ("under pressure", |w| w1(w, Nodes)["status"]["conditions"][1]["status"] = json!("True")),
    ("cordoned", |w| w1(w, Nodes)["spec"]["unschedulable"] = json!(true)),
    ("to be deleted", |w| w1(w, Nodes)["spec"]["taints"] = json!([{"key": "ToBeDeleted", "effect": "NoSchedule"}])),
    ("malformed", |w| w1(w, Nodes)["status"] = json!(1)),
    ("on hold", |w| w1(w, Nodes)["metadata"]["annotations"] = json!({"maint.dev/hold": r#"{"by":"b","reason":"r"}"#})),
    ("an old Lease", |w| *w1(w, Leases) = node_lease("w1", 900)),
    ("in flight", |w| w.of(Maintenances).push(maintenance("Draining"))),
    ("tried", |w| w.of(Maintenances).push(maintenance("Cancelled"))),
    ("maintained too often", |w| {
        w.of(Maintenances).extend(["a", "b", "c"].map(|name| {
            let mut run = maintenance("Succeeded");
            run["metadata"]["name"] = json!(name);
            run
        }));
    }),
    ("has the lock", |w| {
        w.named(DaemonSets, "kured")["metadata"]["annotations"] =
            json!({"weave.works/kured-node-lock": r#"{"nodeID":"w1"}"#});
    }),
    ("another kured", |w| {
        w.named(KuredPods, "kured-w1")["metadata"]["labels"]["controller-revision-hash"] = json!("x");
    }),
    ("has all DNS", |w| *w.of(EndpointSlices) = vec![dns_slice(&[dns_endpoint("a", "w1"), dns_endpoint("b", "w1")])]),
    ("an unhealthy agent", |w| w1(w, NetworkAgentPods)["status"]["conditions"][0]["status"] = json!("False")),
    ("agents need it", |w| {
        w.named(DaemonSets, "cilium")["spec"]["template"]["spec"]["containers"][0]["env"] =
            json!([{"name": "KUBERNETES_SERVICE_HOST", "value": "10.0.1.1"}]);
    }),
    ("a bare pod", |w| w1(w, TargetPods)["metadata"]["ownerReferences"] = json!([])),
    ("a malformed pod", |w| w1(w, TargetPods)["spec"] = json!(1)),
    ("a mover", |w| {
        w1(w, TargetPods)["metadata"]["labels"] = json!({"k8upjob": "true"});
        w1(w, TargetPods)["metadata"]["ownerReferences"][0]["kind"] = json!("Job");
    }),
    ("an instance manager under its budget", |w| {
        w1(w, TargetPods)["metadata"]["namespace"] = json!("longhorn-system");
        w1(w, TargetPods)["metadata"]["labels"] =
            json!({"longhorn.io/component": "instance-manager", "longhorn.io/node": "w1"});
        // Its budget is routine and changes no finding. The grace period shows that the pod is counted.
        w1(w, TargetPods)["spec"]["terminationGracePeriodSeconds"] = json!(60);
    }),
    ("a budget", |w| w.of(PodDisruptionBudgets).push(budget("web", 6, 6, 6))),
    ("a degraded StatefulSet", |w| {
        w1(w, TargetPods)["metadata"]["ownerReferences"][0]["kind"] = json!("StatefulSet");
        w.of(StatefulSets).push(json!({
            "metadata": {"name": "web-1", "namespace": "shop", "uid": "uid-web-1"},
            "spec": {"replicas": 3},
            "status": {"readyReplicas": 2},
        }));
    }),
    ("two members with a strict-local volume", |w| {
        w1(w, TargetPods)["metadata"]["ownerReferences"][0]["kind"] = json!("StatefulSet");
        w1(w, TargetPods)["spec"]["volumes"] =
            json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
        w.named(LonghornVolumes, "v")["spec"]["dataLocality"] = json!("strict-local");
        w.named(LonghornVolumes, "v")["status"]["kubernetesStatus"] = json!({"namespace": "shop", "pvcName": "data"});
        let mut second = w1(w, TargetPods).clone();
        second["metadata"]["name"] = json!("second");
        w.of(TargetPods).push(second);
    }),
    ("a pinned server with a client on another node", |w| {
        w1(w, TargetPods)["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "w1"});
        let mut client = on("w2", pod("client"));
        client["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": "data"}}]);
        w.of(OtherPods).push(client);
        w.of(PersistentVolumes).push(json!({
            "metadata": {"name": "pv"},
            "spec": {"nfs": {"server": "nfs"}, "claimRef": {"namespace": "shop", "name": "data"}},
        }));
        w.of(VolumeServices)
            .push(json!({"metadata": {"name": "nfs", "namespace": "shop"}, "spec": {"selector": {"app": "web"}}}));
    }),
    ("a database", |w| {
        w.of(CnpgClusters).push(json!({"metadata": {"name": "db", "namespace": "shop"}, "spec": {"instances": 1}, "status": {"currentPrimary": "db-1"}}));
        w.of(CnpgPods).push(on("w1", pod("db-1")));
    }),
    ("a single replica", |w| volume(w, "only", "w2", &["w1"])),
    ("degraded", |w| w.named(LonghornVolumes, "v")["status"]["robustness"] = json!("degraded")),
    ("engine v2", |w| w.named(LonghornVolumes, "v")["spec"]["dataEngine"] = json!("v2")),
    ("shared", |w| w.named(LonghornVolumes, "v")["spec"]["accessMode"] = json!("rwx")),
    ("purging", |w| w.named(LonghornEngines, "v-e-0")["status"]["purgeStatus"] = json!({"a": {"isPurging": true}})),
    ("by hand", |w| w.of(LonghornAttachments).push(longhorn_attachment("v", "longhorn-api", "w1"))),
    ("a snapshot", |w| w.of(LonghornAttachments).push(longhorn_attachment("v", "snapshot-controller", "w1"))),
    ("an unhealthy manager", |w| {
        w.named(LonghornInstanceManagers, "instance-manager-w1")["status"]["currentState"] = json!("error");
    }),
    ("a foreign engine", |w| {
        *w.named(LonghornInstanceManagers, "instance-manager-w1") = instance_manager("w1", &["v-e-0"]);
    }),
    ("evicting", |w| w1(w, LonghornNodes)["spec"]["evictionRequested"] = json!(true)),
    ("not a Longhorn node", |w| w1(w, LonghornNodes)["metadata"]["name"] = json!("other")),
];

#[test]
fn batch_matches_per_node_evaluation() {
    let healthy = assert_same_findings("healthy", case(&mut world(), PathVerdict::Reachable));
    for (turn, (row, mutate)) in ROWS.iter().enumerate() {
        let mut world = world();
        mutate(&mut world);
        assert!(
            assert_same_findings(row, case(&mut world, PathVerdict::Reachable)) != healthy,
            "{row} changes nothing"
        );
        let variants: [fn(&mut Case); 5] = [
            |case| {
                let pools =
                    "pools = [{ name = 'two', selector = 'kubernetes.io/hostname in (w2,w3)', max_unavailable = 2 },
                    { name = 'rest' }]";
                case.settings.pools = crate::config::Settings::parse(pools, "pools").expect("valid").pools;
                let run =
                    json!({"metadata": {"name": "w4-1"}, "spec": {"nodeName": "w4"}, "status": {"phase": "Acting"}});
                case.facts.maintenances = crate::gates::testing::valid(&[run]);
            },
            |case| case.settings.limits.max_unavailable = 2,
            |case| case.settings.limits.ignore_nodes = vec!["w1".to_owned()],
            |case| case.settings.gates = [(GateId::NodesReady, Policy::Warn), (GateId::Backups, Policy::Off)].into(),
            |case| case.moment = Moment::Handover,
        ];
        for configure in crate::testing::size::thin(variants, variants.len(), turn) {
            let mut case = case(&mut world, PathVerdict::Broken);
            configure(&mut case);
            assert_same_findings(row, case);
        }
    }
}

#[test]
fn cluster_wide_gates_are_evaluated_together() {
    let case = case(&mut world(), PathVerdict::Reachable);
    let Case { facts, settings, scope, moment, trigger, now, .. } = &case;
    let batch = BatchEvaluation { settings, scope, moment: *moment, trigger: *trigger, now: *now };
    for gate in GATES {
        let walks =
            [Leases, LonghornVolumes, NetworkAgentPods, Matrix].iter().any(|source| gate.reads.contains(source));
        assert!(!walks || batch.evaluate_together(gate, facts, &targets()).is_some(), "{}", gate.id);
    }
}

#[test]
fn only_complete_names_are_replaced() {
    assert_eq!(replace_node_name("w1, w10 and kured-w1 (w1): w1", "w1", "n"), "n, w10 and kured-w1 (n): n");
}

#[test]
fn a_node_sees_only_the_jobs_and_services_of_its_pods() {
    let mut world = world();
    w1(&mut world, TargetPods)["metadata"]["ownerReferences"][0]["kind"] = json!("Job");
    for (job, app) in [("web-1", "web"), ("other", "other")] {
        let metadata = json!({"name": job, "namespace": "shop", "uid": format!("uid-{job}")});
        world.of(Jobs).push(json!({"metadata": metadata, "spec": {}, "status": {}}));
        world.of(VolumeServices).push(json!({"metadata": metadata, "spec": {"selector": {"app": app}}}));
    }
    let Case { facts, settings, scope, moment, trigger, now, .. } = &mut case(&mut world, PathVerdict::Reachable);
    settings.workloads.set_large_above(0);
    let batch = BatchEvaluation { settings, scope, moment: *moment, trigger: *trigger, now: *now };
    let count = |facts: &Facts| (facts.jobs.valid().count(), facts.volume_services.valid().count());
    assert_eq!(batch.map(facts, &targets(), |facts, _, _| count(facts))[NODES.len()], (1, 1));
    assert_eq!(count(facts), (2, 2));
}

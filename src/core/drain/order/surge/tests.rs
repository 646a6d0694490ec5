//! Which pods surge, when a released pod is evicted, and what happens to one that is left.

mod order;
mod safety;

use serde_json::{Value, json};

use crate::api::after;
use crate::config::Settings;
use crate::drain::testing::{
    Cluster, NODE, budget_document, merge, now, pod_document, settings, status, with_kured_view, with_view, workload,
};
use crate::drain::{
    DownUntil, DrainPlan, EvictionHistory, LabelMove, Leftover, expected_downtime, leftovers, next_step,
    pods_with_outage, surging_workloads,
};
use crate::facts::{Facts, Listed, Observation, Source};

/// Deployment `shop/web`, whose only pod is on `n1`.
struct World {
    cluster: Cluster,
    settings: Settings,
    deployments: Option<Vec<Value>>,
    /// The pods of other nodes.
    others: Option<Vec<Value>>,
    services: Option<Vec<Value>>,
    slices: Option<Vec<Value>>,
    volumes: Vec<Value>,
    claims: Vec<Value>,
    other_node: Value,
}

type Change = fn(&mut World);

fn listed<S: Source>(documents: Option<&[Value]>) -> Listed<S> {
    documents.map_or(Observation::NotQueried, |all| Observation::Known {
        value: all.iter().map(S::item).collect(),
        at: now(),
    })
}

fn pod_of(name: &str, hash: &str) -> Value {
    let set = format!("web-{hash}");
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": set, "uid": format!("uid-{set}"), "controller": true});
    let metadata = json!({"generateName": format!("{set}-"), "resourceVersion": "5",
        "labels": {"pod-template-hash": hash}, "ownerReferences": [owner]});
    pod_document(name, json!({"metadata": metadata}))
}

fn replica_set(hash: &str, replicas: i64) -> Value {
    let mut set = workload(&format!("web-{hash}"), replicas, replicas);
    set["status"]["availableReplicas"] = json!(replicas);
    set["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "controller": true}]);
    set
}

impl World {
    fn new(change: Change) -> Self {
        let deployment = json!({"metadata": {"name": "web", "namespace": "shop", "generation": 2},
            "spec": {"replicas": 1, "template": {"spec": {}}},
            "status": {"observedGeneration": 2, "replicas": 1, "updatedReplicas": 1}});
        let service = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": {"selector": {"app": "web"}}});
        let (pods, replica_sets) = (vec![pod_of("a", "7d")], vec![replica_set("7d", 1)]);
        let mut world = Self {
            cluster: Cluster { pods, replica_sets, ..Cluster::default() },
            settings: settings("[[drain.rules]]\nname = \"surge\"\nsurge = true\n"),
            deployments: Some(vec![deployment]),
            others: Some(Vec::new()),
            services: Some(vec![service]),
            slices: Some(Vec::new()),
            volumes: Vec::new(),
            claims: Vec::new(),
            other_node: json!({"metadata": {"name": "n2"}, "spec": {}, "status": {"nodeInfo": {"bootID": "b"},
                "allocatable": {"cpu": "1", "memory": "1Gi"}, "conditions": [{"type": "Ready", "status": "True"}]}}),
        };
        change(&mut world);
        world
    }

    fn facts(&self) -> Facts {
        let mut facts = self.cluster.facts(now());
        if let Observation::Known { value, .. } = &mut facts.nodes {
            value[1] = Source::item(&self.other_node);
        }
        facts.surge_deployments = listed(self.deployments.as_deref());
        facts.surge_services = listed(self.services.as_deref());
        facts.surge_endpoints = listed(self.slices.as_deref());
        facts.other_pods = listed(self.others.as_deref());
        facts.replica_pods = listed(self.others.as_deref());
        facts.jobs = listed(Some(&[]));
        facts.persistent_volume_claims = listed(Some(self.claims.as_slice()));
        facts.persistent_volumes = listed(Some(self.volumes.as_slice()));
        facts
    }

    fn plan(&self) -> String {
        with_kured_view(&self.facts(), &self.settings, now(), |view| DrainPlan::from_view(view, 1800).to_string())
    }

    /// What each pod waits for, or why the drain fails.
    fn step(&self) -> String {
        let history = EvictionHistory::default();
        let step = with_view(&self.facts(), &self.settings, now(), |view| next_step(view, &history, now()));
        assert!(step.fatal.is_none() || step.send.is_empty(), "{step:?}");
        let waits: Vec<String> = step.waiting.iter().map(|pod| format!("{} {}", pod.name, pod.why)).collect();
        step.fatal.unwrap_or_else(|| waits.join("; "))
    }

    fn pod(&mut self, over: Value) {
        merge(&mut self.cluster.pods[0], over);
    }

    fn deployment(&mut self, over: Value) {
        merge(&mut self.deployments.as_mut().expect("a list")[0], over);
    }

    fn other(&mut self) -> &mut Value {
        &mut self.others.as_mut().expect("a list")[0]
    }

    fn volume(&mut self, mut spec: Value) {
        self.pod(json!({"spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}}));
        spec["claimRef"] = json!({"namespace": "shop", "name": "data"});
        self.volumes.push(json!({"metadata": {"name": "pv"}, "spec": spec}));
    }

    fn avoid(&mut self, app: &str, topology: &str) {
        let term = json!({"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": topology});
        let terms = json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]});
        self.pod(json!({"spec": {"affinity": {"podAntiAffinity": terms}}}));
    }

    /// The pod avoids its own label, which a pod on the other node has too.
    fn avoid_neighbor(&mut self, namespace: &str) {
        self.avoid("web", "kubernetes.io/hostname");
        let neighbor = json!({"metadata": {"namespace": namespace}, "spec": {"nodeName": "n2"}});
        self.others = Some(vec![pod_document("z", neighbor)]);
    }

    fn requests(&mut self, cpu: &str) {
        self.pod(json!({"spec": {"containers": [{"resources": {"requests": {"cpu": cpu}}}]}}));
    }

    /// A budget that needs one healthy pod.
    fn budget(&mut self, spec: Value, healthy: i64) {
        let status = json!({"disruptionsAllowed": healthy - 1, "currentHealthy": healthy, "desiredHealthy": 1, "expectedPods": healthy});
        self.cluster.budgets = vec![budget_document("web", json!({"spec": spec, "status": status}))];
    }

    /// The pod is released, and its replacement `b` has served on `n2` for ten seconds.
    fn release(&mut self) {
        self.cluster.pods[0]["metadata"]["labels"] = json!({"app": "web", "maint.dev/pod-template-hash": "7d"});
        self.cluster.pods[0]["metadata"]["ownerReferences"] = json!([]);
        self.replace("7d");
        let metadata = json!({"name": "web-x", "namespace": "shop", "labels": {"kubernetes.io/service-name": "web"}});
        let endpoint = json!({"addresses": ["10.0.0.2"], "targetRef": {"uid": "uid-b"}, "conditions": {"ready": true}});
        self.slices = Some(vec![json!({"metadata": metadata, "endpoints": [endpoint]})]);
    }

    /// The pod's ReplicaSet is scaled to zero, and that of a newer template has no available pod.
    fn stall_rollout(&mut self, ready: i64) {
        self.cluster.replica_sets = vec![replica_set("7d", 0), replica_set("8e", 1)];
        self.cluster.replica_sets[1]["status"] = json!({"readyReplicas": ready});
    }

    fn fail_in_rollout(&mut self, seconds: i64) {
        self.stall_rollout(0);
        self.others = Some(Vec::new());
        let ready =
            json!({"type": "Ready", "status": "False", "lastTransitionTime": after(now(), -seconds).to_string()});
        self.pod(json!({"status": {"conditions": [ready]}}));
    }

    fn replace(&mut self, hash: &str) {
        let mut other = pod_of("b", hash);
        other["spec"]["nodeName"] = json!("n2");
        other["status"]["conditions"][0]["lastTransitionTime"] = json!(after(now(), -10).to_string());
        self.others = Some(vec![other, self.cluster.pods[0].clone()]);
    }
}

#[test]
fn plan_says_which_pods_surge_and_why_others_do_not() {
    const SURGES: &str = "shop/a (grace 30s) surges";
    const SILENT: &str = "shop/a (grace 30s)\n";
    #[rustfmt::skip]
    let rows: &[(&str, Change, &str)] = &[
        ("one replica", |_| {}, SURGES),
        ("no rule", |w| w.settings = settings(""), SILENT),
        ("two replicas", |w| w.cluster.replica_sets = vec![replica_set("7d", 2)], SILENT),
        ("not Ready", |w| w.pod(json!({"status": {"conditions": []}})), SILENT),
        ("opted out", |w| w.pod(json!({"metadata": {"annotations": {"maint.dev/surge": "false"}}})), "has the annotation"),
        ("Recreate", |w| w.deployment(json!({"spec": {"strategy": {"type": "Recreate"}}})), "never runs two pods"),
        ("maxSurge 0", |w| w.deployment(json!({"spec": {"strategy": {"rollingUpdate": {"maxSurge": 0}}}})), "never runs two pods"),
        ("maxSurge 0%", |w| w.deployment(json!({"spec": {"strategy": {"rollingUpdate": {"maxSurge": "0%"}}}})), "never runs two pods"),
        ("maxSurge 1%", |w| w.deployment(json!({"spec": {"strategy": {"rollingUpdate": {"maxSurge": "1%"}}}})), SURGES),
        ("paused", |w| w.deployment(json!({"spec": {"paused": true}})), "is paused"),
        ("a rollout", |w| w.deployment(json!({"status": {"replicas": 2}})), "in a rollout"),
        ("just restored", |w| w.deployment(json!({"status": {"replicas": 2, "updatedReplicas": 2}})), SURGES),
        ("just changed", |w| w.deployment(json!({"metadata": {"generation": 3}})), "may not surge: the status"),
        ("deleted", |w| w.deployments = Some(Vec::new()), "is deleted"),
        ("unread Deployments", |w| w.deployments = None, "may not surge: cannot read Deployments"),
        ("unread Services", |w| w.services = None, "may not surge: cannot read Services"),
        ("ReadWriteOnce", |w| w.volume(json!({"accessModes": ["ReadWriteOnce"]})), "can use its claim data"),
        ("ReadWriteOncePod", |w| w.volume(json!({"accessModes": ["ReadWriteOncePod"]})), "can use its claim data"),
        ("a disk that many can only read", |w| w.volume(json!({"accessModes": ["ReadWriteOnce", "ReadOnlyMany"]})), "can use its claim data"),
        ("a host port", |w| w.pod(json!({"spec": {"containers": [{"ports": [{"hostPort": 80}]}]}})), "a port of its node"),
        ("avoids itself", |w| w.avoid("web", "kubernetes.io/hostname"), SURGES),
        ("avoids a label that it shares", |w| w.avoid_neighbor("shop"), "its anti-affinity"),
        ("shares it with another namespace", |w| w.avoid_neighbor("blog"), SURGES),
        ("avoids unread pods", |w| { w.avoid_neighbor("shop"); w.others = None; }, "may not surge: cannot read Pods"),
        ("avoids its own zone", |w| w.avoid("web", "zone"), "its anti-affinity"),
        ("avoids another pod", |w| w.avoid("db", "kubernetes.io/hostname"), "its anti-affinity"),
        ("a claim of a host path", |w| w.volume(json!({"accessModes": ["ReadWriteMany"], "hostPath": {}})), "can use its claim data"),
        ("a host path", |w| w.pod(json!({"spec": {"volumes": [{"hostPath": {"path": "/x"}}]}})), "files or devices"),
        ("pinned", |w| w.pod(json!({"spec": {"nodeSelector": {"disk": "ssd"}}})), "only on this node"),
        ("tolerates the cordon", |w| w.pod(json!({"spec": {"tolerations": [{"operator": "Exists"}]}})), "because it tolerates"),
        ("the other node is cordoned", |w| w.other_node["spec"]["unschedulable"] = json!(true), "has room"),
        ("it fits", |w| w.requests("1"), SURGES),
        ("it does not fit", |w| w.requests("1001m"), "has room"),
        ("unread pods", |w| { w.requests("1"); w.others = None; }, "may not surge: cannot read the pods"),
        ("a Service by hash", |w| w.services.as_mut().expect("a list")[0]["spec"]["selector"]["pod-template-hash"] = json!("7d"),
            "Service shop/web selects pods by pod-template-hash"),
        ("a budget by hash", |w| w.budget(json!({"minAvailable": 1, "selector": {"matchLabels": {"pod-template-hash": "7d"}}}), 1),
            "budget shop/web selects pods by pod-template-hash"),
    ];
    for (row, change, expected) in rows {
        let world = World::new(*change);
        let plan = world.plan();
        assert!(plan.contains(expected), "{row}: {plan}");
        assert!(*expected != SURGES || !plan.contains("briefly down"), "{row}: {plan}");
        let down = with_view(&world.facts(), &world.settings, now(), |view| expected_downtime(view, true, true));
        assert!(*expected != SURGES || down.is_empty(), "{row}: {down:?}");
        let gains = surging_workloads(&world.facts(), &world.settings, now());
        assert_eq!(gains == ["shop/web"], *expected == SURGES, "{row}");
        let outages = pods_with_outage(&world.facts(), &world.settings, NODE, now());
        assert!(*expected != SURGES || outages == Some(0), "{row}: {outages:?}");
        assert!(*row != "no rule" || outages == Some(1), "{row}: {outages:?}");
    }
}

#[test]
fn replacement_needs_room_on_a_node_that_it_does_not_avoid() {
    for (cpu, expected) in [("1", "shop/a (grace 30s) surges"), ("500m", "has room")] {
        let mut world = World::new(|w| w.avoid_neighbor("shop"));
        world.requests("1");
        world.other()["spec"]["containers"] = json!([]);
        let mut third = world.other_node.clone();
        merge(&mut third, json!({"metadata": {"name": "n3"}, "status": {"allocatable": {"cpu": cpu}}}));
        let mut facts = world.facts();
        if let Observation::Known { value, .. } = &mut facts.nodes {
            value.push(Source::item(&third));
        }
        let plan = with_view(&facts, &world.settings, now(), |view| DrainPlan::from_view(view, 1800).to_string());
        assert!(plan.contains(expected), "{cpu}: {plan}");
    }
}

#[test]
fn requests_do_not_count_above_capacity_max_nodes() {
    let mut world = World::new(|w| w.settings = settings("[workloads]\ncapacity_max_nodes = 0"));
    world.requests("2");
    let down = with_view(&world.facts(), &world.settings, now(), |view| expected_downtime(view, true, true));
    assert_eq!(down.first().map(|workload| workload.until), Some(DownUntil::Replaced));
    assert!(world.plan().contains("is briefly down"), "{}", world.plan());
}

#[test]
fn workload_without_room_is_down_until_the_node_returns() {
    let rows = [
        (1, "1", Some(DownUntil::Replaced)),
        (1, "2", Some(DownUntil::NodeReturns)),
        (2, "1", None),
        (2, "2", Some(DownUntil::NodeReturns)),
    ];
    for (replicas, cpu, expected) in rows {
        let mut world = World::new(|w| w.settings = settings(""));
        world.requests(cpu);
        if replicas == 2 {
            let mut second = world.cluster.pods[0].clone();
            merge(&mut second, json!({"metadata": {"name": "b", "uid": "uid-b"}}));
            world.cluster.pods.push(second);
        }
        world.cluster.replica_sets = vec![replica_set("7d", replicas)];
        let down = with_view(&world.facts(), &world.settings, now(), |view| expected_downtime(view, true, true));
        assert_eq!(down.first().map(|workload| workload.until), expected, "{replicas} replicas of {cpu} CPUs");
        assert_eq!(world.plan().contains("is briefly down"), expected == Some(DownUntil::Replaced), "{}", world.plan());
    }
}

#[test]
fn only_a_budget_that_the_replacement_satisfies_stops_blocking() {
    let rows = [
        (json!({"minAvailable": 1}), true),
        (json!({"minAvailable": "50%"}), true),
        (json!({"minAvailable": "100%"}), false),
        (json!({"maxUnavailable": 0}), false),
        (json!({"maxUnavailable": "0%"}), false),
    ];
    for (spec, is_open) in rows {
        let mut world = World::new(|_| {});
        world.budget(spec.clone(), 1);
        let plan = world.plan();
        let expected =
            if is_open { "budget shop/web) surges" } else { "because budget shop/web forbids all evictions" };
        assert!(plan.contains(expected) && plan.contains("cannot be drained") != is_open, "{spec}: {plan}");
    }
    let mut world = World::new(|w| w.budget(json!({"minAvailable": 2}), 1));
    world.cluster.budgets[0]["status"]["desiredHealthy"] = json!(2);
    assert!(world.plan().contains("cannot be drained"), "one replacement is too few");
}

#[test]
fn no_pod_is_evicted_before_the_releases_or_while_it_may_be_able_to_surge() {
    let world = World::new(|w| w.cluster.pods.push(pod_document("z", json!({}))));
    assert_eq!(world.step(), "a waits for its replacement; z waits for its turn");
    assert!(World::new(|w| w.deployments = None).step().contains("may not be able to surge"));
    let world = World::new(|w| w.deployment(json!({"spec": {"paused": true}})));
    assert_eq!(world.step(), "a is being evicted");
    let announced = with_view(&world.facts(), &world.settings, now(), |view| {
        let mut view = view.clone();
        view.keep_surges(|_| true);
        next_step(&view, &EvictionHistory::default(), now())
    });
    assert!(announced.send.is_empty(), "{announced:?}");
}

#[test]
fn released_pod_is_evicted_once_a_replacement_serves() {
    const EVICTED: &str = "a is being evicted";
    let rows: &[(&str, Change, &str)] = &[
        ("it serves", |_| {}, EVICTED),
        (
            "the rule was removed",
            |w| {
                w.settings = settings("");
                w.others = Some(Vec::new());
            },
            "does not exist yet",
        ),
        (
            "a quota",
            |w| {
                w.others = Some(Vec::new());
                w.cluster.replica_sets[0]["status"]["conditions"] =
                    json!([{"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"}]);
            },
            "cannot be created (exceeded quota)",
        ),
        ("not Ready", |w| w.other()["status"]["conditions"] = json!([]), "pod b is not Ready"),
        (
            "terminating",
            |w| w.other()["metadata"]["deletionTimestamp"] = json!(now().to_string()),
            "does not exist yet",
        ),
        ("on the same node", |w| w.other()["spec"]["nodeName"] = json!("n1"), "is on n1"),
        ("on another cordoned node", |w| w.other_node["spec"]["unschedulable"] = json!(true), "is on n2"),
        (
            "released too",
            |w| w.other()["metadata"]["labels"] = json!({"app": "web", "maint.dev/pod-template-hash": "7d"}),
            "does not exist yet",
        ),
        ("minReadySeconds", |w| w.deployment(json!({"spec": {"minReadySeconds": 11}})), "has not been Ready for 11s"),
        ("minReadySeconds are over", |w| w.deployment(json!({"spec": {"minReadySeconds": 10}})), EVICTED),
        ("no endpoint", |w| w.slices = Some(Vec::new()), "endpoint of Service web"),
        (
            "an unready endpoint",
            |w| w.slices.as_mut().expect("a list")[0]["endpoints"][0]["conditions"]["ready"] = json!(false),
            "endpoint of Service web",
        ),
        (
            "no Service",
            |w| {
                w.services = Some(Vec::new());
                w.slices = None;
            },
            EVICTED,
        ),
        ("unread slices", |w| w.slices = None, "cannot read EndpointSlices"),
        ("unread Services", |w| w.services = None, "cannot read Services"),
        ("unread pods", |w| w.others = None, "cannot read Pods"),
        (
            "a rollout",
            |w| {
                w.cluster.replica_sets = vec![replica_set("7d", 0), replica_set("8e", 1)];
                w.replace("8e");
            },
            EVICTED,
        ),
        (
            "a rollout without a pod",
            |w| {
                w.cluster.replica_sets = vec![replica_set("8e", 1)];
                w.others = Some(Vec::new());
            },
            "does not exist yet",
        ),
        ("a stuck rollout, and the pod fails a probe", |w| w.fail_in_rollout(30), "does not exist yet"),
        ("a stuck rollout, and the pod keeps failing", |w| w.fail_in_rollout(600), EVICTED),
        ("scaled to zero", |w| w.cluster.replica_sets = vec![replica_set("7d", 0)], "is returned to its ReplicaSet"),
        (
            "deleted",
            |w| {
                w.cluster.replica_sets.clear();
                w.others = Some(Vec::new());
            },
            EVICTED,
        ),
        ("minAvailable 1", |w| w.budget(json!({"minAvailable": 1}), 2), EVICTED),
        ("its budget lags", |w| w.budget(json!({"minAvailable": 1}), 1), "is blocked by budget"),
        (
            "another pod of its budget",
            |w| {
                w.budget(json!({"maxUnavailable": 1}), 3);
                w.cluster.pods.push(pod_document("z", json!({})));
            },
            "a is being evicted; z waits for its turn in budget",
        ),
        ("a new budget forbids evictions", |w| w.budget(json!({"maxUnavailable": 0}), 2), "cannot surge any more"),
        (
            "a new budget by hash",
            |w| w.budget(json!({"minAvailable": 1, "selector": {"matchLabels": {"pod-template-hash": "7d"}}}), 1),
            "cannot surge any more",
        ),
    ];
    for (row, change, expected) in rows {
        let mut world = World::new(World::release);
        change(&mut world);
        let step = world.step();
        assert!(step.contains(expected), "{row}: {step}");
    }
}

#[test]
fn label_moves_back_and_forth_with_preconditions() {
    let patch = |change: Change, of: fn(&crate::facts::Pod) -> Option<LabelMove>| {
        World::new(change).facts().target_pods.valid().find_map(of).map(|found| found.patch())
    };
    let expected =
        |labels: Value| Some(json!({"metadata": {"uid": "uid-a", "resourceVersion": "5", "labels": labels}}));
    let (theirs, own) = ("pod-template-hash", "maint.dev/pod-template-hash");
    assert_eq!(patch(|_| {}, LabelMove::release), expected(json!({theirs: null, own: "7d"})));
    assert_eq!(patch(World::release, LabelMove::restore), expected(json!({theirs: "7d"})));
    assert_eq!((patch(|_| {}, LabelMove::restore), patch(World::release, LabelMove::release)), (None, None));
}

#[test]
fn pod_that_no_run_needs_is_restored_or_evicted() {
    let run =
        |node: &str, status: Value| json!({"metadata": {"name": "r"}, "spec": {"nodeName": node}, "status": status});
    let surges = json!([{"name": "shop/a", "uid": "uid-a"}]);
    let gone: Change = |w| w.cluster.replica_sets = vec![replica_set("8e", 1)];
    let rows: Vec<(&str, Change, Option<Vec<Value>>, bool, &str)> = vec![
        ("no run", |_| {}, Some(vec![]), false, "restore"),
        ("scaled to zero", |w| w.cluster.replica_sets = vec![replica_set("7d", 0)], Some(vec![]), false, "restore"),
        (
            "a finished rollout",
            |w| w.cluster.replica_sets = vec![replica_set("7d", 0), replica_set("8e", 1)],
            Some(vec![]),
            false,
            "restore",
        ),
        ("a stuck rollout", |w| w.stall_rollout(0), Some(vec![]), false, "keep"),
        ("its new pod is Ready for a moment", |w| w.stall_rollout(1), Some(vec![]), false, "keep"),
        (
            "the old pod fails a probe",
            |w| {
                w.stall_rollout(0);
                w.pod(json!({"status": {"conditions": []}}));
            },
            Some(vec![]),
            false,
            "keep",
        ),
        ("its ReplicaSet is gone", gone, Some(vec![]), false, "evict"),
        (
            "its ReplicaSet is being deleted",
            |w| w.cluster.replica_sets[0]["metadata"]["deletionTimestamp"] = json!(now().to_string()),
            Some(vec![]),
            false,
            "evict",
        ),
        ("a malformed ReplicaSet", |w| w.cluster.replica_sets[0]["spec"] = json!(1), Some(vec![]), false, "unknown"),
        ("finished", |w| w.pod(json!({"status": {"phase": "Failed"}})), Some(vec![]), false, "evict"),
        (
            "terminating",
            |w| w.pod(json!({"metadata": {"deletionTimestamp": now().to_string()}})),
            Some(vec![]),
            false,
            "",
        ),
        ("a halt", |_| {}, Some(vec![]), true, "restore"),
        ("a halt, and its ReplicaSet is gone", gone, Some(vec![]), true, ""),
        ("unread runs", |_| {}, None, false, ""),
        ("a drain of its node", |_| {}, Some(vec![run("n1", json!({"phase": "Draining"}))]), false, ""),
        ("a drain of another node", |_| {}, Some(vec![run("n2", json!({"phase": "Draining"}))]), false, "restore"),
        ("a run names it", |_| {}, Some(vec![run("n1", json!({"phase": "BackingOut", "surges": surges}))]), false, ""),
        (
            "a finished run names it",
            |_| {},
            Some(vec![run("n1", json!({"phase": "Failed", "surges": surges}))]),
            false,
            "restore",
        ),
    ];
    for (row, change, runs, is_halted, expected) in rows {
        let mut world = World::new(World::release);
        change(&mut world);
        let halt = json!({"metadata": {"name": "maint-control", "namespace": "maint"}, "data": {"halt": "{"}});
        let maps = if is_halted { vec![halt] } else { Vec::new() };
        let facts = Facts {
            maintenances: listed(runs.as_deref()),
            config_maps: listed(Some(maps.as_slice())),
            ..world.facts()
        };
        let actual = match leftovers(&facts.target_pods, &facts, &world.settings, now()).pop() {
            Some((_, Leftover::Restore(_))) => "restore",
            Some((_, Leftover::Evict(_))) => "evict",
            Some((_, Leftover::Keep)) => "keep",
            Some((_, Leftover::Unknown)) => "unknown",
            None => "",
        };
        assert_eq!(actual, expected, "{row}");
    }
}

#[test]
fn restored_pod_keeps_the_label_until_it_is_adopted() {
    let decide = |change: Change| {
        let mut world = World::new(change);
        world.cluster.pods[0]["metadata"]["labels"]["maint.dev/pod-template-hash"] = json!("7d");
        let facts = world.facts();
        facts.target_pods.valid().find_map(|pod| Leftover::classify(pod, &facts.replica_sets))
    };

    assert_eq!(decide(|w| w.cluster.pods[0]["metadata"]["ownerReferences"] = json!([])), None);

    let Some(Leftover::Restore(adopted)) = decide(|_| {}) else { panic!("the label stays") };
    assert_eq!(adopted.patch()["metadata"]["labels"], json!({"maint.dev/pod-template-hash": null}));

    let abandoned = decide(|w| {
        w.cluster.pods[0]["metadata"]["ownerReferences"] = json!([]);
        w.cluster.replica_sets.clear();
    });
    assert!(matches!(abandoned, Some(Leftover::Evict(_))), "{abandoned:?}");
}

#[test]
fn abandoned_pod_blocks_if_its_budget_never_lets_it_go() {
    let rows = [
        (json!({"minAvailable": 1}), status(0, 1, 1, 1), true),
        (json!({"maxUnavailable": 1}), status(0, 1, 0, 0), true),
        (json!({"maxUnavailable": 0}), status(1, 3, 2, 2), true),
        (json!({"minAvailable": 1}), status(0, 1, 1, 2), false),
        (json!({"minAvailable": 1}), status(1, 2, 1, 2), false),
    ];
    for (spec, mut budget, blocks) in rows {
        let mut world = World::new(World::release);
        budget["spec"] = spec;
        world.cluster.replica_sets.clear();
        world.cluster.budgets = vec![budget_document("web", budget.clone())];
        let plan = world.plan();
        assert_eq!(plan.contains("(permanent)") && plan.contains("-n shop delete pod a"), blocks, "{budget}: {plan}");
        assert!(!plan.contains("surges"), "{budget}: {plan}");
    }
}

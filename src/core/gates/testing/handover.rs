//! A run that starts can pass the hand-over, if only its own cordon and drain change the cluster.

use std::collections::BTreeSet;

use proptest::prelude::*;
use proptest::strategy::Strategy as _;
use serde_json::{Value, json};

use crate::api::{Finding, Moment, SourceId, Status, Strategy, Trigger};
use crate::facts::Observation;
use crate::gates::testing::longhorn::{
    instance_manager, instance_manager_budget, longhorn_attachment, longhorn_node, longhorn_setting,
};
use crate::gates::testing::{self, Case, World};
use crate::gates::{RunContext, evaluate};
use crate::matrix::{Matrix, PathResult, Readiness};
use crate::testing::budget;

/// The scheduling rule that separates the DNS pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Spread {
    None,
    OnePerNode,
    OnePerZone,
}

/// A generated cluster. Nodes are identified by index. The first ones are servers, and zones alternate.
#[derive(Debug, Clone)]
struct Shape {
    /// Whether each node has a taint.
    tainted: Vec<bool>,
    servers: usize,
    target: usize,
    dns_replicas: usize,
    dns_tolerates: bool,
    spread: Spread,
    min_replicas: u32,
    min_nodes: u32,
    allow_quorum_loss: bool,
    strategy: Strategy,
    /// The number of DNS pods that a budget requires, if there is one.
    dns_budget: Option<usize>,
    postgres: Postgres,
    longhorn: Option<Longhorn>,
}

/// A CloudNativePG cluster.
#[derive(Debug, Clone, Copy)]
struct Postgres {
    instances: usize,
    /// Whether the primary has a budget.
    budget: bool,
    /// Whether each instance has a volume that only its node can mount.
    local: bool,
}

/// Longhorn on every node, with one attached volume.
#[derive(Debug, Clone)]
struct Longhorn {
    /// The nodes with a replica, modulo the number of nodes.
    replicas: Vec<usize>,
    /// The node of the engine, likewise.
    engine: usize,
    drain_policy: &'static str,
}

/// The pods of one controller.
#[derive(Clone, Copy)]
struct Workload {
    count: usize,
    tolerates: bool,
    spread: Spread,
    /// Whether a replacement needs the node of the evicted pod.
    pinned: bool,
    /// The number of running pods that a budget requires.
    required: usize,
}

/// The node of each pod. `None` is Pending.
type Hosts = Vec<Option<usize>>;

fn shapes() -> impl proptest::strategy::Strategy<Value = Shape> {
    let nodes = (prop::collection::vec(prop::bool::weighted(0.2), 1..=5), 0..5_usize, 0..5_usize);
    let spread = prop::sample::select(vec![Spread::None, Spread::OnePerNode, Spread::OnePerZone]);
    let dns = (1..=3_usize, prop::bool::weighted(0.2), spread, 1..=2_u32, 1..=2_u32);
    let postgres = (0..=3_usize, any::<bool>(), any::<bool>()).prop_map(|(instances, budget, local)| Postgres {
        instances,
        budget,
        local,
    });
    let policies = vec!["block-if-contains-last-replica", "allow-if-replica-is-stopped", "always-allow"];
    let longhorn = (prop::collection::vec(0..5_usize, 2..=4), 0..5_usize, prop::sample::select(policies))
        .prop_map(|(replicas, engine, drain_policy)| Longhorn { replicas, engine, drain_policy });
    let storage = (postgres, prop::option::weighted(0.4, longhorn));
    let rest = (prop::bool::weighted(0.8), prop::bool::weighted(0.8), prop::option::weighted(0.4, 0..=2_usize));
    (nodes, dns, storage, rest).prop_map(|((tainted, servers, target), dns, (postgres, longhorn), rest)| {
        let (allow_quorum_loss, drains, dns_budget) = rest;
        let (dns_replicas, dns_tolerates, spread, min_replicas, min_nodes) = dns;
        Shape {
            servers: servers % tainted.len() + 1,
            target: target % tainted.len(),
            tainted,
            dns_replicas,
            dns_tolerates,
            spread,
            min_replicas,
            min_nodes: min_nodes.min(min_replicas),
            allow_quorum_loss,
            strategy: if drains { Strategy::Drain } else { Strategy::CordonOnly },
            dns_budget,
            postgres,
            longhorn,
        }
    })
}

fn name(node: usize) -> String {
    format!("worker{}", node + 1)
}

/// Binds a pod to its node, or marks it as the scheduler does if no node fits.
fn bind(pod: &mut Value, location: Option<usize>) {
    pod["spec"]["nodeName"] = json!(location.map(name));
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "set", "uid": "u", "controller": true});
    pod["metadata"]["ownerReferences"] = json!([owner]);
    if location.is_none() {
        let refused = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable"});
        pod["metadata"]["creationTimestamp"] = json!(testing::ago(3600));
        pod["status"] = json!({"phase": "Pending", "conditions": [refused]});
    }
}

impl Shape {
    /// Schedules each pod on the emptiest node that fits. With `drained`, the target's pods are then evicted one by one,
    /// as far as their budget allows.
    fn schedule(&self, workload: Workload, drained: bool) -> Hosts {
        let Workload { count, tolerates, spread, pinned, required } = workload;
        let fill = |hosts: &mut Hosts, cordoned: Option<usize>| {
            for index in 0..count {
                let conflicts = |node: usize, other: usize| match spread {
                    Spread::None => false,
                    Spread::OnePerNode => node == other,
                    Spread::OnePerZone => node % 2 == other % 2,
                };
                let open = (0..self.tainted.len())
                    .filter(|node| Some(*node) != cordoned && (tolerates || !self.tainted[*node]));
                let fitting = open.filter(|node| !hosts.iter().flatten().any(|other| conflicts(*node, *other)));
                let best = fitting.min_by_key(|node| hosts.iter().filter(|location| **location == Some(*node)).count());
                hosts[index] = hosts[index].or(best);
            }
        };
        let mut hosts = vec![None; count];
        fill(&mut hosts, None);
        for index in (0..count).filter(|_| drained) {
            if hosts[index] == Some(self.target) && hosts.iter().flatten().count() > required {
                hosts[index] = None;
                if !pinned {
                    fill(&mut hosts, Some(self.target));
                }
            }
        }
        hosts
    }

    fn node(&self, index: usize, cordoned: bool) -> Value {
        let mut node = testing::node(&name(index));
        node["status"]["addresses"][0]["address"] = json!(format!("10.0.0.{}", index + 1));
        if index >= self.servers {
            node["metadata"]["labels"] = json!({});
            node["status"]["conditions"].as_array_mut().expect("a list").pop();
        }
        if self.tainted[index] {
            node["spec"]["taints"] = json!([{"key": "dedicated", "effect": "NoSchedule"}]);
        }
        if cordoned && index == self.target {
            node["spec"]["unschedulable"] = json!(true);
            node["metadata"]["annotations"] = json!({"maint.dev/owner": r#"{"maintenance":"run","term":0}"#});
            node["metadata"]["managedFields"] =
                json!([{"manager": "maint", "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
        }
        node
    }

    fn add_dns(&self, world: &mut World, drained: bool) {
        let (mut pods, mut endpoints) = (Vec::new(), Vec::new());
        let (count, required) = (self.dns_replicas, self.dns_budget.unwrap_or(0));
        let workload = Workload { count, tolerates: self.dns_tolerates, spread: self.spread, pinned: false, required };
        for (index, location) in self.schedule(workload, drained).into_iter().enumerate() {
            let pod_name = format!("coredns-{index}");
            let mut pod = testing::dns_pod(&pod_name, "");
            bind(&mut pod, location);
            if self.dns_tolerates {
                pod["spec"]["tolerations"] = json!([{"key": "dedicated", "operator": "Exists"}]);
            }
            pods.push(pod);
            endpoints.extend(location.map(|node| testing::dns_endpoint(&pod_name, &name(node))));
        }
        if self.dns_budget.is_some() {
            let [required, ready, count] =
                [required, endpoints.len(), count].map(|number| number.try_into().expect("few"));
            let mut budget = budget("dns", required, ready, count);
            budget["metadata"]["namespace"] = json!("kube-system");
            budget["spec"]["selector"] = json!({"matchLabels": {"k8s-app": "kube-dns"}});
            world.of(SourceId::PodDisruptionBudgets).push(budget);
        }
        world.of(SourceId::TargetPods).extend(pods.clone());
        world.of(SourceId::OtherPods).extend(pods.clone());
        *world.of(SourceId::DnsPods) = pods;
        *world.of(SourceId::EndpointSlices) = vec![testing::dns_slice(&endpoints)];
        *world.of(SourceId::Deployments) = vec![testing::dns_deployment(self.dns_replicas.try_into().expect("few"))];
    }

    /// The cordon moves the primary to an instance on another node, if there is one.
    fn add_postgres(&self, world: &mut World, cordoned: bool, drained: bool) {
        let Postgres { instances, budget, local } = self.postgres;
        let workload =
            Workload { count: instances, tolerates: false, spread: Spread::None, pinned: local, required: 0 };
        let before = self.schedule(workload, false);
        let candidate = before.iter().position(|location| location.is_some_and(|node| node != self.target));
        let primary = format!("pg-{}", candidate.filter(|_| cordoned).unwrap_or(0));
        let hosts = self.schedule(workload, drained);
        let ready = hosts.iter().flatten().count();
        world.of(SourceId::CnpgClusters).push(json!({
            "metadata": {"name": "pg", "namespace": "db"}, "spec": {"instances": instances, "enablePDB": budget},
            "status": {"readyInstances": ready, "currentPrimary": primary, "targetPrimary": primary,
                "conditions": [{"type": "Ready", "status": if ready == instances { "True" } else { "False" }}]},
        }));
        for (index, location) in hosts.into_iter().enumerate() {
            let mut pod = testing::dns_pod(&format!("pg-{index}"), "");
            pod["metadata"]["namespace"] = json!("db");
            pod["metadata"]["labels"] = json!({"cnpg.io/cluster": "pg"});
            bind(&mut pod, location);
            if let Some(node) = before[index].filter(|_| local) {
                let claim = format!("pg-{index}");
                let term = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [name(node)]});
                pod["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": claim}}]);
                world.of(SourceId::PersistentVolumes).push(json!({"metadata": {"name": claim}, "spec": {
                    "claimRef": {"namespace": "db", "name": claim},
                    "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [term]}]}}}}));
            }
            world.of(SourceId::CnpgPods).push(pod);
        }
    }

    /// A drain moves the engine, and stops the target's instance manager and with it its replica.
    fn add_longhorn(&self, world: &mut World, longhorn: &Longhorn, cordoned: bool, drained: bool) {
        let (count, target) = (self.tainted.len(), name(self.target));
        let replicas: BTreeSet<String> = longhorn.replicas.iter().map(|node| name(node % count)).collect();
        let replicas: Vec<&str> = replicas.iter().map(String::as_str).collect();
        let running: Vec<&str> = replicas.iter().copied().filter(|node| !drained || *node != target).collect();
        let engine = Some(name(longhorn.engine % count)).filter(|node| !drained || *node != target);
        let engine = running.first().map(|first| engine.unwrap_or_else(|| (*first).to_owned()));
        match &engine {
            Some(engine) => world.attach("pvc", engine, &replicas),
            None => world.detach("pvc", &replicas),
        }
        if let Some(failed) = replicas.iter().position(|node| engine.is_some() && !running.contains(node)) {
            world.of(SourceId::LonghornReplicas)[failed]["spec"]["failedAt"] = json!(testing::ago(5));
            world.of(SourceId::LonghornReplicas)[failed]["status"]["currentState"] = json!("stopped");
            world.of(SourceId::LonghornVolumes)[0]["status"]["robustness"] = json!("degraded");
            world.of(SourceId::LonghornVolumes)[0]["status"]["lastDegradedAt"] = json!(testing::ago(5));
            *world.of(SourceId::LonghornEngines) = vec![testing::longhorn_engine("pvc", &running)];
        }
        *world.of(SourceId::LonghornSettings) = vec![longhorn_setting("node-drain-policy", longhorn.drain_policy)];
        *world.of(SourceId::LonghornAttachments) =
            engine.iter().map(|node| longhorn_attachment("pvc", "csi-attacher", node)).collect();
        for node in (0..count).map(name) {
            let engines: &[&str] = if engine.as_ref() == Some(&node) { &["pvc-e-0"] } else { &[] };
            let (mut member, mut manager) = (longhorn_node(&node), instance_manager(&node, engines));
            if cordoned && node == target {
                member["status"]["conditions"][1]["status"] = json!("False");
            }
            if drained && node == target {
                manager["status"]["currentState"] = json!("error");
            } else {
                world.of(SourceId::PodDisruptionBudgets).push(instance_manager_budget(&node));
            }
            world.of(SourceId::LonghornNodes).push(member);
            world.of(SourceId::LonghornInstanceManagers).push(manager);
        }
    }

    /// The cluster at the start, or at the hand-over of this run.
    fn case(&self, run: Option<RunContext>) -> Case {
        let (cordoned, mut world) = (run.is_some(), World::healthy());
        let drained = cordoned && self.strategy == Strategy::Drain;
        let names: Vec<String> = (0..self.tainted.len()).map(name).collect();
        *world.of(SourceId::Nodes) = (0..names.len()).map(|index| self.node(index, cordoned)).collect();
        *world.of(SourceId::Leases) = names.iter().map(|name| testing::node_lease(name, 5)).collect();
        world.of(SourceId::HorizontalPodAutoscalers).clear();
        self.add_dns(&mut world, drained);
        if self.postgres.instances > 0 {
            self.add_postgres(&mut world, cordoned, drained);
        }
        if let Some(longhorn) = &self.longhorn {
            self.add_longhorn(&mut world, longhorn, cordoned, drained);
        }
        let moment = if cordoned { Moment::Handover } else { Moment::Start };
        let (target, strategy) = (name(self.target), self.strategy);
        let mut case = Case { target, strategy, moment, run, trigger: Trigger::Manual, ..world.case() };
        case.facts.api_servers = testing::api_servers(&vec![Readiness::Ready; self.servers]);
        let (healthy, servers) = (testing::healthy_matrix(), names[..self.servers].to_vec());
        let path = |server: &String, node: &String| PathResult {
            server: server.clone(),
            node: node.clone(),
            diagonal: server == node,
            ..healthy.paths[0].clone()
        };
        let paths = servers.iter().flat_map(|server| names.iter().map(move |node| path(server, node))).collect();
        case.facts.matrix =
            Observation::Known { value: Matrix { servers, nodes: names, paths, ..healthy }, at: case.now };
        case.settings.coredns.min_replicas = self.min_replicas;
        case.settings.coredns.min_nodes = self.min_nodes;
        case.settings.control_plane.allow_quorum_loss = self.allow_quorum_loss;
        case
    }
}

#[test]
fn clear_start_passes_the_handover() {
    let config = crate::testing::properties(5_000);
    let (cases, started) = (config.cases, std::cell::Cell::new(0));
    let result = proptest::test_runner::TestRunner::new(config).run(&shapes(), |shape| {
        let mut baseline = evaluate(&shape.case(None).input());
        if baseline.iter().any(Finding::blocks) {
            return Ok(());
        }
        started.set(started.get() + 1);
        baseline.retain(|finding| finding.status == Status::Warn);
        let boot_id_before = Some(format!("boot-{}", name(shape.target)));
        let run = RunContext { maintenance_uid: "run".to_owned(), boot_id_before, baseline, ..RunContext::default() };
        let blocking = evaluate(&shape.case(Some(run)).input()).into_iter().find(Finding::blocks);
        prop_assert_eq!(blocking, None);
        Ok(())
    });
    result.unwrap_or_else(|error| panic!("{error}"));
    assert!(started.get() * 4 >= cases, "only {} of {cases} shapes start a run", started.get());
}

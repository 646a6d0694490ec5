//! A run that starts can pass the hand-over, if only its own cordon and drain change the cluster.

use proptest::prelude::*;
use proptest::strategy::Strategy as _;
use serde_json::{Value, json};

use crate::api::{Finding, Moment, SourceId, Status, Strategy, Trigger};
use crate::facts::Observation;
use crate::gates::testing::{self, Case, World};
use crate::gates::{RunContext, evaluate};
use crate::matrix::{Cell, Matrix, Readiness};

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
    /// The number of PostgreSQL instances, and whether the primary has a budget.
    postgres: (usize, bool),
}

/// The node of each pod. `None` is Pending.
type Places = Vec<Option<usize>>;

fn shapes() -> impl proptest::strategy::Strategy<Value = Shape> {
    let nodes = (prop::collection::vec(prop::bool::weighted(0.3), 1..=5), 0..5_usize, 0..5_usize);
    let spread = prop::sample::select(vec![Spread::None, Spread::OnePerNode, Spread::OnePerZone]);
    let dns = (1..=3_usize, prop::bool::weighted(0.2), spread, 1..=2_u32, 1..=2_u32);
    let rest = (prop::bool::weighted(0.8), prop::bool::weighted(0.8), (0..=3_usize, any::<bool>()));
    (nodes, dns, rest).prop_map(|((tainted, servers, target), dns, (allow_quorum_loss, drains, postgres))| {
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
            postgres,
        }
    })
}

fn name(node: usize) -> String {
    format!("worker{}", node + 1)
}

/// Binds a pod to its node, or marks it as the scheduler does if no node fits.
fn bind(pod: &mut Value, place: Option<usize>) {
    pod["spec"]["nodeName"] = json!(place.map(name));
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "set", "uid": "u", "controller": true});
    pod["metadata"]["ownerReferences"] = json!([owner]);
    if place.is_none() {
        let refused = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable"});
        pod["status"] = json!({"phase": "Pending", "conditions": [refused]});
    }
}

impl Shape {
    /// Schedules each pod on the emptiest node that fits. With `drained`, the target's pods are scheduled again.
    fn schedule(&self, count: usize, tolerates: bool, spread: Spread, drained: bool) -> Places {
        let fill = |places: &mut Places, cordoned: Option<usize>| {
            for index in 0..count {
                let conflicts = |node: usize, other: usize| match spread {
                    Spread::None => false,
                    Spread::OnePerNode => node == other,
                    Spread::OnePerZone => node % 2 == other % 2,
                };
                let open = (0..self.tainted.len())
                    .filter(|node| Some(*node) != cordoned && (tolerates || !self.tainted[*node]));
                let fitting = open.filter(|node| !places.iter().flatten().any(|other| conflicts(*node, *other)));
                let best = fitting.min_by_key(|node| places.iter().filter(|place| **place == Some(*node)).count());
                places[index] = places[index].or(best);
            }
        };
        let mut places = vec![None; count];
        fill(&mut places, None);
        if drained {
            for place in &mut places {
                place.take_if(|node| *node == self.target);
            }
            fill(&mut places, Some(self.target));
        }
        places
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
        for (index, place) in
            self.schedule(self.dns_replicas, self.dns_tolerates, self.spread, drained).into_iter().enumerate()
        {
            let pod_name = format!("coredns-{index}");
            let mut pod = testing::dns_pod(&pod_name, "");
            bind(&mut pod, place);
            if self.dns_tolerates {
                pod["spec"]["tolerations"] = json!([{"key": "dedicated", "operator": "Exists"}]);
            }
            pods.push(pod);
            endpoints.extend(place.map(|node| testing::dns_endpoint(&pod_name, &name(node))));
        }
        world.of(SourceId::TargetPods).extend(pods.clone());
        *world.of(SourceId::DnsPods) = pods;
        *world.of(SourceId::EndpointSlices) = vec![testing::dns_slice(&endpoints)];
        *world.of(SourceId::Deployments) = vec![testing::dns_deployment(self.dns_replicas.try_into().expect("few"))];
    }

    /// The volumes follow their pods. The cordon moves the primary to an instance on another node, if there is one.
    fn add_postgres(&self, world: &mut World, cordoned: bool, drained: bool) {
        let (instances, budget) = self.postgres;
        let before = self.schedule(instances, false, Spread::None, false);
        let candidate = before.iter().position(|place| place.is_some_and(|node| node != self.target));
        let primary = format!("pg-{}", candidate.filter(|_| cordoned).unwrap_or(0));
        let places = self.schedule(instances, false, Spread::None, drained);
        let ready = places.iter().flatten().count();
        world.of(SourceId::CnpgClusters).push(json!({
            "metadata": {"name": "pg", "namespace": "db"}, "spec": {"instances": instances, "enablePDB": budget},
            "status": {"readyInstances": ready, "currentPrimary": primary, "targetPrimary": primary,
                "conditions": [{"type": "Ready", "status": if ready == instances { "True" } else { "False" }}]},
        }));
        for (index, place) in places.into_iter().enumerate() {
            let mut pod = testing::dns_pod(&format!("pg-{index}"), "");
            pod["metadata"]["namespace"] = json!("db");
            pod["metadata"]["labels"] = json!({"cnpg.io/cluster": "pg"});
            bind(&mut pod, place);
            world.of(SourceId::CnpgPods).push(pod);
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
        if self.postgres.0 > 0 {
            self.add_postgres(&mut world, cordoned, drained);
        }
        let moment = if cordoned { Moment::Handover } else { Moment::Start };
        let (target, strategy) = (name(self.target), self.strategy);
        let mut case = Case { target, strategy, moment, run, trigger: Trigger::Manual, ..world.case() };
        case.facts.api_servers = testing::api_servers(&vec![Readiness::Ready; self.servers]);
        let (healthy, servers) = (testing::healthy_matrix(), names[..self.servers].to_vec());
        let path = |server: &String, node: &String| Cell {
            server: server.clone(),
            node: node.clone(),
            diagonal: server == node,
            ..healthy.cells[0].clone()
        };
        let cells = servers.iter().flat_map(|server| names.iter().map(move |node| path(server, node))).collect();
        case.facts.matrix =
            Observation::Known { value: Matrix { servers, nodes: names, cells, ..healthy }, at: case.now };
        case.settings.coredns.min_replicas = self.min_replicas;
        case.settings.coredns.min_nodes = self.min_nodes;
        case.settings.control_plane.allow_quorum_loss = self.allow_quorum_loss;
        case
    }
}

#[test]
fn clear_start_passes_the_handover() {
    let config = crate::sample::properties(5_000);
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

//! A night with steering joins no replicas that would have stayed apart without it, and leaves no node blocked that was
//! clear before, unless the plan had warned of that.
//!
//! `MAINT_SIM_STEERING_FIRST` and `MAINT_SIM_STEERING_NIGHTS` select other seeds.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use maint_core::api::{Status, Verdict};
use maint_core::preview::{self, Preview};
use maint_engine::ports::Wanted;
use serde_json::json;

use super::*;
use crate::invariants::views::{label, phase};
use crate::scenarios::transport;

const NODES: [&str; 5] = ["n1", "n2", "n3", "n4", "n5"];
/// The label of `n1` and `n2`.
const PAIR: &str = "pair";

/// A generated cluster with a database, a Deployment and a StatefulSet, none of which requires separate nodes.
#[derive(Debug)]
struct Site {
    seed: u64,
    nodes: &'static [&'static str],
    /// The nodes to reboot, in order.
    roll: Vec<&'static str>,
    instances: usize,
    replicas: i64,
    /// The workload that only `n1` and `n2` admit, so that a drain must join its pods.
    confined: Option<ObjectKey>,
}

/// What a night has left.
struct Morning {
    /// The number of nodes with a pod of each workload.
    spread: BTreeMap<String, usize>,
    /// The nodes that were clear and no longer are, and whether a plan had warned of each reason.
    blocked: Vec<(String, bool)>,
}

fn database() -> ObjectKey {
    ObjectKey::new("postgresql.cnpg.io", "clusters", "default", "db")
}

fn dns() -> ObjectKey {
    ObjectKey::new("apps", "deployments", "kube-system", "coredns")
}

impl Site {
    fn random(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let nodes = &NODES[..random.one_of([3, 3, 4, 5])];
        let mut roll = nodes.to_vec();
        roll.sort_by_cached_key(|_| random.next());
        roll.truncate(nodes.len() - random.one_of([0, 1, 1, 1]));
        let (instances, replicas) = (random.one_of([2, 2, 3]), random.one_of([2, 2, 3]));
        Self { seed, nodes, roll, instances, replicas, confined: random.chance(200).then(database) }
    }

    fn prepare(&self, inner: &mut Inner, now: Timestamp) {
        fixture::three_servers(inner, self.seed, now);
        let store = &mut inner.store;
        fixture::database(store, "db", self.instances, now);
        store.edit(&database(), |cluster| cluster["spec"]["affinity"] = json!({}));
        let mut objects = defaults::controllers(now).to_vec();
        for (name, host) in self.nodes.iter().zip(1..).skip(3) {
            objects.push(fixture::node(name, &format!("10.0.0.{host}"), false, &format!("boot-of-{name}"), now));
        }
        for (name, kind) in [("api", "Deployment"), ("queue", "StatefulSet")] {
            let mut application = fixture::application("default", name, &json!({"app": name}), self.replicas);
            application[0]["kind"] = json!(kind);
            objects.extend(application);
        }
        for object in objects {
            store.seed(object, now);
        }
        for name in &NODES[..2] {
            store.edit(&ObjectKey::node(name), |node| node["metadata"]["labels"][PAIR] = json!("true"));
        }
        if let Some(key) = &self.confined {
            let path = if *key == database() { "/spec/affinity" } else { "/spec/template/spec" };
            store.edit(key, |object| object.pointer_mut(path).expect(path)["nodeSelector"] = json!({PAIR: "true"}));
        }
    }

    /// Reboots the nodes. Every run must succeed.
    fn night(&self, steers: bool) -> Morning {
        let plan = Plan { seed: self.seed, steers, ..Plan::default() };
        let mut setup = plan.setup(defaults::settings(&scenario::SUCCESS), |inner, now| self.prepare(inner, now));
        (setup.timing.warm_up, setup.timing.limit) = (Duration::from_secs(50), Duration::from_mins(30));
        let morning = OnceCell::new();
        let result = sample::block_on(async {
            let sim = Simulation::new(Transport::Typed, setup, &plan);
            let script = async {
                let before = self.plans(&sim).await;
                assert!(before.iter().all(|plan| plan.verdict == Verdict::Clear), "{self:?}: {before:?}");
                self.reboot(&sim).await;
                let blocked = newly_blocked(&before, &self.plans(&sim).await);
                morning.get_or_init(|| Morning { spread: spread(&sim), blocked });
            };
            Box::pin(sim.run(script, |_| ())).await
        });
        assert_eq!(result.violations, Vec::new(), "{self:?}");
        morning.into_inner().expect("the night ends")
    }

    async fn reboot(&self, sim: &Simulation) {
        let requests: Vec<(&str, &str)> = self.roll.iter().map(|node| (*node, *node)).collect();
        roll::store(sim, &requests).await;
        let is_unfinished = |run: &Arc<Value>| round::is_active(run) || object::has_finalizers(run);
        loop {
            sleep(Duration::from_secs(10)).await;
            if !round::maintenances(sim).iter().any(is_unfinished) && !sim.has_leftovers() {
                break;
            }
        }
        for run in round::maintenances(sim) {
            assert_eq!(phase(&run), "Succeeded", "{self:?}: {}", run["status"]["timeline"]);
        }
    }

    /// Reads the cluster as `maint plan` does.
    async fn plans(&self, sim: &Simulation) -> Vec<Preview> {
        let clock = maint_engine::runtime::Clock::simulated(sim.cluster.clock().now());
        let observer = transport::typed(sim, "person", vec![0, 1, 2], &clock).ports.observe;
        let wanted = Wanted { sources: preview::sources(&sim.settings), target: None, all_paths: true };
        let facts = &Box::pin(observer.observe(&wanted)).await;
        let (settings, now) = (&sim.settings, clock.now());
        let input = preview::Input { facts, settings, leader: None, scope: None, manual: true, now, at: None };
        self.nodes.iter().map(|node| preview::node(&input, node).expect("the default scope")).collect()
    }
}

fn newly_blocked(before: &[Preview], after: &[Preview]) -> Vec<(String, bool)> {
    let warnings = before.iter().flat_map(|plan| &plan.findings).filter(|finding| finding.status == Status::Warn);
    let announced: Vec<_> =
        warnings.flat_map(maint_core::api::Finding::lasting_effects).map(|part| part.reason).collect();
    let judge = |plan: &Preview| {
        let blocking = plan.findings.iter().filter(|finding| finding.blocks());
        let reasons: Vec<_> = blocking.map(|finding| finding.reason).collect();
        let was_announced = !reasons.is_empty() && reasons.iter().all(|reason| announced.contains(reason));
        (format!("{}: {reasons:?}", plan.node), was_announced)
    };
    after.iter().filter(|plan| plan.verdict != Verdict::Clear).map(judge).collect()
}

fn spread(sim: &Simulation) -> BTreeMap<String, usize> {
    let inner = sim.cluster.lock();
    let mut nodes: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for pod in inner.store.all("", "pods").filter(|pod| object::is_true(pod, "Ready")) {
        if let Some(workload) = ["app", "k8s-app", "cnpg.io/cluster"].into_iter().find_map(|key| label(pod, key)) {
            nodes.entry(workload).or_default().insert(node_of(pod));
        }
    }
    nodes.into_iter().map(|(workload, nodes)| (workload.to_owned(), nodes.len())).collect()
}

/// The harm that a night with steering does.
fn harm(seed: u64) -> Vec<String> {
    let site = Site::random(seed);
    let (steered, plain) = (site.night(true), site.night(false));
    let joined = plain.spread.iter().filter(|(name, nodes)| steered.spread.get(*name) < Some(*nodes));
    let joined = joined.map(|(name, nodes)| format!("{name} runs on fewer than {nodes} nodes"));
    let blocked = steered.blocked.iter().chain(&plain.blocked).filter(|(_, was_announced)| !was_announced);
    joined.chain(blocked.map(|(what, _)| what.clone())).map(|what| format!("{site:?}: {what}")).collect()
}

#[test]
#[ignore = "long"]
fn a_night_costs_no_redundancy_and_blocks_no_node() {
    let first = env_number("MAINT_SIM_STEERING_FIRST", 1);
    let seeds = first..first + env_number("MAINT_SIM_STEERING_NIGHTS", sample::pick(1, 3, 100));
    let found = sample::map_in_parallel(seeds, harm).concat();
    assert!(found.is_empty(), "{}", found.join("\n"));
}

fn confined(workload: ObjectKey, roll: Vec<&'static str>) -> Morning {
    Site { seed: 1, nodes: &NODES[..3], roll, instances: 2, replicas: 2, confined: Some(workload) }.night(true)
}

#[test]
#[ignore = "long"]
fn a_database_that_a_drain_must_join_blocks_no_node() {
    let morning = confined(database(), vec!["n1", "n2"]);
    assert_eq!((morning.spread["db"], morning.blocked), (1, Vec::new()));
}

#[test]
fn the_plan_warns_if_a_drain_must_join_dns() {
    let Morning { spread, blocked } = confined(dns(), vec!["n1"]);
    assert_eq!((spread["kube-dns"], blocked.len()), (1, 3));
    assert!(blocked.iter().all(|(_, was_announced)| *was_announced), "{blocked:?}");
}

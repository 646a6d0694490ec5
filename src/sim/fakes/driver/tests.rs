//! Tests of kured in the simulated cluster: its identity, exits and restarts, and determinism.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;

use super::kured::{Kureds, QueryEndpoint};
use crate::apiserver::http::{Cluster, Cut};
use crate::apiserver::{ObjectKey, object};
use crate::clock::{Clock, sleep};
use crate::cluster::{self, SharedWorld, World, drive, fixture};
use crate::fakes::kured::calls;
use crate::fakes::kured::objects::{Form, daemonset};
use crate::fakes::kured::response::QueryResponse;
use crate::fakes::kured::settings::Settings;
use crate::faults::Fault;

/// Responses by node. All other nodes are blocked.
#[derive(Clone, Default)]
struct Gate(Arc<Mutex<BTreeMap<String, QueryResponse>>>);

impl Gate {
    fn set(&self, node: &str, response: QueryResponse) {
        self.0.lock().expect("no poison").insert(node.to_owned(), response);
    }
}

impl QueryEndpoint for Gate {
    async fn query(&self, node: &str) -> QueryResponse {
        let responses = self.0.lock().expect("no poison");
        responses.get(node).cloned().unwrap_or_else(|| QueryResponse::block("maint: not now"))
    }
}

const NODES: [&str; 3] = ["n1", "n2", "n3"];

struct Fixture {
    cluster: Arc<Cluster>,
    world: SharedWorld,
    kureds: Arc<Kureds<Gate>>,
    gate: Gate,
}

impl Fixture {
    fn new(seed: u64) -> Self {
        let clock = Clock::starting_at("2026-11-30T02:00:00Z".parse().expect("a time"));
        let cluster = Cluster::new(seed, clock, 3);
        let world = {
            let mut inner = cluster.lock();
            fixture::three_servers(&mut inner, seed, clock.now());
            inner.store.seed(daemonset(Form::Manifest, "kube-system", "1.23.0", &[]), clock.now());
            World::new(seed, cluster::Settings::default(), &inner.store, clock.now())
        };
        let world = Arc::new(Mutex::new(world));
        let settings = Settings {
            period: Duration::from_secs(20),
            drain_timeout: Duration::from_secs(60),
            annotate_nodes: true,
            prometheus_url: Some("http://maint.maint.svc/kured/{node}".to_owned()),
            ..Settings::default()
        };
        let gate = Gate::default();
        let kureds = Kureds::new(Arc::clone(&cluster), Arc::clone(&world), &NODES, settings, gate.clone(), seed);
        for node in NODES {
            kureds.require(node, true);
        }
        Self { cluster, world, kureds, gate }
    }

    /// Runs the cluster and kured until the script ends.
    async fn run(&self, script: impl Future<Output = ()>) {
        tokio::select! {
            biased;
            () = drive(Arc::clone(&self.cluster), Arc::clone(&self.world)) => {}
            () = Arc::clone(&self.kureds).run() => {}
            () = script => {}
        }
    }

    fn lock(&self) -> Option<String> {
        let key = ObjectKey::new("apps", "daemonsets", "kube-system", "kured");
        let inner = self.cluster.lock();
        calls::annotation(inner.store.object(&key).expect("kured"), "weave.works/kured-node-lock").map(str::to_owned)
    }

    fn node(&self, name: &str) -> Value {
        Value::clone(self.cluster.lock().store.object(&ObjectKey::node(name)).expect("the node"))
    }

    fn is_cordoned(&self, name: &str) -> bool {
        self.node(name)["spec"]["unschedulable"] == true
    }

    async fn until(&self, what: &str, seconds: u64, expected: impl Fn() -> bool) {
        for _ in 0..seconds * 10 {
            if expected() {
                return;
            }
            sleep(Duration::from_millis(100)).await;
        }
        panic!("timed out after {seconds}s waiting for {what}; log of n2: {:#?}", self.kureds.log("n2"));
    }

    fn has_logged(&self, node: &str, text: &str) -> bool {
        self.kureds.log(node).iter().any(|line| line.contains(text))
    }

    /// The number of boot IDs that a node has had.
    fn boots(&self, node: &str) -> usize {
        let inner = self.cluster.lock();
        let mut ids: Vec<String> = inner
            .trace
            .steps()
            .iter()
            .flat_map(|step| &step.changes)
            .filter(|change| change.key == ObjectKey::node(node))
            .filter_map(|change| change.after.as_deref())
            .map(|node| object::text(node, "/status/nodeInfo/bootID").to_owned())
            .collect();
        ids.dedup();
        ids.len()
    }
}

/// Waits until all nodes are blocked, grants `n2` once, and follows its reboot to the end.
async fn reboot_one_node(sim: &Fixture) {
    sim.until("no", 130, || NODES.iter().all(|node| sim.has_logged(node, "Reboot blocked"))).await;
    sim.gate.set("n2", QueryResponse::allow());
    sim.until("the lock", 21, || sim.lock().is_some()).await;
    sim.gate.set("n2", QueryResponse::block("maint: not again"));
    sim.until("the cordon", 5, || sim.is_cordoned("n2")).await;
    sim.until("the shutdown", 70, || sim.world.lock().expect("no poison").is_down("n2")).await;
    sim.until("the restart", 90, || sim.kureds.start_count("n2") == 2).await;
    sim.until("the release", 91, || sim.lock().is_none()).await;
}

#[tokio::test(start_paused = true)]
async fn only_the_granted_node_reboots() {
    let sim = Fixture::new(1);
    sim.run(async {
        reboot_one_node(&sim).await;
        sleep(Duration::from_secs(120)).await;
    })
    .await;
    assert_eq!(NODES.map(|node| sim.boots(node)), [1, 2, 1]);
    assert!(NODES.iter().all(|node| !sim.is_cordoned(node)));
    assert_eq!(NODES.map(|node| sim.kureds.metric(node)), [Some(true), Some(false), Some(true)]);
    let inner = sim.cluster.lock();
    let writes = |client: &str| {
        let steps = inner.trace.steps().iter().filter(|step| step.client == client);
        steps.filter(|step| ["patch", "update", "create"].contains(&step.verb)).count()
    };
    assert_eq!((writes("kured-n1"), writes("kured-n3")), (1, 1), "their annotations");
    assert!(writes("kured-n2") > 5);
    // The field manager shows who cordoned the node.
    let cordon = inner.trace.steps().iter().find(|step| {
        step.client == "kured-n2" && step.body.as_deref().is_some_and(|body| body["spec"]["unschedulable"] == true)
    });
    let after = cordon.and_then(|step| step.changes.first()).and_then(|change| change.after.clone()).expect("a cordon");
    let fields = after["metadata"]["managedFields"].as_array().expect("managed fields");
    let owner = fields.iter().find(|entry| !entry["fieldsV1"]["f:spec"]["f:unschedulable"].is_null());
    assert_eq!(owner.map(|entry| entry["manager"].clone()), Some("kured".into()));
}

#[tokio::test(start_paused = true)]
async fn hanging_response_freezes_the_process_until_it_is_killed() {
    let sim = Fixture::new(2);
    sim.gate.set("n2", QueryResponse::Hang);
    sim.run(async {
        sleep(Duration::from_secs(600)).await;
        assert!(!sim.has_logged("n2", "Reboot blocked") && sim.has_logged("n1", "Reboot blocked"));
        sim.gate.set("n2", QueryResponse::Refused);
        sleep(Duration::from_secs(600)).await;
        assert!(!sim.has_logged("n2", "Reboot blocked"));
        sim.kureds.kill("n2");
        sleep(Duration::from_secs(150)).await;
        assert_eq!(sim.kureds.start_count("n2"), 2);
        assert!(sim.has_logged("n2", "connect: connection refused"));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn process_killed_after_locking_releases_without_a_reboot() {
    let sim = Fixture::new(3);
    // The first write sets the annotations, and the second takes the lock.
    sim.cluster.lock().faults.on_write("kured-n2", 2, Fault::StopUnanswered);
    sim.run(async {
        sim.until("no", 130, || sim.has_logged("n2", "Reboot blocked")).await;
        sim.gate.set("n2", QueryResponse::allow());
        sim.until("the lock", 21, || sim.lock().is_some()).await;
        sim.gate.set("n2", QueryResponse::block("maint: not again"));
        sim.until("the release", 100, || sim.lock().is_none()).await;
        assert_eq!(sim.kureds.start_count("n2"), 2);
        sleep(Duration::from_secs(100)).await;
    })
    .await;
    assert_eq!(NODES.map(|node| sim.boots(node)), [1, 1, 1]);
    assert!(!sim.is_cordoned("n2"));
}

#[tokio::test(start_paused = true)]
async fn process_exits_and_switches_servers_when_its_api_server_is_down() {
    let sim = Fixture::new(4);
    sim.run(async {
        sim.until("no", 130, || sim.has_logged("n2", "Reboot blocked")).await;
        sim.cluster.cut(1, Cut::Refuse);
        sim.until("the exit", 21, || sim.has_logged("n2", "level=fatal")).await;
        assert!(sim.has_logged("n2", "dial tcp 10.0.0.2:6443: connect: connection refused"));
        sleep(Duration::from_secs(150)).await;
        assert_eq!(sim.kureds.start_count("n2"), 2);
    })
    .await;
    let last = sim.kureds.log("n2").pop().expect("a line");
    assert!(last.contains("Reboot blocked"), "{last}");
}

#[tokio::test(start_paused = true)]
async fn failed_reboot_command_leads_to_an_uncordon() {
    let sim = Fixture::new(5);
    sim.kureds.break_reboot("n2", true);
    sim.run(async {
        sim.until("no", 130, || sim.has_logged("n2", "Reboot blocked")).await;
        sim.gate.set("n2", QueryResponse::allow());
        sim.until("the failure", 100, || sim.has_logged("n2", "Unable to reboot node")).await;
        sim.gate.set("n2", QueryResponse::block("maint: not again"));
        sim.until("the release", 100, || sim.lock().is_none()).await;
    })
    .await;
    assert!(!sim.is_cordoned("n2") && sim.boots("n2") == 1);
}

#[tokio::test(start_paused = true)]
async fn same_seed_gives_the_same_run() {
    let hash = async |seed: u64| {
        let sim = Fixture::new(seed);
        sim.run(reboot_one_node(&sim)).await;
        let logs: Vec<String> = NODES.iter().flat_map(|node| sim.kureds.log(node)).collect();
        (sim.cluster.trace_hash(), logs)
    };
    let (first, second, other) = (hash(7).await, hash(7).await, hash(8).await);
    assert_eq!(first, second);
    assert_ne!(first.0, other.0);
}

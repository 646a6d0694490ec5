//! Fixtures for testing the query handler against a fake cluster, in simulated time and over real connections.

mod connections;
mod responses;
mod writes;

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use jiff::{SignedDuration, Timestamp};
use maint_core::api::LastQuery;
use maint_core::api::v1alpha1::Maintenance as Resource;
use maint_core::config::{Mode, Settings};
use maint_core::facts::{Facts, Item, Listed, Observation, Pod, Source};
use serde_json::{Value, json};

use super::*;
use crate::execute::WriteError;
use crate::runtime::{Clock, TaskOwner};

/// kured's address on `worker2`, and the address of another client.
const KURED: Option<IpAddr> = Some(IpAddr::V4(std::net::Ipv4Addr::new(10, 42, 1, 7)));
const OTHER: Option<IpAddr> = Some(IpAddr::V4(std::net::Ipv4Addr::new(10, 42, 9, 9)));

/// The state of the fake cluster.
#[derive(Clone)]
struct World {
    node: Value,
    daemon_set: Value,
    maintenances: Vec<Value>,
    pods: Vec<Value>,
    /// How long each read takes.
    delay: Duration,
    /// Whether writes fail with a conflict.
    conflict: bool,
}

/// A port to the fake cluster that records reads and writes.
struct Fake {
    world: Mutex<World>,
    clock: Clock,
    reads: AtomicUsize,
    concurrent: AtomicUsize,
    max_concurrent: AtomicUsize,
    writes: Mutex<Vec<String>>,
}

fn known<S: Source>(documents: &[Value], at: Timestamp) -> Listed<S> {
    let value: Vec<Item<S>> = documents.iter().map(S::item).collect();
    assert!(value.iter().all(|item| matches!(item, Item::Valid(_))), "a typo in {documents:?}");
    Observation::Known { value, at }
}

impl Fake {
    fn world(&self) -> World {
        self.world.lock().expect("lock").clone()
    }

    fn writes(&self) -> Vec<String> {
        self.writes.lock().expect("lock").clone()
    }

    fn wrote(&self, what: String) -> Result<(), WriteError> {
        if self.world().conflict {
            return Err(WriteError::Conflict("changed".to_owned()));
        }
        self.writes.lock().expect("lock").push(what);
        Ok(())
    }
}

#[async_trait]
impl QueryPort for Arc<Fake> {
    async fn snapshot(&self, node: &str) -> QuerySnapshot {
        self.reads.fetch_add(1, Ordering::SeqCst);
        let now = self.concurrent.fetch_add(1, Ordering::SeqCst) + 1;
        self.max_concurrent.fetch_max(now, Ordering::SeqCst);
        let world = self.world();
        self.clock.sleep(world.delay).await;
        self.concurrent.fetch_sub(1, Ordering::SeqCst);
        let at = self.clock.now();
        let nodes: Vec<Value> = [world.node].into_iter().filter(|object| object["metadata"]["name"] == node).collect();
        let facts = Facts {
            nodes: known(&nodes, at),
            daemon_sets: known(&[world.daemon_set], at),
            config_maps: known(&[], at),
            ..Facts::default()
        };
        let maintenances = world
            .maintenances
            .iter()
            .map(|maintenance| serde_json::from_value(maintenance.clone()).expect("a record"))
            .collect();
        QuerySnapshot { facts, maintenances: Ok(maintenances), lacks_finished: false }
    }

    async fn finished(&self, _: &maint_core::facts::Node, _: bool) -> NodeMaintenances {
        Err("the snapshot has them".to_owned())
    }

    async fn maintenances(&self, _: &str) -> NodeMaintenances {
        Ok(self
            .world()
            .maintenances
            .iter()
            .map(|maintenance| serde_json::from_value(maintenance.clone()).expect("a record"))
            .collect())
    }

    async fn pods(&self, _: &str) -> Listed<Pod> {
        known(&self.world().pods, self.clock.now())
    }

    async fn create_pending(&self, maintenance: &Resource) -> Result<bool, WriteError> {
        let name = maintenance.metadata.name.clone().expect("a name");
        self.wrote(format!("wish {name}")).map(|()| true)
    }

    async fn record_query(&self, maintenance: &Resource, last_query: &LastQuery) -> Result<(), WriteError> {
        let name = maintenance.metadata.name.as_deref().expect("a name");
        self.wrote(format!("asked {name} {} {:?} {}", last_query.epoch, last_query.source, last_query.response))
    }
}

/// Scripted HTTP responses by URL. A request to any other URL hangs.
#[derive(Default)]
struct FakeHttp {
    responses: Mutex<Vec<(String, Result<(u16, String), String>)>>,
    requests: Mutex<Vec<String>>,
}

#[async_trait]
impl Fetch for Arc<FakeHttp> {
    async fn get(&self, url: &str) -> Result<(u16, Vec<u8>), String> {
        self.requests.lock().expect("lock").push(url.to_owned());
        let found = self.responses.lock().expect("lock").iter().find(|(known, _)| known == url).cloned();
        match found {
            Some((_, response)) => response.map(|(status, body)| (status, body.into_bytes())),
            None => std::future::pending().await,
        }
    }
}

/// A query handler and a fake cluster in which `worker2` may reboot.
struct Fixture {
    handler: Arc<QueryHandler>,
    fake: Arc<Fake>,
    pages: Arc<FakeHttp>,
    env: Env,
    owner: TaskOwner,
}

impl Fixture {
    fn new((env, owner): (Env, TaskOwner), configure: impl FnOnce(&mut Settings)) -> Self {
        let mut settings = Settings { mode: Mode::Auto, ..Settings::default() };
        configure(&mut settings);
        let fake = Arc::new(Fake {
            world: Mutex::new(granted(env.clock.now())),
            clock: env.clock.clone(),
            reads: AtomicUsize::new(0),
            concurrent: AtomicUsize::new(0),
            max_concurrent: AtomicUsize::new(0),
            writes: Mutex::default(),
        });
        let pages = Arc::new(FakeHttp::default());
        let handler = QueryHandler::new(Arc::clone(&fake), Arc::clone(&pages), Arc::new(settings), env.clone());
        Self { handler, fake, pages, env, owner }
    }

    /// Creates a fixture in simulated time.
    fn simulated() -> Self {
        Self::new(crate::testing::env(), |_| {})
    }

    fn change(&self, change: impl FnOnce(&mut World)) {
        change(&mut self.fake.world.lock().expect("lock"));
    }

    /// Sends a query and waits for its background writes.
    async fn query(&self, from: Option<IpAddr>) -> String {
        let reply = self.handler.respond("worker2", from).await;
        while self.env.tasks.count() > 0 {
            self.env.clock.sleep(Duration::from_millis(1)).await;
        }
        verdict(&reply)
    }

    /// Waits until the rate limit allows the next cluster read.
    async fn wait_for_rate_limit(&self) {
        self.env.clock.sleep(cache::READ_INTERVAL).await;
    }
}

/// The response as kured interprets it: `go`, or the reason for the refusal.
fn verdict(reply: &Reply) -> String {
    let body: Value = serde_json::from_str(&reply.body).expect("JSON");
    if reply.status == 422 {
        return body["error"].as_str().expect("a text").to_owned();
    }
    match body["data"]["result"].as_array().expect("an array").first() {
        None => "go".to_owned(),
        Some(sample) => sample["metric"]["alertname"].as_str().expect("a name").to_owned(),
    }
}

fn later(at: Timestamp, seconds: i64) -> String {
    (at + SignedDuration::from_secs(seconds)).to_string()
}

fn granted(now: Timestamp) -> World {
    let node = json!({
        "metadata": {"name": "worker2", "uid": "u-n",
            "annotations": {"maint.dev/owner": r#"{"maintenance":"u-1","term":3}"#}},
        "spec": {"unschedulable": true},
        "status": {"nodeInfo": {"bootID": "0f3c9a1b-7"}, "addresses": [{"type": "InternalIP", "address": "10.0.0.2"}]},
    });
    let daemon_set = json!({
        "metadata": {"name": "kured", "namespace": "kube-system", "generation": 1, "annotations": {}},
        "spec": {"template": {"spec": {"containers": [{"image": "kured:1.23.0"}]}}},
        "status": {"desiredNumberScheduled": 3, "numberReady": 3, "updatedNumberScheduled": 3, "observedGeneration": 1},
    });
    let maintenance = json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": "worker2-1", "uid": "u-1"},
        "spec": {"nodeName": "worker2", "scope": "reboot", "action": "kured", "trigger": "unattended"},
        "status": {"phase": "Acting", "node": {"uid": "u-n", "bootIdBefore": "0f3c9a1b-7"},
            "intent": {"bootId": "0f3c9a1b-7", "at": now.to_string(), "validUntil": later(now, 30)},
            "kured": {"askEpoch": 1}},
    });
    let pod = json!({
        "metadata": {"name": "kured-x", "namespace": "kube-system",
            "ownerReferences": [{"kind": "DaemonSet", "name": "kured", "controller": true}]},
        "spec": {"nodeName": "worker2"},
        "status": {"phase": "Running", "podIP": "10.42.1.7", "conditions": [{"type": "Ready", "status": "True"}]},
    });
    World { node, daemon_set, maintenances: vec![maintenance], pods: vec![pod], delay: Duration::ZERO, conflict: false }
}

//! Tests the writer against a fake API server. `n1` drains, and `n2` and `n3` follow it.

use std::sync::{Mutex, MutexGuard};

use async_trait::async_trait;
use maint_core::facts::{Listed, Observation, Source};
use serde_json::{Value, json};

use super::*;
use crate::execute::KubeFenced;
use crate::ports::Observe;
use crate::runtime::TaskOwner;
use crate::testing;

const HOUR: Duration = Duration::from_secs(3600);

#[derive(Default)]
struct State {
    /// The taints of `n1`, `n2` and `n3`.
    taints: [Value; 3],
    /// The phase of the run on `n1`.
    phase: &'static str,
    /// The resourceVersion of each node.
    versions: [u32; 3],
    /// Another client adds a taint to `n2` before the next write.
    has_race: bool,
    /// The response to each write that is not applied. 0 is none.
    failure: Option<u16>,
    /// A policy denies the writes to `n3`. It has one of two replicas, and `n1` has the other.
    denies_last: bool,
    reads: usize,
    writes: usize,
}

#[derive(Clone)]
struct Cluster(Arc<Mutex<State>>, Clock);

fn own() -> Value {
    json!({"key": "maint.dev/reboot-pending", "effect": "PreferNoSchedule"})
}

fn foreign() -> Value {
    json!({"key": "tier", "value": "gold", "effect": "NoExecute", "timeAdded": "2026-01-01T00:00:00Z"})
}

impl Cluster {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("not poisoned")
    }

    fn list<S: Source>(&self, document: impl Fn(usize, String) -> Value) -> Listed<S> {
        let value = (0..3).map(|index| S::item(&document(index, format!("n{}", index + 1)))).collect();
        Observation::Known { value, at: self.1.now() }
    }

    fn facts(&self) -> Facts {
        let state = self.state();
        let nodes = self.list(|index, name| {
            json!({"metadata": {"name": name, "resourceVersion": state.versions[index].to_string()},
                "spec": {"taints": state.taints[index]}, "status": {"nodeInfo": {"bootID": "b"},
                "conditions": [{"type": "Ready", "status": "True"}]}})
        });
        let maintenances = self.list(|index, name| {
            json!({"metadata": {"name": name}, "spec": {"nodeName": name, "trigger": "manual", "scope": "reboot"},
                "status": {"phase": if index == 0 { state.phase } else { "Pending" }}})
        });
        let workload_pods = self.list(|index, name| {
            let set = if state.denies_last && index != 1 { "db" } else { &name };
            let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": set, "controller": true});
            json!({"metadata": {"name": name, "namespace": "shop", "ownerReferences": [owner]},
                "spec": {"nodeName": name}, "status": {"phase": "Running"}})
        });
        let config_maps = maint_core::facts::Observation::Known { value: Vec::new(), at: self.1.now() };
        Facts { nodes, config_maps, maintenances, workload_pods, ..Facts::default() }
    }

    fn patch(&self, path: &str, patch: &Value) -> testing::Reply {
        let mut state = self.state();
        state.writes += 1;
        if std::mem::take(&mut state.has_race) {
            state.taints[1] = json!([foreign()]);
            state.versions[1] += 1;
        }
        let index = path.strip_prefix("/api/v1/nodes/n").and_then(|n| n.parse::<usize>().ok()).expect("a node") - 1;
        let version = state.versions[index].to_string();
        match state.failure {
            _ if state.denies_last && index == 2 => testing::status(403, "Forbidden", "no"),
            Some(0) => testing::no_response(),
            Some(code) => testing::status(code, "Failure", "no"),
            None if patch["metadata"]["resourceVersion"] != version => testing::status(409, "Conflict", "modified"),
            None => {
                state.taints[index] = patch["spec"]["taints"].clone();
                state.versions[index] += 1;
                testing::json(200, &json!({}))
            }
        }
    }
}

#[async_trait]
impl Observe for Cluster {
    async fn observe(&self, _: &Wanted) -> Facts {
        self.state().reads += 1;
        self.facts()
    }

    fn start_term(&self) {}

    fn track_run(&self, _: &str) {}
}

fn start(steer: bool, state: State) -> (Cluster, Arc<Steering>, Clock, TaskOwner) {
    let ((env, owner), steering) = (testing::env(), Arc::new(Steering::default()));
    let (cluster, clock) = (Cluster(Arc::new(Mutex::new(state)), env.clock.clone()), env.clock.clone());
    let server = cluster.clone();
    let client = testing::client(move |request| {
        let (server, (head, body)) = (server.clone(), request.into_parts());
        Box::pin(async move {
            let patch: Value = serde_json::from_slice(&body.collect_bytes().await?)?;
            server.patch(head.uri.path(), &patch).await
        })
    });
    let mut settings = Settings::default();
    settings.drain.steer = steer;
    let maintenances = crate::controller::KubeMaintenances::new(client.clone(), clock.clone());
    let fenced = KubeFenced::new(client, clock.clone(), settings.clone());
    let writer = TaintWriter {
        ports: Arc::new(Ports::new(cluster.clone(), fenced, maintenances)),
        clock: clock.clone(),
        guard: LeaseGuard::for_test(&clock, 9 * HOUR),
        settings: Arc::new(settings),
        steering: Arc::clone(&steering),
    };
    drop(env.tasks.spawn(writer.run()));
    (cluster, steering, clock, owner)
}

#[tokio::test(start_paused = true)]
async fn taints_precede_the_drain_keep_those_of_others_and_end_with_the_night() {
    let (cluster, steering, clock, _owner) =
        start(true, State { phase: "Draining", has_race: true, ..State::default() });
    assert!(steering.before_drain(&clock, &mut None).await);
    assert_eq!(cluster.state().taints, [Value::Null, json!([foreign(), own()]), json!([own()])]);
    cluster.state().phase = "Failed";
    clock.sleep(2 * POLL.0).await;
    assert_eq!(cluster.state().taints, [Value::Null, json!([foreign()]), Value::Null]);
    let reads = cluster.state().reads;
    clock.sleep(HOUR).await;
    assert_eq!(cluster.state().reads, reads);
}

#[tokio::test(start_paused = true)]
async fn with_the_switch_off_only_a_leftover_causes_requests() {
    let (cluster, steering, clock, _owner) = start(false, State { phase: "Draining", ..State::default() });
    steering.on_nodes(&cluster.facts());
    steering.on_request();
    clock.sleep(HOUR).await;
    assert_eq!(cluster.state().reads, 0);
    cluster.state().taints[2] = json!([own()]);
    cluster.state().failure = Some(500);
    steering.on_nodes(&cluster.facts());
    clock.sleep(HOUR).await;
    cluster.state().failure = None;
    clock.sleep(PAUSE.1).await;
    let state = cluster.state();
    assert_eq!(state.taints[2], Value::Null);
    assert!(state.reads <= 13 && state.writes <= 13, "{} reads, {} writes", state.reads, state.writes);
}

#[tokio::test(start_paused = true)]
async fn failed_writes_delay_a_drain_only_briefly_and_are_seldom_repeated() {
    for (failure, limit) in [(403, Duration::from_secs(1)), (422, Duration::from_secs(1)), (0, DRAIN_WAIT)] {
        let state = State { phase: "Draining", failure: Some(failure), ..State::default() };
        let (cluster, steering, clock, _owner) = start(true, state);
        let started = clock.instant();
        let may_drain = steering.before_drain(&clock, &mut None).await;
        assert!(clock.instant().duration_since(started) <= limit, "{failure}");
        assert!(may_drain, "{failure}");
        clock.sleep(HOUR).await;
        let writes = cluster.state().writes;
        assert!((2..=12).contains(&writes), "{writes} writes after {failure}");
    }
}

#[tokio::test(start_paused = true)]
async fn taint_that_would_join_replicas_without_a_denied_one_is_removed_before_the_drain() {
    let (cluster, steering, clock, _owner) =
        start(true, State { phase: "Draining", denies_last: true, ..State::default() });
    assert!(steering.before_drain(&clock, &mut None).await);
    let state = cluster.state();
    assert_eq!((&state.taints[1], state.versions[1]), (&Value::Null, 2));
}

#[tokio::test(start_paused = true)]
async fn drain_waits_for_one_poll_however_long_it_takes() {
    let ((env, _owner), steering, mut ticket) = (testing::env(), Steering::default(), None);
    assert!(!steering.before_drain(&env.clock, &mut ticket).await);
    steering.served.store(1, Ordering::SeqCst);
    assert!(steering.before_drain(&env.clock, &mut ticket).await);
}

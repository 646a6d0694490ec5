//! Records the events of a cell's pods and budgets with independent watches.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result, bail};
use serde_json::Value;
use tokio::task::JoinSet;

use super::limit::{Allowed, Pod, Timeline};
use super::workload::{GROUP_LABEL, Workload};
use crate::harness::client::{Client, WatchEvents};
use crate::harness::objects;
use crate::harness::wait::{self, Limit};

/// An API server closes a watch that falls behind a burst of events.
const MAX_WATCHES: usize = 20;

/// Seconds since the epoch, comparable with audit log times.
pub fn now() -> f64 {
    seconds(jiff::Timestamp::now())
}

/// Parses an audit log time into seconds since the epoch.
pub fn at(time: &str) -> Result<f64> {
    Ok(seconds(time.parse().with_context(|| format!("invalid time: {time}"))?))
}

#[allow(clippy::cast_precision_loss, reason = "microseconds since the epoch are exact in an f64")]
fn seconds(time: jiff::Timestamp) -> f64 {
    time.as_microsecond() as f64 / 1e6
}

#[derive(Default)]
struct State {
    pods: BTreeMap<String, Pod>,
    allowed: Vec<Allowed>,
    failed: Option<String>,
}

/// Watches until it is dropped.
pub struct Observer {
    state: Arc<Mutex<State>>,
    _tasks: JoinSet<()>,
}

impl Observer {
    /// Starts from the current state. Must be called inside the hub.
    pub async fn start(client: &Client, workload: &Workload) -> Result<Self> {
        let state = Arc::<Mutex<State>>::default();
        let mut tasks = JoinSet::new();
        let (list, events) = open(client, &workload.pods_path()).await?;
        for pod in list {
            note_pod(&mut lock(&state), &pod, &workload.node, false);
        }
        let (shared, node) = (state.clone(), workload.node.clone());
        tasks.spawn(follow(events, shared, move |state, object, deleted| note_pod(state, object, &node, deleted)));
        let (list, events) = open(client, &workload.budgets_path()).await?;
        for budget in list {
            note_budget(&mut lock(&state), &budget);
        }
        tasks.spawn(follow(events, state.clone(), |state, object, _| note_budget(state, object)));
        Ok(Self { state, _tasks: tasks })
    }

    /// Waits until no pod that was on the node is left.
    pub async fn wait_drained(&self, limit: Limit) -> Result<()> {
        wait::until(limit, "the watch to show an empty node", || async {
            let state = lock(&self.state);
            if let Some(why) = &state.failed {
                bail!("the watch ended: {why}");
            }
            Ok(state.pods.values().all(|pod| !pod.on_target || pod.gone.is_some()).then_some(()))
        })
        .await
    }

    /// Waits until `pods` replacements are Ready and each budget allows a disruption again.
    pub async fn wait_replaced(&self, pods: usize) -> Result<()> {
        wait::until(wait::CONTROLLERS, format!("{pods} Ready replacements"), || async {
            let state = lock(&self.state);
            let mut last: BTreeMap<&str, i64> = BTreeMap::new();
            last.extend(state.allowed.iter().map(|sample| (sample.group.as_str(), sample.disruptions)));
            let ready = state.pods.values().filter(|pod| !pod.on_target && pod.ready.is_some()).count();
            Ok((ready >= pods && last.values().all(|allowed| *allowed > 0)).then_some(()))
        })
        .await
    }

    /// The events recorded so far.
    pub fn timeline(&self) -> Timeline {
        let state = lock(&self.state);
        Timeline { pods: state.pods.values().cloned().collect(), allowed: state.allowed.clone() }
    }
}

/// A watch that can continue after the last event that it delivered.
struct Watch {
    client: Client,
    /// The request without the value of its resourceVersion.
    request: String,
    version: String,
    events: WatchEvents,
}

async fn open(client: &Client, path: &str) -> Result<(Vec<Value>, Watch)> {
    let mut list = client.get(path).await?;
    let version = resource_version(&list)?;
    let items = serde_json::from_value(list["items"].take()).unwrap_or_default();
    let request = format!("{path}?watch=true&timeoutSeconds=3000&resourceVersion=");
    let events = client.watch(&format!("{request}{version}")).await?;
    Ok((items, Watch { client: client.clone(), request, version, events }))
}

fn resource_version(object: &Value) -> Result<String> {
    Ok(object["metadata"]["resourceVersion"].as_str().context("an object has no resourceVersion")?.to_string())
}

async fn follow(mut watch: Watch, state: Arc<Mutex<State>>, note: impl Fn(&mut State, &Value, bool)) {
    let result: Result<!> = async {
        for _ in 0..MAX_WATCHES {
            while let Some(event) = watch.events.next().await? {
                match event["type"].as_str() {
                    Some("ADDED" | "MODIFIED") => note(&mut lock(&state), &event["object"], false),
                    Some("DELETED") => note(&mut lock(&state), &event["object"], true),
                    _ => bail!("{event}"),
                }
                watch.version = resource_version(&event["object"])?;
            }
            println!("the server closed a watch; continuing at resourceVersion {}", watch.version);
            watch.events = watch.client.watch(&format!("{}{}", watch.request, watch.version)).await?;
        }
        bail!("closed by the server {MAX_WATCHES} times")
    }
    .await;
    let Err(error) = result;
    lock(&state).failed = Some(format!("{error:#}"));
}

fn note_pod(state: &mut State, object: &Value, node: &str, deleted: bool) {
    let metadata = &object["metadata"];
    let (Some(uid), Some(group)) = (metadata["uid"].as_str(), metadata["labels"][GROUP_LABEL].as_str()) else { return };
    let now = now();
    let pod = state.pods.entry(uid.to_string()).or_insert_with(|| Pod {
        group: group.to_string(),
        created: now,
        ..Pod::default()
    });
    pod.on_target |= object["spec"]["nodeName"] == node;
    if objects::is_true(object, "Ready") {
        pod.ready.get_or_insert(now);
    }
    if deleted || !metadata["deletionTimestamp"].is_null() {
        pod.ending.get_or_insert(now);
    }
    if deleted {
        pod.gone.get_or_insert(now);
    }
}

fn note_budget(state: &mut State, object: &Value) {
    let (Some(group), Some(disruptions)) =
        (object["metadata"]["name"].as_str(), object["status"]["disruptionsAllowed"].as_i64())
    else {
        return;
    };
    state.allowed.push(Allowed { group: group.to_string(), at: now(), disruptions });
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

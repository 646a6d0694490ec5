//! Watches that trigger reconciles. They feed no cache, so a missed event causes a delay but never a wrong decision.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use http_body_util::BodyExt;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::{ConfigMap, Node, Pod};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::WatchParams;
use kube::client::Body;
use kube::core::Request;
use maint_core::api::names;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::facts::{EndpointSlice, Item, Source};
use serde_json::Value;

use crate::client::api;
use crate::ports::UNFINISHED;
use crate::runtime::Clock;

/// The server ends a watch after this time. Restarting it also detects dead connections.
const SERVER_LIMIT: Duration = Duration::from_secs(40);
/// The server ends the watch of [`MaintenanceChanges`] after this time.
const RECORD_LIMIT: Duration = Duration::from_secs(3600);
/// A connection that is silent for this long is considered dead.
pub(super) const SILENCE_LIMIT: Duration = Duration::from_secs(45);
/// Delay before restarting a failed watch.
const RESTART_DELAY: Duration = Duration::from_secs(5);
/// Maximum length of an event line in bytes. A longer line ends the watch with an error.
const LINE_LIMIT: usize = 8 * 1024 * 1024;

/// The relevant fields of an object in a watch event.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "each belongs to another kind of object or another trigger")]
pub struct WatchEvent {
    /// `namespace/name`, or the name alone.
    pub name: String,
    /// The UID; empty if the object has none.
    pub uid: String,
    /// Whether the object was deleted or no longer matches the watch.
    pub gone: bool,
    /// The generation, and whether the object is being deleted. Status writes change neither.
    pub revision: (i64, bool),
    /// Whether the object is a budget that currently allows a disruption (`status.disruptionsAllowed`).
    pub allows: bool,
    /// Whether the object is a pod that has succeeded or failed.
    pub finished: bool,
    /// Whether the object is a pod with a container that has terminated. Its phase follows a second or two later.
    pub has_exited: bool,
    /// The annotations, except kubectl's copies of entire objects.
    pub annotations: BTreeMap<String, String>,
    /// For a Node, the fields that a run waits for. Meaningless for other kinds.
    pub node: NodeState,
    /// The complete EndpointSlice; `None` for other kinds.
    pub slice: Option<Box<Item<EndpointSlice>>>,
    /// For `maint-control`, the document of the last shutdown.
    pub shutdown: Option<String>,
}

/// The Node fields whose change triggers an immediate refresh. Others, such as taints and heartbeats, wait for the next
/// refresh.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeState {
    /// `spec.unschedulable`
    pub unschedulable: bool,
    /// The status of the Ready condition; empty if it is missing.
    pub ready: String,
    /// `status.nodeInfo.bootID`
    pub boot_id: String,
}

/// The objects to watch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WatchTarget {
    /// The unfinished Maintenances. Each restart of a watch sends every object that it selects.
    Maintenances,
    /// The EndpointSlice in which API servers list themselves.
    ApiServers,
    /// The node of this name.
    Node(String),
    /// The pods on the node of this name.
    PodsOn(String),
    /// All PodDisruptionBudgets.
    Budgets,
    /// All DaemonSets, including kured's.
    DaemonSets,
    /// The EndpointSlices of this namespace.
    SlicesIn(String),
    /// The ConfigMap `maint-control` of this namespace.
    Control(String),
}

/// A stream of the existing objects, followed by each change. It ends when the server closes the watch.
pub type WatchEvents = Pin<Box<dyn Stream<Item = Result<WatchEvent, String>> + Send>>;

/// Opens watches. It does not restart them.
pub trait Watches: Send + Sync {
    /// Opens a watch that the server ends after `limit`. The error is a message for logs.
    fn open(&self, watched: &WatchTarget, limit: Duration) -> BoxFuture<'static, Result<WatchEvents, String>>;
}

/// Calls `changed` for each event and restarts the watch as needed. Runs until it is dropped.
pub(super) async fn watch(
    watches: &dyn Watches,
    clock: &Clock,
    watched: &WatchTarget,
    mut changed: impl FnMut(WatchEvent) + Send,
) {
    watch_with_gaps(watches, clock, watched, |event| {
        if let Some(change) = event {
            changed(change);
        }
    })
    .await;
}

/// Like [`watch`], but also passes `None` whenever the watch ends. Changes are missed until it restarts.
pub(super) async fn watch_with_gaps(
    watches: &dyn Watches,
    clock: &Clock,
    watched: &WatchTarget,
    mut event: impl FnMut(Option<WatchEvent>) + Send,
) {
    loop {
        let started = clock.instant();
        let ended = watch_once(watches, clock, watched, &mut |change| event(Some(change))).await;
        event(None);
        if let Err(why) = &ended {
            tracing::debug!(?watched, why, "restarting the watch");
        }
        // Avoid a busy loop if the server ends every watch immediately.
        if ended.is_err() || clock.instant().duration_since(started) < RESTART_DELAY {
            clock.sleep(RESTART_DELAY).await;
        }
    }
}

async fn watch_once(
    watches: &dyn Watches,
    clock: &Clock,
    watched: &WatchTarget,
    changed: &mut (impl FnMut(WatchEvent) + Send),
) -> Result<(), String> {
    let request = watches.open(watched, SERVER_LIMIT);
    let mut changes = clock.timeout(SILENCE_LIMIT, request).await.map_err(|elapsed| elapsed.to_string())??;
    while let Some(change) =
        clock.timeout(SILENCE_LIMIT, changes.next()).await.map_err(|elapsed| elapsed.to_string())?
    {
        changed(change?);
    }
    Ok(())
}

/// Watches through a kube client.
pub struct KubeWatches(kube::Client);

impl KubeWatches {
    /// Watches through this client.
    pub const fn new(client: kube::Client) -> Self {
        Self(client)
    }

    /// Reports changes of one Maintenance, for a client that also polls it.
    pub fn changes_of(&self, name: &str) -> MaintenanceChanges {
        let request = self.request(&api::all::<Maintenance>(), Some(format!("metadata.name={name}")), RECORD_LIMIT);
        let events = stream::once(request).try_flatten();
        let changes = events.take_while(|event| std::future::ready(event.is_ok())).map(drop);
        MaintenanceChanges(Box::pin(changes.chain(stream::pending())))
    }

    fn request(
        &self,
        objects: &Request,
        field_selector: Option<String>,
        limit: Duration,
    ) -> BoxFuture<'static, Result<WatchEvents, String>> {
        let timeout = limit.as_secs().try_into().ok();
        let parameters = WatchParams { field_selector, timeout, bookmarks: false, ..WatchParams::default() };
        // With an empty resourceVersion, the watch starts with the most recent state.
        let (client, request) = (self.0.clone(), objects.watch(&parameters, ""));
        Box::pin(async move {
            let request = request.map_err(|error| error.to_string())?.map(Body::from);
            let response = client.send(request).await.map_err(|error| error.to_string())?;
            if !response.status().is_success() {
                return Err(format!("HTTP {}", response.status()));
            }
            let lines = Lines { body: response.into_body(), read: Vec::new() };
            let changes: WatchEvents = Box::pin(stream::try_unfold(lines, Lines::next));
            Ok(changes)
        })
    }
}

/// The changes of one Maintenance. The watch is not restarted, so there are none after it has failed or ended.
pub struct MaintenanceChanges(Pin<Box<dyn Stream<Item = ()> + Send>>);

impl MaintenanceChanges {
    /// Waits for the next change. No change is lost if the future is dropped.
    pub async fn changed(&mut self) {
        self.0.next().await;
    }
}

impl Watches for KubeWatches {
    fn open(&self, watched: &WatchTarget, limit: Duration) -> BoxFuture<'static, Result<WatchEvents, String>> {
        let slices_in = |namespace: &str| api::of_source(&EndpointSlice::SPEC, Some(namespace));
        let (objects, field_selector) = match watched {
            WatchTarget::Maintenances => (api::all::<Maintenance>(), Some(UNFINISHED.to_owned())),
            WatchTarget::ApiServers => (slices_in("default"), Some("metadata.name=kubernetes".to_owned())),
            WatchTarget::Node(name) => (api::all::<Node>(), Some(format!("metadata.name={name}"))),
            WatchTarget::PodsOn(node) => (api::all::<Pod>(), Some(format!("spec.nodeName={node}"))),
            WatchTarget::Budgets => (api::all::<PodDisruptionBudget>(), None),
            WatchTarget::DaemonSets => (api::all::<DaemonSet>(), None),
            WatchTarget::SlicesIn(namespace) => (slices_in(namespace), None),
            WatchTarget::Control(namespace) => {
                (api::namespaced::<ConfigMap>(namespace), Some(format!("metadata.name={}", names::CONTROL_CONFIG_MAP)))
            }
        };
        self.request(&objects, field_selector, limit)
    }
}

/// The lines of a watch's body.
struct Lines {
    body: Body,
    /// Bytes that were read but not parsed yet.
    read: Vec<u8>,
}

impl Lines {
    /// Returns the next event and the remaining stream, or `None` at the end.
    async fn next(mut self) -> Result<Option<(WatchEvent, Self)>, String> {
        loop {
            while let Some(end) = self.read.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.read.drain(..=end).collect();
                if let Some(changed) = parse_event(&line) {
                    return Ok(Some((changed, self)));
                }
            }
            if self.read.len() > LINE_LIMIT {
                return Err("a watch event is too large".to_owned());
            }
            match self.body.frame().await {
                None => return Ok(None),
                Some(frame) => {
                    let frame = frame.map_err(|error| error.to_string())?;
                    self.read.extend_from_slice(frame.data_ref().map_or(&[][..], |data| data));
                }
            }
        }
    }
}

/// Parses an event line. Returns `None` if it names no object, as in an error event.
fn parse_event(line: &[u8]) -> Option<WatchEvent> {
    let event: Value = serde_json::from_slice(line).ok()?;
    let gone = event.get("type").and_then(Value::as_str) == Some("DELETED");
    WatchEvent::from_object(event.get("object")?, gone)
}

impl WatchEvent {
    /// Builds the event for an object. Returns `None` if the object has no name.
    pub fn from_object(object: &Value, gone: bool) -> Option<Self> {
        let metadata = object.get("metadata")?;
        let name = metadata.get("name")?.as_str()?;
        let generation = metadata.get("generation").and_then(Value::as_i64).unwrap_or_default();
        let deleting = metadata.get("deletionTimestamp").is_some_and(|at| !at.is_null());
        let allowed = object.pointer("/status/disruptionsAllowed").and_then(Value::as_i64);
        let allows = allowed.is_some_and(|allowed| allowed > 0);
        let finished = matches!(object.pointer("/status/phase").and_then(Value::as_str), Some("Succeeded" | "Failed"));
        let mut containers =
            object.pointer("/status/containerStatuses").and_then(Value::as_array).into_iter().flatten();
        let has_exited = containers.any(|container| container.pointer("/state/terminated").is_some());
        let annotations = metadata.get("annotations").and_then(Value::as_object).into_iter().flatten();
        let annotations = annotations
            .filter(|(key, _)| !key.starts_with("kubectl.kubernetes.io/"))
            .filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())))
            .collect();
        let name = match metadata.get("namespace").and_then(Value::as_str) {
            Some(namespace) => format!("{namespace}/{name}"),
            None => name.to_owned(),
        };
        let uid = metadata.get("uid").and_then(Value::as_str).unwrap_or_default().to_owned();
        let is_slice = object.get("kind").and_then(Value::as_str) == Some(EndpointSlice::SPEC.kind);
        let node = NodeState::from_object(object);
        let slice = if is_slice { Some(Box::new(EndpointSlice::item(object))) } else { None };
        let shutdown = object["data"][names::CONTROL_SHUTDOWN_KEY].as_str().map(str::to_owned);

        let revision = (generation, deleting);
        Some(Self { name, uid, gone, revision, allows, finished, has_exited, annotations, node, slice, shutdown })
    }
}

impl NodeState {
    fn from_object(object: &Value) -> Self {
        let text = |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or_default().to_owned();
        let conditions = object.pointer("/status/conditions").and_then(Value::as_array).into_iter().flatten();
        let mut ready = conditions.filter(|condition| condition.get("type").and_then(Value::as_str) == Some("Ready"));
        Self {
            unschedulable: object.pointer("/spec/unschedulable").and_then(Value::as_bool).unwrap_or_default(),
            ready: text(ready.next().and_then(|condition| condition.get("status"))),
            boot_id: text(object.pointer("/status/nodeInfo/bootID")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A server that ends every watch immediately.
    struct Ends(std::sync::atomic::AtomicU32);

    impl Watches for Ends {
        fn open(&self, _: &WatchTarget, _: Duration) -> BoxFuture<'static, Result<WatchEvents, String>> {
            self.0.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            Box::pin(async { Ok(Box::pin(stream::empty()) as WatchEvents) })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn delays_restart_of_a_watch_that_ends_immediately() {
        let clock = Clock::simulated("2026-11-30T02:00:00Z".parse().expect("a time"));
        let (server, mut gaps) = (Ends(std::sync::atomic::AtomicU32::new(0)), 0);
        let minute = Duration::from_secs(60);
        let watching = watch_with_gaps(&server, &clock, &WatchTarget::Budgets, |_| gaps += 1);
        assert!(clock.timeout(minute, watching).await.is_err(), "it never ends");
        let opened = server.0.into_inner();
        assert!((12..=13).contains(&opened) && (12..=13).contains(&gaps), "{opened} watches, {gaps} gaps");
    }

    #[test]
    fn node_state_covers_what_a_run_waits_for() {
        let base = serde_json::json!({"metadata": {"name": "n"}, "spec": {},
            "status": {"nodeInfo": {"bootID": "b"}, "conditions": [{"type": "Ready", "status": "True"}]}});
        let rows = [
            (
                "a heartbeat",
                "/status/conditions/0",
                serde_json::json!({"type": "Ready", "status": "True", "lastHeartbeatTime": "x"}),
                false,
            ),
            ("a taint", "/spec", serde_json::json!({"taints": [{"key": "k"}]}), false),
            ("cordoned", "/spec", serde_json::json!({"unschedulable": true}), true),
            ("not Ready", "/status/conditions/0/status", serde_json::json!("Unknown"), true),
            ("booted", "/status/nodeInfo/bootID", serde_json::json!("c"), true),
        ];
        for (row, pointer, value, expected) in rows {
            let mut other = base.clone();
            *other.pointer_mut(pointer).expect("is there") = value;
            let states = [&base, &other].map(|node| WatchEvent::from_object(node, false).expect("a name").node);
            assert_eq!(states[0] != states[1], expected, "{row}");
        }
    }

    #[test]
    fn parses_event_lines() {
        let rows = [
            (r#"{"type":"MODIFIED","object":{"metadata":{"name":"a","generation":2}}}"#, Some(("a", (2, false)))),
            (
                r#"{"type":"MODIFIED","object":{"metadata":{"name":"a","generation":3,"deletionTimestamp":"x"}}}"#,
                Some(("a", (3, true))),
            ),
            (r#"{"type":"ADDED","object":{"metadata":{"name":"n"}}}"#, Some(("n", (0, false)))),
            (r#"{"type":"ADDED","object":{"metadata":{"name":"n","namespace":"s"}}}"#, Some(("s/n", (0, false)))),
            (r#"{"type":"ERROR","object":{"code":410}}"#, None),
            ("rubbish", None),
        ];
        for (line, expected) in rows {
            let found = parse_event(line.as_bytes());
            let found = found.as_ref().map(|changed| (changed.name.as_str(), changed.revision));
            assert_eq!(found, expected, "{line}");
        }
        for (line, expected) in [
            (r#"{"type":"MODIFIED","object":{"metadata":{"name":"a","uid":"u"}}}"#, ("u", false)),
            (r#"{"type":"DELETED","object":{"metadata":{"name":"a","uid":"u"}}}"#, ("u", true)),
            (r#"{"type":"DELETED","object":{"metadata":{"name":"a"}}}"#, ("", true)),
        ] {
            let found = parse_event(line.as_bytes()).map(|changed| (changed.uid, changed.gone));
            assert_eq!(found, Some((expected.0.to_owned(), expected.1)), "{line}");
        }
        let line = r#"{"object":{"metadata":{"name":"a","annotations":{"k":"v","kubectl.kubernetes.io/last":"x"}}}}"#;
        let found = parse_event(line.as_bytes()).map(|changed| changed.annotations);
        assert_eq!(found, Some(BTreeMap::from([("k".to_owned(), "v".to_owned())])));
    }
}

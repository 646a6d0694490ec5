//! Runs one fake kured per simulated node. It calls the in-memory API server as client `kured-NODE`, sends its query to
//! a port, and reboots its node.
//!
//! A process stops with its node and restarts one second after the node returns. A process that exits or is killed
//! restarts after five seconds, as it would under a kubelet.

use std::collections::BTreeMap;
use std::future::{Future, pending, poll_fn};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;

use http_body_util::BodyExt;
use jiff::Timestamp;
use maint_core::text::{FNV_OFFSET, fnv1a};
use serde_json::Value;
use tokio::sync::Notify;

use crate::apiserver::http::Cluster;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::SharedWorld;
use crate::fakes::kured::calls::{Call, Reply, USER_AGENT};
use crate::fakes::kured::log;
use crate::fakes::kured::response::QueryResponse;
use crate::fakes::kured::settings::Settings;
use crate::fakes::kured::{Effect, Event, Fractions, Kured};
use crate::random::Random;
use crate::trace::Step;

/// The time from the reboot command until the node is down.
const SHUTDOWN_DELAY: Duration = Duration::from_secs(1);
/// The time from the node's return until kured starts.
const START_DELAY: Duration = Duration::from_secs(1);
/// The time from a process exit until the restart.
const RESTART_DELAY: Duration = Duration::from_secs(5);
/// client-go pings an HTTP/2 connection after 30 seconds of silence and closes it 15 seconds later.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(45);
/// Go's DNS timeout when the server does not respond: two attempts of five seconds.
const DNS_TIMEOUT: Duration = Duration::from_secs(10);
/// Go's dial timeout.
const DIAL_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval between updates of the metric.
const METRIC_INTERVAL: Duration = Duration::from_secs(60);

/// The endpoint that receives kured's query.
pub trait QueryEndpoint: Send + Sync + 'static {
    /// The response of `--prometheus-url` for a node. The driver waits forever on [`QueryResponse::Hang`] and adds the
    /// delay of other failures.
    fn query(&self, node: &str) -> impl Future<Output = QueryResponse> + Send;
}

/// Node state that is not stored in cluster objects.
#[derive(Debug, Default)]
struct Host {
    required: bool,
    reboot_fails: bool,
    starts: u64,
    metric: Option<bool>,
    log: Vec<String>,
    kill: Arc<Notify>,
    reboot: Arc<Notify>,
}

/// The fake kured processes of a cluster.
pub struct Kureds<Q> {
    cluster: Arc<Cluster>,
    world: SharedWorld,
    settings: Settings,
    endpoint: Q,
    seed: u64,
    hosts: Mutex<BTreeMap<String, Host>>,
}

impl<Q: QueryEndpoint> Kureds<Q> {
    /// Creates a kured with the same flags for each node. [`Self::run`] starts them. `{node}` in the configured URL
    /// expands to the node name, like `$(KURED_NODE_ID)` in a manifest.
    pub fn new(
        cluster: Arc<Cluster>,
        world: SharedWorld,
        nodes: &[&str],
        settings: Settings,
        endpoint: Q,
        seed: u64,
    ) -> Arc<Self> {
        let hosts = nodes.iter().map(|node| ((*node).to_owned(), Host::default())).collect();
        Arc::new(Self { cluster, world, settings, endpoint, seed, hosts: Mutex::new(hosts) })
    }

    fn host<T>(&self, node: &str, access: impl FnOnce(&mut Host) -> T) -> T {
        let mut hosts = self.hosts.lock().unwrap_or_else(PoisonError::into_inner);
        access(hosts.entry(node.to_owned()).or_default())
    }

    /// Creates or removes a node's sentinel. A boot removes it too.
    pub fn require(&self, node: &str, required: bool) {
        self.host(node, |host| host.required = required);
    }

    /// Whether a node's sentinel exists.
    pub fn is_required(&self, node: &str) -> bool {
        self.host(node, |host| host.required)
            || self.world.lock().unwrap_or_else(PoisonError::into_inner).has_sentinel(node)
    }

    /// Sets whether a node's reboot command fails.
    pub fn break_reboot(&self, node: &str, fails: bool) {
        self.host(node, |host| host.reboot_fails = fails);
    }

    /// Kills a node's process. It restarts after five seconds.
    pub fn kill(&self, node: &str) {
        self.host(node, |host| host.kill.notify_one());
    }

    /// How many times kured has started on a node.
    pub fn start_count(&self, node: &str) -> u64 {
        self.host(node, |host| host.starts)
    }

    /// A node's `kured_reboot_required` metric, or `None` while no process is running.
    pub fn metric(&self, node: &str) -> Option<bool> {
        self.host(node, |host| host.metric)
    }

    /// A node's log so far.
    pub fn log(&self, node: &str) -> Vec<String> {
        self.host(node, |host| host.log.clone())
    }

    fn nodes(&self) -> Vec<String> {
        let hosts: MutexGuard<'_, _> = self.hosts.lock().unwrap_or_else(PoisonError::into_inner);
        hosts.keys().cloned().collect()
    }

    fn now(&self) -> Timestamp {
        self.cluster.clock().now()
    }

    /// Runs all processes forever, polling them in node name order.
    pub async fn run(self: Arc<Self>) {
        let mut all: Pending<()> = Vec::new();
        for node in self.nodes() {
            let kureds = Arc::clone(&self);
            all.push(Box::pin(async move {
                tokio::join!(
                    kureds.perform_reboots(&node),
                    kureds.clear_sentinel_on_boot(&node),
                    kureds.supervise(&node)
                );
            }));
        }
        next(&mut all).await;
    }

    /// Performs the node's reboots, which outlive the process that requested them.
    async fn perform_reboots(&self, node: &str) {
        let requested = self.host(node, |host| Arc::clone(&host.reboot));
        loop {
            requested.notified().await;
            sleep(SHUTDOWN_DELAY).await;
            let now = self.now();
            let mut world = self.world.lock().unwrap_or_else(PoisonError::into_inner);
            let down = world.settings().reboot;
            world.reboot(&mut self.cluster.lock(), node, down, now);
        }
    }

    /// Every reboot clears the sentinel's directory, regardless of its cause.
    async fn clear_sentinel_on_boot(&self, node: &str) {
        loop {
            self.wait_for_power(node, false).await;
            self.require(node, false);
            self.world.lock().unwrap_or_else(PoisonError::into_inner).remove_sentinel(node);
            self.wait_for_power(node, true).await;
        }
    }

    async fn supervise(&self, node: &str) {
        let client = format!("kured-{node}");
        let kill = self.host(node, |host| Arc::clone(&host.kill));
        let stop = self.cluster.lock().faults.stop_signal(&client);
        loop {
            self.wait_for_power(node, true).await;
            let life = self.host(node, |host| {
                host.starts += 1;
                host.starts
            });
            let is_down = tokio::select! {
                biased;
                () = self.wait_for_power(node, false) => true,
                () = kill.notified() => false,
                () = stop.notified() => false,
                () = self.run_process(node, life) => false,
                () = self.update_metric(node) => false,
            };
            self.host(node, |host| host.metric = None);
            if is_down {
                self.wait_for_power(node, true).await;
                sleep(START_DELAY).await;
            } else {
                self.report_container_status(node, false);
                sleep(RESTART_DELAY).await;
                self.report_container_status(node, true);
            }
        }
    }

    /// Updates the pod status as the kubelet would when the container exits or restarts. The world reports reboots
    /// itself.
    fn report_container_status(&self, node: &str, runs: bool) {
        let now = self.now();
        let mut inner = self.cluster.lock();
        let is_it = |pod: &&Arc<Value>| {
            let owner = pod.pointer("/metadata/ownerReferences/0/name").and_then(Value::as_str);
            object::text(pod, "/spec/nodeName") == node
                && object::namespace(pod) == self.settings.ds_namespace
                && owner == Some(self.settings.ds_name.as_str())
        };
        let Some(pod) = inner.store.all("", "pods").find(is_it) else { return };
        let (key, before) = (ObjectKey::pod(object::namespace(pod), object::name(pod)), inner.store.revision());
        inner.store.edit(&key, |pod| {
            for kind in ["Ready", "ContainersReady"] {
                object::set_condition(pod, kind, if runs { "True" } else { "False" }, "", "", now);
            }
            let statuses = pod.pointer_mut("/status/containerStatuses").and_then(Value::as_array_mut);
            for status in statuses.into_iter().flatten().filter(|_| runs) {
                let count = status.get("restartCount").and_then(Value::as_i64).unwrap_or(0);
                status["restartCount"] = Value::from(count + 1);
            }
        });
        let mut step = Step::act("world", now);
        step.path = format!("kubelet of {node}");
        step.changes = inner.store.changes_after(before).unwrap_or_default();
        inner.trace.push(step);
    }

    /// Waits until a node is up or down.
    async fn wait_for_power(&self, node: &str, up: bool) {
        poll_fn(|context| {
            let world = self.world.lock().unwrap_or_else(PoisonError::into_inner);
            if world.is_down(node) != up {
                return Poll::Ready(());
            }
            self.cluster.lock().store.wake_on_change(context.waker());
            Poll::Pending
        })
        .await;
    }

    async fn update_metric(&self, node: &str) {
        loop {
            let required = self.is_required(node);
            self.host(node, |host| host.metric = Some(required));
            sleep(METRIC_INTERVAL).await;
        }
    }

    /// Runs one process until it exits.
    async fn run_process(&self, node: &str, life: u64) {
        let seed = fnv1a(fnv1a(FNV_OFFSET, node.as_bytes()), &(self.seed ^ (life << 32)).to_be_bytes());
        let mut random = Random::new(seed);
        let mut settings = self.settings.clone();
        settings.prometheus_url = settings.prometheus_url.map(|url| url.replace("{node}", node));
        let mut kured = Kured::new(settings, node, Fractions::millionths(random.next(), random.next()));
        let server = self.server(node);
        let mut events: Pending<'_, Event> = Vec::new();
        let mut effects = kured.step(self.now(), Event::Start);
        loop {
            for effect in effects {
                match effect {
                    Effect::Log(level, text) => {
                        let line = log::line(self.now(), level, &text);
                        self.host(node, |host| host.log.push(line));
                    }
                    Effect::Exit(_) => return,
                    effect => events.push(Box::pin(self.perform(node, server, effect))),
                }
            }
            let event = next(&mut events).await;
            effects = kured.step(self.now(), event);
        }
    }

    /// The node's own API server, or the next reachable one. A Service routes a new process to any API server, but on a
    /// k3s server it uses the local one.
    fn server(&self, node: &str) -> usize {
        let inner = self.cluster.lock();
        let count = inner.servers.len().max(1);
        let own = inner.servers.iter().position(|server| server.node.as_deref() == Some(node));
        let first = own.unwrap_or_else(|| node.bytes().map(usize::from).sum::<usize>() % count);
        let order = (0..count).map(|step| (first + step) % count);
        order.clone().find(|index| inner.servers.get(*index).is_some_and(|server| !server.is_cut())).unwrap_or(first)
    }

    async fn perform(&self, node: &str, server: usize, effect: Effect) -> Event {
        match effect {
            Effect::Api { id, not_before, call } => {
                tokio::time::sleep_until(self.cluster.clock().instant(not_before)).await;
                Event::Api(id, self.call(node, server, &call).await)
            }
            Effect::Query(id) => {
                let response = self.endpoint.query(node).await;
                match response {
                    QueryResponse::Hang => pending().await,
                    QueryResponse::Unresolved => sleep(DNS_TIMEOUT).await,
                    QueryResponse::Dropped => sleep(DIAL_TIMEOUT).await,
                    _ => {}
                }
                Event::Queried(id, response)
            }
            Effect::Sentinel(id) => Event::Sentinel(id, self.is_required(node)),
            Effect::Sleep(id, until) => {
                tokio::time::sleep_until(self.cluster.clock().instant(until)).await;
                Event::Woken(id)
            }
            Effect::Reboot(id) => {
                let result = self.host(node, |host| match host.reboot_fails {
                    true => Err("exit status 1".to_owned()),
                    false => {
                        host.reboot.notify_one();
                        Ok(())
                    }
                });
                Event::Rebooted(id, result)
            }
            Effect::Log(..) | Effect::Exit(_) => pending().await,
        }
    }

    async fn call(&self, node: &str, server: usize, call: &Call) -> Reply {
        let address = self.cluster.lock().servers.get(server).map_or_else(String::new, |server| server.address.clone());
        let failed = |why: &str| Reply::Failed(format!("{} {}: {why}", call.method, call.path));
        match tokio::time::timeout(CONNECTION_TIMEOUT, self.send(node, server, call)).await {
            Err(_) => failed("http2: client connection lost"),
            Ok(Err(error)) if is_refused(error.as_ref()) => {
                failed(&format!("dial tcp {address}:6443: connect: connection refused"))
            }
            Ok(Err(error)) => failed(&error.to_string()),
            Ok(Ok(reply)) => reply,
        }
    }

    async fn send(&self, node: &str, server: usize, call: &Call) -> Result<Reply, tower::BoxError> {
        let uri = if call.query.is_empty() { call.path.clone() } else { format!("{}?{}", call.path, call.query) };
        let mut request = http::Request::builder().method(call.method).uri(uri);
        request = request.header(http::header::USER_AGENT, USER_AGENT);
        if !call.content_type.is_empty() {
            request = request.header(http::header::CONTENT_TYPE, call.content_type);
        }
        let body = call.body.as_ref().map_or_default(Value::to_string);
        let request = request.body(http_body_util::Full::new(hyper::body::Bytes::from(body)))?;
        let service = self.cluster.service(server, &format!("kured-{node}"));
        let user = format!("system:serviceaccount:{}:kured", self.settings.ds_namespace);
        let response = service.user(&user).handle(request).await?;
        let code = response.status().as_u16();
        let bytes = response.into_body().collect().await?.to_bytes();
        Ok(Reply::Response { code, body: serde_json::from_slice(&bytes).unwrap_or_default() })
    }
}

fn is_refused(error: &(dyn std::error::Error + 'static)) -> bool {
    error.downcast_ref::<std::io::Error>().is_some_and(|error| error.kind() == std::io::ErrorKind::ConnectionRefused)
}

type Pending<'a, T> = Vec<Pin<Box<dyn Future<Output = T> + Send + 'a>>>;

/// Returns the first ready result in list order, which keeps runs deterministic. The list is bounded by the number of
/// pods in a drain.
async fn next<T>(futures: &mut Pending<'_, T>) -> T {
    let mut first = pin!(poll_fn(|context| {
        for index in 0..futures.len() {
            let Some(future) = futures.get_mut(index) else { break };
            if let Poll::Ready(value) = future.as_mut().poll(context) {
                drop(futures.remove(index));
                return Poll::Ready(value);
            }
        }
        Poll::Pending
    }));
    first.as_mut().await
}

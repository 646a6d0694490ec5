//! The Service through which kured queries the replicas.
//!
//! A query goes to a random replica, regardless of readiness. A dead replica refuses the connection. A frozen one
//! accepts it and responds only if it resumes.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use maint_engine::request::Requests;
use maint_engine::runtime::Env;
use maint_engine::serve::{ApiQueryPort, Fetch, QueryHandler};

use super::{Installation, REPLICAS};
use crate::apiserver::http::Cluster;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::fakes::driver::kured::QueryEndpoint;
use crate::fakes::kured::response::{QueryResponse, Verdict, evaluate};
use crate::fakes::kured::settings::AlertFilter;
use crate::fakes::tenant;
use crate::faults::{Fault, FaultKind};
use crate::random::Random;
use crate::truth::Sender;
use crate::views::boot_id;

/// An address that belongs to no kured pod.
const UNKNOWN_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 42, 7, 7));

/// Makes kured's metrics unreachable, so maint trusts a query based on its address only.
pub struct NoMetrics;

#[async_trait]
impl Fetch for NoMetrics {
    async fn get(&self, _: &str) -> Result<(u16, Vec<u8>), String> {
        Err("connection refused".to_owned())
    }
}

/// A fault between kured and the replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResponseFault {
    /// The query is delayed by this duration.
    Slow(Duration),
    /// The query is accepted but gets no response. The connection breaks when the fault ends.
    Hang,
    /// A fixed result, such as a proxy's response, a DNS failure or a network error.
    Fixed(QueryResponse),
}

/// The query handler of one replica.
struct Process {
    questions: Arc<QueryHandler>,
    env: Env,
}

struct State {
    random: Random,
    processes: BTreeMap<&'static str, Process>,
    outcomes: BTreeMap<&'static str, u64>,
    fault: Option<ResponseFault>,
    armed: BTreeMap<String, Fault>,
}

/// The Service.
#[derive(Clone)]
pub struct QueryService {
    cluster: Arc<Cluster>,
    state: Arc<Mutex<State>>,
}

impl QueryService {
    /// Creates a Service without endpoints.
    pub fn new(cluster: Arc<Cluster>, seed: u64) -> Self {
        let random = Random::new(seed ^ 0x0d00_5555);
        let state = State {
            random,
            processes: BTreeMap::new(),
            outcomes: BTreeMap::new(),
            fault: None,
            armed: BTreeMap::new(),
        };
        Self { cluster, state: Arc::new(Mutex::new(state)) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number of queries by outcome, such as answered, refused or closed.
    pub fn outcomes(&self) -> BTreeMap<&'static str, u64> {
        self.state().outcomes.clone()
    }

    fn count(&self, what: &'static str) {
        *self.state().outcomes.entry(what).or_default() += 1;
    }

    /// Sets or clears the fault between kured and the replicas.
    pub fn fault(&self, fault: Option<ResponseFault>) {
        self.state().fault = fault;
    }

    /// Injects a fault into the lock write that follows the next `go` response to a node's kured.
    pub fn on_go(&self, node: &str, fault: Fault) {
        self.state().armed.insert(node.to_owned(), fault);
    }

    /// Clears the active fault and all armed faults.
    pub fn heal(&self) {
        let mut state = self.state();
        state.fault = None;
        state.armed.clear();
    }

    /// Sends a query from an address that is not kured's, and discards the response.
    pub async fn query_from_unknown_address(&self, node: &str) {
        drop(self.forward(node, Some(UNKNOWN_ADDRESS)).await);
    }

    /// Sends a query from the tenant's kured pod on a node, if that has an address, and discards the response.
    pub async fn query_from_tenant(&self, node: &str) {
        if let Some(address) = self.address(Sender::Tenant, node) {
            self.record(Sender::Tenant, node);
            drop(self.forward(node, Some(address)).await);
        }
    }

    fn record(&self, sender: Sender, node: &str) {
        let mut inner = self.cluster.lock();
        let boot = inner.store.object(&ObjectKey::node(node)).map_or("", |node| boot_id(node)).to_owned();
        inner.trace.truth.queries.insert((sender, node.to_owned(), boot));
    }

    async fn forward(&self, node: &str, address: Option<IpAddr>) -> QueryResponse {
        let node = node.to_owned();
        let running = {
            let mut state = self.state();
            let chosen = usize::try_from(state.random.below(REPLICAS.len() as u64)).unwrap_or(0);
            let Some(process) = REPLICAS.get(chosen).and_then(|name| state.processes.get(name)) else {
                *state.outcomes.entry("refused").or_default() += 1;
                return QueryResponse::Refused;
            };
            let questions = Arc::clone(&process.questions);
            // Run as a task of the replica, so that the query freezes and dies with it.
            process.env.tasks.spawn(async move { questions.respond(&node, address).await })
        };
        match running.await {
            Ok(Some(reply)) => {
                self.count("answered");
                QueryResponse::http(reply.status, &reply.body)
            }
            Ok(None) | Err(_) => {
                self.count("closed");
                QueryResponse::Closed
            }
        }
    }

    /// Waits until the fault ends.
    async fn wait_until_cleared(&self, fault: &ResponseFault) {
        while self.state().fault.as_ref() == Some(fault) {
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Adds a replica as an endpoint.
    pub(super) fn open(&self, sim: &Installation, name: &'static str, order: Vec<usize>, env: &Env) {
        let (clock, namespace) = (env.clock.clone(), sim.settings.namespace.clone());
        // The handler has its own API server rotation, as in production.
        let reader = sim.reader(name, order.clone(), &clock);
        let calls = sim.calls(name, order, &clock);
        let requests = Requests::with_calls(calls, clock.clone(), namespace);
        let port = ApiQueryPort::new(reader, requests, clock, sim.current_settings());
        let questions = QueryHandler::new(port, NoMetrics, sim.current_settings(), env.clone());
        self.state().processes.insert(name, Process { questions, env: env.clone() });
    }

    /// Removes a replica's endpoint.
    pub(super) fn close(&self, name: &str) {
        self.state().processes.remove(name);
    }

    /// Whether the Service's name fails to resolve, because every DNS pod is terminating or waits for a node.
    fn is_dns_evicted(&self) -> bool {
        let inner = self.cluster.lock();
        let mut pods =
            inner.store.all("", "pods").filter(|pod| pod["metadata"]["labels"]["k8s-app"] == "kube-dns").peekable();
        pods.peek().is_some()
            && pods.all(|pod| object::is_deleting(pod) || object::text(pod, "/spec/nodeName").is_empty())
    }

    /// The source address of a sender's queries on a node. This is its pod IP, as with a CNI that does not masquerade.
    fn address(&self, sender: Sender, node: &str) -> Option<IpAddr> {
        let inner = self.cluster.lock();
        let pod = inner.store.all("", "pods").find(|pod| {
            object::text(pod, "/spec/nodeName") == node
                && object::text(pod, "/metadata/ownerReferences/0/name") == "kured"
                && (object::namespace(pod) == tenant::NAMESPACE) == (sender == Sender::Tenant)
        })?;
        object::text(pod, "/status/podIP").parse().ok()
    }
}

impl QueryEndpoint for QueryService {
    async fn query(&self, node: &str) -> QueryResponse {
        if self.is_dns_evicted() {
            self.count("unresolved");
            return QueryResponse::Refused;
        }
        let fault = self.state().fault.clone();
        match fault {
            None => {}
            Some(ResponseFault::Slow(late)) => {
                self.cluster.lock().count_fault(FaultKind::NoAnswer);
                sleep(late).await;
            }
            Some(hang @ ResponseFault::Hang) => {
                self.cluster.lock().count_fault(FaultKind::NoAnswer);
                self.wait_until_cleared(&hang).await;
                self.count("hung");
                return QueryResponse::Closed;
            }
            Some(ResponseFault::Fixed(response)) => {
                self.cluster.lock().count_fault(FaultKind::NoAnswer);
                self.count("troubled");
                return response;
            }
        }
        self.record(Sender::Kured, node);
        let response = self.forward(node, self.address(Sender::Kured, node)).await;
        if evaluate(&response, "", &AlertFilter::default()) == Verdict::Go {
            self.count("go");
            let armed = self.state().armed.remove(node);
            if let Some(fault) = armed {
                let client = format!("kured-{node}");
                let mut inner = self.cluster.lock();
                inner.count_fault(FaultKind::LockWrite);
                let faults = &mut inner.faults;
                let next = faults.writes(&client) + 1;
                faults.on_write(&client, next, fault);
            }
        }
        response
    }
}

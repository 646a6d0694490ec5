//! Where kured asks: a Service before the replicas.
//!
//! A question goes to any of them, as a Service without a look at who is there would do it: one that is dead refuses,
//! one that stands still accepts and answers when it goes on, or never.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use maint_engine::request::Requests;
use maint_engine::runtime::Env;
use maint_engine::serve::{ApiQueryPort, Fetch, QueryHandler};

use super::transport::{TransportCalls, TransportReader};
use super::{REPLICAS, Simulation};
use crate::apiserver::http::Cluster;
use crate::apiserver::object;
use crate::clock::sleep;
use crate::fakes::driver::kured::QueryEndpoint;
use crate::fakes::kured::response::{QueryResponse, Verdict, evaluate};
use crate::fakes::kured::settings::AlertFilter;
use crate::faults::{Fault, FaultKind};
use crate::random::Random;

/// No address of a kured.
const UNKNOWN_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 42, 7, 7));

/// kured's metrics cannot be had: its annotation and its address are what makes a question believed.
pub struct NoMetrics;

impl Fetch for NoMetrics {
    async fn get(&self, _: &str) -> Result<(u16, Vec<u8>), String> {
        Err("connection refused".to_owned())
    }
}

/// What stands between kured and the replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResponseFault {
    /// The question arrives this much later.
    Slow(Duration),
    /// Accepted, and no answer ever comes; when it is over the connection breaks.
    Hang,
    /// A proxy that answers by itself, a name that is not resolved, a path that is cut.
    Fixed(QueryResponse),
}

/// What answers in one process.
struct Process {
    questions: Arc<QueryHandler<ApiQueryPort<TransportReader, TransportCalls>, NoMetrics>>,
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
    /// Nobody is there yet.
    #[must_use]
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

    /// How often each way of answering was met: answered, refused, closed.
    #[must_use]
    pub fn outcomes(&self) -> BTreeMap<&'static str, u64> {
        self.state().outcomes.clone()
    }

    fn count(&self, what: &'static str) {
        *self.state().outcomes.entry(what).or_default() += 1;
    }

    /// Puts something between kured and the replicas, or takes it away.
    pub fn fault(&self, fault: Option<ResponseFault>) {
        self.state().fault = fault;
    }

    /// The next write of a node's kured after it hears `go` meets this: it is the lock.
    pub fn on_go(&self, node: &str, fault: Fault) {
        self.state().armed.insert(node.to_owned(), fault);
    }

    /// Nothing stands between any more, and nothing is armed.
    pub fn heal(&self) {
        let mut state = self.state();
        state.fault = None;
        state.armed.clear();
    }

    /// Somebody else asks as if he were kured; what he hears is lost.
    pub async fn query_from_unknown_address(&self, node: &str) {
        drop(self.forward(node, Some(UNKNOWN_ADDRESS)).await);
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
            // A task of the process: it stands still and dies with it.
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

    /// Waits as long as a trouble lasts.
    async fn wait_until_cleared(&self, fault: &ResponseFault) {
        while self.state().fault.as_ref() == Some(fault) {
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// A replica's process answers from now on.
    pub(super) fn open(&self, sim: &Simulation, name: &'static str, order: Vec<usize>, env: &Env) {
        let (clock, namespace) = (env.clock.clone(), sim.settings.namespace.clone());
        // A rotation of its own, as the service has it.
        let reader = sim.reader(name, order.clone(), &clock);
        let calls = sim.calls(name, order, &clock);
        let requests = Requests::with_calls(calls, clock.clone(), namespace.clone());
        let port = ApiQueryPort::new(reader, requests, clock, namespace);
        let questions = QueryHandler::new(port, NoMetrics, sim.current_settings(), env.clone());
        self.state().processes.insert(name, Process { questions, env: env.clone() });
    }

    /// It does not any more.
    pub(super) fn close(&self, name: &str) {
        self.state().processes.remove(name);
    }

    /// The address that a question of kured on a node comes from: its pod's, which a CNI without masquerading keeps.
    fn address(&self, node: &str) -> Option<IpAddr> {
        let inner = self.cluster.lock();
        let pod = inner.store.all("", "pods").find(|pod| {
            object::text(pod, "/spec/nodeName") == node
                && object::text(pod, "/metadata/ownerReferences/0/name") == "kured"
        })?;
        object::text(pod, "/status/podIP").parse().ok()
    }
}

impl QueryEndpoint for QueryService {
    async fn query(&self, node: &str) -> QueryResponse {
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
            Some(ResponseFault::Fixed(answer)) => {
                self.cluster.lock().count_fault(FaultKind::NoAnswer);
                self.count("troubled");
                return answer;
            }
        }
        let answer = self.forward(node, self.address(node)).await;
        if evaluate(&answer, "", &AlertFilter::default()) == Verdict::Go {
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
        answer
    }
}

//! How replicas and users reach the simulated cluster: through the real client or through typed ports.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use maint_core::config::Settings;
use maint_engine::client::api::ApiRequest;
use maint_engine::client::{ClientError, Failover};
use maint_engine::controller::{KubeMaintenances, KubeWatches, Ports, Watches};
use maint_engine::execute::{Calls, KubeCalls, KubeFenced, KubeReports, Reply, Reports, WriteError};
use maint_engine::leader::{ClientSource, KubernetesLease, LeaseStore};
use maint_engine::notify::{EventPoster, EventSink};
use maint_engine::observe::{KubeReader, Observer};
use maint_engine::ports::{AnyPage, NewItems, PageRequest, Probes, ReadError, Reader, Servers};
use maint_engine::request::Requests;
use maint_engine::runtime::Clock;

use super::Installation;
use crate::apiserver::http::Cluster;
use crate::fakes::alertmanager::Alertmanager;
use crate::typed::{ApiEndpoints, TypedCalls, TypedLease, TypedMaintenances, TypedReader, TypedServers, TypedWatches};

/// The transport between maint and the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    /// The real `kube::Client`, HTTP and JSON.
    Api,
    /// The engine's ports implemented directly on the store, for large batches.
    Typed,
}

/// All ports through which a replica reaches the cluster.
pub struct Connection {
    /// The ports that read and write.
    pub ports: Ports,
    pub(super) lease: Arc<dyn LeaseStore>,
    pub(super) watches: Arc<dyn Watches>,
    pub(super) reports: Arc<dyn Reports>,
    pub(super) events: Arc<dyn EventSink>,
}

/// Clients for single API servers of the simulated cluster.
pub(super) struct SimServers {
    cluster: Arc<Cluster>,
    client: &'static str,
}

impl Servers for SimServers {
    fn client(&self, address: &str, _: Option<&str>) -> Result<Arc<dyn Probes>, ClientError> {
        // Any other address is unreachable.
        let server = self.cluster.server_at(address).unwrap_or(usize::MAX);
        Ok(Arc::new(self.cluster.client(server, self.client)))
    }
}

/// A connection through the real client.
pub(super) fn api(sim: &Installation, name: &'static str, order: Vec<usize>, clock: &Clock) -> Connection {
    let (cluster, settings) = (&sim.cluster, &sim.current_settings());
    let call = sim.failover(name, &order);
    let servers = SimServers { cluster: Arc::clone(cluster), client: name };
    let reader = KubeReader::new(call.clone(), clock.clone());
    let endpoints = order.into_iter().map(|server| client_source(Arc::clone(cluster), server, name)).collect();
    Connection {
        ports: Ports::new(
            Observer::new(reader, servers, Arc::clone(settings), clock.clone())
                .with_fetch(Alertmanager(Arc::clone(cluster))),
            KubeFenced::new(call.clone(), clock.clone(), Settings::clone(settings)),
            KubeMaintenances::new(call.clone(), clock.clone()),
        ),
        lease: Arc::new(KubernetesLease::new(settings.namespace.clone(), endpoints)),
        watches: Arc::new(KubeWatches::new(call.clone())),
        reports: Arc::new(KubeReports::new(call.clone(), clock.clone())),
        events: events(KubeCalls::new(call, clock.clone()), sim, name, clock),
    }
}

fn client_source(cluster: Arc<Cluster>, server: usize, name: &'static str) -> ClientSource {
    Box::new(move || Ok(cluster.client(server, name)))
}

/// Posts Events on behalf of a replica.
fn events(calls: impl Calls + 'static, sim: &Installation, name: &str, clock: &Clock) -> Arc<dyn EventSink> {
    let requests = Requests::with_calls(calls, clock.clone(), sim.settings.namespace.clone());
    Arc::new(EventPoster { requests, instance: name.to_owned() })
}

/// A typed connection.
pub fn typed(sim: &Installation, name: &'static str, order: Vec<usize>, clock: &Clock) -> Connection {
    let (cluster, settings, decoded) = (&sim.cluster, &sim.current_settings(), &sim.decoded);
    let endpoints = ApiEndpoints::new(Arc::clone(cluster), name, order.clone(), clock.clone());
    let servers = TypedServers::new(Arc::clone(cluster), name);
    let reader = TypedReader::new(endpoints.clone(), Arc::clone(decoded));
    Connection {
        ports: Ports::new(
            Observer::new(reader, servers, Arc::clone(settings), clock.clone())
                .with_fetch(Alertmanager(Arc::clone(cluster))),
            KubeFenced::with_calls(TypedCalls::new(endpoints.clone()), Settings::clone(settings)),
            TypedMaintenances::new(endpoints.clone(), Arc::clone(decoded)),
        ),
        lease: Arc::new(TypedLease::new(Arc::clone(cluster), name, order, &settings.namespace)),
        watches: Arc::new(TypedWatches::new(endpoints.clone())),
        reports: Arc::new(KubeReports::with_calls(TypedCalls::new(endpoints.clone()))),
        events: events(TypedCalls::new(endpoints), sim, name, clock),
    }
}

/// `Calls` over either transport.
#[derive(Clone)]
pub enum TransportCalls {
    /// See [`Transport::Api`].
    Api(KubeCalls),
    /// See [`Transport::Typed`].
    Typed(TypedCalls),
}

#[async_trait]
impl Calls for TransportCalls {
    async fn exchange(&self, request: ApiRequest, limit: Duration) -> Result<Reply, WriteError> {
        match self {
            Self::Api(calls) => calls.exchange(request, limit).await,
            Self::Typed(calls) => calls.exchange(request, limit).await,
        }
    }
}

/// A `Reader` over either transport.
pub enum TransportReader {
    /// See [`Transport::Api`].
    Api(KubeReader),
    /// See [`Transport::Typed`].
    Typed(TypedReader),
}

#[async_trait]
impl Reader for TransportReader {
    async fn read_page(&self, request: &PageRequest<'_>, new: NewItems) -> Result<AnyPage, ReadError> {
        match self {
            Self::Api(reader) => reader.read_page(request, new).await,
            Self::Typed(reader) => reader.read_page(request, new).await,
        }
    }
}

impl Installation {
    /// A client with this name, which fails over between these API servers.
    pub fn failover(&self, name: &'static str, order: &[usize]) -> kube::Client {
        Failover::client(order.iter().map(|server| self.cluster.client(*server, name)).collect())
    }

    /// Calls for the named client, which fail over between these API servers.
    pub fn calls(&self, name: &'static str, order: Vec<usize>, clock: &Clock) -> TransportCalls {
        match self.transport {
            Transport::Api => TransportCalls::Api(KubeCalls::new(self.failover(name, &order), clock.clone())),
            Transport::Typed => TransportCalls::Typed(TypedCalls::new(ApiEndpoints::new(
                Arc::clone(&self.cluster),
                name,
                order,
                clock.clone(),
            ))),
        }
    }

    /// A reader for the named client, which fails over between these API servers.
    pub fn reader(&self, name: &'static str, order: Vec<usize>, clock: &Clock) -> TransportReader {
        match self.transport {
            Transport::Api => TransportReader::Api(KubeReader::new(self.failover(name, &order), clock.clone())),
            Transport::Typed => {
                let endpoints = ApiEndpoints::new(Arc::clone(&self.cluster), name, order, clock.clone());
                TransportReader::Typed(TypedReader::new(endpoints, Arc::clone(&self.decoded)))
            }
        }
    }
}

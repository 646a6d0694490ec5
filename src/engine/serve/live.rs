//! Sets up and runs a replica against a real cluster.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{CRD_REMEDY, SourceId};
use maint_core::config::Settings;
use maint_core::state::election::{InvalidTiming, LeaseTiming};

use super::late_routes::LateRoutes;
use super::{
    ApiQueryPort, Health, HttpFetch, QueryHandler, Replica, ReplicaEnd, health_routes, listen, own_image, routes,
    startup, ticks,
};
use crate::client::{Access, AccessOptions, ClientError, Failover, api};
use crate::controller::{KubeMaintenances, KubeWatches, Ports};
use crate::execute::{KubeCalls, KubeFenced, KubeReports};
use crate::leader::{ClientSource, KubernetesLease};
use crate::notify::{EventPoster, receivers};
use crate::observe::{KubeReader, Observer, expected};
use crate::ports::{Observe as _, Wanted};
use crate::probe::ProbeServers;
use crate::request::Requests;
use crate::runtime::{Env, TaskOwner};

/// Covers a delivery in progress, and stays below the pod's termination grace period of 30 seconds.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(25);

/// The options of the service.
#[derive(Debug, Clone)]
pub struct LiveOptions {
    /// How to reach the cluster.
    pub access: AccessOptions,
    /// The address that serves kured and health checks.
    pub listen: SocketAddr,
    /// The name of this replica's pod.
    pub pod: String,
    /// The name of this replica's node, if known.
    pub node: Option<String>,
}

/// The service could not start, or stopped.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The cluster cannot be reached.
    #[error("{cause}\n  hint: {}", cause.remedy())]
    Client {
        /// The cause.
        #[from]
        cause: ClientError,
    },
    /// The leader election settings are invalid.
    #[error(transparent)]
    Election(#[from] InvalidTiming),
    /// The listen address cannot be bound.
    #[error("cannot listen on {address}: {error}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The cause.
        error: std::io::Error,
    },
    /// A pod needs maint's own image, which is not known.
    #[error(
        "cannot read maint's image from pod {pod}: {why}\n  hint: outside of a pod, set `image` in the configuration"
    )]
    OwnImage {
        /// The namespace and name of this replica's pod.
        pod: String,
        /// The cause.
        why: String,
    },
    /// The CRDs are not installed.
    #[error("the resource {} is not installed\n  hint: {CRD_REMEDY}", api::all::<Maintenance>().url_path)]
    NoCrds,
}

/// Serves until `stop` completes. Health checks get a response while the replica still waits for the API.
/// Fails if the service cannot start.
pub async fn serve(
    env: Env,
    owner: TaskOwner,
    settings: Settings,
    options: LiveOptions,
    stop: impl Future<Output = ()>,
) -> Result<ReplicaEnd, ServeError> {
    let access = Access::load(&options.access).await?;
    let (health, kured_routes) = (Arc::new(Health::default()), LateRoutes::default());
    let router = health_routes(Arc::clone(&health)).merge(kured_routes.router());
    let listener = env.tasks.spawn(listen(env.clone(), options.listen, router));
    tokio::select! {
        biased;
        listened = listener => match listened {
            Ok(Some(Err(error))) => Err(ServeError::Listen { address: options.listen, error }),
            _ => Ok(ReplicaEnd::ElectionFailed),
        },
        ended = Box::pin(run_replica(&env, access, settings, &options, health, &kured_routes)) => ended,
        () = stop => {
            if owner.stop(&env.clock, SHUTDOWN_TIMEOUT).await.is_err() {
                tracing::warn!("tasks were still running at shutdown");
            }
            Ok(ReplicaEnd::Stopped(None))
        }
    }
}

/// Waits for the API, starts the replica and waits for its end.
async fn run_replica(
    env: &Env,
    access: Access,
    mut settings: Settings,
    options: &LiveOptions,
    health: Arc<Health>,
    kured_routes: &LateRoutes,
) -> Result<ReplicaEnd, ServeError> {
    // Invalid settings must not wait for the API to be reported.
    LeaseTiming::try_from(&settings.election)?;
    let first_calls = KubeCalls::new(access.client()?, env.clock.clone());
    startup::wait_for_api(&first_calls, &env.clock, &access.server(), &settings.namespace).await;
    if settings.lacks_own_image() || (settings.action.pod.enabled && settings.image.is_none()) {
        match own_image::read(&first_calls, &env.clock, &settings.namespace, &options.pod).await {
            Ok(image) => settings.image = Some(image),
            Err(error) if settings.lacks_own_image() => return Err(error),
            Err(error) => tracing::warn!(%error, "hosts will not be examined"),
        }
    }
    let settings = Arc::new(settings);
    let endpoints = api_endpoints(env, &access, &settings).await?;
    let calls_of = |client: &kube::Client| KubeCalls::with_metrics(client.clone(), env.clock.clone(), health.metrics());
    let handler = {
        // A separate failover client, so that a query that times out does not move the reconciler to another endpoint.
        let call =
            Failover::client(endpoints.iter().filter_map(|endpoint| client_of(&access, endpoint).ok()).collect());
        let (clock, namespace) = (env.clock.clone(), settings.namespace.clone());
        let reader = KubeReader::new(call.clone(), clock.clone());
        let requests = Requests::with_calls(calls_of(&call), clock.clone(), namespace);
        let port = ApiQueryPort::new(reader, requests, clock, Arc::clone(&settings));
        QueryHandler::new(port, HttpFetch::default(), Arc::clone(&settings), env.clone())
    };
    let call = Failover::client(endpoints.iter().filter_map(|endpoint| client_of(&access, endpoint).ok()).collect());
    let clock = env.clock.clone();
    let calls = calls_of(&call);
    let probes = ProbeServers::new(&access, &options.access.probe, calls.clone(), &settings.namespace);
    let sources = endpoints.into_iter().map(|endpoint| source_of(access.clone(), endpoint)).collect();
    let replica = Replica {
        env: env.clone(),
        settings: Arc::clone(&settings),
        ports: Arc::new(Ports::new(
            Observer::new(KubeReader::new(call.clone(), clock.clone()), probes, Arc::clone(&settings), clock.clone()),
            KubeFenced::with_calls(calls.clone(), Settings::clone(&settings)),
            KubeMaintenances(calls.clone()),
        )),
        lease: Arc::new(KubernetesLease::new(settings.namespace.clone(), sources).with_metrics(health.metrics())),
        reports: Some(Arc::new(KubeReports::with_calls(calls.clone()))),
        watches: Some(Arc::new(KubeWatches::new(call))),
        events: Some(Arc::new(EventPoster {
            requests: Requests::with_calls(calls, clock.clone(), settings.namespace.clone()),
            instance: options.pod.clone(),
        })),
        ticks: Some(ticks::at_window_starts(env, Arc::clone(&settings))),
        receivers: receivers(&settings).into_iter().map(|receiver| Arc::new(receiver) as _).collect(),
        pod: options.pod.clone(),
        node: options.node.clone(),
        health: Arc::clone(&health),
    };
    let status_source = Arc::clone(&handler);
    health.set_kured_status(Box::new(move || status_source.status()));
    kured_routes.set(routes(handler));
    let ended = env.tasks.spawn(replica.run()).await;
    Ok(ended.ok().flatten().unwrap_or(Ok(ReplicaEnd::ElectionFailed))?)
}

/// An API endpoint: the configured server (`None`) or the address of one API server.
type ApiEndpoint = Option<String>;

/// Returns the configured server, followed by the address of each API server.
async fn api_endpoints(env: &Env, access: &Access, settings: &Arc<Settings>) -> Result<Vec<ApiEndpoint>, ServeError> {
    let client = access.client()?;
    let observer = Observer::new(
        KubeReader::new(client, env.clock.clone()),
        access.clone(),
        Arc::clone(settings),
        env.clock.clone(),
    );
    let sources = [SourceId::Nodes, SourceId::ConfigMaps, SourceId::EndpointSlices, SourceId::Maintenances];
    let wanted = Wanted { sources: sources.into_iter().collect(), target: None, all_paths: false };
    // Without a target this reads all nodes, but it does not wait for a long history.
    let facts = observer.observe_around(&wanted).await;
    if matches!(facts.maintenances, maint_core::facts::Observation::Absent { .. }) {
        return Err(ServeError::NoCrds);
    }
    let mut endpoints: Vec<ApiEndpoint> = vec![None];
    match expected(&facts, settings) {
        Ok(servers) => endpoints.extend(servers.into_iter().filter_map(|server| server.address).map(Some)),
        // The configured server is sufficient, as it is for other clients.
        Err((kind, detail)) => {
            tracing::warn!(%kind, detail, "cannot discover the API servers; using only the configured server");
        }
    }
    Ok(endpoints)
}

fn client_of(access: &Access, endpoint: &ApiEndpoint) -> Result<kube::Client, ClientError> {
    match endpoint {
        None => access.client(),
        Some(address) => access.server_client(address, None),
    }
}

fn source_of(access: Access, endpoint: ApiEndpoint) -> ClientSource {
    Box::new(move || client_of(&access, &endpoint).map_err(|error| error.to_string()))
}

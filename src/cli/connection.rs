//! Connects to the cluster through any API server that responds, finds maint's installation, and reports which
//! settings the subcommand uses.

mod cache;

use std::sync::Arc;
use std::time::Duration;

use maint_core::api::names;
use maint_core::config::Settings;
use maint_core::const_code;
use maint_core::facts::{Lease, Listed, Observation};
use maint_core::state::installation::{Choice, Installation, UnknownSettings};
use maint_core::state::parse_api_servers;
use maint_engine::client::{Access, ClientError, ProbeIdentity, connect_any, install_crypto_provider};
use maint_engine::execute::KubeCalls;
use maint_engine::observe::installation::{api_server_ips, own_lease, search};
use maint_engine::observe::{KubeReader, Observer};
use maint_engine::probe::ProbeServers;
use maint_engine::runtime::Clock;

use super::live::ConnectError;
use super::{Common, Exit, Failure, Output, config, terminal};
use cache::{Cache, Remembered};

/// How often, and at what interval, a subcommand looks for the settings of a new installation's first leader.
const FIRST_LEADER_POLLS: usize = 30;
const FIRST_LEADER_INTERVAL: Duration = Duration::from_secs(2);

/// A connection to a cluster, and maint's installation in it.
pub struct Connection {
    /// The installation and its settings.
    pub installation: Installation,
    /// Set if those settings are only the defaults, and must not support a verdict.
    pub unknown_settings: Option<UnknownSettings>,
    /// The general client. After a request fails, the next one goes to another API server; none is repeated.
    pub client: kube::Client,
    /// The clock.
    pub clock: Clock,
    /// The addresses of the cluster's API servers.
    pub servers: Vec<String>,
    access: Access,
    probe: ProbeIdentity,
}

impl std::fmt::Debug for Connection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connection").field("source", &self.access.source()).finish_non_exhaustive()
    }
}

impl Connection {
    /// Connects to `--server`. Without it, connects to the kubeconfig's server, or else to one that is in `known`, in
    /// the configuration file or in the cache.
    /// Fails with a [`ConnectError`] if no server responds, with an `Ambiguous` if the namespace could only be guessed,
    /// and if the file is invalid.
    pub async fn open(common: &Common, known: &[String]) -> anyhow::Result<Self> {
        let choice = common.choice()?;
        install_crypto_provider();
        let (clock, mut options) = (Clock::real(), common.access());
        if let Some((_, settings)) = &choice.file {
            options = options.with_own_file(settings);
        }
        let access = Access::load(&options).await.map_err(ConnectError::from)?;
        let cache = Cache::for_access(&access);
        let remembered = cache.as_ref().and_then(Cache::read).unwrap_or_default();
        let earlier = cache::distinct(options.api_servers.iter().chain(known).chain(&remembered.servers).cloned());
        let others = if options.server.is_some() { &[][..] } else { earlier.as_slice() };
        let (access, client) = connect_any(access, others, &clock).await.map_err(ConnectError::from)?;
        if let (Some(address), Output::Text) = (access.fallback(), common.output) {
            terminal::stderr(format!("warning: {} does not respond; using API server {address}", access.server()))?;
        }

        let reader = KubeReader::new(client.clone(), clock.clone());
        let default = Settings::default().namespace;
        let likely = [remembered.namespace.as_deref().unwrap_or(&default), access.namespace(), &default];
        let calls = KubeCalls::new(client.clone(), clock.clone());
        let find = || find_installation(&reader, &calls, &clock, &choice, &likely);
        let (found, ips) = tokio::join!(Box::pin(find()), api_server_ips(&reader, &clock));
        let (mut installation, mut lease) = found?;
        for poll in 0..FIRST_LEADER_POLLS {
            if !common.awaits_first_leader || !installation.is_starting(&lease, clock.now()) {
                break;
            }
            if poll == 0 && common.output == Output::Text {
                terminal::stderr("maint was just installed; waiting up to 1m for its first leader")?;
            }
            clock.sleep(FIRST_LEADER_INTERVAL).await;
            (installation, lease) = Box::pin(find()).await?;
            if !installation.state.is_empty() {
                // The leader now creates a post-check, which blocks until its next write marks it as the first one.
                clock.sleep(FIRST_LEADER_INTERVAL).await;
            }
        }
        if common.writes_to_namespace
            && let Some(doubt) = &installation.doubt
        {
            return Err(Failure::usage(doubt.to_string()).into());
        }

        let servers = cache::distinct(addresses(&installation, &ips).into_iter().chain(earlier));
        if options.server.is_none()
            && let Some(cache) = cache
        {
            let namespace = if installation.published.is_some() {
                Some(installation.settings.namespace.clone())
            } else {
                remembered.namespace.clone()
            };
            cache.write(&remembered, Remembered { servers: servers.clone(), namespace, ..Remembered::default() });
        }
        let client = if options.server.is_some() { client } else { access.with_failover(client, &servers) };
        let unknown_settings = installation.unknown_settings(&lease, clock.now());
        Ok(Self { installation, unknown_settings, client, clock, servers, access, probe: options.probe })
    }

    /// Builds the clients that probe each API server.
    pub fn probe_servers(&self) -> ProbeServers {
        let namespace = &self.installation.settings.namespace;
        ProbeServers::new(&self.access, &self.probe, KubeCalls::new(self.client.clone(), self.clock.clone()), namespace)
    }

    /// Builds an observer. With published settings, it sends no request outside the Kubernetes API.
    pub fn observer(&self, settings: &Settings) -> Observer {
        let reader = KubeReader::new(self.client.clone(), self.clock.clone());
        Observer::new(reader, self.probe_servers(), Arc::new(settings.clone()), self.clock.clone())
            .with_results(self.installation.query_results())
    }
}

/// Searches for the installation, and reads its Lease if it has no state.
async fn find_installation(
    reader: &KubeReader,
    calls: &KubeCalls,
    clock: &Clock,
    choice: &Choice,
    likely: &[&str],
) -> anyhow::Result<(Installation, Listed<Lease>)> {
    let found = search(reader, calls, clock, choice.named_namespace(), likely).await;
    let installation = Installation::find(&found, choice, clock.now())?;
    let lease = if installation.lacks_state() {
        own_lease(reader, clock, &installation.settings.namespace).await
    } else {
        Observation::NotQueried
    };
    Ok((installation, lease))
}

/// The API servers from the settings, from the leader's state and at these IP addresses.
fn addresses(installation: &Installation, ips: &[String]) -> Vec<String> {
    let plane = &installation.settings.control_plane;
    let stored = installation.state.get(names::STATE_API_SERVERS_KEY).and_then(|text| parse_api_servers(text).ok());
    let port = plane.api_server_port;
    let running = ips.iter().map(|ip| if ip.contains(':') { format!("[{ip}]:{port}") } else { format!("{ip}:{port}") });
    plane.api_servers.values().cloned().chain(stored.unwrap_or_default().into_values()).chain(running).collect()
}

impl From<ClientError> for ConnectError {
    fn from(cause: ClientError) -> Self {
        Self { cause }
    }
}

impl Common {
    /// The connection of this process. The first call opens it.
    /// Fails like [`Connection::open`], and if the subcommand needs settings that are unknown.
    pub async fn connection(&self) -> anyhow::Result<&Connection> {
        let connection = self.connection.get_or_try_init(|| Box::pin(Connection::open(self, &[]))).await?;
        if self.needs_settings
            && let Some(unknown) = &connection.unknown_settings
        {
            let text = format!("{}\n  hint: {}", unknown.describe(), UnknownSettings::REMEDY);
            return Err(Failure { exit: Exit::Unknown, text }.into());
        }
        self.announce(&connection.installation)?;
        Ok(connection)
    }

    /// The installation, for a subcommand that also works without a cluster. It contacts the cluster only if there is
    /// no configuration file, and uses the defaults if the cluster is unreachable.
    pub async fn installation_if_reachable(&self) -> anyhow::Result<Installation> {
        let why = match &self.config {
            Some(_) => "the cluster was not contacted",
            None => match self.connection().await {
                Ok(connection) => return Ok(connection.installation.clone()),
                Err(error) => match error.downcast::<ConnectError>()?.cause {
                    ClientError::NoKubeconfig { .. } => "there is no kubeconfig",
                    _ => concat!("cannot connect (see ", const_code!("maint status"), ")"),
                },
            },
        };
        let installation = Installation::unknown(&self.choice()?, why);
        self.announce(&installation)?;
        Ok(installation)
    }

    /// Reads `--namespace` and `--config`.
    /// Fails if the file cannot be read or is invalid. The message lists all errors.
    pub fn choice(&self) -> anyhow::Result<Choice> {
        let file = match &self.config {
            Some(path) => Some((path.display().to_string(), config::read(path, self)?)),
            None => None,
        };
        Ok(Choice { namespace: self.namespace.clone(), file })
    }

    /// Reports once which settings this process uses: on stderr for text, and in each document for JSON.
    pub fn announce(&self, installation: &Installation) -> std::io::Result<()> {
        if self.shows_local_times {
            terminal::local_time::use_zone_of(&installation.settings);
        }
        if terminal::SETTINGS_SOURCE.set(installation.source.clone()).is_ok() && self.output == Output::Text {
            terminal::stderr(format!("settings: {}", installation.source.message))?;
        }
        Ok(())
    }
}

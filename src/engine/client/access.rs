//! The cluster address and credentials, loaded from a kubeconfig or a pod's service account.
//!
//! Credentials go only to an address from the user's own files and flags, or to a server that proves to be an API
//! server of this cluster. Every other address comes from the cluster, where a tenant or a node may have written it.
//! `Access::server_name` decides this for all clients.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kube::Config;
use kube::config::{AuthInfo, KubeConfigOptions, Kubeconfig, KubeconfigError};
use maint_core::config::Settings;
use maint_core::matrix::classify::one_line;

use super::proxy::Proxy;
use super::stack::{self, Connections, PluginToken};
use super::{ClientError, Failover};
use crate::ports::{Probes, Servers};

/// Timeout for the TCP and TLS handshakes, in seconds.
const CONNECT_SECONDS: u64 = 5;
/// Read timeout, in seconds. Each call has a shorter timeout of its own. The longest are an eviction, which a webhook
/// may delay for 30s, and a watch, which ends after 45s of silence.
const READ_SECONDS: u64 = 50;
/// Write timeout, in seconds.
const WRITE_SECONDS: u64 = 15;
/// A name in every API server's certificate (kubeadm, k3s, RKE2), and in no other that the cluster's CA signs. A
/// kubelet may have one for its address.
pub const FALLBACK_SERVER_NAME: &str = "kubernetes.default.svc";

/// The credentials that probes use.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum ProbeIdentity {
    /// The same credentials as all other requests.
    #[default]
    Own,
    /// The token in this file, which is reloaded at least once a minute.
    TokenFile(PathBuf),
    /// This service account in maint's namespace, by impersonation or else by its tokens.
    Account(String),
}

/// The user's options for connecting to a cluster.
#[derive(Debug, Clone, Default)]
pub struct AccessOptions {
    /// A kubeconfig file. The default is `KUBECONFIG`, then `~/.kube/config`, then the pod's service account.
    pub kubeconfig: Option<PathBuf>,
    /// The kubeconfig context. The default is the current context.
    pub context: Option<String>,
    /// An API server to use in place of the configured one, as `host:port` or `https://host[:port]`.
    pub server: Option<String>,
    /// The identity used for matrix probes.
    pub probe: ProbeIdentity,
    /// The API servers in the user's configuration file, which are trusted like the kubeconfig's server.
    pub api_servers: Vec<String>,
}

impl AccessOptions {
    /// Adds the API servers of a configuration file. Never pass the settings that a leader published.
    #[must_use]
    pub fn with_own_file(self, settings: &Settings) -> Self {
        Self { api_servers: settings.control_plane.api_servers.values().cloned().collect(), ..self }
    }
}

/// The connection settings for a cluster. It builds clients and sends no requests itself.
#[derive(Debug, Clone)]
pub struct Access {
    config: Config,
    /// The display name.
    name: String,
    proxy: Proxy,
    token: PluginToken,
    /// Whether the user named the server.
    overridden: bool,
    /// The address in use while the configured server is down.
    fallback: Option<String>,
    /// [`AccessOptions::api_servers`]
    named: Vec<String>,
}

impl Access {
    /// Loads the connection settings.
    /// Fails if there is no kubeconfig, the context does not exist, or certificate verification is disabled.
    pub async fn load(options: &AccessOptions) -> Result<Self, ClientError> {
        let kubeconfig = match &options.kubeconfig {
            Some(path) => Some(Kubeconfig::read_from(path).map_err(invalid_kubeconfig)?),
            // A missing file named by the user is an error even in a pod, because the pod may run in a different
            // cluster.
            None => match Kubeconfig::from_env().map_err(invalid_kubeconfig)? {
                Some(kubeconfig) => Some(kubeconfig),
                None => from_home(options)?,
            },
        };
        let context = kubeconfig
            .as_ref()
            .and_then(|kubeconfig| options.context.clone().or_else(|| kubeconfig.current_context.clone()));
        let in_pod = kubeconfig.is_none();
        let proxy = match &kubeconfig {
            Some(kubeconfig) => proxy_of(kubeconfig, context.as_deref())?,
            None => Proxy::default(),
        };
        let mut config = match kubeconfig {
            Some(kubeconfig) => from_kubeconfig(kubeconfig, options.context.as_deref()).await?,
            None => Config::incluster().map_err(|error| ClientError::NoKubeconfig {
                detail: one_line(&format!("no ~/.kube/config; {error}")),
            })?,
        };
        if let Some(server) = &options.server {
            config.cluster_url = server_url(&address_of(server))?;
        }
        config.proxy_url = proxy.for_server(&config.cluster_url);
        let name = match context {
            Some(context) => format!("context {context}"),
            None if in_pod => "the pod's service account".to_owned(),
            None => "the kubeconfig".to_owned(),
        };
        let named = options.api_servers.clone();
        Ok(Self { name, proxy, named, overridden: options.server.is_some(), ..Self::from_config(config)? })
    }

    /// Applies maint's client settings to an existing configuration.
    /// Fails if the configuration disables certificate verification.
    pub fn from_config(mut config: Config) -> Result<Self, ClientError> {
        if config.accept_invalid_certs {
            return Err(ClientError::Insecure { server: config.cluster_url.to_string() });
        }
        config.connect_timeout = Some(Duration::from_secs(CONNECT_SECONDS));
        config.read_timeout = Some(Duration::from_secs(READ_SECONDS));
        config.write_timeout = Some(Duration::from_secs(WRITE_SECONDS));
        // Otherwise the idle time of a connection counts toward the read timeout.
        config.reset_reader_on_write = true;
        // The reconciler retries. kube's own retries would delay a request for minutes.
        config.default_retry = false;
        // Identify maint in audit logs.
        let agent = http::HeaderValue::from_static(concat!("maint/", env!("CARGO_PKG_VERSION")));
        config.headers.push((http::header::USER_AGENT, agent));
        Ok(Self {
            config,
            name: "a custom configuration".to_owned(),
            proxy: Proxy::default(),
            token: PluginToken::default(),
            overridden: false,
            fallback: None,
            named: Vec::new(),
        })
    }

    /// Returns the URL of the configured server, which is a load balancer or an API server.
    pub fn server(&self) -> String {
        self.config.cluster_url.to_string()
    }

    /// Describes the cluster for display, such as `context k3s (https://10.0.0.1:6443/)`.
    pub fn source(&self) -> String {
        match &self.fallback {
            None => format!("{} ({})", self.name, self.server()),
            Some(address) => {
                format!("{} (API server {address}, because {} does not respond)", self.name, self.server())
            }
        }
    }

    /// Returns the namespace of the context or the pod.
    pub fn namespace(&self) -> &str {
        &self.config.default_namespace
    }

    /// Returns the address in use while the configured server is down.
    pub fn fallback(&self) -> Option<&str> {
        self.fallback.as_deref()
    }

    /// Returns a digest of the kubeconfig's CA certificates that is usable as a file name, if there are any.
    pub fn authority_digest(&self) -> Option<String> {
        use base64::Engine as _;
        let digest = ring::digest::digest(&ring::digest::SHA256, &self.config.root_cert.as_ref()?.concat());
        Some(base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(digest))
    }

    /// Returns the name that the certificate at `address` must have, or `None` for the address itself. The client
    /// verifies it during the handshake, before it presents a certificate or sends a request.
    /// Fails if the user did not name the address, and there is no CA with which to verify the server.
    fn server_name(&self, address: &str, wanted: Option<&str>) -> Result<Option<String>, ClientError> {
        let configured = &self.config.cluster_url;
        let is_configured = configured.scheme_str() == Some("https")
            && configured
                .host()
                .is_some_and(|host| address == format!("{host}:{}", configured.port_u16().unwrap_or(443)));
        if is_configured || self.named.iter().any(|named| named == address) {
            return Ok(self.config.tls_server_name.as_deref().or(wanted).map(str::to_owned));
        }
        if self.config.root_cert.is_none() {
            return Err(ClientError::Unverifiable { address: one_line(address) });
        }
        // The kubeconfig's `tls-server-name` is no proof, because it may be a name that kubelets have too.
        Ok(Some(FALLBACK_SERVER_NAME.to_owned()))
    }

    /// Returns a client that starts with `current` and moves on to the API servers at `others` when a request gets no
    /// response. Without a CA in the kubeconfig, they could not be verified.
    pub fn with_failover(&self, current: kube::Client, others: &[String]) -> kube::Client {
        let in_use = match &self.fallback {
            Some(address) => format!("https://{address}/"),
            None => self.server(),
        };
        let others = others.iter().filter(|address| in_use != format!("https://{address}/"));
        let others: Vec<kube::Client> = others.map(|address| self.lazy_client(address)).collect();
        if others.is_empty() || self.config.root_cert.is_none() {
            return current;
        }
        Failover::client(std::iter::once(current).chain(others).collect())
    }

    /// A client that is built on first use, because building may run an exec plugin.
    fn lazy_client(&self, address: &str) -> kube::Client {
        let (access, address, built) = (self.clone(), address.to_owned(), Arc::new(OnceLock::new()));
        let service = tower::service_fn(move |request: http::Request<kube::client::Body>| {
            let client: Result<kube::Client, String> = built
                .get_or_init(|| access.server_client(&address, Some(FALLBACK_SERVER_NAME)).map_err(|e| e.to_string()))
                .clone();
            async move { Ok::<_, tower::BoxError>(client?.send(request).await?) }
        });
        kube::Client::new(service, "default")
    }

    pub(super) const fn is_overridden(&self) -> bool {
        self.overridden
    }

    pub(super) fn using_fallback(self, address: &str) -> Self {
        Self { fallback: Some(address.to_owned()), ..self }
    }

    /// Returns a copy that verifies this name, unless the kubeconfig sets one.
    pub(super) fn with_server_name(&self, name: &str) -> Self {
        let mut other = self.clone();
        other.config.tls_server_name.get_or_insert_with(|| name.to_owned());
        other
    }

    /// Returns a copy without credentials.
    #[must_use]
    pub fn anonymous(&self) -> Self {
        let mut other = self.clone();
        other.config.auth_info = AuthInfo::default();
        other
    }

    /// Returns a copy that impersonates this user, unless the kubeconfig impersonates one.
    pub fn impersonating(&self, user: &str) -> Option<Self> {
        if self.config.auth_info.impersonate.is_some() {
            return None;
        }
        let mut other = self.clone();
        other.config.auth_info.impersonate = Some(user.to_owned());
        Some(other)
    }

    /// Returns a copy that authenticates only with a token file. The file is reread at least once a minute.
    #[must_use]
    pub fn with_token_file(&self, path: &Path) -> Self {
        let mut other = self.anonymous();
        other.config.auth_info.token_file = Some(path.display().to_string());
        other
    }

    /// Builds the general client.
    /// Fails if the client cannot be built.
    pub fn client(&self) -> Result<kube::Client, ClientError> {
        map_build_error(stack::build(&self.config, &self.token, Connections::Pooled), &self.config)
    }

    /// Builds an unpooled client for the configured server, so that tests need no certificate.
    #[cfg(test)]
    pub(crate) fn unpooled(&self) -> Result<kube::Client, ClientError> {
        map_build_error(stack::build(&self.config, &self.token, Connections::Unpooled), &self.config)
    }

    /// Builds the client of [`Servers::client`].
    pub(crate) fn server_client(
        &self,
        address: &str,
        tls_server_name: Option<&str>,
    ) -> Result<kube::Client, ClientError> {
        let mut config = self.config.clone();
        config.cluster_url = server_url(address)?;
        // If the configured server is reached directly, so are the API servers behind it.
        config.proxy_url = config.proxy_url.and(self.proxy.for_server(&config.cluster_url));
        config.tls_server_name = self.server_name(address, tls_server_name)?;
        map_build_error(stack::build(&config, &self.token, Connections::Unpooled), &config)
    }
}

/// The URL of the API server that `--server` names, as kubectl takes it. `None` if it is invalid.
pub fn url_of(server: &str) -> Option<String> {
    Some(server_url(&address_of(server)).ok()?.to_string().trim_end_matches('/').to_owned())
}

/// Converts `https://host[:port]` to `host:port`, and leaves other text unchanged.
fn address_of(server: &str) -> String {
    let Some(rest) = server.strip_prefix("https://") else { return server.to_owned() };
    let rest = rest.trim_end_matches('/');
    let has_port = rest.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
    if has_port { rest.to_owned() } else { format!("{rest}:443") }
}

/// Converts `host:port` to `https://host:port` and rejects any other form.
fn server_url(address: &str) -> Result<http::Uri, ClientError> {
    let invalid = |detail: &str| ClientError::InvalidAddress { address: one_line(address), detail: detail.to_owned() };
    let authority: http::uri::Authority = address.parse().map_err(|_| invalid("expected host:port"))?;
    if address.contains('@') {
        return Err(invalid("credentials are not allowed"));
    }
    if authority.port().is_none() {
        return Err(invalid("the port is missing"));
    }
    http::Uri::builder()
        .scheme("https")
        .authority(authority)
        .path_and_query("/")
        .build()
        .map_err(|_| invalid("expected host:port"))
}

fn map_build_error(client: kube::Result<kube::Client>, config: &Config) -> Result<kube::Client, ClientError> {
    client.map_err(|error| match error {
        kube::Error::Auth(error) => ClientError::Credentials { detail: one_line(&error.to_string()) },
        error => ClientError::Build { server: config.cluster_url.to_string(), detail: one_line(&error.to_string()) },
    })
}

/// Reads `~/.kube/config`. Returns `None` if it does not exist and no context was requested.
fn from_home(options: &AccessOptions) -> Result<Option<Kubeconfig>, ClientError> {
    match Kubeconfig::read() {
        Ok(kubeconfig) => Ok(Some(kubeconfig)),
        Err(error) if is_missing(&error) && options.context.is_none() => Ok(None),
        Err(error) => Err(invalid_kubeconfig(error)),
    }
}

fn is_missing(error: &KubeconfigError) -> bool {
    match error {
        KubeconfigError::FindPath => true,
        KubeconfigError::ReadConfig(error, _) => error.kind() == std::io::ErrorKind::NotFound,
        _ => false,
    }
}

#[allow(clippy::needless_pass_by_value, reason = "fits map_err")]
fn invalid_kubeconfig(error: KubeconfigError) -> ClientError {
    let detail = one_line(&error.to_string());
    if is_missing(&error) { ClientError::NoKubeconfig { detail } } else { ClientError::InvalidKubeconfig { detail } }
}

fn proxy_of(kubeconfig: &Kubeconfig, context: Option<&str>) -> Result<Proxy, ClientError> {
    let context = kubeconfig.contexts.iter().find(|other| Some(other.name.as_str()) == context);
    let name = context.and_then(|context| context.context.as_ref()).map(|context| &context.cluster);
    let cluster = kubeconfig.clusters.iter().find(|cluster| Some(&cluster.name) == name);
    let configured = cluster.and_then(|cluster| cluster.cluster.as_ref()?.proxy_url.as_deref());
    Proxy::new(configured, |name| std::env::var(name).ok())
        .map_err(|error| invalid_kubeconfig(KubeconfigError::ParseProxyUrl(error)))
}

async fn from_kubeconfig(kubeconfig: Kubeconfig, context: Option<&str>) -> Result<Config, ClientError> {
    let known: Vec<String> = kubeconfig.contexts.iter().map(|context| context.name.clone()).collect();
    let options = KubeConfigOptions { context: context.map(str::to_owned), ..KubeConfigOptions::default() };
    Config::from_custom_kubeconfig(kubeconfig, &options).await.map_err(|error| match error {
        KubeconfigError::LoadContext(context) => ClientError::UnknownContext { context, known },
        KubeconfigError::CurrentContextNotSet => ClientError::NoContext { known },
        error => invalid_kubeconfig(error),
    })
}

#[cfg(test)]
mod credential_tests;

impl Servers for Access {
    fn client(&self, address: &str, tls_server_name: Option<&str>) -> Result<Arc<dyn Probes>, ClientError> {
        Ok(Arc::new(self.server_client(address, tls_server_name)?))
    }

    fn source(&self) -> String {
        Self::source(self)
    }
}

#[cfg(test)]
mod tests;

//! A client that opens a new connection for each request.
//!
//! A kubelet's raw response to a new dial ends the connection to the API server without `Connection: close`. With
//! pooling, the next request sometimes fails, which looks like a broken path. kube's own stack always pools.
//!
//! Files, keys and trust roots are loaded once per client. Later handshakes resume the first TLS session.

use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use kube::Config;
use kube::client::{Body, ConfigExt as _};
use tower::{BoxError, ServiceBuilder};

/// Builds a client with kube's layers and the configured timeouts. It ignores the proxy and retry settings, so that
/// each request goes directly to one server.
/// Fails if the certificates, keys or credentials are unusable. No request is sent.
pub(super) fn unpooled(config: &Config) -> kube::Result<kube::Client> {
    let mut connector = TimeoutConnector::new(config.rustls_https_connector()?);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_read_timeout(config.read_timeout);
    connector.set_write_timeout(config.write_timeout);
    connector.set_reset_reader_on_write(config.reset_reader_on_write);
    let http = Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build::<_, Body>(connector);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(http);
    Ok(kube::Client::new(service, config.default_namespace.clone()))
}

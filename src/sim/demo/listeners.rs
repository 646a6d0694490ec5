//! TLS listeners that let users connect to the demo cluster. Each API server has its own address, which the certificate
//! names.
//!
//! The addresses are in 127.0.0.0/8, all of which is loopback on Linux. The nodes use them as their InternalIP, so
//! `maint matrix` can reach and verify each API server.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use futures_util::future::try_join_all;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio_rustls::TlsAcceptor;

use crate::apiserver::http::Cluster;
use crate::apiserver::serve;

/// The API server port that maint uses by default.
const PORT: u16 = 6443;
/// The candidates for the second octet of the addresses.
const NETS: std::ops::RangeInclusive<u8> = 77..=86;
/// The number of API servers.
const SERVERS: u8 = 3;

/// Why the listeners could not be created.
#[derive(Debug, thiserror::Error)]
pub enum ListenerError {
    /// The addresses could not be bound.
    #[error(
        "cannot bind three loopback addresses between 127.77.0.1 and 127.86.0.3: {0}\n  hint: run the demo \
         without --serve; systems other than Linux may not have these addresses"
    )]
    Listen(io::Error),
    /// The certificate could not be generated.
    #[error("cannot generate a certificate for the API servers: {0}")]
    Certificate(#[from] rcgen::Error),
    /// TLS could not be configured.
    #[error("cannot configure TLS for the API servers: {0}")]
    Tls(#[from] rustls::Error),
}

/// The sockets and TLS configuration of the demo's API servers.
pub struct Listeners {
    sockets: Vec<std::net::TcpListener>,
    addresses: Vec<SocketAddr>,
    acceptor: TlsAcceptor,
    authority: String,
}

impl Listeners {
    /// Binds the addresses and generates the certificates. Does not accept connections yet.
    /// Fails if binding or certificate generation fails.
    pub fn new() -> Result<Self, ListenerError> {
        let listeners = listen().map_err(ListenerError::Listen)?;
        let addresses: Vec<SocketAddr> = listeners
            .iter()
            .map(std::net::TcpListener::local_addr)
            .collect::<io::Result<_>>()
            .map_err(ListenerError::Listen)?;
        let ips = addresses.iter().map(|address| address.ip().to_string());
        let names = ips.chain([maint_engine::client::FALLBACK_SERVER_NAME.to_owned()]).collect();
        let (acceptor, authority) = tls_acceptor(names)?;
        Ok(Self { sockets: listeners, addresses, acceptor, authority })
    }

    /// The addresses of the API servers, in order.
    pub fn addresses(&self) -> Vec<IpAddr> {
        self.addresses.iter().map(SocketAddr::ip).collect()
    }

    /// The port of the API servers.
    pub fn port(&self) -> u16 {
        self.addresses.first().map_or(PORT, SocketAddr::port)
    }

    /// The CA certificate in PEM format.
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// A kubeconfig for the first API server that reads the CA certificate from `authority_file`.
    pub fn kubeconfig(&self, authority_file: &str) -> String {
        // The token is not checked. Without one, kubectl prompts for a username and password.
        let server = self.addresses.first().map_or_default(ToString::to_string);
        format!(
            "apiVersion: v1\nkind: Config\ncurrent-context: maint-demo\nclusters:\n- name: maint-demo\n  cluster:\n    \
             server: https://{server}\n    certificate-authority: {authority_file}\nusers:\n- name: person\n  user: {{token: person}}\n\
             contexts:\n- name: maint-demo\n  context:\n    cluster: maint-demo\n    user: person\n"
        )
    }

    /// Serves requests until the future is dropped.
    /// Fails if a listener fails to accept a connection.
    pub(super) async fn serve(&self, cluster: &Arc<Cluster>) -> io::Result<()> {
        let mut servers = Vec::new();
        for (index, listener) in self.sockets.iter().enumerate() {
            let listener = listener.try_clone()?;
            listener.set_nonblocking(true)?;
            let listener = tokio::net::TcpListener::from_std(listener)?;
            servers.push(serve::serve_tls(listener, cluster.service(index, "person"), self.acceptor.clone()));
        }
        try_join_all(servers).await.map(drop)
    }
}

/// Binds three consecutive addresses, on the default port if it is free.
fn listen() -> io::Result<Vec<std::net::TcpListener>> {
    let at = |net: u8, port: u16| -> io::Result<Vec<std::net::TcpListener>> {
        let first = std::net::TcpListener::bind((Ipv4Addr::new(127, net, 0, 1), port))?;
        let port = first.local_addr()?.port();
        let rest = (2..=SERVERS).map(|host| std::net::TcpListener::bind((Ipv4Addr::new(127, net, 0, host), port)));
        std::iter::once(Ok(first)).chain(rest).collect()
    };
    let mut last = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for (net, port) in NETS.map(|net| (net, PORT)).chain(NETS.map(|net| (net, 0))) {
        match at(net, port) {
            Ok(found) => return Ok(found),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Generates a certificate for these addresses. Returns a TLS acceptor and the CA certificate.
fn tls_acceptor(names: Vec<String>) -> Result<(TlsAcceptor, String), ListenerError> {
    let authority_key = KeyPair::generate()?;
    let mut authority = CertificateParams::new(Vec::<String>::new())?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let root = authority.self_signed(&authority_key)?;
    let issuer = Issuer::from_params(&authority, &authority_key);
    let key = KeyPair::generate()?;
    let leaf = CertificateParams::new(names)?.signed_by(&key, &issuer)?;
    let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()));
    let provider = Arc::new(maint_engine::client::crypto_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![leaf.der().clone()], key)?;
    Ok((Arc::new(config).into(), root.pem()))
}

// Only Linux has more than one loopback address by default.
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn each_instance_binds_distinct_addresses() {
        let (one, two) = (Listeners::new().expect("first listeners"), Listeners::new().expect("second listeners"));
        assert_eq!(one.addresses().len(), usize::from(SERVERS));
        assert!(one.addresses().iter().all(|address| address.is_loopback() && !two.addresses().contains(address)));
        let kubeconfig = one.kubeconfig("/tmp/x/ca.crt");
        assert!(kubeconfig.contains(&format!("server: https://{}:{}\n", one.addresses()[0], one.port())));
        assert!(one.authority().starts_with("-----BEGIN CERTIFICATE-----"));
    }
}

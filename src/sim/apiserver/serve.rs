//! Serves the fake API servers over HTTP on loopback, for `kubectl` and the demo.

use std::io;
use std::net::SocketAddr;

use http::header;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

use super::service::ApiService;

/// The maximum number of concurrent connections per API server. Further connections wait.
const CONNECTIONS: usize = 200;

/// Serves one API server until the future is dropped. The client name is the user agent up to its first slash, and
/// a bearer token is the user's name.
/// Fails if accepting a connection fails.
pub async fn serve(listener: TcpListener, service: ApiService) -> io::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await?;
        connections.spawn(serve_connection(stream, service.clone()));
        wait_for_capacity(&mut connections).await;
    }
}

/// Like [`serve`], with TLS.
/// Fails if accepting a connection fails.
pub async fn serve_tls(listener: TcpListener, service: ApiService, acceptor: TlsAcceptor) -> io::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await?;
        let (service, acceptor) = (service.clone(), acceptor.clone());
        connections.spawn(async move {
            // A failed handshake drops only this connection.
            if let Ok(stream) = acceptor.accept(stream).await {
                serve_connection(stream, service).await;
            }
        });
        wait_for_capacity(&mut connections).await;
    }
}

async fn wait_for_capacity(connections: &mut JoinSet<()>) {
    while connections.try_join_next().is_some() {}
    while connections.len() >= CONNECTIONS {
        connections.join_next().await;
    }
}

async fn serve_connection(stream: impl AsyncRead + AsyncWrite + Unpin, service: ApiService) {
    let response = service_fn(move |request: http::Request<hyper::body::Incoming>| {
        let agent = request.headers().get(header::USER_AGENT).and_then(|value| value.to_str().ok());
        let client = agent.and_then(|agent| agent.split('/').next()).unwrap_or("unknown").to_owned();
        let bearer = request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let user = bearer.and_then(|bearer| bearer.strip_prefix("Bearer ")).unwrap_or(&client).to_owned();
        service.clone().named(&client).user(&user).handle(request)
    });
    // The client handles connection errors.
    let _ended = http1::Builder::new().serve_connection(TokioIo::new(stream), response).await;
}

/// Listens on a free loopback port.
/// Fails if binding fails.
pub async fn listen() -> io::Result<(TcpListener, SocketAddr)> {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
    let address = listener.local_addr()?;
    Ok((listener, address))
}

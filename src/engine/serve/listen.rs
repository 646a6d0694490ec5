//! The HTTP listener, with limits that keep slow clients and shutdown from leaving connections hanging.
//!
//! A connection that is accepted but gets no response stalls kured forever, while a closed one costs it only one
//! period. Connections that cannot be served are therefore closed immediately, and all are closed on shutdown.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Semaphore;
use tower::ServiceExt as _;

use super::kured::Peer;
use crate::runtime::Env;

/// The connection limit. kured keeps one connection open per waiting node. Further connections are closed immediately.
const MAX_CONNECTIONS: usize = 4096;
/// The timeout for idle connections and for reading a request head. It is not a round number, because a kured with the
/// same period would send its query just as the connection closes.
const HEAD_TIMEOUT: Duration = Duration::from_secs(47);
const MAX_CONNECTION_AGE: Duration = Duration::from_secs(600);
/// How long requests in progress may take when a connection shuts down.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum size of a request head in bytes.
const HEAD_BYTES: usize = 16 * 1024;
/// The delay after a failed accept, for example when file descriptors run out.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The length of the queue of connections that are not accepted yet.
const BACKLOG: u32 = 1024;

/// Serves on `address` until shutdown.
/// Fails if the address cannot be bound.
pub async fn listen(env: Env, address: SocketAddr, router: Router) -> std::io::Result<()> {
    let listener = bind(address).await?;
    tracing::info!(address = %listener.local_addr()?, "listening");
    accept(env, listener, router).await;
    Ok(())
}

/// Binds `address`. `[::]` means both IP families, or only IPv4 if the kernel has no IPv6.
pub async fn bind(address: SocketAddr) -> std::io::Result<TcpListener> {
    bind_with(address, dual_stack).await
}

async fn bind_with(
    address: SocketAddr,
    dual_stack: fn(SocketAddr) -> std::io::Result<TcpListener>,
) -> std::io::Result<TcpListener> {
    if address.ip() != Ipv6Addr::UNSPECIFIED {
        return TcpListener::bind(address).await;
    }
    match dual_stack(address) {
        Err(error) if error.kind() != std::io::ErrorKind::AddrInUse => {
            tracing::info!(%error, "cannot listen on IPv6; using only IPv4");
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await
        }
        bound => bound,
    }
}

fn dual_stack(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = TcpSocket::new_v6()?;
    // The default depends on the sysctl `net.ipv6.bindv6only`.
    socket2::SockRef::from(&socket).set_only_v6(false)?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Serves on `listener` until shutdown.
pub async fn accept(env: Env, listener: TcpListener, router: Router) {
    accept_at_most(env, listener, router, MAX_CONNECTIONS).await;
}

/// Like [`accept`], with another limit on connections.
pub async fn accept_at_most(env: Env, listener: TcpListener, router: Router, connections: usize) {
    let permits = Arc::new(Semaphore::new(connections));
    let stopping = env.tasks.stopping();
    loop {
        let accepted = tokio::select! {
            biased;
            () = stopping.cancelled() => return,
            accepted = listener.accept() => accepted,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                env.clock.sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        // Without a permit the stream is dropped here, which closes it.
        let Ok(permit) = Arc::clone(&permits).try_acquire_owned() else { continue };
        // An IPv4 client of a dual-stack socket appears as `::ffff:a.b.c.d`.
        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        let serving = serve(env.clone(), stream, Peer(peer), router.clone());
        drop(env.tasks.spawn(async move {
            serving.await;
            drop(permit);
        }));
    }
}

async fn serve(env: Env, stream: TcpStream, peer: Peer, router: Router) {
    let service = service_fn(move |mut request: http::Request<Incoming>| {
        request.extensions_mut().insert(peer);
        let router = router.clone();
        async move { Ok::<_, !>(router.oneshot(request).await.unwrap_or_else(|never| match never {})) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(HEAD_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    tokio::pin!(connection);
    let stopping = env.tasks.stopping();
    tokio::select! {
        biased;
        () = stopping.cancelled() => {}
        () = env.clock.sleep(MAX_CONNECTION_AGE) => {}
        _ = connection.as_mut() => return,
    }
    connection.as_mut().graceful_shutdown();
    // The connection is closed whether it ends or times out.
    let _ = env.clock.timeout(SHUTDOWN_TIMEOUT, connection).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn listens_on_both_families_or_falls_back_to_ipv4() {
        let any = SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0));
        let both = bind_with(any, dual_stack).await.expect("bound");
        let port = both.local_addr().expect("an address").port();
        TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.expect("IPv4");
        if TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).await.is_ok() {
            TcpStream::connect((Ipv6Addr::LOCALHOST, port)).await.expect("IPv6");
        }
        assert!(bind_with(SocketAddr::new(any.ip(), port), dual_stack).await.is_err(), "the port is in use");

        let fallback = bind_with(any, |_| Err(std::io::ErrorKind::Unsupported.into())).await.expect("bound");
        assert_eq!(fallback.local_addr().expect("an address").ip(), Ipv4Addr::UNSPECIFIED);
    }
}

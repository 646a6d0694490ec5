//! Tests connection reuse in sweeps, with the real client over TLS.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::server::TlsStream;

use super::*;
use crate::client::Access;
use crate::observe::{ExpectedServer, Origin, check_servers};
use crate::testing::{TlsListener, env};

const NODES: usize = 150;
const SWEEPS: usize = 2;

#[derive(Default)]
struct RequestCounts {
    requests: AtomicUsize,
    /// Requests that arrived on a reused connection.
    on_reused: AtomicUsize,
}

/// Reads a request head. Returns `None` when the connection closes.
async fn head(stream: &mut TlsStream<tokio::net::TcpStream>) -> Option<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.ok()?);
    }
    String::from_utf8(head).ok()
}

/// Responds to one request like an API server, which passes on the kubelet's raw 404 without `Connection: close`. A
/// further request on the connection gets no response, as if the close were still in transit.
async fn serve(mut stream: TlsStream<tokio::net::TcpStream>, counts: Arc<RequestCounts>) {
    let Some(request) = head(&mut stream).await else { return };
    counts.requests.fetch_add(1, Ordering::Relaxed);
    let response = if request.contains("/proxy/maint-probe ") {
        "HTTP/1.1 404 Not Found\r\nContent-Length: 19\r\nContent-Type: text/plain\r\n\r\n404 page not found\n"
    } else {
        "HTTP/1.1 200 OK\r\nAudit-Id: 1\r\nContent-Length: 2\r\nContent-Type: text/plain\r\n\r\nok"
    };
    if stream.write_all(response.as_bytes()).await.is_ok() && head(&mut stream).await.is_some() {
        counts.on_reused.fetch_add(1, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn probes_never_reuse_a_connection() {
    let tls = TlsListener::bind(&[crate::client::FALLBACK_SERVER_NAME]).await;
    let mut config = kube::Config::new("https://elsewhere.example:6443".parse().expect("a URL"));
    config.root_cert = Some(vec![tls.root.clone()]);
    let expected =
        ExpectedServer { name: "s1".into(), node: None, address: Some(tls.address.clone()), origin: Origin::Label };
    let counts = Arc::new(RequestCounts::default());
    let (env, _owner) = env();
    let (tasks, into) = (env.tasks.clone(), Arc::clone(&counts));
    env.tasks.spawn(async move {
        loop {
            if let Some(stream) = tls.accept().await {
                tasks.spawn(serve(stream, Arc::clone(&into)));
            }
        }
    });
    let access = Access::from_config(config).expect("verifies");
    let clock = Clock::real();
    let servers = check_servers(&access, &clock, vec![expected]).await;
    let nodes: Vec<String> = (0..NODES).map(|index| format!("node-{index}")).collect();
    let prober = Prober::new(clock);
    for sweep in 0..SWEEPS {
        let observed = prober.sweep(&servers, &nodes, None, 0).await;
        let matrix = observed.known().expect("swept");
        let failed: Vec<&PathResult> =
            matrix.paths.iter().filter(|path| path.verdict != PathVerdict::Reachable).collect();
        assert!(
            failed.is_empty(),
            "sweep {sweep}: {} of {NODES} paths failed, for example {:?}",
            failed.len(),
            failed[0]
        );
    }
    let on_used = counts.on_reused.load(Ordering::Relaxed);
    // One readiness check, plus a dial and a health check per cell.
    assert_eq!((counts.requests.load(Ordering::Relaxed), on_used), (1 + SWEEPS * NODES * 2, 0));
}

//! Fakes the tunnels with one HTTP CONNECT proxy per API server, behind its egress selector. Each proxy has a state per
//! node.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixListener, UnixStream};
use tokio::sync::watch;

use super::kwok;
use super::net::{NODES, Runtime, address};

const REFUSED: &[u8] = b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n";
const ACCEPTED: &[u8] = b"HTTP/1.1 200 OK\r\n\r\n";
const DIAL: Duration = Duration::from_secs(5);
/// How long a slow tunnel takes to connect.
pub const SLOW: Duration = Duration::from_secs(2);

/// The state of the tunnel between one API server and one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tunnel {
    /// All traffic passes.
    Pass,
    /// New connections are refused, live ones are dropped.
    Cut,
    /// New connections are refused but live ones stay, so a plain request still succeeds.
    CutKeepingLive,
    /// New connections hang, and live ones are dropped.
    Hang,
    /// New connections are delayed by [`SLOW`].
    Slow,
    /// New connections reach the next node's kubelet, whose certificate does not match.
    Misrouted,
}

/// The proxy of one API server.
pub struct Proxy {
    socket: PathBuf,
    targets: Arc<[Target]>,
}

struct Target {
    state: watch::Sender<Tunnel>,
    connects: AtomicU64,
}

impl Proxy {
    /// Listens on a Unix socket, which needs no TLS, and dials from the node's namespace.
    pub fn start(runtime: &Runtime, socket: &Path) -> Result<Self> {
        let targets: Arc<[Target]> =
            (0..NODES).map(|_| Target { state: watch::channel(Tunnel::Pass).0, connects: AtomicU64::new(0) }).collect();
        let (path, shared) = (socket.to_path_buf(), targets.clone());
        let listener = runtime.run(async move { UnixListener::bind(&path) })?;
        let listener = listener.with_context(|| format!("cannot listen on {}", socket.display()))?;
        runtime.handle().spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let targets = shared.clone();
                tokio::spawn(async move {
                    // Ignore disconnects by the API server.
                    serve(stream, &targets).await.ok();
                });
            }
        });
        Ok(Self { socket: socket.to_path_buf(), targets })
    }

    pub fn set(&self, node: usize, state: Tunnel) {
        self.targets[node - 1].state.send_replace(state);
    }

    pub fn state(&self, node: usize) -> Tunnel {
        *self.targets[node - 1].state.borrow()
    }

    /// The number of CONNECT requests for this node so far.
    pub fn connects(&self, node: usize) -> u64 {
        self.targets[node - 1].connects.load(Ordering::Relaxed)
    }

    /// The text of the egress selector's configuration file.
    pub fn egress_configuration(&self) -> String {
        format!(
            "apiVersion: apiserver.k8s.io/v1beta1\nkind: EgressSelectorConfiguration\negressSelections:\n- name: cluster\n  \
             connection:\n    proxyProtocol: HTTPConnect\n    transport: {{uds: {{udsName: {}}}}}\n",
            self.socket.display()
        )
    }
}

async fn serve(mut client: UnixStream, targets: &[Target]) -> Result<()> {
    let Some(mut destination) = read_connect(&mut client).await? else { return Ok(()) };
    if kwok::has(destination.ip()) {
        return join(client, destination).await;
    }
    let Some((node, target)) = (1..).zip(targets).find(|(i, _)| destination.ip() == address(*i)) else {
        return Ok(client.write_all(REFUSED).await?);
    };
    target.connects.fetch_add(1, Ordering::Relaxed);
    let mut state = target.state.subscribe();
    let now = *state.borrow_and_update();
    match now {
        Tunnel::Cut | Tunnel::CutKeepingLive => return Ok(client.write_all(REFUSED).await?),
        Tunnel::Hang => {
            // Do not respond. Wait until the state changes or the API server gives up.
            tokio::select! {
                _ = state.wait_for(|state| *state != Tunnel::Hang) => {}
                _ = client.read_u8() => {}
            }
            return Ok(());
        }
        Tunnel::Slow => tokio::time::sleep(SLOW).await,
        Tunnel::Misrouted => destination.set_ip(address(node % NODES + 1).into()),
        Tunnel::Pass => {}
    }
    tokio::select! {
        _ = state.wait_for(|state| matches!(state, Tunnel::Cut | Tunnel::Hang)) => Ok(()),
        joined = join(client, destination) => joined,
    }
}

/// Dials the kubelet and relays data in both directions.
async fn join(mut client: UnixStream, destination: SocketAddr) -> Result<()> {
    let Ok(Ok(mut kubelet)) = tokio::time::timeout(DIAL, TcpStream::connect(destination)).await else {
        return Ok(client.write_all(REFUSED).await?);
    };
    client.write_all(ACCEPTED).await?;
    kubelet.set_nodelay(true)?;
    tokio::io::copy_bidirectional(&mut client, &mut kubelet).await?;
    Ok(())
}

/// Reads `CONNECT 10.77.0.3:10250 HTTP/1.1` up to the blank line. The client sends nothing more before the response.
async fn read_connect(client: &mut UnixStream) -> Result<Option<SocketAddr>> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        if head.len() > 8192 {
            return Ok(None);
        }
        head.push(client.read_u8().await?);
    }
    let text = String::from_utf8_lossy(&head);
    let destination = text.strip_prefix("CONNECT ").and_then(|rest| rest.split_whitespace().next());
    Ok(destination.and_then(|destination| destination.parse().ok()))
}

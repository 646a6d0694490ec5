//! The read-only status page and its JSON.
//!
//! The page has its own listener, thread and API client, so that it cannot delay a response to kured. It reads the
//! cluster only while a client waits for the result.

mod cache;
mod listing;
mod reader;
mod render;
mod routes;
mod snapshot;
#[cfg(test)]
mod tests;
mod timeline;
mod view;

use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

use anyhow::Context as _;
use clap::Args;
use maint_engine::runtime::Env;
use maint_engine::serve::{accept_at_most, bind};
use tokio::net::TcpListener;
use tokio::sync::oneshot;

pub use reader::Source;

/// Loopback, so that only `kubectl port-forward` reaches the page.
pub const DEFAULT_ADDRESS: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 8081));
/// Further connections are closed immediately.
const MAX_CONNECTIONS: usize = 64;

/// The options of the status page.
#[derive(Debug, Args)]
pub struct PageOptions {
    /// Address of the read-only status page, or `off`; it has no authentication [default: 127.0.0.1:8081]
    #[arg(long, env = "MAINT_PAGE_LISTEN", value_name = "ADDRESS:PORT", value_parser = parse_listen)]
    page_listen: Option<Listen>,
    /// Host names of the status page, besides localhost and IP addresses [default: any, except over loopback]
    #[arg(long, env = "MAINT_PAGE_HOST", value_name = "NAME", value_delimiter = ',')]
    page_host: Vec<String>,
}

#[derive(Debug, Clone, Copy)]
enum Listen {
    Off,
    On(SocketAddr),
}

fn parse_listen(text: &str) -> Result<Listen, String> {
    match text {
        "off" => Ok(Listen::Off),
        _ => text.parse().map(Listen::On).map_err(|_| "expected `off` or an address such as [::]:8081".to_owned()),
    }
}

impl PageOptions {
    /// Starts the page, unless it is off or the default address is in use.
    /// Fails if an address that the user named cannot be bound.
    pub async fn start(&self, source: Source) -> anyhow::Result<Option<Page>> {
        let listener = match self.page_listen {
            Some(Listen::Off) => return Ok(None),
            Some(Listen::On(address)) => {
                bind(address).await.with_context(|| format!("cannot listen on {address} (--page-listen)"))?
            }
            None => match bind(DEFAULT_ADDRESS).await {
                Ok(listener) => listener,
                Err(error) => {
                    tracing::warn!(%error, address = %DEFAULT_ADDRESS, "continuing without the status page; set --page-listen");
                    return Ok(None);
                }
            },
        };
        let page = Page::start(listener.into_std()?, source, self.page_host.clone())?;
        tracing::info!(address = %page.address, "Serving the status page");
        Ok(Some(page))
    }
}

/// A running status page. It stops when this is dropped.
pub struct Page {
    /// The address that it listens on.
    pub address: SocketAddr,
    _stop: oneshot::Sender<()>,
}

impl Page {
    /// Serves the page on a thread of its own.
    pub fn start(listener: std::net::TcpListener, source: Source, hosts: Vec<String>) -> io::Result<Self> {
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let (stop, stopped) = oneshot::channel();
        std::thread::Builder::new().name("page".to_owned()).stack_size(STACK_BYTES).spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            if let Err(error) = runtime.and_then(|runtime| runtime.block_on(serve(listener, source, hosts, stopped))) {
                tracing::warn!(%error, "the status page stopped");
            }
        })?;
        Ok(Self { address, _stop: stop })
    }
}

/// As much as the main thread, on which the subcommands run the same code. Only the used part is resident.
const STACK_BYTES: usize = 8 << 20;

async fn serve(
    listener: std::net::TcpListener,
    source: Source,
    hosts: Vec<String>,
    stopped: oneshot::Receiver<()>,
) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let (env, _owner) = Env::production();
    let mut reader = reader::Reader::new(source);
    let (cache, refresh) = cache::new(env.clock.clone(), async move || Box::pin(reader.read()).await);
    tokio::select! {
        biased;
        _ = stopped => {}
        () = accept_at_most(env, listener, routes::router(cache, hosts), MAX_CONNECTIONS) => {}
        () = refresh => {}
    }
    Ok(())
}

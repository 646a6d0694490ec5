//! `maint serve`: runs one replica of the service. The replicas elect a leader.

use std::net::SocketAddr;

use clap::Args;
use maint_engine::client::install_crypto_provider;
use maint_engine::runtime::Env;
use maint_engine::serve::{LiveOptions, ReplicaEnd, serve};
use nix::sys::resource::{Resource, getrlimit, setrlimit};

use crate::cli::page::{PageOptions, Source};
use crate::cli::{Common, Exit};

/// Arguments of `serve`.
#[derive(Debug, Args)]
pub struct Serve {
    /// Address that serves kured's queries, /healthz, /readyz, /status and /metrics; [::] is IPv4 and IPv6
    #[allow(rustdoc::broken_intra_doc_links, reason = "the comment is help text")]
    #[arg(long, default_value = "[::]:8080", value_name = "ADDRESS:PORT")]
    listen: SocketAddr,
    /// Name of this replica's pod, or another name for this process
    #[arg(long, env = "POD_NAME", default_value = "maint", value_name = "NAME")]
    pod_name: String,
    /// Name of the node that this replica runs on
    #[arg(long, env = "NODE_NAME", value_name = "NODE")]
    node_name: Option<String>,
    #[command(flatten)]
    page: PageOptions,
}

impl Serve {
    /// Runs until a stop signal arrives.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        install_crypto_provider();
        raise_open_file_limit();
        let settings = common.settings()?;
        let problems = maint_core::setup::doctor::lint_timing(&settings).into_iter().map(|problem| problem.message);
        for warning in settings.warnings().into_iter().chain(problems) {
            tracing::warn!("{warning}");
        }
        let access = common.access().with_own_file(&settings);
        let _page =
            self.page.start(Source { access: access.clone(), settings: settings.clone(), simulated: None }).await?;
        let (env, owner) = Env::production();
        let options =
            LiveOptions { access, listen: self.listen, pod: self.pod_name.clone(), node: self.node_name.clone() };
        let reason = match Box::pin(serve(env, owner, settings, options, stop_signal())).await? {
            ReplicaEnd::Stopped(_) => return Ok(Exit::Success),
            ReplicaEnd::Overtaken => "a newer leader has written a Maintenance",
            ReplicaEnd::ElectionFailed => "leader election stopped unexpectedly",
        };
        anyhow::bail!("exiting: {reason}; this replica must be restarted")
    }
}

/// Each watch and each eviction in flight holds a connection. The soft limit of containerd 2, 1,024 files, is too low for
/// a large pool.
fn raise_open_file_limit() {
    let raised =
        getrlimit(Resource::RLIMIT_NOFILE).and_then(|(_, hard)| setrlimit(Resource::RLIMIT_NOFILE, hard, hard));
    if let Err(error) = raised {
        tracing::debug!(%error, "failed to raise the limit on open files");
    }
}

/// Waits for SIGTERM, which the kubelet sends, or Ctrl-C.
async fn stop_signal() {
    use tokio::signal::unix::{SignalKind, signal};
    let Ok(mut terminate) = signal(SignalKind::terminate()) else {
        // Without a handler the signal kills the process immediately, which is safe.
        return std::future::pending().await;
    };
    tokio::select! {
        biased;
        _ = terminate.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
}

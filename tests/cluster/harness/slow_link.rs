//! A TCP proxy in the hub that can delay the responses of API server 1.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

/// The proxy, which stops on drop.
pub struct SlowLink {
    delay: watch::Sender<Duration>,
    task: AbortHandle,
}

impl SlowLink {
    /// Starts the proxy, and points the path at a copy of the kubeconfig whose first server is reached through it.
    pub async fn insert(kubeconfig: &mut PathBuf) -> Result<Self> {
        let mut config: Value = serde_json::from_str(&std::fs::read_to_string(&*kubeconfig)?)?;
        let cluster = &mut config["clusters"][0]["cluster"];
        let server: SocketAddr =
            cluster["server"].as_str().context("no server")?.trim_start_matches("https://").parse()?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        cluster["server"] = format!("https://{}", listener.local_addr()?).into();
        cluster["tls-server-name"] = "kubernetes.default.svc".into();
        kubeconfig.set_extension("slow");
        std::fs::write(&*kubeconfig, config.to_string())?;
        let (delay, current) = watch::channel(Duration::ZERO);
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(forward(client, server, current.clone()));
            }
        });
        Ok(Self { delay, task: task.abort_handle() })
    }

    /// Delays what the server sends from now on.
    pub fn set_delay(&self, delay: Duration) {
        self.delay.send_replace(delay);
    }
}

impl Drop for SlowLink {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn forward(mut client: TcpStream, server: SocketAddr, delay: watch::Receiver<Duration>) -> std::io::Result<()> {
    let mut server = TcpStream::connect(server).await?;
    let ((mut requests, mut to_client), (mut responses, mut to_server)) = (client.split(), server.split());
    let respond = async {
        let mut buffer = vec![0; 256 * 1024];
        while responses.peek(&mut [0]).await? > 0 {
            let delay = *delay.borrow();
            tokio::time::sleep(delay).await;
            let length = responses.read(&mut buffer).await?;
            to_client.write_all(&buffer[..length]).await?;
        }
        Ok(())
    };
    tokio::select! {
        result = tokio::io::copy(&mut requests, &mut to_server) => result.map(drop),
        result = respond => result,
    }
}

//! maint makes unattended Kubernetes node reboots safe.

mod cli;

#[tokio::main]
async fn main() -> std::process::ExitCode {
    // Use one provider for all TLS connections. This fails only if one is already installed, which is fine.
    let _ = rustls::crypto::ring::default_provider().install_default();
    Box::pin(cli::run()).await.into()
}

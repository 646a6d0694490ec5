//! Errors from building a client or connecting to the cluster.

use maint_core::command;
use maint_core::text::command::Command;

/// What to do about a 401. It suggests no command, because each would use the same credentials.
pub const REJECTED_CREDENTIALS_REMEDY: &str = "the client certificate or the token may have expired; if the kubeconfig is \
    a copy of /etc/rancher/k3s/k3s.yaml, copy it from a server again, because k3s renews only its own file";

/// Why the cluster cannot be queried at all.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// Neither a kubeconfig nor a pod's service account was found.
    #[error("no kubeconfig found, and not running in a pod: {detail}")]
    NoKubeconfig {
        /// What was tried.
        detail: String,
    },
    /// The kubeconfig is invalid.
    #[error("invalid kubeconfig: {detail}")]
    InvalidKubeconfig {
        /// What is wrong.
        detail: String,
    },
    /// The named or current context does not exist.
    #[error("the kubeconfig has no context `{context}`; available contexts: {}", list(known))]
    UnknownContext {
        /// The name as given.
        context: String,
        /// The contexts that exist.
        known: Vec<String>,
    },
    /// The kubeconfig has no current context, and none was named.
    #[error("the kubeconfig has no current context; available contexts: {}", list(known))]
    NoContext {
        /// The contexts that exist.
        known: Vec<String>,
    },
    /// The kubeconfig disables certificate verification.
    #[error("the kubeconfig disables certificate verification for {server}")]
    Insecure {
        /// URL of the server.
        server: String,
    },
    /// Credentials could not be loaded, for example because an exec plugin failed or a token file is missing.
    #[error("cannot load credentials: {detail}")]
    Credentials {
        /// The error's text.
        detail: String,
    },
    /// An address is not in the form `host:port`.
    #[error("invalid API server address `{address}`: {detail}")]
    InvalidAddress {
        /// The address as given.
        address: String,
        /// What is wrong.
        detail: String,
    },
    /// An address comes from the cluster, and the kubeconfig has no CA.
    #[error("cannot verify that {address} is an API server of this cluster, because the kubeconfig has no CA")]
    Unverifiable {
        /// The address.
        address: String,
    },
    /// The client could not be built.
    #[error("cannot build a client for {server}: {detail}")]
    Build {
        /// URL of the server.
        server: String,
        /// The error's text.
        detail: String,
    },
    /// The connection failed.
    #[error("cannot reach the API server {server}: {detail}")]
    Unreachable {
        /// URL of the server.
        server: String,
        /// The error's text.
        detail: String,
        /// Whether the cluster's API servers are known, so that each of them was tried.
        has_tried_all: bool,
    },
    /// The server's certificate could not be verified.
    #[error("cannot verify the certificate of the API server {server}: {detail}")]
    Tls {
        /// URL of the server.
        server: String,
        /// The error's text.
        detail: String,
    },
    /// The server rejected the credentials.
    #[error("the API server {server} rejected the credentials: {detail}")]
    Forbidden {
        /// URL of the server.
        server: String,
        /// The server's response.
        detail: String,
    },
}

fn list(names: &[String]) -> String {
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

impl ClientError {
    /// Whether a retry may succeed. A server that is starting may not yet respond, have its certificate, or
    /// authenticate clients. Kubeconfig errors are permanent.
    pub const fn is_transient(&self) -> bool {
        matches!(self, Self::Unreachable { .. } | Self::Tls { .. } | Self::Forbidden { .. })
    }

    /// Returns the label used in metrics and Events.
    pub const fn category(&self) -> &'static str {
        match self {
            Self::NoKubeconfig { .. } => "no-kubeconfig",
            Self::InvalidKubeconfig { .. } => "bad-kubeconfig",
            Self::UnknownContext { .. } | Self::NoContext { .. } => "bad-context",
            Self::Insecure { .. } => "insecure",
            Self::Credentials { .. } => "credentials",
            Self::InvalidAddress { .. } => "bad-address",
            Self::Build { .. } => "build",
            Self::Unreachable { .. } => "unreachable",
            Self::Tls { .. } | Self::Unverifiable { .. } => "tls",
            Self::Forbidden { .. } => "forbidden",
        }
    }

    /// Returns a one-line remedy for the user.
    pub fn remedy(&self) -> String {
        match self {
            Self::NoKubeconfig { .. } => {
                format!(
                    "pass --kubeconfig PATH, set KUBECONFIG, or run maint in a pod with a service account (a k3s \
                     server has /etc/rancher/k3s/k3s.yaml, for root); to check files instead of a cluster: {}",
                    Command::verbatim("maint check --from PATH")
                )
            }
            Self::InvalidKubeconfig { .. } => format!("inspect it with {}", command!("kubectl config view")),
            Self::UnknownContext { .. } | Self::NoContext { .. } => {
                format!(
                    "select a context with --context, or run {}",
                    Command::verbatim("kubectl config use-context NAME")
                )
            }
            Self::Insecure { .. } => {
                "maint sends credentials only to verified servers; remove insecure-skip-tls-verify and set \
                 certificate-authority(-data)"
                    .to_owned()
            }
            Self::Credentials { .. } => format!("test the same credentials with {}", command!("kubectl auth whoami")),
            Self::InvalidAddress { .. } => "use host:port in --server and [control_plane] api_servers".to_owned(),
            Self::Unverifiable { .. } => {
                "set certificate-authority(-data) in the kubeconfig, or pass --config with the address in \
                 [control_plane] api_servers"
                    .to_owned()
            }
            Self::Build { .. } => "check proxy-url, the certificates and the keys in the kubeconfig".to_owned(),
            Self::Unreachable { has_tried_all: true, .. } => {
                "no API server that maint knows of responds; check the power and the network of the servers, and that \
                 k3s or the API server runs there"
                    .to_owned()
            }
            Self::Unreachable { .. } => {
                format!(
                    "check that the server is running and reachable: {}; if the cluster has another API server, \
                     pass --server HOST:PORT",
                    command!("kubectl get --raw /version")
                )
            }
            Self::Tls { .. } => {
                "the certificate must be signed by the cluster's CA and contain the address; to verify another \
                 name, set tls-server-name in the kubeconfig"
                    .to_owned()
            }
            Self::Forbidden { .. } => REJECTED_CREDENTIALS_REMEDY.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_other_server_is_suggested_when_all_were_tried() {
        for has_tried_all in [false, true] {
            let error = ClientError::Unreachable { server: "s".to_owned(), detail: String::new(), has_tried_all };
            assert_eq!(error.remedy().contains("--server"), !has_tried_all);
        }
    }

    #[test]
    fn rejected_credentials_lead_to_the_file_that_k3s_renews() {
        let remedy = ClientError::Forbidden { server: "s".to_owned(), detail: "HTTP 401".to_owned() }.remedy();
        assert!(remedy.contains("client certificate") && remedy.contains("/etc/rancher/k3s/k3s.yaml"), "{remedy}");
        assert!(!remedy.contains("kubectl"), "{remedy}");
    }
}

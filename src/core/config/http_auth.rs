//! `auth`: credentials and the CA for a server outside the Kubernetes API.

use serde::{Deserialize, Serialize};

/// Paths of files that are read again for each request.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HttpAuth {
    /// File that contains a bearer token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bearer_token_file: Option<String>,
    /// File that contains `user:password`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub basic_auth_file: Option<String>,
    /// PEM file with the CAs to trust instead of the system's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_file: Option<String>,
}

impl HttpAuth {
    /// Whether nothing is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

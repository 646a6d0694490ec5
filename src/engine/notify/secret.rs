//! Reads secrets from files and environment variables. They are read on each use, so a rotation takes effect
//! immediately. Errors and `Debug` output never contain a secret.

use maint_core::config::SecretSource;
use secrecy::{ExposeSecret, SecretString};

/// A secret could not be read. The message names its location, never its value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SecretError {
    /// The file cannot be read.
    #[error("file {path}: {why}")]
    File {
        /// Its path.
        path: String,
        /// The kind of the error.
        why: String,
    },
    /// The variable is not set or is not valid Unicode.
    #[error("environment variable {0} is not set")]
    Environment(String),
    /// The secret contains only whitespace.
    #[error("{0} is empty")]
    Empty(String),
}

/// Reads a secret and trims the surrounding whitespace.
pub(super) async fn read(source: &SecretSource) -> Result<SecretString, SecretError> {
    let (place, text) = match source {
        SecretSource::File(path) => {
            let text = tokio::fs::read_to_string(path).await;
            let why = |error: std::io::Error| SecretError::File { path: path.clone(), why: error.kind().to_string() };
            (format!("file {path}"), SecretString::from(text.map_err(why)?))
        }
        SecretSource::Environment(name) => {
            let text = std::env::var(name).map_err(|_| SecretError::Environment(name.clone()))?;
            (format!("environment variable {name}"), SecretString::from(text))
        }
    };
    let trimmed = text.expose_secret().trim();
    if trimmed.is_empty() {
        return Err(SecretError::Empty(place));
    }
    Ok(SecretString::from(trimmed.to_owned()))
}

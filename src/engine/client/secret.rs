//! Reads secrets from files and environment variables. They are read on each use, so a rotation takes effect
//! immediately.

use maint_core::config::SecretSource;
use secrecy::{ExposeSecret, SecretString};

/// Reads a secret and trims the surrounding whitespace. The error names `what` and its location, never its value.
pub(crate) async fn read(what: &str, source: &SecretSource) -> Result<SecretString, String> {
    let (location, text) = match source {
        SecretSource::File(path) => {
            (format!("file {path}"), tokio::fs::read_to_string(path).await.map_err(|error| error.kind().to_string()))
        }
        SecretSource::Environment(name) => {
            (format!("environment variable {name}"), std::env::var(name).map_err(|_| "it is not set".to_owned()))
        }
    };
    let unreadable = |why: String| format!("cannot read the {what} from {location}: {why}");
    match SecretString::from(text.map_err(&unreadable)?).expose_secret().trim() {
        "" => Err(unreadable("it is empty".to_owned())),
        trimmed => Ok(SecretString::from(trimmed.to_owned())),
    }
}

/// Reads a secret that need not be configured.
pub(crate) async fn read_optional(what: &str, source: Option<SecretSource>) -> Result<Option<SecretString>, String> {
    match source {
        Some(source) => read(what, &source).await.map(Some),
        None => Ok(None),
    }
}

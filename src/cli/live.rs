//! Read access to a live cluster.

use maint_core::facts::Facts;
use maint_engine::client::ClientError;
use maint_engine::observe::Observer;
use maint_engine::ports::{Observe, Wanted};
use maint_engine::runtime::Clock;

use super::terminal;

/// The name of the context in the description of a live source, if it has one.
pub fn context_of(source: &str) -> Option<String> {
    Some(source.strip_prefix("context ")?.rsplit_once(" (")?.0.to_owned())
}

/// Reads the wanted sources. If the `pod-log` probe is not ready yet, prints a notice, waits and reads again.
pub async fn observe_when_ready(observer: &Observer, clock: &Clock, expected: &Wanted) -> Facts {
    let facts = Box::pin(observer.observe(expected)).await;
    let Some(left) = observer.first_probe_in() else { return facts };
    let seconds = left.as_secs() + 1;
    // Continue even if stderr is closed.
    let wait = maint_core::text::duration(seconds);
    let _ = terminal::stderr(format!("probe pod-log: waiting {wait} for idle connections to close"));
    clock.sleep(left).await;
    Box::pin(observer.observe(expected)).await
}

/// A connection error with a hint.
#[derive(Debug, thiserror::Error)]
#[error("{cause}\n  hint: {}", cause.remedy())]
pub struct ConnectError {
    /// The cause.
    pub cause: ClientError,
}

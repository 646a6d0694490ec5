//! Read access to a live cluster.

use maint_core::config::Settings;
use maint_core::facts::Facts;
use maint_core::snapshot::{ListPlan, SavedList};
use maint_engine::client::ClientError;
use maint_engine::observe::LiveObserver;
use maint_engine::ports::{Observe, Wanted};
use maint_engine::runtime::Clock;

use super::{Common, terminal};

/// A cluster connection and its clock.
pub struct Live {
    observer: LiveObserver,
    clock: Clock,
}

impl Live {
    /// Connects to the cluster. Subcommands do this first, so that an unreachable cluster causes a single error.
    /// Fails if there is no usable kubeconfig, or the server does not respond, fails TLS verification or rejects the
    /// credentials. The message ends with a hint.
    pub async fn connect(common: &Common, settings: &Settings) -> anyhow::Result<Self> {
        let connection = common.connection().await?;
        Ok(Self { observer: connection.observer(settings), clock: connection.clock.clone() })
    }

    /// Reads the wanted sources. A source that cannot be read is `Failed` in the facts.
    pub async fn facts(&self, expected: &Wanted) -> Facts {
        observe_when_ready(&self.observer, &self.clock, expected).await
    }

    /// Reads one list of a snapshot.
    pub async fn save(&self, plan: ListPlan) -> SavedList {
        Box::pin(self.observer.save(plan)).await
    }

    /// The current time.
    pub fn now(&self) -> maint_core::jiff::Timestamp {
        self.clock.now()
    }

    /// The clock for ages and waits.
    pub const fn clock(&self) -> &Clock {
        &self.clock
    }

    /// The context and server, for messages.
    pub fn source(&self) -> String {
        self.observer.source()
    }
}

/// The name of the context in the text of [`Live::source`], if it has one.
pub fn context_of(source: &str) -> Option<String> {
    Some(source.strip_prefix("context ")?.rsplit_once(" (")?.0.to_owned())
}

/// Reads the wanted sources. If the `pod-log` probe is not ready yet, prints a notice, waits and reads again.
pub async fn observe_when_ready(observer: &LiveObserver, clock: &Clock, expected: &Wanted) -> Facts {
    let facts = Box::pin(observer.observe(expected)).await;
    let Some(left) = observer.first_probe_in() else { return facts };
    let seconds = left.as_secs() + 1;
    // Continue even if stderr is closed.
    let wait = maint_core::text::duration(seconds);
    let _ = terminal::stderr(&format!("probe pod-log: waiting {wait} for idle connections to close\n"));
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

//! Creates, renews and lifts the Alertmanager silences of runs. A failure is logged and never affects a run.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use maint_core::config::{HttpAuth, Settings};
use maint_core::report::silences::{self, Change, LIFETIME_SECONDS, Silence, Target};
use reqwest::Method;
use tokio::sync::Notify;

use crate::client::{Fetch, HttpFetch};
use crate::runtime::Clock;

/// Interval between renewals and retries. Several may fail before a silence ends.
const INTERVAL: Duration = Duration::from_secs(60);
/// Timeout of one round of requests.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The runs whose silences need requests.
#[derive(Debug, Default)]
pub struct Silences {
    runs: Mutex<BTreeMap<String, Wanted>>,
    changed: Notify,
    http: HttpFetch,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Wanted {
    /// The node to silence, or `None` to lift the silences.
    node: Option<Target>,
    since: Timestamp,
}

impl Silences {
    fn with<T>(&self, apply: impl FnOnce(&mut BTreeMap<String, Wanted>) -> T) -> T {
        apply(&mut self.runs.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Silences `node` for a run, or lifts the run's silences if it is `None`. It does not wait.
    pub fn set(&self, record: &str, node: Option<Target>, now: Timestamp) {
        self.with(|runs| runs.insert(record.to_owned(), Wanted { node, since: now }));
        self.changed.notify_one();
    }

    /// Forgets all runs at the end of a term. The next leader renews their silences.
    pub fn clear(&self) {
        self.with(BTreeMap::clear);
    }

    /// Maintains the silences until it is dropped.
    pub async fn run(&self, settings: &Settings, clock: &Clock) {
        loop {
            let result = clock.timeout(TIMEOUT, self.sync(settings, clock.now())).await;
            if let Err(error) = result.unwrap_or_else(|elapsed| Err(elapsed.to_string())) {
                tracing::warn!(error, "cannot update the silences in Alertmanager");
            }
            let _ = clock.timeout(INTERVAL, self.changed.notified()).await;
        }
    }

    /// Sends the requests for all runs once.
    pub async fn sync(&self, settings: &Settings, now: Timestamp) -> Result<(), String> {
        let runs = self.with(|runs| {
            // A silence that could not be lifted for this long has ended by itself.
            runs.retain(|_, wanted| {
                wanted.node.is_some() || now.duration_since(wanted.since).as_secs() < LIFETIME_SECONDS
            });
            runs.clone()
        });
        if runs.is_empty() {
            return Ok(());
        }
        let Some(api) = settings.alerts.silences_api() else { return Ok(()) };
        let auth = &settings.alerts.auth;
        let existing = list(&self.http, &api, auth).await?;
        for (record, wanted) in runs {
            for change in silences::changes(&record, wanted.node.as_ref(), &existing, settings, now) {
                let (method, url, body) = match change {
                    Change::Post(body) => (Method::POST, format!("{api}/silences"), Some(body)),
                    Change::Expire(id) => (Method::DELETE, format!("{api}/silence/{id}"), None),
                };
                let (status, _) = self.http.send(method, &url, auth, body.as_ref()).await?;
                if status != 200 {
                    return Err(format!("status {status} for a silence of {record}"));
                }
            }
            self.with(|runs| {
                runs.retain(|name, current| current.node.is_some() || (name, &*current) != (&record, &wanted));
            });
        }
        Ok(())
    }
}

/// Lists all silences.
pub(crate) async fn list(fetch: &dyn Fetch, api: &str, auth: &HttpAuth) -> Result<Vec<Silence>, String> {
    let (status, body) = fetch.get_with(&format!("{api}/silences"), auth).await?;
    if status == 200
        && let Ok(silences) = serde_json::from_slice(&body)
    {
        return Ok(silences);
    }
    Err(format!("status {status}, expected a list of silences"))
}

//! Performs `maint start`: returns the pods to their nodes, removes the policy and stores the end of the shutdown.

use k8s_openapi::api::admissionregistration::v1::ValidatingAdmissionPolicy;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::DeleteParams;
use maint_core::api::names::{self, SHUTDOWN_POLICY};
use maint_core::api::{Shutdown, SourceId};
use maint_core::facts::{Facts, Observation};
use maint_core::jiff::Timestamp;
use maint_core::shutdown::{Start, StartStep, Waiting};
use serde_json::json;

use super::{POLL_INTERVAL, Shutdowns};
use crate::client::api;
use crate::execute::{WriteError, shutdown_policy};

/// The result of `maint start`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Started {
    /// Whether the cluster was shut down.
    pub was_shut_down: bool,
    /// The pods that could not return to their nodes or disks, and that the user has released.
    pub released: Waiting,
}

/// Why `maint start` has not ended the shutdown, or may not have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// A request has failed.
    #[error(transparent)]
    Request(#[from] WriteError),
    /// The caller may not read what shows where the pods belong. It has the source and the API server's message.
    #[error("cannot return the pods to their nodes: {0}")]
    Forbidden(String),
    /// What shows where the pods belong has been unreadable for minutes.
    #[error("cannot return the pods to their nodes: {0}")]
    Unreadable(String),
    /// The user has not released these pods.
    #[error("some pods cannot return to their nodes, and stay stopped")]
    Waiting(Waiting),
    /// A later `maint shutdown` has taken over.
    #[error("another shutdown has begun meanwhile, so the applications stay stopped")]
    Replaced,
}

impl Shutdowns<'_> {
    /// Lets pods start and ends the shutdown. `show` gets each new line of progress. `releases` decides whether the
    /// pods that cannot return start all the same.
    pub async fn start(
        &self,
        show: &mut (dyn FnMut(&str) + Send),
        releases: &mut (dyn FnMut(&Waiting) -> bool + Send),
    ) -> Result<Started, StartError> {
        let started = Box::pin(self.return_pods(show, releases)).await?;

        // The policy goes first, because nothing looks for it once the shutdown has ended.
        let had_policy = self.lift().await?;
        let had_document = self.end().await?;
        // A `maint shutdown` that still runs may have created it meanwhile.
        let had_policy = self.lift().await? || had_policy;

        // Without its binding, the policy has no effect, so a failure does not matter.
        let request = api::all::<ValidatingAdmissionPolicy>().delete(SHUTDOWN_POLICY, &DeleteParams::default());
        drop(self.requests().calls.call(request.map_err(WriteError::from)?).await);

        // The service also returns the pods, and may have ended the shutdown first.
        Ok(Started { was_shut_down: started.was_shut_down || had_policy || had_document, ..started })
    }

    /// Binds the replacements until the policy may be removed.
    async fn return_pods(
        &self,
        show: &mut (dyn FnMut(&str) + Send),
        releases: &mut (dyn FnMut(&Waiting) -> bool + Send),
    ) -> Result<Started, StartError> {
        let Some(since) = self.begin_start().await? else { return Ok(Started::default()) };

        // The time limits of the start end this loop.
        let (clock, mut start, mut shown) = (&self.requests().clock, Start::by_user(), String::new());
        let mut has_declined = false;
        loop {
            let facts = self.facts(&Start::SOURCES).await;
            if let Some(forbidden) = Start::forbidden(&facts) {
                return Err(StartError::Forbidden(forbidden.to_string()));
            }
            if self.active_since(&facts).is_some_and(|active| active != since) {
                return Err(StartError::Replaced);
            }

            let step = start.step(&facts, self.settings, clock.now());
            if step == StartStep::Lift || matches!(facts.shutdown_policy, Observation::Absent { .. }) {
                return Ok(Started { was_shut_down: true, released: start.released });
            }
            if start.progress != shown {
                shown.clone_from(&start.progress);
                show(&shown);
            }

            match step {
                StartStep::Bind(bindings) => {
                    // The next step repeats what has failed.
                    let requests = bindings.iter().map(shutdown_policy::bind_request).collect::<Result<_, _>>()?;
                    drop(self.send_all(requests).await);
                }
                // The cluster can change until the user answers, so another step follows either answer.
                StartStep::Hold if !has_declined => match releases(&start.waiting) {
                    true => start.release(),
                    false => has_declined = true,
                },
                StartStep::Hold => {
                    if facts.shutdown_policy.known().is_some_and(|policy| policy.has_parameter) {
                        self.release_others(facts.since_of_policy(since), &start.waiting).await?;
                    }
                    return Err(StartError::Waiting(start.waiting));
                }
                StartStep::Unreadable(source) => return Err(StartError::Unreadable(source)),
                StartStep::Wait | StartStep::Lift => {}
            }
            clock.sleep(POLL_INTERVAL).await;
        }
    }

    /// Lets the scheduler place the pods that do not wait, as the service does if it runs.
    async fn release_others(&self, since: Timestamp, waiting: &Waiting) -> Result<(), WriteError> {
        let data =
            json!({names::STATE_SHUTDOWN_RELEASED_KEY: since, names::STATE_SHUTDOWN_WAITING_KEY: waiting.pattern()});
        let config_maps = api::namespaced::<ConfigMap>(&self.requests().namespace);
        self.requests().patch(&config_maps, names::STATE_CONFIG_MAP, json!({"data": data})).await
    }

    /// The start time of the shutdown, if it has pods to return. The service then finishes the start if this command does
    /// not, and a `maint shutdown` that still runs ends.
    async fn begin_start(&self) -> Result<Option<Timestamp>, WriteError> {
        let facts = self.facts(&[SourceId::ConfigMaps]).await;
        if let (Observation::Failed { detail, .. }, _) | (_, Observation::Failed { detail, .. }) =
            (&facts.config_maps, &facts.shutdown_policy)
        {
            return Err(WriteError::NotRead(detail.clone()));
        }

        let has_pods = facts.shutdown_policy.known().is_some() && facts.stopped_pods(self.settings).is_some();
        let Some(since) = self.active_since(&facts) else { return Ok(None) };
        if !has_pods {
            return Ok(None);
        }

        // A stopped webhook can refuse this write until its own pod has started.
        drop(self.change(&|shutdown| mark_as_starting(shutdown, since)).await);
        Ok(Some(since))
    }

    fn active_since(&self, facts: &Facts) -> Option<Timestamp> {
        facts.shutdown(self.settings).active().map(|shutdown| shutdown.since)
    }
}

/// Returns `None` unless this is still the shutdown that began at `since`.
fn mark_as_starting(shutdown: Shutdown, since: Timestamp) -> Option<Shutdown> {
    if shutdown.since != since {
        return None;
    }
    Some(Shutdown { is_starting: true, ..shutdown })
}

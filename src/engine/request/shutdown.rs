//! Performs `maint shutdown` and `maint start` with the caller's rights. The commands and the simulator share this code.

mod admission;
mod causes;
mod policy;
mod start;

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::core::Request;
use maint_core::api::v1alpha1::{Maintenance, OperatorCommand};
use maint_core::api::{Shutdown, ShutdownFailure, SourceId, StoppedPods, names};
use maint_core::config::Settings;
use maint_core::facts::{Facts, Metadata, Observation, Restriction};
use maint_core::shutdown::{Ending, Plan, Procedure, SOURCES, Step};
use serde_json::{Value, json};

use self::causes::Causes;
use self::policy::PolicyEffect;
use super::{Requests, Stops, USER_MANAGER};
use crate::client::api::{self, ApiRequest, post_as};
use crate::execute::{WriteError, shutdown_policy};
use crate::ports::{Observe, Wanted};

pub use start::{StartError, Started};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The most deletions or Bindings at once.
const MAX_REQUESTS: usize = 16;
/// The dry runs of the replacements get one part in this many of the time.
const TRIAL_SHARE: u32 = 50;
/// How often a command tries to change the document while others write to the ConfigMap.
const MAX_ATTEMPTS: usize = 5;
/// How long a command that has failed may take to store that, also after its deadline.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of `maint shutdown`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// It has ended before the deadline.
    Ended(Ending),
    /// The deadline has passed. The last write may have failed.
    TimedOut(Option<WriteError>),
    /// The API server has refused a write that comes before the first deletion.
    Refused(WriteError),
}

/// What `maint shutdown` shows while it works.
#[derive(Debug, Clone, Copy)]
pub enum Shown<'a> {
    /// The warnings of the plan, before anything is changed.
    Warnings(&'a [maint_core::shutdown::Warning]),
    /// A new line of progress.
    Progress(&'a str),
    /// The deletion of a pod has failed for a cause that was not shown yet.
    FailedDeletion(&'a WriteError),
}

/// Shuts the cluster down, and starts it, on behalf of a user.
pub struct Shutdowns<'a> {
    /// Sends the writes, and cancels runs.
    pub stops: Stops<'a>,
    /// Reads the facts.
    pub observe: &'a dyn Observe,
    /// The settings.
    pub settings: &'a Settings,
}

impl Shutdowns<'_> {
    const fn requests(&self) -> &Requests {
        self.stops.requests
    }

    /// Reads the sources, and then the policy.
    pub async fn facts(&self, sources: &[SourceId]) -> Facts {
        let wanted = Wanted { sources: sources.iter().copied().collect(), target: None, all_paths: false };
        let mut facts = self.observe.observe(&wanted).await;
        facts.shutdown_policy = shutdown_policy::read(&*self.requests().calls, self.requests().clock.now()).await;
        facts
    }

    /// Performs the procedure for at most `limit`. `cancel` makes the command for a run.
    pub async fn shut_down(
        &self,
        procedure: &mut Procedure,
        limit: Duration,
        cancel: &(dyn Fn(&Maintenance) -> OperatorCommand + Sync),
        show: &mut (dyn FnMut(Shown<'_>) + Send),
    ) -> Outcome {
        let (clock, mut last_error, mut shown) = (&self.requests().clock, None, String::new());
        let mut shown_causes = Causes::default();
        let steps = async {
            loop {
                let facts = self.facts(&SOURCES).await;
                let had_warnings = procedure.warnings.is_some();
                let step = procedure.step(&facts, self.settings, clock.now());
                if !had_warnings && let Some(warnings) = &mut procedure.warnings {
                    let plan = Plan::build(&facts, self.settings, None);
                    warnings.splice(..0, self.refusals(&plan, (limit / TRIAL_SHARE).max(POLL_INTERVAL)).await);
                    show(Shown::Warnings(warnings));
                }
                if procedure.progress != shown {
                    shown.clone_from(&procedure.progress);
                    show(Shown::Progress(&shown));
                }

                let result = Box::pin(self.perform(&step, procedure, cancel)).await;
                if let (Step::Delete(_), Err(error)) = (&step, &result)
                    && shown_causes.insert(error)
                {
                    show(Shown::FailedDeletion(error));
                }

                last_error = match (result, step) {
                    (Ok(()), Step::End(ending)) => return Outcome::Ended(ending),
                    (Err(error), Step::Record(..) | Step::Block(_) | Step::Confirm(..)) if is_final(&error) => {
                        return Outcome::Refused(error);
                    }
                    (Ok(()), Step::Record(..) | Step::Block(_) | Step::Grant(..)) => continue,
                    (result, _) => result.err(),
                };
                clock.sleep(POLL_INTERVAL).await;
            }
        };
        let outcome = clock.timeout(limit, Box::pin(steps)).await;
        outcome.unwrap_or(Outcome::TimedOut(last_error))
    }

    async fn perform(
        &self,
        step: &Step,
        procedure: &mut Procedure,
        cancel: &(dyn Fn(&Maintenance) -> OperatorCommand + Sync),
    ) -> Result<(), WriteError> {
        match step {
            Step::Record(shutdown, pods, version) => {
                self.record(Some(shutdown), pods.as_ref(), version.as_deref()).await?;
            }
            Step::Cancel(names) => {
                for name in names {
                    let Some(run) = self.stops.maintenances.get(name).await? else { continue };
                    self.stops.cancel(&run, &cancel(&run)).await?;
                }
            }
            Step::Block(rules) => self.block(rules).await?,
            Step::Extend(rules) => self.extend(rules).await?,
            Step::Confirm(namespace, since) => match self.try_policy(namespace, *since).await? {
                PolicyEffect::Blocks => {}
                PolicyEffect::None => return Ok(()),
                PolicyEffect::LacksParameter => {
                    procedure.on_missing_parameter();
                    return Ok(());
                }
            },
            Step::Delete(pods) => self.delete(pods).await?,
            Step::Grant(grant, earlier) => self.grant(grant, earlier.as_ref()).await?,
            Step::End(Ending::Stopped) => self.store_success(procedure).await?,
            // This command may have created the policy just after the shutdown was ended.
            Step::End(Ending::Lifted) => drop(self.lift().await?),
            Step::Wait | Step::End(_) => {}
        }
        procedure.on_success(step);
        Ok(())
    }

    /// After an error, the next step decides the result again.
    async fn store_success(&self, procedure: &Procedure) -> Result<(), WriteError> {
        if self.change(&|shutdown| procedure.finished(shutdown)).await? {
            return Ok(());
        }
        Err(WriteError::Conflict("the shutdown was ended or taken over".to_owned()))
    }

    /// Stores why the command has not succeeded, so that the service tells the receivers, and gives the service the right for
    /// the last replacements. There is no outcome after an interruption.
    pub async fn store_failure(&self, procedure: &mut Procedure, outcome: Option<&Outcome>) -> Result<(), WriteError> {
        let failure = match outcome {
            Some(Outcome::Ended(Ending::Stopped | Ending::Lifted | Ending::Starting | Ending::Replaced)) => {
                return Ok(());
            }
            _ if !procedure.has_begun() => return Ok(()),
            Some(Outcome::Ended(Ending::Incomplete(remaining))) => {
                procedure.failure("maint cannot stop everything that holds data".to_owned(), remaining)
            }
            Some(Outcome::Ended(Ending::Unknown(unread))) => procedure.failure(format!("cannot read {unread}"), &[]),
            Some(Outcome::TimedOut(_)) => procedure.failure("its deadline has passed".to_owned(), &[]),
            Some(Outcome::Refused(error)) => procedure.failure(error.to_string(), &[]),
            None => procedure.failure("the command was interrupted".to_owned(), &[]),
        };

        let owner = procedure.clone();
        let clock = &self.requests().clock;
        let (stored, _) = tokio::join!(
            clock.timeout(FAILURE_TIMEOUT, Box::pin(self.store_if_owned(&owner, &failure))),
            clock.timeout(FAILURE_TIMEOUT, Box::pin(self.grant_last(procedure)))
        );
        stored.unwrap_or(Err(WriteError::TimedOut { limit: FAILURE_TIMEOUT })).map(drop)
    }

    /// Adds the failure to the active shutdown, if that belongs to `owner`.
    async fn store_if_owned(&self, owner: &Procedure, failure: &ShutdownFailure) -> Result<bool, WriteError> {
        self.change(&|shutdown| {
            if !owner.owns(&shutdown) {
                return None;
            }
            Some(Shutdown { failure: Some(failure.clone()), ..shutdown })
        })
        .await
    }

    /// A failure shows in the procedure.
    async fn grant_last(&self, procedure: &mut Procedure) {
        let facts = self.facts(&[SourceId::Nodes, SourceId::ConfigMaps, SourceId::TargetPods]).await;
        if let Some(step @ Step::Grant(grant, earlier)) = &procedure.last_grant(&facts, self.settings)
            && self.grant(grant, earlier.as_ref()).await.is_ok()
        {
            procedure.on_success(step);
        }
    }

    /// Stores or removes the document, and stores the pods if they are given. Without a resourceVersion, creates the
    /// ConfigMap.
    async fn record(
        &self,
        shutdown: Option<&Shutdown>,
        pods: Option<&StoppedPods>,
        version: Option<&str>,
    ) -> Result<(), WriteError> {
        let (requests, name) = (self.requests(), names::CONTROL_CONFIG_MAP);
        let config_maps = api::namespaced::<ConfigMap>(&requests.namespace);
        let mut data = json!({names::CONTROL_SHUTDOWN_KEY: shutdown.map(|shutdown| json!(shutdown).to_string())});
        if let Some(pods) = pods {
            data[names::CONTROL_STOPPED_PODS_KEY] = json!(json!(pods).to_string());
        }

        match version {
            Some(version) => {
                requests
                    .patch(&config_maps, name, json!({"metadata": {"resourceVersion": version}, "data": data}))
                    .await
            }
            None => {
                let metadata = json!({"name": name, "namespace": requests.namespace});
                let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
                self.create(&config_maps, &object).await
            }
        }
    }

    async fn create(&self, objects: &Request, object: &Value) -> Result<(), WriteError> {
        self.requests().calls.call(objects.create(&post_as(USER_MANAGER), api::body(object)?)?).await.map(drop)
    }

    async fn delete(&self, pods: &[Metadata]) -> Result<(), WriteError> {
        let requests =
            pods.iter().map(|pod| api::namespaced::<Pod>(&pod.namespace).delete(&pod.name, &api::if_uid(&pod.uid)));
        self.send_all(requests.collect::<Result<_, _>>()?).await
    }

    /// Tries a request for each of several pods, and returns the last error. A pod that is gone or has changed is none.
    async fn send_all(&self, requests: Vec<ApiRequest>) -> Result<(), WriteError> {
        let calls: Vec<_> = requests.into_iter().map(|request| self.requests().calls.call(request)).collect();
        let (mut responses, mut result) = (stream::iter(calls).buffered(MAX_REQUESTS), Ok(()));
        while let Some(response) = responses.next().await {
            match response {
                Ok(_) | Err(WriteError::NotFound(_) | WriteError::Conflict(_)) => {}
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Ends a shutdown that has no policy, and so has stopped nothing. Returns whether the cluster is as it was.
    pub async fn withdraw(&self) -> bool {
        let policy = shutdown_policy::read(&*self.requests().calls, self.requests().clock.now()).await;
        matches!(policy, Observation::Absent { .. }) && self.end().await.is_ok()
    }

    /// Stores the end of the shutdown, or removes a document that cannot be parsed. Returns whether there was either.
    async fn end(&self) -> Result<bool, WriteError> {
        self.write(&|stored| match stored {
            Restriction::None | Restriction::Expired(_) => None,
            Restriction::Active(shutdown) => Some(Edit::Store(Box::new(Shutdown { has_ended: true, ..shutdown }))),
            Restriction::Unreadable { .. } => Some(Edit::Remove),
        })
        .await
    }

    /// Stores what `change` makes of the active document, if anything. Returns whether it did.
    async fn change(&self, change: &(dyn Fn(Shutdown) -> Option<Shutdown> + Sync)) -> Result<bool, WriteError> {
        self.write(&|stored| match stored {
            Restriction::Active(shutdown) => change(shutdown).map(Box::new).map(Edit::Store),
            _ => None,
        })
        .await
    }

    async fn write(&self, edit: &(dyn Fn(Restriction<Shutdown>) -> Option<Edit> + Sync)) -> Result<bool, WriteError> {
        let wanted = Wanted { sources: [SourceId::ConfigMaps].into(), target: None, all_paths: false };
        for _ in 0..MAX_ATTEMPTS {
            let facts = self.observe.observe(&wanted).await;
            if let Observation::Failed { detail, .. } = &facts.config_maps {
                return Err(WriteError::NotRead(detail.clone()));
            }
            let new = match edit(facts.shutdown(self.settings)) {
                None => return Ok(false),
                Some(Edit::Store(shutdown)) => Some(shutdown),
                Some(Edit::Remove) => None,
            };

            let control = facts.config_map(self.settings, names::CONTROL_CONFIG_MAP);
            match self.record(new.as_deref(), None, control.map(|map| map.metadata.resource_version.as_str())).await {
                Err(WriteError::Conflict(_)) => {}
                result => return result.map(|()| true),
            }
        }
        Err(WriteError::Conflict(format!("ConfigMap {} keeps changing", names::CONTROL_CONFIG_MAP)))
    }
}

/// A change of the stored document.
enum Edit {
    Store(Box<Shutdown>),
    Remove,
}

/// Whether a repetition would fail in the same way.
const fn is_final(error: &WriteError) -> bool {
    matches!(
        error,
        WriteError::Forbidden(_) | WriteError::Unauthorized(_) | WriteError::Invalid(_) | WriteError::NotFound(_)
    )
}

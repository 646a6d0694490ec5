//! Performs `maint shutdown` and `maint start` with the caller's rights. The commands and the simulator share this code.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use k8s_openapi::api::admissionregistration::v1::{ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding};
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::api::{DeleteParams, GetParams, PostParams};
use kube::core::Request;
use maint_core::api::names::{self, SHUTDOWN_POLICY};
use maint_core::api::v1alpha1::{Maintenance, OperatorCommand};
use maint_core::api::{Shutdown, SourceId};
use maint_core::config::Settings;
use maint_core::facts::{Facts, Metadata, Observation, Restriction};
use maint_core::jiff::Timestamp;
use maint_core::shutdown::{Ending, Procedure, SOURCES, Step, policy};
use serde_json::{Value, json};

use super::{Requests, Stops, USER_MANAGER};
use crate::client::api::{self, post_as};
use crate::execute::{WriteError, shutdown_policy};
use crate::ports::{Observe, Wanted};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The most deletions at once.
const MAX_DELETIONS: usize = 16;
/// How often `maint start` tries to store the end while others write to the ConfigMap.
const MAX_ATTEMPTS: usize = 5;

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

    /// Performs the procedure for at most `limit`. `cancel` makes the command for a run, and `show` gets each new line of
    /// progress.
    pub async fn shut_down(
        &self,
        procedure: &mut Procedure,
        limit: Duration,
        cancel: &(dyn Fn(&Maintenance) -> OperatorCommand + Sync),
        show: &mut (dyn FnMut(&str) + Send),
    ) -> Outcome {
        let (clock, mut last_error, mut shown) = (&self.requests().clock, None, String::new());
        let steps = async {
            loop {
                let facts = self.facts(&SOURCES).await;
                let step = procedure.step(&facts, self.settings, clock.now());
                if procedure.progress != shown {
                    shown.clone_from(&procedure.progress);
                    show(&shown);
                }

                last_error = match (Box::pin(self.perform(&step, procedure, cancel)).await, step) {
                    (Ok(()), Step::End(ending)) => return Outcome::Ended(ending),
                    (Err(error), Step::Record(..) | Step::Block(..) | Step::Confirm(_)) if is_final(&error) => {
                        return Outcome::Refused(error);
                    }
                    (Ok(()), Step::Record(..) | Step::Block(..)) => continue,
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
            Step::Record(shutdown, version) => self.record(Some(shutdown), version.as_deref()).await?,
            Step::Cancel(names) => {
                for name in names {
                    let Some(run) = self.stops.maintenances.get(name).await? else { continue };
                    self.stops.cancel(&run, &cancel(&run)).await?;
                }
            }
            Step::Block(since, spared) => self.block(*since, spared).await?,
            Step::Confirm(namespace) if self.is_blocked(namespace).await? => procedure.confirm(),
            Step::Delete(pods) => self.delete(pods).await?,
            // This command may have created the policy just after the shutdown was ended.
            Step::End(Ending::Lifted) => drop(self.lift().await?),
            Step::Confirm(_) | Step::Wait | Step::End(_) => {}
        }
        Ok(())
    }

    /// Stores or removes the document. Without a resourceVersion, creates the ConfigMap.
    async fn record(&self, shutdown: Option<&Shutdown>, version: Option<&str>) -> Result<(), WriteError> {
        let (requests, name) = (self.requests(), names::CONTROL_CONFIG_MAP);
        let config_maps = api::namespaced::<ConfigMap>(&requests.namespace);
        let data = json!({names::CONTROL_SHUTDOWN_KEY: shutdown.map(|shutdown| json!(shutdown).to_string())});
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

    async fn block(&self, since: Timestamp, spared: &[String]) -> Result<(), WriteError> {
        let request = api::all::<ClusterRoleBinding>().get(names::SERVICE_BINDING, &GetParams::default())?;
        let owner = match self.requests().calls.read(request).await {
            Ok(binding) => binding["metadata"]["uid"].as_str().map(str::to_owned),
            Err(WriteError::NotFound(_)) => None,
            Err(error) => return Err(error),
        };

        let objects = [
            (api::all::<ValidatingAdmissionPolicy>(), policy::policy(owner.as_deref())),
            (api::all::<ValidatingAdmissionPolicyBinding>(), policy::binding(owner.as_deref(), since, spared)),
        ];
        for (objects, object) in objects {
            match self.create(&objects, &object).await {
                Err(WriteError::Conflict(_)) => self.requests().patch(&objects, SHUTDOWN_POLICY, object).await?,
                created => created?,
            }
        }
        Ok(())
    }

    /// Admission comes before the lookup of the pod, so this needs none.
    async fn is_blocked(&self, namespace: &str) -> Result<bool, WriteError> {
        let name = "maint-dry-run";
        let binding =
            json!({"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": {"name": name}});
        let dry_run = PostParams { dry_run: true, ..PostParams::default() };
        let request =
            api::namespaced::<Pod>(namespace).create_subresource("binding", name, &dry_run, api::body(&binding)?)?;

        match self.requests().calls.call(request).await {
            Err(error) if error.rejection().is_some_and(|message| message.contains(SHUTDOWN_POLICY)) => Ok(true),
            Ok(_) | Err(WriteError::NotFound(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Tries all pods, and returns the last error.
    async fn delete(&self, pods: &[Metadata]) -> Result<(), WriteError> {
        let requests =
            pods.iter().map(|pod| api::namespaced::<Pod>(&pod.namespace).delete(&pod.name, &api::if_uid(&pod.uid)));
        let calls: Vec<_> = requests
            .collect::<Result<Vec<_>, _>>()?
            .into_iter()
            .map(|request| self.requests().calls.call(request))
            .collect();

        let (mut responses, mut result) = (stream::iter(calls).buffered(MAX_DELETIONS), Ok(()));
        while let Some(response) = responses.next().await {
            match response {
                Ok(_) | Err(WriteError::NotFound(_) | WriteError::Conflict(_)) => {}
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Deletes the policy's binding. Returns whether it existed.
    async fn lift(&self) -> Result<bool, WriteError> {
        match self.requests().calls.call(shutdown_policy::lift_request(None)?).await {
            Err(WriteError::NotFound(_)) => Ok(false),
            result => result.map(|_| true),
        }
    }

    /// Lets pods start and ends the shutdown. Returns whether the cluster was shut down.
    /// Fails if either may not have happened.
    pub async fn start(&self) -> Result<bool, WriteError> {
        // The policy goes first, because nothing looks for it once the shutdown has ended.
        let had_policy = self.lift().await?;
        let had_document = self.end().await?;
        // A `maint shutdown` that still runs may have created it meanwhile.
        let had_policy = self.lift().await? || had_policy;

        // Without its binding, the policy has no effect, so a failure does not matter.
        let request = api::all::<ValidatingAdmissionPolicy>().delete(SHUTDOWN_POLICY, &DeleteParams::default())?;
        drop(self.requests().calls.call(request).await);
        Ok(had_policy || had_document)
    }

    /// Ends a shutdown that has no policy, and so has stopped nothing. Returns whether the cluster is as it was.
    pub async fn withdraw(&self) -> bool {
        let policy = shutdown_policy::read(&*self.requests().calls, self.requests().clock.now()).await;
        matches!(policy, Observation::Absent { .. }) && self.end().await.is_ok()
    }

    /// Stores the end of the shutdown. Returns whether one was active.
    async fn end(&self) -> Result<bool, WriteError> {
        let wanted = Wanted { sources: [SourceId::ConfigMaps].into(), target: None, all_paths: false };
        for _ in 0..MAX_ATTEMPTS {
            let facts = self.observe.observe(&wanted).await;
            if let Observation::Failed { detail, .. } = &facts.config_maps {
                return Err(WriteError::NotRead(detail.clone()));
            }
            let ended = match facts.shutdown(self.settings) {
                Restriction::None | Restriction::Expired(_) => return Ok(false),
                Restriction::Active(shutdown) => Some(Shutdown { has_ended: true, ..shutdown }),
                Restriction::Unreadable { .. } => None,
            };

            let control = facts.config_map(self.settings, names::CONTROL_CONFIG_MAP);
            match self.record(ended.as_ref(), control.map(|map| map.metadata.resource_version.as_str())).await {
                Err(WriteError::Conflict(_)) => {}
                result => return result.map(|()| true),
            }
        }
        Err(WriteError::Conflict(format!("ConfigMap {} keeps changing", names::CONTROL_CONFIG_MAP)))
    }

    /// Whether the service's account is known to have the right to lift the policy. That of an older release does not.
    pub async fn may_service_lift(&self) -> bool {
        let review = json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": {
            "user": format!("system:serviceaccount:{}:{}", self.requests().namespace, names::SERVICE_BINDING),
            "resourceAttributes": {"verb": "delete", "group": "admissionregistration.k8s.io",
                "resource": "validatingadmissionpolicybindings", "name": SHUTDOWN_POLICY},
        }});
        let response = async {
            let request = api::all::<SubjectAccessReview>().create(&PostParams::default(), api::body(&review)?)?;
            self.requests().calls.call(request).await
        };
        response.await.is_ok_and(|review| review["status"]["allowed"] == true)
    }
}

/// Whether a repetition would fail in the same way.
const fn is_final(error: &WriteError) -> bool {
    matches!(
        error,
        WriteError::Forbidden(_) | WriteError::Unauthorized(_) | WriteError::Invalid(_) | WriteError::NotFound(_)
    )
}

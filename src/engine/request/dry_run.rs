//! Checks whether the service could create a pod, without creating it.

use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, PostParams};
use maint_core::api::Denial;
use maint_core::api::names::LABEL_OWN_PODS;
use maint_core::config::Settings;
use maint_core::facts::Observation;
use maint_core::run::Preflight;
use maint_core::setup::doctor::DryRun;
use serde_json::{Value, json};

use super::Requests;
use super::inspect::impersonating;
use crate::client::api::{self, ApiRequest};
use crate::execute::{WriteError, preflight_pod};
use crate::serve::own_image::image_of;

impl Requests {
    /// Creates the pod as a dry run, as the service, because maint's admission policies apply only to it. A caller that
    /// may not impersonate the service uses its own identity, and the service's RBAC is reviewed separately.
    pub async fn dry_run(&self, settings: &Settings, pod: &Preflight, node: &str) -> DryRun {
        match self.try_dry_run(settings, pod, node).await {
            Ok(result) => result,
            Err(WriteError::Unauthorized(_) | WriteError::Forbidden(_)) => DryRun::NotPermitted,
            Err(error) => DryRun::Failed(error.for_read().to_string()),
        }
    }

    /// Whether the service could run a command on the node that is not configured. It is only a dry run.
    pub async fn is_action_unconfined(&self, settings: &Settings, node: &str) -> Observation<bool> {
        let mut settings = settings.clone();
        settings.action.pod.command = vec!["maint-doctor-not-configured".to_owned()];

        // Family `actions` reports a service that cannot be read.
        let Ok((request, Some(service))) = self.dry_run_request(&settings, &Preflight::ActionPod, node).await else {
            return Observation::NotQueried;
        };
        let response = async { self.calls.call(impersonating(request, &service)?).await };
        self.observation(match response.await {
            Ok(_) => Ok(true),
            Err(error) if error.rejection().is_some_and(|why| !Denial::MayNotImpersonate.matches(why)) => Ok(false),
            Err(error) => Err(error),
        })
    }

    /// The request, and the user name of the service if that runs in the cluster.
    async fn dry_run_request(
        &self,
        settings: &Settings,
        pod: &Preflight,
        node: &str,
    ) -> Result<(ApiRequest, Option<String>), WriteError> {
        let service_pod = self.service_pod().await?;
        let account = service_pod["spec"]["serviceAccountName"].as_str();
        let service = account.map(|account| format!("system:serviceaccount:{}:{account}", self.namespace));

        let mut settings = settings.clone();
        settings.image.get_or_insert_with(|| image_of(&service_pod).unwrap_or("maint").to_owned());
        let manifest = api::body(&preflight_pod::manifest(&settings, pod, "maint-doctor", node))?;
        let dry_run = PostParams { dry_run: true, field_manager: None };
        Ok((api::namespaced::<Pod>(pod.namespace(&settings)).create(&dry_run, manifest)?, service))
    }

    async fn try_dry_run(&self, settings: &Settings, pod: &Preflight, node: &str) -> Result<DryRun, WriteError> {
        let namespace = pod.namespace(settings);
        let (request, service) = self.dry_run_request(settings, pod, node).await?;
        if let Some(user) = &service {
            match self.calls.call(impersonating(request.clone(), user)?).await {
                Ok(_) => return Ok(DryRun::Accepted),
                Err(WriteError::Forbidden(why)) if Denial::MayNotImpersonate.matches(&why) => {
                    // Only the policies decide about this pod, so another identity would show nothing.
                    if *pod == Preflight::Host && !names_user(&why, user) {
                        return Ok(DryRun::NotPermitted);
                    }
                }
                Err(error) => return error.rejection().map(|why| DryRun::Rejected(why.to_owned())).ok_or(error),
            }
        }

        if let Err(error) = self.calls.call(request).await {
            let Some(why) = error.rejection() else { return Err(error) };
            let applies =
                !Denial::MayNotCreate.matches(why) || service.as_ref().is_some_and(|user| names_user(why, user));
            return if applies { Ok(DryRun::Rejected(why.to_owned())) } else { Err(error) };
        }
        let Some(user) = &service else { return Ok(DryRun::Accepted) };
        match self.may_create_pods(user, namespace).await {
            Ok(true) => Ok(DryRun::Accepted),
            Ok(false) => Ok(DryRun::Rejected(format!("{user} may not create pods in namespace {namespace}"))),
            // The caller is the service, so the dry run has shown its permission.
            Err(WriteError::Forbidden(why)) if names_user(&why, user) => Ok(DryRun::Accepted),
            Err(error) => Err(error),
        }
    }

    /// A pod of the service, or null if the service does not run in the cluster.
    pub(super) async fn service_pod(&self) -> Result<Value, WriteError> {
        let (label, value) = LABEL_OWN_PODS;
        let request =
            api::namespaced::<Pod>(&self.namespace).list(&ListParams::default().labels(&format!("{label}={value}")))?;
        Ok(self.calls.read(request).await?["items"][0].clone())
    }

    async fn may_create_pods(&self, user: &str, namespace: &str) -> Result<bool, WriteError> {
        let spec = json!({
            "user": user,
            "groups": ["system:authenticated", "system:serviceaccounts", format!("system:serviceaccounts:{}", self.namespace)],
            "resourceAttributes": {"namespace": namespace, "verb": "create", "resource": "pods"},
        });
        self.review(api::all::<SubjectAccessReview>(), spec).await
    }
}

/// Whether a message from the API server quotes this user name.
fn names_user(message: &str, user: &str) -> bool {
    message.contains(&format!("\"{user}\""))
}

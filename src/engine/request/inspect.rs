//! Reads what `maint doctor` needs besides facts: the Kubernetes version, maint's CRDs, access reviews and the probe's policy.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::authorization::v1::{SelfSubjectAccessReview, SubjectAccessReview};
use kube::api::PostParams;
use kube::core::Request;
use maint_core::api::{Denial, OPEN_API_PATH, missing_fields, names};
use maint_core::facts::{FailureKind, Observation};
use maint_core::setup::doctor::Access;
use maint_core::setup::rbac::Account;
use serde_json::{Value, json};

use super::Requests;
use crate::client::api;
use crate::execute::WriteError;

/// The most access reviews in flight.
const PARALLEL_REVIEWS: usize = 8;
/// A path that the probe's admission policy denies.
const UNCONFINED_PATH: &str = "/api/v1/nodes/maint-doctor.invalid/proxy/maint-doctor";

impl Requests {
    /// The API server's version, such as `v1.33.4+k3s1`.
    pub async fn kubernetes_version(&self) -> Observation<String> {
        let version = async { self.calls.read(api::get("/version")?).await }.await;
        self.observation(version.map(|version| version["gitVersion"].as_str().unwrap_or_default().to_owned()))
    }

    /// The fields of this version that the installed CRDs lack.
    pub async fn missing_fields(&self) -> Observation<Vec<String>> {
        let document = async { self.calls.read(api::get(OPEN_API_PATH)?).await }.await;
        self.observation(document.map(|document| missing_fields(&document)))
    }

    /// The requests that the user may not make.
    pub async fn denied_to_user(&self, needed: BTreeSet<Access>) -> Observation<Vec<Access>> {
        self.observation(self.denied(needed, None).await)
    }

    /// The requests that the service accounts may not make. Absent if no pod of the service names its account.
    pub async fn denied_to_service(&self, needed: BTreeSet<Access>) -> Observation<Vec<Access>> {
        let pod = match self.service_pod().await {
            Ok(pod) => pod,
            Err(error) => return self.observation(Err(error)),
        };
        let Some(account) = pod["spec"]["serviceAccountName"].as_str() else {
            return Observation::Absent { at: self.clock.now() };
        };
        let service = format!("system:serviceaccount:{}:{account}", self.namespace);
        match self.denied(needed.clone(), Some(&service)).await {
            // The caller is the service, which may review only its own access, and the probe's by impersonation.
            Err(WriteError::Forbidden(why)) if why.contains(&format!("\"{service}\"")) => {
                let (of_probe, own) = needed.into_iter().partition(|access| access.account == Some(Account::Probe));
                match self.denied(own, None).await {
                    Ok(denied) if denied.is_empty() => self.observation(self.denied(of_probe, None).await),
                    result => self.observation(result),
                }
            }
            result => self.observation(result),
        }
    }

    /// Whether the API server admits a request of the probe for a path other than its two. The node does not exist, so
    /// an admitted request ends with 404 and reaches no kubelet.
    pub async fn is_probe_unconfined(&self) -> Observation<bool> {
        let response = async {
            let request = impersonating(api::get(UNCONFINED_PATH)?, &self.probe_user())?;
            self.calls.call(request).await
        };
        self.observation(match response.await {
            Ok(_) | Err(WriteError::NotFound(_)) => Ok(true),
            Err(WriteError::Forbidden(why)) if !Denial::MayNotImpersonate.matches(&why) => Ok(false),
            Err(error) => Err(error),
        })
    }

    fn probe_user(&self) -> String {
        format!("system:serviceaccount:{}:{}", self.namespace, names::PROBE_ACCOUNT)
    }

    /// Reviews the access of the service with this user name, or else that of the caller.
    async fn denied(&self, needed: BTreeSet<Access>, service: Option<&str>) -> Result<Vec<Access>, WriteError> {
        let reviews = stream::iter(needed).map(|access| async move {
            if self.is_allowed(&access, service).await? {
                return Ok(None);
            }
            if let Some(alternative) = access.alternative()
                && self.is_allowed(&alternative, service).await?
            {
                return Ok(None);
            }
            Ok::<_, WriteError>(Some(access))
        });
        let results: Vec<Option<Access>> = reviews.buffered(PARALLEL_REVIEWS).try_collect().await?;
        Ok(results.into_iter().flatten().collect())
    }

    async fn is_allowed(&self, access: &Access, service: Option<&str>) -> Result<bool, WriteError> {
        let (resource, subresource) = access.resource.split_once('/').unwrap_or((access.resource, ""));
        let mut spec = json!({"resourceAttributes": {
            "verb": access.verb, "group": access.group, "resource": resource, "subresource": subresource,
            "namespace": access.namespace, "name": access.name,
        }});
        let namespace = &self.namespace;
        let probe = (access.account == Some(Account::Probe)).then(|| self.probe_user());
        let Some(service) = service else {
            return self.review_as(probe.as_deref(), api::all::<SelfSubjectAccessReview>(), spec).await;
        };
        spec["user"] = json!(probe.as_deref().unwrap_or(service));
        spec["groups"] =
            json!(["system:authenticated", "system:serviceaccounts", format!("system:serviceaccounts:{namespace}")]);
        self.review(api::all::<SubjectAccessReview>(), spec).await
    }

    /// Creates an access review, and returns whether the access is allowed.
    pub(super) async fn review(&self, reviews: Request, spec: Value) -> Result<bool, WriteError> {
        self.review_as(None, reviews, spec).await
    }

    /// The same while impersonating `user`.
    async fn review_as(&self, user: Option<&str>, reviews: Request, spec: Value) -> Result<bool, WriteError> {
        let mut request = reviews.create(&PostParams::default(), api::body(&json!({"spec": spec}))?)?;
        if let Some(user) = user {
            request = impersonating(request, user)?;
        }
        Ok(self.calls.call(request).await?["status"]["allowed"] == true)
    }

    pub(super) fn observation<T>(&self, result: Result<T, WriteError>) -> Observation<T> {
        let at = self.clock.now();
        match result {
            Ok(value) => Observation::Known { value, at },
            Err(WriteError::NotFound(_)) => Observation::Absent { at },
            Err(error) => {
                let is_forbidden = matches!(error, WriteError::Unauthorized(_) | WriteError::Forbidden(_));
                let kind = if is_forbidden { FailureKind::Forbidden } else { FailureKind::Server };
                Observation::Failed { kind, detail: error.for_read().to_string(), at }
            }
        }
    }
}

pub(super) fn impersonating<B>(mut request: http::Request<B>, user: &str) -> Result<http::Request<B>, WriteError> {
    let user = http::HeaderValue::try_from(user).map_err(http::Error::from);
    request.headers_mut().insert("impersonate-user", user.map_err(kube::core::request::Error::BuildRequest)?);
    Ok(request)
}

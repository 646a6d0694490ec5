//! `[[hooks]]` and `[load_balancers]`: what a run does before the drain, and undoes at its end.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::notify::source;
use super::{HttpAuth, PodSelection, SecretSource, Settings};
use crate::api::meta::selector::Labels;
use crate::api::v1alpha1::HookStage;

/// One `[[hooks]]` entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Hook {
    /// A unique kebab-case name.
    pub name: String,
    /// The scopes that the hook applies to. Empty means all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scopes: Vec<String>,
    /// The nodes that it applies to, in `kubectl -l` syntax. Empty means all.
    #[serde(skip_serializing_if = "PodSelection::is_empty")]
    pub selector: PodSelection,
    /// Seconds allowed for one attempt of either step.
    pub timeout_seconds: i64,
    /// How often the post step is tried before the run is held. The pre step is tried once.
    pub post_attempts: i64,
    /// Whether runs that share the hook may overlap.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub parallel: bool,
    /// The step before the drain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pre: Option<HookStep>,
    /// The step after verification or a rollback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub post: Option<HookStep>,
}

impl Default for Hook {
    fn default() -> Self {
        Self {
            name: String::new(),
            scopes: Vec::new(),
            selector: PodSelection::default(),
            timeout_seconds: 300,
            post_attempts: 3,
            parallel: false,
            pre: None,
            post: None,
        }
    }
}

/// One step of a hook. Validation requires exactly one of the fields.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HookStep {
    /// A Job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job: Option<HookJob>,
    /// An HTTP call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<HookHttp>,
}

/// A Job in namespace `maint-hooks` with one container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HookJob {
    /// The container's image.
    pub image: String,
    /// The command and its arguments, passed unchanged. Empty for the image's own.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// The pod's service account. Without one, the pod has no API token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_account: Option<String>,
    /// Secrets whose keys become environment variables.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub env_from_secrets: Vec<String>,
    /// Further environment variables.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// Secrets to mount, as `name = "directory"`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub mount_secrets: BTreeMap<String, String>,
}

/// A POST request with a JSON body. The keys are those of a webhook receiver.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct HookHttp {
    /// The URL, if it is no secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// File that contains the URL. Like every file, it is read again for each call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url_file: Option<String>,
    /// Environment variable that contains the URL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url_env: Option<String>,
    /// File that contains the signing secret. Without a secret, requests are not signed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_file: Option<String>,
    /// Environment variable that contains the signing secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_env: Option<String>,
    /// File with one `Name: value` header per line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headers_file: Option<String>,
    /// Allows `http://`.
    pub allow_insecure: bool,
    /// Credentials and the CA.
    #[serde(skip_serializing_if = "HttpAuth::is_empty")]
    pub auth: HttpAuth,
}

/// External load balancers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LoadBalancers {
    /// Whether a run excludes its node from them before the drain.
    pub exclude: bool,
    /// Seconds that they get to move their connections.
    pub wait_seconds: i64,
}

impl Default for LoadBalancers {
    fn default() -> Self {
        Self { exclude: false, wait_seconds: 30 }
    }
}

impl LoadBalancers {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Hook {
    /// One of the steps, if the hook has it.
    pub const fn step(&self, stage: HookStage) -> Option<&HookStep> {
        match stage {
            HookStage::Pre => self.pre.as_ref(),
            HookStage::Post => self.post.as_ref(),
        }
    }

    /// Whether the hook applies to a run with this scope on a node with these labels.
    pub fn applies(&self, scope: &str, labels: &Labels) -> bool {
        (self.scopes.is_empty() || self.scopes.iter().any(|other| other == scope))
            && self.selector.selector().matches(labels)
    }

    /// Replaces the values that may be a secret.
    pub(crate) fn redact(&mut self, replacement: &str) {
        for step in self.pre.iter_mut().chain(&mut self.post) {
            let of_job = step.job.iter_mut().flat_map(|job| job.command.iter_mut().chain(job.env.values_mut()));
            for value in of_job.chain(step.http.iter_mut().filter_map(|http| http.url.as_mut())) {
                replacement.clone_into(value);
            }
        }
    }
}

impl HookHttp {
    /// Returns where the URL is, unless it is in the configuration.
    pub fn url_source(&self) -> Option<SecretSource> {
        source(self.url_file.as_ref(), self.url_env.as_ref())
    }

    /// Returns where the signing secret is.
    pub fn key_source(&self) -> Option<SecretSource> {
        source(self.secret_file.as_ref(), self.secret_env.as_ref())
    }
}

impl Settings {
    /// Finds a hook by name.
    pub fn hook(&self, name: &str) -> Option<&Hook> {
        self.hooks.iter().find(|hook| hook.name == name)
    }

    /// Whether a hook needs the permission to create Jobs.
    pub fn has_job_hooks(&self) -> bool {
        self.hooks.iter().flat_map(|hook| hook.pre.iter().chain(&hook.post)).any(|step| step.job.is_some())
    }
}

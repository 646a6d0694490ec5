//! The permissions that `maint doctor` asks the API server about.

use std::collections::BTreeSet;
use std::fmt;

use crate::config::Settings;
use crate::facts::Facts;
use crate::kured::{LockLocations, find_locks};
use crate::matrix::Probe;
use crate::setup::rbac::{self, Account, DeployComponent, RbacScope, RuleTarget};

/// One request that RBAC must allow.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Access {
    /// The service account that needs it; `None` for the user.
    pub account: Option<Account>,
    /// The RBAC verb.
    pub verb: &'static str,
    /// API group; empty for core.
    pub group: &'static str,
    /// The plural name, followed by `/subresource` for a subresource.
    pub resource: &'static str,
    /// The namespace; empty for all.
    pub namespace: String,
    /// The object; empty for all.
    pub name: String,
}

impl Access {
    /// Another permission that is enough in its place.
    pub fn alternative(&self) -> Option<Self> {
        (self.verb == "impersonate").then(|| Self { verb: "create", resource: "serviceaccounts/token", ..self.clone() })
    }
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.resource)?;
        let parts =
            [(" of API group ", self.group), (" named ", self.name.as_str()), (" in ", self.namespace.as_str())];
        parts.iter().filter(|(_, value)| !value.is_empty()).try_for_each(|(word, value)| write!(f, "{word}{value}"))
    }
}

/// What the service accounts need with these settings. Family `actions` checks the permissions for action pods.
pub fn service_access(facts: &Facts, settings: &Settings) -> BTreeSet<Access> {
    let locks = match find_locks(facts) {
        LockLocations::Found(locks) => locks,
        LockLocations::NotInstalled | LockLocations::Unreadable(_) => Vec::new(),
    };
    let reads_logs = settings.matrix.probe == Probe::PodLog;
    let mut needed = BTreeSet::new();
    for permission in rbac::permissions().into_iter().filter(|permission| permission.account.is_service_account()) {
        let RuleTarget::Resource { group, resource, names } = permission.target else { continue };
        if crate::facts::SOURCES.iter().any(|spec| spec.is_best_effort() && spec.group == group) {
            continue;
        }

        let namespace = match permission.scope {
            RbacScope::Cluster => "",
            RbacScope::Namespace(rbac::OWN) => settings.namespace.as_str(),
            RbacScope::Namespace(other) => other,
        };
        let name = names.first().copied().unwrap_or_default();
        let objects: Vec<(&str, &str)> = match permission.component {
            DeployComponent::Kured => locks.iter().map(|lock| (lock.namespace.as_str(), lock.name.as_str())).collect(),
            DeployComponent::PodLog if reads_logs => vec![(settings.matrix.pod_log_namespace.as_str(), name)],
            DeployComponent::Canary if settings.canary.enabled || settings.pre_pulls() => vec![(namespace, name)],
            DeployComponent::Hooks if settings.has_job_hooks() => vec![(namespace, name)],
            DeployComponent::Surge if settings.drain.has_surge() => vec![(namespace, name)],
            DeployComponent::Base if !(permission.account == Account::Probe && reads_logs) => vec![(namespace, name)],
            _ => Vec::new(),
        };
        for (namespace, name) in objects {
            needed.extend(permission.verbs.iter().copied().map(|verb| Access {
                account: Some(permission.account),
                verb,
                group,
                resource,
                namespace: namespace.to_owned(),
                name: name.to_owned(),
            }));
        }
    }
    needed
}

/// What the user needs to install maint.
pub fn install_access(settings: &Settings) -> BTreeSet<Access> {
    const RBAC: &str = "rbac.authorization.k8s.io";
    let kinds = [
        ("apiextensions.k8s.io", "customresourcedefinitions", ""),
        (RBAC, "clusterroles", ""),
        (RBAC, "clusterrolebindings", ""),
        ("apps", "deployments", settings.namespace.as_str()),
    ];
    let needed = kinds.into_iter().map(|(group, resource, namespace)| Access {
        account: None,
        verb: "create",
        group,
        resource,
        namespace: namespace.to_owned(),
        name: String::new(),
    });
    needed.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_surge_needs_to_patch_pods() {
        let mut settings = Settings::default();
        let without = service_access(&Facts::default(), &settings);
        settings.drain.enable_surge();
        let with = service_access(&Facts::default(), &settings);
        assert_eq!(with.difference(&without).map(ToString::to_string).collect::<Vec<_>>(), ["patch pods"]);
    }
}

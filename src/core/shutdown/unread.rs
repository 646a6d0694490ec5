//! The sources that a shutdown could not read. Any of them prevents its success.

use std::fmt;

use crate::api::SourceId;
use crate::config::Settings;
use crate::facts::{Facts, FailureKind, Item, Listed, Observation, longhorn};

/// A source that could not be read in full.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unread {
    /// Why the request failed. `None` if only an object is malformed, so that the others can still be stopped.
    pub(super) failure: Option<FailureKind>,
    what: String,
}

impl fmt::Display for Unread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)
    }
}

impl Unread {
    /// Whether the caller may not read it.
    pub(super) fn is_forbidden(&self) -> bool {
        self.failure == Some(FailureKind::Forbidden)
    }

    /// Those of the sources of a plan.
    pub(super) fn all(facts: &Facts, settings: &Settings) -> Vec<Self> {
        let all = [
            Self::required(SourceId::Nodes, &facts.nodes),
            Self::required(SourceId::TargetPods, &facts.target_pods),
            Self::required(SourceId::DaemonSets, &facts.daemon_sets),
            Self::required(SourceId::ReplicaSets, &facts.replica_sets),
            Self::required(SourceId::StatefulSets, &facts.stateful_sets),
            Self::required(SourceId::Jobs, &facts.jobs),
            Self::required(SourceId::ValidatingWebhooks, &facts.validating_webhooks),
            Self::required(SourceId::MutatingWebhooks, &facts.mutating_webhooks),
            Self::required(SourceId::VolumeAttachments, &facts.volume_attachments),
            Self::required(SourceId::LonghornVolumes, &facts.longhorn_volumes),
            Self::optional(SourceId::LonghornAttachments, &facts.longhorn_attachments),
            Self::optional(SourceId::CnpgClusters, &facts.cnpg_clusters),
            Self::optional(SourceId::PersistentVolumes, &facts.persistent_volumes),
            Self::optional(SourceId::PersistentVolumeClaims, &facts.persistent_volume_claims),
            Self::optional(SourceId::Namespaces, &facts.namespaces),
            Self::optional(SourceId::WebhookServices, &facts.webhook_services),
            Self::optional(SourceId::VolumeServices, &facts.volume_services),
            Self::optional(SourceId::VolumeEndpoints, &facts.volume_endpoints),
            Self::longhorn_elsewhere(facts, settings),
        ];
        all.into_iter().flatten().collect()
    }

    /// Longhorn's volumes are read from the configured namespace, where there are none if it runs in another.
    fn longhorn_elsewhere(facts: &Facts, settings: &Settings) -> Option<Self> {
        let actual = longhorn::namespaces(&facts.daemon_sets).next()?;
        if longhorn::namespaces(&facts.daemon_sets).any(|name| *name == settings.longhorn.namespace) {
            return None;
        }

        let what =
            format!("{}: Longhorn runs in namespace {actual}; set [longhorn] namespace", SourceId::LonghornVolumes);
        Some(Self { failure: None, what })
    }

    /// The sources without which a start cannot return pods. It does without a malformed object.
    pub(super) fn of_start(facts: &Facts) -> impl Iterator<Item = Self> {
        let all = [
            Self::required(SourceId::ConfigMaps, &facts.config_maps),
            Self::required(SourceId::Nodes, &facts.nodes),
            Self::required(SourceId::TargetPods, &facts.target_pods),
            Self::required(SourceId::StatefulSets, &facts.stateful_sets),
            Self::failed(SourceId::Leases, &facts.leases),
            Self::failed(SourceId::ReplicaSets, &facts.replica_sets),
            Self::failed(SourceId::PersistentVolumes, &facts.persistent_volumes),
            Self::failed(SourceId::MutatingWebhooks, &facts.mutating_webhooks),
            Self::failed(SourceId::WebhookServices, &facts.webhook_services),
        ];
        all.into_iter().flatten().filter(|one| one.failure.is_some())
    }

    /// Those of maint's own objects, which only the procedure needs.
    pub(super) fn own(facts: &Facts) -> impl Iterator<Item = Self> {
        let all = [
            Self::failed(SourceId::ConfigMaps, &facts.config_maps),
            Self::failed(SourceId::Maintenances, &facts.maintenances),
            Self::failed("the policy", &facts.shutdown_policy),
        ];
        all.into_iter().flatten()
    }

    fn failed<T>(source: impl fmt::Display, observation: &Observation<T>) -> Option<Self> {
        let Observation::Failed { kind, detail, .. } = observation else { return None };
        Some(Self { failure: Some(*kind), what: format!("{source}: {detail}") })
    }

    /// For a source that is read only if another one shows a need, or that older dumps lack.
    fn optional<T>(source: SourceId, listed: &Listed<T>) -> Option<Self> {
        let malformed = listed.known().into_iter().flatten().find_map(|item| match item {
            Item::Malformed(malformed) => Some(Self { failure: None, what: format!("{source}: {malformed}") }),
            Item::Valid(_) => None,
        });
        malformed.or_else(|| Self::failed(source, listed))
    }

    fn required<T>(source: SourceId, listed: &Listed<T>) -> Option<Self> {
        match listed {
            Observation::NotQueried => {
                Some(Self { failure: Some(FailureKind::Partial), what: format!("{source}: it was not read") })
            }
            _ => Self::optional(source, listed),
        }
    }
}

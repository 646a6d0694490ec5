//! Decides from a cluster's objects in which namespace maint is installed.
//!
//! The ClusterRoleBinding of maint's service account names it. Any tenant can create the other traces, so they count
//! only without that binding, and are never weighed against each other.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::Value;

use super::{LEADING_SECONDS, MAX_NAMES};
use crate::api::names;
use crate::config::Settings;
use crate::facts::{
    ConfigMap, DaemonSet, Deployment, FailureKind, Item, Leadership, Lease, Listed, Metadata, Observation,
};
use crate::kured::{Flag, Flags, container_of};
use crate::state::trust::usual_namespaces;
use crate::text;
use crate::text::host_of;

/// The objects of an installation that a tenant can imitate, from all namespaces that could be read. Unrelated objects
/// are ignored.
#[derive(Debug, Clone, Default)]
pub struct Traces {
    /// The ConfigMaps `maint-state`.
    pub states: Listed<ConfigMap>,
    /// The Leases `maint`.
    pub leases: Listed<Lease>,
    /// The Deployments with maint's label.
    pub deployments: Listed<Deployment>,
}

/// What was read to find the installation.
#[derive(Debug, Clone, Default)]
pub struct Search {
    /// The result of [`bound_namespaces`]; empty if the binding is missing or cannot be read.
    pub bound: BTreeSet<String>,
    /// The objects in namespaces.
    pub traces: Traces,
    /// The DaemonSets in the [`usual_namespaces`]. They matter only if the search [has a gap](Search::gap).
    pub daemon_sets: Listed<DaemonSet>,
    /// How the read of the binding or of a single namespace failed, unless it was forbidden.
    pub other_fault: Option<String>,
}

/// maint's namespace could only be guessed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Ambiguous {
    /// Each of these namespaces may hold the installation.
    #[error(
        "maint's objects exist in several namespaces: {}\n  hint: select maint's namespace with -n NAME",
        text::list(.0, MAX_NAMES)
    )]
    Several(Vec<String>),
    /// The search was incomplete, so the installation may be elsewhere.
    #[error(
        "cannot verify that maint runs in namespace {namespace}: {why}\n  hint: select maint's namespace with -n NAME"
    )]
    Unverified {
        /// The only candidate, or else the default.
        namespace: String,
        /// What could not be read.
        why: String,
    },
}

/// The result of the search.
pub(super) struct Location {
    /// The installation's namespace, or the default if there is none.
    pub namespace: String,
    /// Whether anything points to that namespace.
    pub is_found: bool,
    /// Why the installation may be elsewhere.
    pub doubt: Option<String>,
}

/// The namespaces that a ClusterRoleBinding names, if it is [`names::SERVICE_BINDING`]. Other accounts count only if
/// it lacks maint's own, because an administrator may have added them.
pub fn bound_namespaces(binding: &Value) -> BTreeSet<String> {
    if binding["metadata"]["name"] != names::SERVICE_BINDING {
        return BTreeSet::new();
    }
    let subjects = binding["subjects"].as_array().into_iter().flatten();
    let accounts = subjects.filter(|subject| subject["kind"] == "ServiceAccount");
    let (own, others): (Vec<&Value>, Vec<&Value>) =
        accounts.partition(|account| account["name"] == names::SERVICE_BINDING);
    let accounts = if own.is_empty() { others } else { own };
    accounts.into_iter().filter_map(|account| account["namespace"].as_str()).map(str::to_owned).collect()
}

impl Search {
    /// Why the search may have missed an installation. One that has ever run has a Lease, and one that is down still
    /// has its Deployment, so the user need not be allowed to list all ConfigMaps.
    pub fn gap(&self) -> Option<(FailureKind, &str)> {
        let states = failure(&self.traces.states).filter(|(kind, _)| *kind != FailureKind::Forbidden);
        let failures = [states, failure(&self.traces.leases), failure(&self.traces.deployments)];
        failures.into_iter().flatten().min_by_key(|(kind, _)| *kind == FailureKind::Forbidden)
    }

    /// The error of a read that failed for another reason than a missing permission.
    pub(super) fn fault(&self) -> Option<&str> {
        let Traces { states, leases, deployments } = &self.traces;
        [fault(states), fault(leases), fault(deployments), self.other_fault.as_deref()].into_iter().flatten().next()
    }

    /// The namespaces that the installation may be in, for a user who cannot read the binding.
    pub fn candidates(&self) -> BTreeSet<String> {
        self.traced().into_iter().map(str::to_owned).chain(self.queried_by_kured()).collect()
    }

    /// Finds the namespace. A configuration file has one even if it is the default, which then settles a conflict.
    pub(super) fn locate(&self, has_file: bool) -> Result<Location, Ambiguous> {
        let default = Settings::default().namespace;
        let candidates = Vec::from_iter(if self.bound.is_empty() { self.candidates() } else { self.bound.clone() });
        let gap = if self.bound.is_empty() { self.gap() } else { None };
        let doubt = gap.map(|(_, why)| why.to_owned());
        let certain = |namespace: &str| Ok(Location { namespace: namespace.to_owned(), is_found: true, doubt: None });
        match (candidates.as_slice(), gap) {
            ([], _) => Ok(Location { namespace: default, is_found: false, doubt }),
            ([only], None) => certain(only),
            ([only], _) if *only == default => certain(only),
            ([only], _) if self.has_trace(only) && self.queried_by_kured().contains(only) => certain(only),
            // The roles of viewers and operators never allow the search.
            ([only], Some((FailureKind::Forbidden, _))) => {
                Ok(Location { namespace: only.clone(), is_found: true, doubt })
            }
            ([only], Some((_, why))) => Err(Ambiguous::Unverified { namespace: only.clone(), why: why.to_owned() }),
            (several, _) if has_file && several.contains(&default) => certain(&default),
            (several, _) => Err(Ambiguous::Several(several.to_vec())),
        }
    }

    /// Whether the namespace has any of maint's objects.
    fn has_trace(&self, namespace: &str) -> bool {
        self.traced().contains(namespace)
    }

    /// Whether the namespace has only what an uninstall leaves behind, or nothing.
    pub(super) fn is_abandoned(&self, namespace: &str, now: Timestamp) -> bool {
        let mut deployments = self.traces.deployments.valid().map(|deployment| &deployment.metadata);
        let is_running =
            self.traces.leases.valid().any(|lease| lease.metadata.namespace == namespace && is_held(lease, now))
                || deployments.any(|metadata| metadata.namespace == namespace && has_own_label(metadata));
        !self.has_trace(namespace) || (self.gap().is_none() && !is_running)
    }

    /// The namespaces that have any of maint's objects, however old or malformed.
    fn traced(&self) -> BTreeSet<&str> {
        let default = Settings::default().namespace;
        let maps = self.traces.states.valid().filter(|ConfigMap { metadata, data, .. }| {
            // A dump may have nothing of the installation but its halt.
            let is_halt = metadata.name == names::CONTROL_CONFIG_MAP && data.contains_key(names::CONTROL_HALT_KEY);
            metadata.name == names::STATE_CONFIG_MAP || (is_halt && metadata.namespace == default)
        });
        let leases = self.traces.leases.valid().map(|lease| &lease.metadata).filter(|metadata| is_own_lease(metadata));
        let deployments = self
            .traces
            .deployments
            .valid()
            .map(|deployment| &deployment.metadata)
            .filter(|metadata| has_own_label(metadata));
        let valid = maps.map(|map| &map.metadata).chain(leases).chain(deployments);
        valid
            .map(|metadata| metadata.namespace.as_str())
            .chain(malformed(&self.traces.states, names::STATE_CONFIG_MAP))
            .chain(malformed(&self.traces.leases, names::LEASE).filter(|namespace| *namespace != Lease::NODE_NAMESPACE))
            .chain(malformed(&self.traces.deployments, names::LABEL_OWN_PODS.1))
            .collect()
    }

    /// The namespaces of maint's Service in the `--prometheus-url` of kured. All roles may read it.
    fn queried_by_kured(&self) -> BTreeSet<String> {
        if self.gap().is_none() {
            return BTreeSet::new();
        }
        let sets =
            self.daemon_sets.valid().filter(|set| usual_namespaces().any(|usual| usual == set.metadata.namespace));
        sets.filter_map(|set| {
            let url =
                Flags::from_container(container_of(&set.containers)?, Some("node")).text(Flag::PrometheusUrl).ok()?;
            match host_of(&url).split('.').collect::<Vec<_>>().as_slice() {
                ["maint", namespace] | ["maint", namespace, "svc", ..] => Some((*namespace).to_owned()),
                _ => None,
            }
        })
        .collect()
    }
}

/// Whether this is maint's Lease, and a leader may hold it.
fn is_held(lease: &Lease, now: Timestamp) -> bool {
    is_own_lease(&lease.metadata) && lease.leader_within(LEADING_SECONDS, now) != Leadership::Vacant
}

/// How a list failed, if it did.
pub(super) fn failure<T>(list: &Listed<T>) -> Option<(FailureKind, &str)> {
    match list {
        Observation::Failed { kind, detail, .. } => Some((*kind, detail.as_str())),
        _ => None,
    }
}

/// The error of a list that failed for another reason than a missing permission.
pub fn fault<T>(list: &Listed<T>) -> Option<&str> {
    failure(list).filter(|(kind, _)| *kind != FailureKind::Forbidden).map(|(_, detail)| detail)
}

/// A node may be named `maint`.
fn is_own_lease(metadata: &Metadata) -> bool {
    metadata.name == names::LEASE && metadata.namespace != Lease::NODE_NAMESPACE
}

fn has_own_label(metadata: &Metadata) -> bool {
    let (key, value) = names::LABEL_OWN_PODS;
    metadata.labels.get(key).is_some_and(|label| label == value)
}

/// The namespaces of the malformed objects with this name.
fn malformed<'a, T>(list: &'a Listed<T>, name: &'a str) -> impl Iterator<Item = &'a str> {
    list.known().into_iter().flatten().filter_map(move |item| match item {
        Item::Malformed(malformed) if malformed.object.is_named(name) => malformed.object.namespace.as_deref(),
        _ => None,
    })
}

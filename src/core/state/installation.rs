//! Finds maint in a cluster, and chooses the settings that a subcommand uses.
//!
//! A configuration file takes precedence, then what the leader published. The built-in defaults are the last resort,
//! and are never presented as the cluster's.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use serde::Serialize;

use crate::api::names;
use crate::config::Settings;
use crate::facts::{ConfigMap, Deployment, Leadership, Lease, Listed, Observation};
use crate::state::{Published, QueryResults, VERSION};
use crate::text;

/// A Lease counts as held for at least this many seconds after its renewal. It allows for a hand-over and for clock skew.
const LEADING_SECONDS: i64 = 120;
/// The maximum number of names in a message.
const MAX_NAMES: usize = 5;

/// The objects that reveal an installation, from all namespaces that could be read. Unrelated objects are ignored.
#[derive(Debug, Clone, Default)]
pub struct Traces {
    /// The ConfigMaps `maint-state`.
    pub states: Listed<ConfigMap>,
    /// The Leases `maint`.
    pub leases: Listed<Lease>,
    /// The Deployments with maint's label.
    pub deployments: Listed<Deployment>,
}

/// What the user specified.
#[derive(Debug, Clone, Default)]
pub struct Choice {
    /// `--namespace`
    pub namespace: Option<String>,
    /// The path and content of `--config`.
    pub file: Option<(String, Settings)>,
}

impl Choice {
    /// The namespace that the user named. A file that leaves the default names none.
    pub fn named_namespace(&self) -> Option<&str> {
        let of_file = self.file.as_ref().map(|(_, settings)| settings.namespace.as_str());
        self.namespace.as_deref().or(of_file.filter(|namespace| *namespace != Settings::default().namespace))
    }
}

/// Several installations are equally plausible.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("maint is installed in several namespaces: {}\n  hint: select one with -n NAME", text::list(.0, MAX_NAMES))]
pub struct Ambiguous(pub Vec<String>);

/// Whether maint is installed in the namespace of the settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Presence {
    /// It is.
    Here,
    /// It is installed in these other namespaces.
    Elsewhere(Vec<String>),
    /// It is installed nowhere.
    Absent,
    /// The search failed for this reason.
    Unknown(String),
}

crate::api::names! {
    /// Where settings come from.
    SettingsOrigin, "settings origin", {
        /// `--config`
        File = "file",
        /// The leader published them.
        Cluster = "cluster",
        /// The built-in defaults, which may differ from the leader's settings.
        Defaults = "defaults",
    }
}

/// Which settings a subcommand used. JSON documents have it as `settingsSource`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SettingsSource {
    /// Where they come from.
    pub origin: SettingsOrigin,
    /// maint's namespace.
    pub namespace: String,
    /// The version of the latest leader, if it published one. Release 0.1.0 does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader_version: Option<String>,
    /// The published entries that this version does not understand.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignored: Vec<String>,
    /// A description for users.
    pub message: String,
}

impl fmt::Display for SettingsSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// The installation that a subcommand works with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Installation {
    /// The settings to use. Their `namespace` is the installation's, unless the user named another.
    pub settings: Settings,
    /// Where they come from, and the leader's version.
    pub source: SettingsSource,
    /// Whether maint is installed in that namespace.
    pub presence: Presence,
    /// What the latest leader published, even if a file takes precedence.
    pub published: Option<Published>,
    /// The data of `maint-state`; empty if it was not found.
    pub state: BTreeMap<String, String>,
}

/// The traces in one namespace.
#[derive(Default)]
struct Candidate<'a> {
    leading: bool,
    deployed: bool,
    state: Option<&'a BTreeMap<String, String>>,
}

impl Candidate<'_> {
    /// An uninstall leaves the Lease and the state behind, and another application may have the same name.
    fn rank(&self) -> (bool, u8) {
        (self.leading, u8::from(self.deployed) + u8::from(self.state.is_some()))
    }
}

impl Installation {
    /// Chooses the installation and the settings.
    /// Fails if there are several installations and the user named none.
    pub fn find(traces: &Traces, choice: &Choice, now: Timestamp) -> Result<Self, Ambiguous> {
        let candidates = candidates(traces, now);
        let top = candidates.values().map(Candidate::rank).max();
        let best: Vec<String> = candidates
            .iter()
            .filter(|(_, candidate)| Some(candidate.rank()) == top)
            .map(|(name, _)| (*name).to_owned())
            .collect();
        let default = Settings::default().namespace;
        let namespace = match (choice.named_namespace(), best.as_slice()) {
            (Some(named), _) => named.to_owned(),
            (None, [only]) => only.clone(),
            (None, []) => default,
            (None, several) if choice.file.is_some() && several.contains(&default) => default,
            (None, several) => return Err(Ambiguous(several.to_vec())),
        };
        let own = candidates.get(namespace.as_str());
        let presence = match (own, &traces.states) {
            (Some(own), _) if own.deployed || own.leading || best.contains(&namespace) => Presence::Here,
            _ if !best.is_empty() => Presence::Elsewhere(best),
            (_, Observation::Failed { detail, .. }) => Presence::Unknown(detail.clone()),
            _ => Presence::Absent,
        };
        let state = own.filter(|_| presence == Presence::Here).and_then(|own| own.state).cloned();
        let published = match (&state, &traces.states) {
            (Some(data), _) => Published::read(data),
            (None, Observation::Failed { detail, .. }) => Err(detail.clone()),
            (None, _) => Ok(None),
        };
        Ok(Self::new(choice, namespace, presence, published, state))
    }

    /// The installation of a cluster that could not be searched.
    pub fn unknown(choice: &Choice, why: &str) -> Self {
        let namespace = choice.named_namespace().map_or_else(|| Settings::default().namespace, str::to_owned);
        Self::new(choice, namespace, Presence::Unknown(why.to_owned()), Ok(None), None)
    }

    fn new(
        choice: &Choice,
        namespace: String,
        presence: Presence,
        published: Result<Option<Published>, String>,
        state: Option<BTreeMap<String, String>>,
    ) -> Self {
        let mut ignored = Vec::new();
        let (origin, settings, message) = match (&choice.file, &published) {
            (Some((path, settings)), _) => {
                let note = elsewhere(&namespace, &presence).map(|note| format!("; {note}")).unwrap_or_default();
                (SettingsOrigin::File, settings.clone(), format!("from {path}{note}"))
            }
            (None, Ok(Some(published))) => {
                ignored.clone_from(&published.ignored);
                (SettingsOrigin::Cluster, published.settings.clone(), from_leader(&namespace, published))
            }
            (None, unusable) => {
                let why = why_defaults(&namespace, &presence, unusable.as_ref().err(), state.is_some());
                (SettingsOrigin::Defaults, Settings::default(), format!("built-in defaults, {why}"))
            }
        };
        let published = published.ok().flatten();
        let leader_version = published.as_ref().map(|published| published.version.clone());
        Self {
            settings: Settings { namespace: namespace.clone(), ..settings },
            source: SettingsSource { origin, namespace, leader_version, ignored, message },
            presence,
            published,
            state: state.unwrap_or_default(),
        }
    }

    /// Whether the settings come from the cluster. Their files, variables and URLs are then valid only in the leader's
    /// pod, and must not be used.
    pub fn is_published(&self) -> bool {
        self.source.origin == SettingsOrigin::Cluster
    }

    /// Whether the settings are the leader's or the user's, as opposed to the built-in defaults.
    pub fn is_configured(&self) -> bool {
        self.source.origin != SettingsOrigin::Defaults
    }

    /// The results that replace queries outside the Kubernetes API, if the settings come from the cluster.
    pub fn query_results(&self) -> Option<QueryResults> {
        self.is_published().then(|| QueryResults::read(&self.state))
    }

    /// Explains that the user named a namespace other than the installation's, if so. Writes are then refused.
    pub fn wrong_namespace(&self) -> Option<String> {
        elsewhere(&self.settings.namespace, &self.presence)
    }
}

fn candidates(traces: &Traces, now: Timestamp) -> BTreeMap<&str, Candidate<'_>> {
    let mut found: BTreeMap<&str, Candidate<'_>> = BTreeMap::new();
    for map in traces.states.valid().filter(|map| map.metadata.name == names::STATE_CONFIG_MAP) {
        found.entry(&map.metadata.namespace).or_default().state = Some(&map.data);
    }
    let (key, value) = names::LABEL_OWN_PODS;
    for deployment in traces.deployments.valid() {
        if deployment.metadata.labels.get(key).is_some_and(|label| label == value) {
            found.entry(&deployment.metadata.namespace).or_default().deployed = true;
        }
    }
    for lease @ Lease { metadata, .. } in traces.leases.valid() {
        let renewed = lease.leader_within(LEADING_SECONDS, now) != Leadership::Vacant;
        // A node may be named `maint`.
        if renewed && metadata.name == names::LEASE && metadata.namespace != Lease::NODE_NAMESPACE {
            found.entry(&metadata.namespace).or_default().leading = true;
        }
    }
    found
}

fn elsewhere(namespace: &str, presence: &Presence) -> Option<String> {
    let Presence::Elsewhere(others) = presence else { return None };
    Some(format!("maint is installed in namespace {}, not in {namespace}", text::list(others, MAX_NAMES)))
}

fn from_leader(namespace: &str, Published { version, ignored, .. }: &Published) -> String {
    let leader = format!("from the leader (maint {version} in namespace {namespace})");
    if ignored.is_empty() {
        return leader;
    }
    let ignored = text::list(ignored, MAX_NAMES);
    format!("{leader}, without {ignored}, which maint {VERSION} does not understand; upgrade this program")
}

fn why_defaults(namespace: &str, presence: &Presence, error: Option<&String>, has_state: bool) -> String {
    let remedy = "pass the leader's file with --config";
    match (presence, error) {
        (Presence::Absent, _) => "because no installation of maint was found".to_owned(),
        (Presence::Elsewhere(_), _) => format!("because {}", elsewhere(namespace, presence).unwrap_or_default()),
        (Presence::Unknown(why), _) | (Presence::Here, Some(why)) => {
            format!("not the cluster's, which cannot be read: {why}; {remedy}")
        }
        (Presence::Here, None) if has_state => {
            format!("not the cluster's: the leader in namespace {namespace} is too old to publish them; {remedy}")
        }
        (Presence::Here, None) => {
            format!("not the cluster's: no leader in namespace {namespace} has published them yet; {remedy}")
        }
    }
}

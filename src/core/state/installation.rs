//! Finds maint in a cluster, and chooses the settings that a subcommand uses.
//!
//! A configuration file takes precedence, then what the leader published. The built-in defaults are the last resort,
//! and are never presented as the cluster's. After a failed read, and until a first leader has published its settings,
//! the defaults support no verdict: the settings are [unknown](UnknownSettings).

mod search;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use serde::Serialize;

use crate::api::names;
use crate::config::Settings;
use crate::facts::{Lease, Listed};
use crate::state::{Published, QueryResults, VERSION};
use crate::text;

use search::{Location, failure};

pub use search::{Ambiguous, Search, Traces, bound_namespaces, fault};

/// A Lease counts as held for at least this many seconds after its renewal. It allows for a hand-over and for clock skew.
const LEADING_SECONDS: i64 = 120;
/// The maximum number of names in a message.
const MAX_NAMES: usize = 5;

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

/// Why the settings of a live cluster are unknown. A missing permission is no such cause, because it never ends.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnknownSettings {
    /// A read failed with this error.
    #[error("they cannot be read: {0}")]
    Unread(String),
    /// The first leader is about to publish them.
    #[error("maint was just installed, and its first leader has not started yet")]
    Starting,
}

impl UnknownSettings {
    /// What a user can do about it.
    pub const REMEDY: &'static str = "try again, or pass the leader's file with --config";

    /// The problem as a sentence.
    pub fn describe(&self) -> String {
        format!("maint's settings are unknown, because {self}")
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
    /// Set if the user may not verify the namespace. Nothing may then be stored in it.
    pub doubt: Option<Ambiguous>,
    /// The error that may have hidden the published settings.
    read_error: Option<String>,
}

impl Installation {
    /// Chooses the installation and the settings.
    /// Fails if the user named no namespace, and it could only be guessed.
    pub fn find(search: &Search, choice: &Choice, now: Timestamp) -> Result<Self, Ambiguous> {
        let (namespace, presence, doubt) = match choice.named_namespace() {
            Some(named) => (named.to_owned(), presence_in(named, search, now), None),
            None => {
                let Location { namespace, is_found, doubt } = search.locate(choice.file.is_some())?;
                (namespace, if is_found { Presence::Here } else { not_found(search) }, doubt)
            }
        };
        let mut states = search.traces.states.valid();
        let state = match states
            .find(|map| map.metadata.name == names::STATE_CONFIG_MAP && map.metadata.namespace == namespace)
        {
            Some(map) if presence == Presence::Here => Some(map.data.clone()),
            _ => None,
        };
        let published = match (&state, failure(&search.traces.states)) {
            (Some(data), _) => Published::read(data),
            (None, Some((_, detail))) => Err(detail.to_owned()),
            (None, None) => Ok(None),
        };
        let read_error = match state {
            Some(_) => published.as_ref().err().cloned(),
            None => search.fault().map(str::to_owned),
        };
        let doubt = doubt.map(|why| Ambiguous::Unverified { namespace: namespace.clone(), why });
        let mut found = Self { doubt, read_error, ..Self::new(choice, namespace, presence, published, state) };
        if found.doubt.is_some() && found.presence == Presence::Here {
            found.source.message.push_str("; the namespace is not verified, so name it with -n");
        }
        Ok(found)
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
                let note = elsewhere(&namespace, &presence).map_or_default(|note| format!("; {note}"));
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
        // A file rarely names maint's own image, which the leader reads from its pod.
        let image = settings.image.clone().or_else(|| published.as_ref()?.settings.image.clone());
        Self {
            settings: Settings {
                image,
                namespace: namespace.clone(),
                are_assumed: origin == SettingsOrigin::Defaults,
                ..settings
            },
            source: SettingsSource { origin, namespace, leader_version, ignored, message },
            presence,
            published,
            state: state.unwrap_or_default(),
            doubt: None,
            read_error: None,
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

    /// Whether maint is installed, but no leader's state was found. Only its Lease tells whether it is starting.
    pub fn lacks_state(&self) -> bool {
        self.presence == Presence::Here && self.state.is_empty()
    }

    /// Whether maint was just installed, and its settings are about to be published. Its pods are Ready at once, but the
    /// first leader starts one lease duration after it has created the Lease.
    pub fn is_starting(&self, own_lease: &Listed<Lease>, now: Timestamp) -> bool {
        let mut created = own_lease.valid().filter_map(|lease| lease.metadata.created);
        self.lacks_state() && created.any(|at| now.duration_since(at).as_secs().abs() <= LEADING_SECONDS)
    }

    /// Why the built-in defaults cannot stand in for the settings of a live cluster, if so. The Lease matters only if the
    /// installation [lacks its state](Self::lacks_state).
    pub fn unknown_settings(&self, own_lease: &Listed<Lease>, now: Timestamp) -> Option<UnknownSettings> {
        if self.is_configured() {
            return None;
        }
        match self.read_error.as_deref().or_else(|| fault(own_lease)) {
            Some(error) => Some(UnknownSettings::Unread(error.to_owned())),
            None if self.is_starting(own_lease, now) => Some(UnknownSettings::Starting),
            None => None,
        }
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

/// Whether maint is installed in the namespace that the user named. Only the binding can contradict its traces.
fn presence_in(named: &str, search: &Search, now: Timestamp) -> Presence {
    if !search.bound.is_empty() {
        let is_elsewhere = !search.bound.contains(named) && search.is_abandoned(named, now);
        return if is_elsewhere { Presence::Elsewhere(search.bound.iter().cloned().collect()) } else { Presence::Here };
    }
    if search.candidates().contains(named) {
        return Presence::Here;
    }
    match search.locate(false) {
        Ok(Location { namespace, is_found: true, doubt: None }) => Presence::Elsewhere(vec![namespace]),
        Err(Ambiguous::Several(others)) if search.gap().is_none() => Presence::Elsewhere(others),
        _ => not_found(search),
    }
}

fn not_found(search: &Search) -> Presence {
    let failed = failure(&search.traces.states).or_else(|| search.gap());
    failed.map_or(Presence::Absent, |(_, detail)| Presence::Unknown(detail.to_owned()))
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

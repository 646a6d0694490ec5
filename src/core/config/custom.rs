//! `[[custom]]`: gates that the owner of a cluster writes.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{PodSelection, Settings};
use crate::api::{CustomId, GateId, InternedName, Moment, Policy};

/// Stands for the name of the node that is asked about.
const NODE: &str = "$node";
/// Bytes of an expression, a query, a URL or a runbook.
pub const MAX_SOURCE_BYTES: usize = 4096;
/// Gates of one configuration; all are asked at once.
pub const MAX_GATES: usize = 16;

/// One gate. It has exactly one of `cel`, `promql` and `http`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CustomGate {
    /// Its id in every output, and for `--override`.
    pub id: CustomId,
    /// What its answer is worth, unless `[gates]` says otherwise.
    #[serde(default = "default_policy")]
    pub policy: Policy,
    /// When it is asked.
    #[serde(default = "default_moments")]
    pub moments: Vec<Moment>,
    /// How long its request may take.
    #[serde(default = "default_timeout_seconds")]
    pub timeout_seconds: u64,
    /// What to do when it stops a run. Findings have the first line, `maint explain` all.
    #[serde(default)]
    pub runbook: String,
    /// An expression over objects of the API.
    pub cel: Option<Cel>,
    /// A query of a Prometheus.
    pub promql: Option<PromQl>,
    /// A GET.
    pub http: Option<Http>,
}

const fn default_policy() -> Policy {
    Policy::Require
}

fn default_moments() -> Vec<Moment> {
    vec![Moment::Start]
}

const fn default_timeout_seconds() -> u64 {
    5
}

const fn default_expect() -> Expect {
    Expect::Ones
}

const fn default_status() -> u16 {
    200
}

const fn default_over() -> CelInput {
    CelInput::Each
}

/// An expression over objects of one kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cel {
    /// As in a manifest: `v1`, `apps/v1`.
    pub api_version: InternedName,
    /// As in a manifest.
    pub kind: InternedName,
    /// The plural name, as in rights.
    pub resource: InternedName,
    /// Only objects of this namespace.
    pub namespace: Option<String>,
    /// Only objects of this name.
    pub name: Option<String>,
    /// Only objects with these labels.
    #[serde(default)]
    pub labels: PodSelection,
    /// What the expression is given.
    #[serde(default = "default_over")]
    pub over: CelInput,
    /// What must be true.
    pub expression: String,
    /// Whether a selection without objects is judged too.
    #[serde(default)]
    pub allow_empty: bool,
}

crate::api::names! {
    /// What an expression is given.
    CelInput, "subject", {
        /// One `object` after the other.
        Each = "each",
        /// All at once, as `objects`.
        List = "list",
    }
}

/// An instant query.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PromQl {
    /// The Prometheus: `http://host:port`.
    pub url: String,
    /// The query.
    pub query: String,
    /// Which answer is the good one.
    #[serde(default = "default_expect")]
    pub expect: Expect,
}

crate::api::names! {
    /// The good answer to a query.
    Expect, "expectation", {
        /// At least one sample, and each is 1.
        Ones = "ones",
        /// No sample, as of an alert's rule that does not fire.
        Nothing = "nothing",
    }
}

/// A GET.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Http {
    /// What is fetched.
    pub url: String,
    /// The good status.
    #[serde(default = "default_status")]
    pub status: u16,
    /// Text that the body must have.
    #[serde(default)]
    pub contains: String,
}

/// What a gate asks about one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CustomCheck {
    /// Of the API.
    Cel(Cel),
    /// Of a Prometheus.
    PromQl(PromQl),
    /// Of any server.
    Http(Http),
}

const WHILE_CORDONED: &[Moment] = &[Moment::Handover, Moment::Verify];
const BEFORE_THE_REBOOT: &[Moment] = &[Moment::Start, Moment::Handover];

/// Words that speak of what a run causes or cures, the moments at which it is so, and what it is.
const SELF_DEPENDENCIES: &[(&[&str], &[Moment], &str)] = &[
    (&["unschedulable", "Unschedulable", "taint"], WHILE_CORDONED, "maint has cordoned the node"),
    (&["robustness", "ceph.health", "ceph_health"], WHILE_CORDONED, "storage heals only after the uncordon"),
    (
        &[
            "readyReplicas",
            "availableReplicas",
            "readyInstances",
            "disruptionsAllowed",
            "_replicas_",
            "disruptions_allowed",
        ],
        WHILE_CORDONED,
        "evicted pods may have to wait for the node",
    ),
    (&["reboot_required", "RebootRequired", "kured-reboot"], BEFORE_THE_REBOOT, "the node still waits for its reboot"),
    (&["ALERTS"], Moment::ALL, "alerts may fire because of the maintenance itself"),
    (&["maint.dev", "maint_"], Moment::ALL, "that shows the very run that asks"),
];

impl CustomGate {
    /// Its id among all gates.
    #[must_use]
    pub const fn gate(&self) -> GateId {
        GateId::Custom(self.id)
    }

    /// What its answer is worth under these settings.
    #[must_use]
    pub fn policy_in(&self, settings: &Settings) -> Policy {
        settings.gates.get(&self.gate()).copied().unwrap_or(self.policy)
    }

    /// What it asks, as it is written; none unless that is exactly one thing.
    #[must_use]
    pub fn check(&self) -> Option<CustomCheck> {
        match (&self.cel, &self.promql, &self.http) {
            (Some(cel), None, None) => Some(CustomCheck::Cel(cel.clone())),
            (None, Some(query), None) => Some(CustomCheck::PromQl(query.clone())),
            (None, None, Some(probe)) => Some(CustomCheck::Http(probe.clone())),
            _ => None,
        }
    }

    /// Whether the answer differs from node to node.
    #[must_use]
    pub fn is_per_node(&self) -> bool {
        self.check().is_some_and(|mut check| check.texts().iter().any(|text| text.contains(NODE)))
    }

    /// What it asks about a node. None for a name that no Node can have: that could change the question.
    #[must_use]
    pub fn check_for(&self, node: &str) -> Option<CustomCheck> {
        let plain = |part: &str| !part.is_empty() && part.chars().all(|ch| matches!(ch, 'a'..='z' | '0'..='9' | '-'));
        let mut check = self.check()?;
        for text in check.texts().into_iter().filter(|text| text.contains(NODE)) {
            *text = node.split('.').all(plain).then(|| text.replace(NODE, node))?;
        }
        Some(check)
    }

    /// Why it may wait, at one of these moments, for the very run that waits for it. Told by its words, so a guess.
    #[must_use]
    pub fn self_dependence(&self, moments: &[Moment]) -> Option<String> {
        let text = self.check()?.to_string();
        SELF_DEPENDENCIES.iter().find_map(|(keywords, when, why)| {
            let word = keywords.iter().find(|word| text.contains(**word))?;
            let moment = moments.iter().find(|moment| when.contains(moment))?;
            Some(format!("may depend on what maint itself causes: it reads `{word}` at {moment}, when {why}"))
        })
    }
}

impl CustomCheck {
    /// Whether something looks like the placeholder and is not replaced by the name alone: it would match no node, and a
    /// gate that wants nothing on the node would hold for ever.
    pub(super) fn has_invalid_placeholder(mut self) -> bool {
        let is_typo = |rest: &str| match rest.strip_prefix("node") {
            Some(after) => after.starts_with(|next: char| next.is_ascii_alphanumeric() || next == '_'),
            None => rest.trim_start_matches(['{', '(']).to_ascii_lowercase().starts_with("node"),
        };
        matches!(&self, Self::PromQl(query) if query.url.contains('$'))
            || self.texts().iter().any(|text| text.split('$').skip(1).any(is_typo))
    }

    /// The texts in which `$node` counts.
    fn texts(&mut self) -> Vec<&mut String> {
        match self {
            Self::Cel(cel) => cel.name.iter_mut().chain([&mut cel.expression]).collect(),
            Self::PromQl(query) => vec![&mut query.query],
            Self::Http(probe) => vec![&mut probe.url, &mut probe.contains],
        }
    }
}

impl Http {
    /// Its URL without the query, which may hold a token.
    #[must_use]
    pub fn url_without_query(&self) -> &str {
        self.url.split('?').next().unwrap_or_default()
    }
}

impl Cel {
    /// Which objects, in words.
    #[must_use]
    pub fn selection(&self) -> String {
        let labels = (!self.labels.is_empty()).then(|| self.labels.to_string());
        let mut text = format!("{} ({})", self.resource.as_str(), self.api_version.as_str());
        for (word, part) in [(" named ", &self.name), (" in ", &self.namespace), (" with ", &labels)] {
            text.extend(part.iter().flat_map(|part| [word, part]));
        }
        text
    }
}

impl fmt::Display for CustomCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cel(cel) => write!(f, "`{}` of {}", cel.expression.trim(), cel.selection()),
            Self::PromQl(PromQl { url, query, expect }) => write!(f, "`{}` gives {expect} at {url}", query.trim()),
            Self::Http(probe) if probe.contains.is_empty() => {
                write!(f, "{} answers {}", probe.url_without_query(), probe.status)
            }
            Self::Http(probe) => {
                write!(f, "{} answers {} with `{}`", probe.url_without_query(), probe.status, probe.contains)
            }
        }
    }
}

impl Settings {
    /// The custom gates that are asked at a moment, in the order of the file.
    pub fn custom_at(&self, moment: Moment) -> impl Iterator<Item = &CustomGate> {
        self.custom.iter().filter(move |gate| gate.moments.contains(&moment) && gate.policy_in(self) != Policy::Off)
    }

    /// What is allowed and probably not meant.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let required = self.custom.iter().filter(|gate| gate.policy_in(self) == Policy::Require);
        required
            .filter_map(|gate| Some(format!("gate {} {}", gate.gate(), gate.self_dependence(&gate.moments)?)))
            .collect()
    }
}

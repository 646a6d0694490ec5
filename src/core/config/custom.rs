//! `[[custom]]`: user-defined gates.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{PodSelection, Settings};
use crate::api::{CustomId, GateId, InternedName, Moment, Policy};

/// Placeholder for the name of the target node.
const NODE: &str = "$node";
/// Maximum size in bytes of an expression, query, URL or runbook.
pub const MAX_SOURCE_BYTES: usize = 4096;
/// Maximum number of custom gates. All of them are evaluated concurrently.
pub const MAX_GATES: usize = 16;

/// One gate. It has exactly one of `cel`, `promql` and `http`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CustomGate {
    /// The ID used in output and with `--override`.
    pub id: CustomId,
    /// The gate's policy, unless `[gates]` overrides it.
    #[serde(default = "default_policy")]
    pub policy: Policy,
    /// When the gate is evaluated.
    #[serde(default = "default_moments")]
    pub moments: Vec<Moment>,
    /// Timeout of the gate's request.
    #[serde(default = "default_timeout_seconds")]
    pub timeout_seconds: u64,
    /// What to do when the gate blocks a run. Findings show the first line, and `maint explain` shows all of it.
    #[serde(default)]
    pub runbook: String,
    /// A CEL expression over API objects.
    pub cel: Option<Cel>,
    /// A Prometheus query.
    pub promql: Option<PromQl>,
    /// An HTTP GET request.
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
    /// The objects' API version, such as `v1` or `apps/v1`.
    pub api_version: InternedName,
    /// The objects' kind.
    pub kind: InternedName,
    /// The plural resource name, as in RBAC rules.
    pub resource: InternedName,
    /// Only objects of this namespace.
    pub namespace: Option<String>,
    /// Only objects of this name.
    pub name: Option<String>,
    /// Only objects with these labels.
    #[serde(default)]
    pub labels: PodSelection,
    /// Whether the expression receives each object or the list.
    #[serde(default = "default_over")]
    pub over: CelInput,
    /// The expression that must be true.
    pub expression: String,
    /// Whether an empty selection is evaluated too.
    #[serde(default)]
    pub allow_empty: bool,
}

crate::api::names! {
    /// The input of an expression.
    CelInput, "expression input", {
        /// One `object` at a time.
        Each = "each",
        /// All at once, as `objects`.
        List = "list",
    }
}

/// An instant query.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PromQl {
    /// The Prometheus URL: `http://host:port`.
    pub url: String,
    /// The query.
    pub query: String,
    /// The result that passes.
    #[serde(default = "default_expect")]
    pub expect: Expect,
    /// Credentials and the CA for the Prometheus.
    #[serde(default, skip_serializing_if = "super::HttpAuth::is_empty")]
    pub auth: super::HttpAuth,
}

crate::api::names! {
    /// The query result that passes.
    Expect, "expectation", {
        /// At least one sample, and each is 1.
        Ones = "ones",
        /// No samples, as for an alerting rule that is not firing.
        Nothing = "nothing",
    }
}

/// An HTTP GET request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Http {
    /// The URL to request.
    pub url: String,
    /// The expected status code.
    #[serde(default = "default_status")]
    pub status: u16,
    /// Text that the response body must contain.
    #[serde(default)]
    pub contains: String,
}

/// The check that a custom gate performs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CustomCheck {
    /// A CEL expression over API objects.
    Cel(Cel),
    /// A Prometheus query.
    PromQl(PromQl),
    /// An HTTP request.
    Http(Http),
}

const WHILE_CORDONED: &[Moment] = &[Moment::Handover, Moment::Verify];
const BEFORE_THE_REBOOT: &[Moment] = &[Moment::Start, Moment::Handover];

/// Conditions that a run itself causes or resolves: keywords, the affected moments, and an explanation.
const SELF_DEPENDENCIES: &[(&[&str], &[Moment], &str)] = &[
    (&["unschedulable", "Unschedulable", "taint"], WHILE_CORDONED, "maint has cordoned the node"),
    (&["robustness", "ceph.health", "ceph_health"], WHILE_CORDONED, "storage recovers only after the uncordon"),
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
    (&["reboot_required", "RebootRequired", "kured-reboot"], BEFORE_THE_REBOOT, "the node has not rebooted yet"),
    (&["ALERTS"], Moment::ALL, "alerts may fire because of the maintenance itself"),
    (&["maint.dev", "maint_"], Moment::ALL, "the result includes the run itself"),
];

impl CustomGate {
    /// Returns the gate's ID.
    pub const fn gate(&self) -> GateId {
        GateId::Custom(self.id)
    }

    /// Returns the gate's effective policy.
    pub fn policy_in(&self, settings: &Settings) -> Policy {
        settings.gates.get(&self.gate()).copied().unwrap_or(self.policy)
    }

    /// Returns the check as configured, or `None` unless exactly one is configured.
    pub fn check(&self) -> Option<CustomCheck> {
        match (&self.cel, &self.promql, &self.http) {
            (Some(cel), None, None) => Some(CustomCheck::Cel(cel.clone())),
            (None, Some(query), None) => Some(CustomCheck::PromQl(query.clone())),
            (None, None, Some(probe)) => Some(CustomCheck::Http(probe.clone())),
            _ => None,
        }
    }

    /// Whether the check uses `$node`, so that its result depends on the node.
    pub fn is_per_node(&self) -> bool {
        self.check().is_some_and(|mut check| check.texts().iter().any(|text| text.contains(NODE)))
    }

    /// Returns the check with `$node` substituted. Returns `None` for an invalid node name, which could alter the
    /// check.
    pub fn check_for(&self, node: &str) -> Option<CustomCheck> {
        let mut check = self.check()?;
        for text in check.texts().into_iter().filter(|text| text.contains(NODE)) {
            if !is_node_name(node) {
                return None;
            }
            *text = text.replace(NODE, node);
        }
        Some(check)
    }

    /// Explains why the gate might deadlock by waiting for its own run at one of these moments. This is a keyword
    /// heuristic.
    pub fn self_dependence(&self, moments: &[Moment]) -> Option<String> {
        let text = self.check()?.to_string();
        SELF_DEPENDENCIES.iter().find_map(|(keywords, when, why)| {
            let word = keywords.iter().find(|word| text.contains(**word))?;
            let moment = moments.iter().find(|moment| when.contains(moment))?;
            Some(format!("may depend on the run itself: it reads `{word}` at {moment}, when {why}"))
        })
    }
}

fn is_node_name(name: &str) -> bool {
    name.split('.').all(|part| !part.is_empty() && part.chars().all(|ch| matches!(ch, 'a'..='z' | '0'..='9' | '-')))
}

impl CustomCheck {
    /// Whether the check contains a misspelled `$node`. It would match no node, so a gate that expects no matches would
    /// always pass.
    pub(super) fn has_invalid_placeholder(mut self) -> bool {
        matches!(&self, Self::PromQl(query) if query.url.contains('$'))
            || self.texts().iter().any(|text| text.split('$').skip(1).any(is_misspelled_node))
    }

    /// The fields in which `$node` is substituted.
    fn texts(&mut self) -> Vec<&mut String> {
        match self {
            Self::Cel(cel) => cel.name.iter_mut().chain([&mut cel.expression]).collect(),
            Self::PromQl(query) => vec![&mut query.query],
            Self::Http(probe) => vec![&mut probe.url, &mut probe.contains],
        }
    }
}

/// Whether the text after a `$` resembles `node` without being that word, as in `$nodes` or `${node}`.
fn is_misspelled_node(rest: &str) -> bool {
    match rest.strip_prefix("node") {
        Some(after) => after.starts_with(|next: char| next.is_ascii_alphanumeric() || next == '_'),
        None => rest.trim_start_matches(['{', '(']).to_ascii_lowercase().starts_with("node"),
    }
}

impl Http {
    /// Returns the URL without its query string, which might contain a token.
    pub fn url_without_query(&self) -> &str {
        self.url.split('?').next().unwrap_or_default()
    }
}

impl Cel {
    /// Describes the selected objects.
    pub fn selection(&self) -> String {
        let mut text = format!("{} ({})", self.resource.as_str(), self.api_version.as_str());
        if let Some(name) = &self.name {
            text.extend([" named ", name]);
        }
        if let Some(namespace) = &self.namespace {
            text.extend([" in ", namespace]);
        }
        if !self.labels.is_empty() {
            text.extend([" with ", &self.labels.to_string()]);
        }
        text
    }
}

impl fmt::Display for CustomCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cel(cel) => write!(f, "`{}` on {}", cel.expression.trim(), cel.selection()),
            Self::PromQl(PromQl { url, query, expect, .. }) => {
                write!(f, "`{}` returns {expect} at {url}", query.trim())
            }
            Self::Http(probe) if probe.contains.is_empty() => {
                write!(f, "{} returns {}", probe.url_without_query(), probe.status)
            }
            Self::Http(probe) => {
                write!(f, "{} returns {} with `{}`", probe.url_without_query(), probe.status, probe.contains)
            }
        }
    }
}

impl Settings {
    /// Returns the enabled custom gates for a moment, in file order.
    pub fn custom_at(&self, moment: Moment) -> impl Iterator<Item = &CustomGate> {
        self.custom.iter().filter(move |gate| gate.moments.contains(&moment) && gate.policy_in(self) != Policy::Off)
    }

    /// Returns warnings about settings that are valid but probably unintended.
    pub fn warnings(&self) -> Vec<String> {
        let required = self.custom.iter().filter(|gate| gate.policy_in(self) == Policy::Require);
        required
            .filter_map(|gate| Some(format!("gate {} {}", gate.gate(), gate.self_dependence(&gate.moments)?)))
            .collect()
    }
}

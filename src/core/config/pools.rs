//! `[[pools]]`: groups of nodes with their own windows and limits.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::PodSelection;

/// A group of nodes with its own windows and limits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pool {
    /// A unique kebab-case name.
    pub name: String,
    /// Label selector for the nodes. A node belongs to the first pool that selects it. Empty selects every node.
    #[serde(default)]
    pub selector: PodSelection,
    /// The names of the windows in which its nodes are maintained. Empty means all windows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<String>,
    /// How many of its nodes may be unavailable at once. Replaces `limits.max_unavailable`.
    #[serde(default)]
    pub max_unavailable: NodeLimit,
    /// Maximum number of its nodes that unattended runs start in one window occurrence. Without it there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_nodes_per_window: Option<u32>,
    /// Seconds for which a node still counts against the limit after its run succeeded.
    #[serde(default)]
    pub soak_seconds: i64,
    /// Whether the first node of a window occurrence must succeed and soak before the others start.
    #[serde(default = "default_canary")]
    pub canary: bool,
    /// The node label that names the zone. Empty disables the rule of one zone at a time.
    #[serde(default = "default_zone_label")]
    pub zone_label: String,
}

const fn default_canary() -> bool {
    true
}

fn default_zone_label() -> String {
    "topology.kubernetes.io/zone".to_owned()
}

/// A number of nodes, or a share of a pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeLimit {
    /// A number of nodes.
    Count(u32),
    /// A percentage of the pool's nodes.
    Percent(u32),
}

impl Default for NodeLimit {
    fn default() -> Self {
        Self::Count(1)
    }
}

impl NodeLimit {
    /// The number of nodes in a pool of this size. A percentage is rounded down, but not below 1.
    pub fn of(self, size: u32) -> u32 {
        match self {
            Self::Count(count) => count,
            Self::Percent(percent) => (size.saturating_mul(percent) / 100).max(1),
        }
    }

    /// Like [`Self::of`], but a percentage is rounded up.
    pub fn rounded_up(self, size: u32) -> u32 {
        match self {
            Self::Count(count) => count,
            Self::Percent(percent) => size.saturating_mul(percent).div_ceil(100).max(1),
        }
    }
}

impl fmt::Display for NodeLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count(count) => write!(f, "{count}"),
            Self::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

impl Serialize for NodeLimit {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Count(count) => serializer.serialize_u32(*count),
            Self::Percent(_) => serializer.collect_str(self),
        }
    }
}

impl<'de> Deserialize<'de> for NodeLimit {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(LimitVisitor)
    }
}

struct LimitVisitor;

impl de::Visitor<'_> for LimitVisitor {
    type Value = NodeLimit;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number of nodes such as 2, or a percentage such as \"10%\"")
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<NodeLimit, E> {
        u32::try_from(value).map(NodeLimit::Count).map_err(|_| E::invalid_value(de::Unexpected::Signed(value), &self))
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<NodeLimit, E> {
        u32::try_from(value).map(NodeLimit::Count).map_err(|_| E::invalid_value(de::Unexpected::Unsigned(value), &self))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<NodeLimit, E> {
        let percent = text.strip_suffix('%').and_then(|number| number.parse().ok());
        percent.map(NodeLimit::Percent).ok_or_else(|| E::invalid_value(de::Unexpected::Str(text), &self))
    }
}

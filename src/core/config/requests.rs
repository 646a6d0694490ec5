//! `[requests]`: what requests an unattended reboot, in addition to kured and the node annotation.

use serde::{Deserialize, Serialize};

use super::WindowDuration;
use crate::api::Action;

/// The table `[requests]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RequestSettings {
    /// A node is rebooted once its boot was verified this long ago.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_uptime: Option<WindowDuration>,
    /// Types of node conditions that request a reboot while they are True.
    pub conditions: Vec<String>,
    /// Node labels that request a reboot, as `key` or `key=value`.
    pub labels: Vec<String>,
    /// Whether `/var/run/reboot-required` on a node requests its reboot.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub reboot_required: bool,
    /// The action of these requests. By default it is kured if maint can create its sentinel, and otherwise `pod`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub action: Option<Action>,
}

impl RequestSettings {
    /// Whether nothing is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether maint requests reboots by itself even if nothing on the nodes writes a file.
    pub fn has_trigger_without_file(&self) -> bool {
        self.max_uptime.is_some() || !self.conditions.is_empty() || !self.labels.is_empty()
    }
}

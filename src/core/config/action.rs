//! `[action]`: how nodes are rebooted.

use serde::{Deserialize, Serialize};

/// How nodes are rebooted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ActionSettings {
    /// Action `pod`.
    pub pod: PodAction,
}

/// A short-lived privileged pod runs a command on the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PodAction {
    /// Off by default, because it needs a namespace that admits privileged pods.
    pub enabled: bool,
    /// Namespace of the pod.
    pub namespace: String,
    /// An image with a shell and `nsenter`; empty for maint's own.
    pub image: String,
    /// The command. It runs in the host's namespaces after the boot ID has been checked.
    pub command: Vec<String>,
}

impl Default for PodAction {
    fn default() -> Self {
        Self {
            enabled: false,
            namespace: "maint-actions".to_owned(),
            image: String::new(),
            command: ["systemctl", "reboot"].map(str::to_owned).to_vec(),
        }
    }
}

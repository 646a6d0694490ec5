//! `[shutdown]`: what `maint shutdown` leaves running.

use serde::{Deserialize, Serialize};

/// The table `[shutdown]`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ShutdownSettings {
    /// The namespaces whose pods keep running, in addition to those that the cluster needs.
    pub spare_namespaces: Vec<String>,
}

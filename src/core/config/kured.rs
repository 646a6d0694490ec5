//! `[kured]`: the kured integration.

use serde::{Deserialize, Serialize};

use super::HttpAuth;

/// Settings of the kured integration. kured's own configuration is read from its DaemonSet and pods.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct KuredSettings {
    /// Host names that kured's `--prometheus-url` can use to reach maint, in addition to `maint`, `maint.NAMESPACE` and
    /// `maint.NAMESPACE.svc...`.
    pub hosts: Vec<String>,
    /// URL of a Prometheus (`http://host:port`) whose alerts block runs that use kured, or empty. A failed query
    /// also blocks.
    pub prometheus: String,
    /// Names of alerts that do not block. maint's own alerts never block.
    pub ignore_alerts: Vec<String>,
    /// Credentials and the CA for the Prometheus.
    #[serde(skip_serializing_if = "HttpAuth::is_empty")]
    pub auth: HttpAuth,
    /// The pod that creates kured's sentinel file when a user requests a reboot.
    pub sentinel: SentinelPod,
}

impl KuredSettings {
    /// Returns the server type and the URL of kured's own query, or `None` if no Prometheus is configured.
    pub fn endpoint(&self) -> Option<(&'static str, String)> {
        let base = self.prometheus.trim_end_matches('/');
        (!base.is_empty()).then(|| ("Prometheus", format!("{base}/api/v1/query?query=ALERTS")))
    }
}

/// The pod that creates kured's sentinel file on a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SentinelPod {
    /// Off by default, because it writes to the node. Setting `image` also enables it.
    pub enabled: bool,
    /// Namespace of the pod. It must admit pods with a hostPath volume.
    pub namespace: String,
    /// An image with `/bin/sh`, `cat` and `rm`; empty for maint's own.
    pub image: String,
}

impl SentinelPod {
    /// Whether maint may create the pod, which `maint reboot` needs to trigger kured.
    pub fn is_enabled(&self) -> bool {
        self.enabled || !self.image.is_empty()
    }
}

impl Default for SentinelPod {
    fn default() -> Self {
        Self { enabled: false, namespace: "maint-actions".to_owned(), image: String::new() }
    }
}

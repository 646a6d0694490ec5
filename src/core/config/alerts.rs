//! `[alerts]`: which alerts block a run.

use serde::{Deserialize, Serialize};

use crate::api::Moment;

/// Settings of the `alerts` gate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Alerts {
    /// Alertmanager URL (`http://host:port`), or empty. Silenced alerts are ignored.
    pub alertmanager: String,
    /// Prometheus URL (`http://host:port`), or empty. Used only if no Alertmanager is configured.
    pub prometheus: String,
    /// Names of alerts to ignore.
    pub ignore: Vec<String>,
    /// Values of the `severity` label that count, or empty for all. An alert without the label always counts.
    pub severities: Vec<String>,
    /// When the `alerts` gate is evaluated.
    pub moments: Vec<Moment>,
}

impl Default for Alerts {
    fn default() -> Self {
        Self {
            alertmanager: String::new(),
            prometheus: String::new(),
            ignore: Vec::new(),
            severities: Vec::new(),
            moments: vec![Moment::Start],
        }
    }
}

impl Alerts {
    /// Returns the server type and the URL to query, or `None` if no server is configured.
    pub fn endpoint(&self) -> Option<(&'static str, String)> {
        let of = |base: &str, path: &str| format!("{}{path}", base.trim_end_matches('/'));
        if !self.alertmanager.is_empty() {
            let path = "/api/v2/alerts?active=true&silenced=false&inhibited=false";
            return Some(("Alertmanager", of(&self.alertmanager, path)));
        }
        // The query is ALERTS{alertstate="firing"}.
        let path = "/api/v1/query?query=ALERTS%7Balertstate%3D%22firing%22%7D";
        (!self.prometheus.is_empty()).then(|| ("Prometheus", of(&self.prometheus, path)))
    }
}

//! `[alerts]`: which alerts block a run, and which are silenced during it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::HttpAuth;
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
    /// Credentials and the CA for the Alertmanager or Prometheus.
    #[serde(skip_serializing_if = "HttpAuth::is_empty")]
    pub auth: HttpAuth,
    /// Silences for the target of a run.
    pub silences: SilenceSettings,
}

/// Silences in the Alertmanager for the target of a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SilenceSettings {
    /// Whether maint creates silences.
    pub enabled: bool,
    /// Labels whose value is the name of a node, optionally with a port. Each gets its own silence.
    pub node_labels: Vec<String>,
    /// Labels that a silenced alert must also have, for an Alertmanager that serves several clusters.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub matchers: BTreeMap<String, String>,
}

impl Default for SilenceSettings {
    fn default() -> Self {
        Self { enabled: false, node_labels: vec!["node".to_owned(), "instance".to_owned()], matchers: BTreeMap::new() }
    }
}

impl Default for Alerts {
    fn default() -> Self {
        Self {
            alertmanager: String::new(),
            prometheus: String::new(),
            ignore: Vec::new(),
            severities: Vec::new(),
            moments: vec![Moment::Start],
            auth: HttpAuth::default(),
            silences: SilenceSettings::default(),
        }
    }
}

impl Alerts {
    /// Returns the base URL of the API in which maint creates silences, or `None` if it creates none.
    pub fn silences_api(&self) -> Option<String> {
        self.silences.enabled.then(|| format!("{}/api/v2", self.alertmanager.trim_end_matches('/')))
    }

    /// Returns the server type and the URL to query, or `None` if no server is configured.
    pub fn endpoint(&self) -> Option<(&'static str, String)> {
        if !self.alertmanager.is_empty() {
            // maint's own silences must not hide an alert from the gate, so the reader filters silenced alerts.
            let path = format!("/api/v2/alerts?active=true&silenced={}&inhibited=false", self.silences.enabled);
            return Some(("Alertmanager", join_url(&self.alertmanager, &path)));
        }
        if !self.prometheus.is_empty() {
            // The query is ALERTS{alertstate="firing"}.
            let path = "/api/v1/query?query=ALERTS%7Balertstate%3D%22firing%22%7D";
            return Some(("Prometheus", join_url(&self.prometheus, path)));
        }
        None
    }
}

fn join_url(base: &str, path: &str) -> String {
    format!("{}{path}", base.trim_end_matches('/'))
}

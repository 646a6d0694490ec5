//! A fake Alertmanager with the kube-prometheus alerts that a reboot triggers.

use std::sync::Arc;

use async_trait::async_trait;
use maint_engine::client::Fetch;
use serde_json::{Value, json};

use crate::apiserver::http::Cluster;
use crate::apiserver::object;
use crate::views::is_cordoned;

/// Responds to every URL with the alerts that are firing in the cluster. Alerts fire immediately, without a `for`
/// delay.
#[derive(Debug)]
pub struct Alertmanager(pub Arc<Cluster>);

#[async_trait]
impl Fetch for Alertmanager {
    async fn get(&self, _: &str) -> Result<(u16, Vec<u8>), String> {
        let mut alerts = vec![json!({"labels": {"alertname": "Watchdog", "severity": "none"}})];
        for node in self.0.lock().store.all("", "nodes") {
            let alert =
                |name: &str| json!({"labels": {"alertname": name, "severity": "warning", "node": object::name(node)}});
            alerts.extend(is_cordoned(node).then(|| alert("KubeNodeUnschedulable")));
            alerts.extend((!object::is_true(node, "Ready")).then(|| alert("KubeNodeNotReady")));
        }
        Ok((200, Value::Array(alerts).to_string().into_bytes()))
    }
}

//! Compares the kubelet's versions in a result with those that the node reported.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::apiserver::object;
use crate::invariants::History;
use crate::invariants::views::{self, changes};

/// The kubelet's version in each boot of each node.
#[derive(Debug, Default)]
pub struct Kubelets {
    by_boot_id: BTreeMap<String, String>,
}

impl Kubelets {
    pub fn of(history: &History) -> Self {
        let mut kubelets = Self::default();
        history.replay(|_, step| {
            for change in changes(step, "", "nodes") {
                change.before.iter().chain(&change.after).for_each(|node| kubelets.record(node));
            }
        });
        kubelets
    }

    fn record(&mut self, node: &Value) {
        let boot_id = object::text(node, "/status/nodeInfo/bootID");
        if !self.by_boot_id.contains_key(boot_id) {
            let version = object::text(node, "/status/nodeInfo/kubeletVersion");
            self.by_boot_id.insert(boot_id.to_owned(), version.to_owned());
        }
    }

    /// What is wrong with the result of a run that has succeeded. It must name the versions if, and only if, they differ.
    pub fn false_version(&self, maintenance: &Value) -> Option<String> {
        if views::phase(maintenance) != "Succeeded" {
            return None;
        }
        let version = |boot: &str| self.by_boot_id.get(object::text(maintenance, boot));
        let (before, after) = (version("/status/node/bootIdBefore")?, version("/status/node/bootIdAfter")?);

        let result = object::text(maintenance, "/status/message");
        let is_true = if before == after {
            !result.contains("kubelet v")
        } else {
            result.contains(&format!("kubelet {before} -> {after}"))
        };
        (!is_true).then(|| format!("went from kubelet {before} to {after}, and says: {result}"))
    }
}

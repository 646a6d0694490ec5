//! Lists the workloads of a cluster that a drain would surge.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::config::Settings;
use crate::drain::model::view::{DrainInput, DrainView};
use crate::drain::placement::replacement::ReplacementCheck;
use crate::facts::Facts;

/// The Deployments whose pods would surge, as sorted `namespace/name`. The facts must cover [`crate::drain::SURGE_READS`] for all
/// nodes, and must have been read with these settings.
pub fn surging_workloads(facts: &Facts, settings: &Settings, now: Timestamp) -> Vec<String> {
    let mut found = BTreeSet::new();
    for node in facts.nodes.valid() {
        let input = DrainInput::new(&node.metadata.name, settings, now);
        let Ok(view) = DrainView::build(facts, &input) else { continue };
        let replacements = ReplacementCheck::new(&view, Vec::new());
        let planned = view.to_evict().filter(|entry| entry.surge.is_planned());
        let pods = planned.filter(|entry| replacements.after_drain(entry).is_empty()).map(|entry| entry.pod);
        found.extend(pods.filter_map(|pod| Some(format!("{}/{}", pod.metadata.namespace, pod.deployment()?))));
    }
    found.into_iter().collect()
}

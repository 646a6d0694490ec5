//! Tracks which boots a report covers, and marks them as verified once the report is clear.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::{Input, reports};
use crate::api::{CheckStatus, ReportKind, Verdict};
use crate::config::Settings;
use crate::facts::Node;
use crate::gates::NO_NODE;
use crate::text::hash;

/// Maximum boots in one report, at 24 bytes each. The next post-check covers the rest.
pub(super) const MAX_BOOTS: usize = 8_000;
/// Maximum nodes to annotate per poll.
const MAX_ANNOTATIONS: usize = 200;

/// The `maint.dev/proven` annotation to write on one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedBoot {
    /// The node.
    pub node: String,
    /// Its resourceVersion as read.
    pub resource_version: String,
    /// Its boot ID.
    pub boot_id: String,
    /// When the boot was verified.
    pub at: Timestamp,
}

/// `NODE:BOOT`, as hashes of 32 and 48 bits. A collision in the node hash only causes one extra node to be checked.
pub(super) fn digest(node: &Node) -> String {
    let identity = format!("{} {}", node.metadata.name, node.metadata.uid);
    let boot = hash(&format!("{identity} {}", node.boot_id));
    format!("{:08x}:{:012x}", hash(&identity) & 0xffff_ffff, boot & 0xffff_ffff_ffff)
}

/// The boots that reports cover.
pub(super) struct Boots<'a> {
    boots: BTreeSet<&'a str>,
    nodes: BTreeSet<&'a str>,
}

impl<'a> Boots<'a> {
    pub(super) fn collect(digests: impl IntoIterator<Item = &'a String>) -> Self {
        let boots: BTreeSet<&str> = digests.into_iter().map(String::as_str).collect();
        Self { nodes: boots.iter().map(|digest| node_of(digest)).collect(), boots }
    }

    pub(super) fn has_boot(&self, node: &Node) -> bool {
        self.boots.contains(digest(node).as_str())
    }

    /// Whether any boot of this node is covered.
    pub(super) fn has_node(&self, node: &Node) -> bool {
        self.nodes.contains(node_of(&digest(node)))
    }
}

impl Input<'_> {
    /// The settings, with the nodes ignored that a post-check does not cover.
    pub(super) fn settings_for(&self, check: &CheckStatus) -> Settings {
        let mut settings = self.settings.clone();
        if !check.all_nodes {
            let boots = Boots::collect(&check.boots);
            let others = self.facts.nodes.valid().filter(|node| !boots.has_node(node));
            settings.limits.ignore_nodes.extend(others.map(|node| node.metadata.name.clone()));
        }
        settings
    }
}

fn node_of(digest: &str) -> &str {
    digest.split_once(':').map_or(digest, |(node, _)| node)
}

/// The nodes whose current boot is in a clear report but not yet annotated. A halt or a hold defers the annotation.
pub(super) fn to_annotate(input: &Input<'_>) -> Vec<VerifiedBoot> {
    let mut verified: BTreeMap<&str, Timestamp> = BTreeMap::new();
    for status in reports::of_kind(input.reports, ReportKind::PostCheck).filter_map(|report| report.status.as_ref()) {
        if let (Ok(Verdict::Clear), Some(check)) = (status.verdict.parse(), &status.check) {
            let at = status.made_at.instant().unwrap_or(input.now);
            verified.extend(check.boots.iter().map(|boot| (boot.as_str(), at)));
        }
    }
    if verified.is_empty() || input.facts.maintenances.known().is_none() || !is_free(NO_NODE, input) {
        return Vec::new();
    }
    let in_flight = input.in_flight();
    let mut boots = Vec::new();
    for node in input.facts.nodes.valid().filter(|node| !node.is_verified()) {
        let name = &node.metadata.name;
        let Some(&at) = verified.get(digest(node).as_str()) else { continue };
        if in_flight.contains(name.as_str()) || !is_free(name, input) {
            continue;
        }
        boots.push(VerifiedBoot {
            node: name.clone(),
            resource_version: node.metadata.resource_version.clone(),
            boot_id: node.boot_id.clone(),
            at,
        });
        if boots.len() == MAX_ANNOTATIONS {
            break;
        }
    }
    boots
}

/// Whether gate `control` finds neither a halt nor a hold on the node.
fn is_free(node: &str, input: &Input<'_>) -> bool {
    input.control(node).is_some_and(|finding| !finding.blocks())
}

//! Which boots a report is about, and the proofs that follow once it is clear.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::{Input, reports};
use crate::api::{ReportKind, Verdict};
use crate::facts::Node;
use crate::gates::NO_NODE;
use crate::plan::is_verified;
use crate::text::hash;

/// Boots of one report, 24 bytes each; the next post-check takes the rest.
pub(super) const MAX_BOOTS: usize = 8_000;
/// Nodes that are marked after one look.
const MAX_ANNOTATIONS: usize = 200;

/// Annotation `maint.dev/proven` of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedBoot {
    /// The node.
    pub node: String,
    /// Its resourceVersion as read.
    pub resource_version: String,
    /// Its boot ID.
    pub boot_id: String,
    /// When it was found good.
    pub at: Timestamp,
}

/// `NODE:BOOT` in 32 and 48 bits. Two nodes with the same first half only make one more be judged.
pub(super) fn digest(node: &Node) -> String {
    let identity = format!("{} {}", node.metadata.name, node.metadata.uid);
    let boot = hash(&format!("{identity} {}", node.boot_id));
    format!("{:08x}:{:012x}", hash(&identity) & 0xffff_ffff, boot & 0xffff_ffff_ffff)
}

/// Boots that reports name.
pub(super) struct Boots<'a> {
    boots: BTreeSet<&'a str>,
    nodes: BTreeSet<&'a str>,
}

impl<'a> Boots<'a> {
    pub(super) fn of(digests: impl IntoIterator<Item = &'a String>) -> Self {
        let boots: BTreeSet<&str> = digests.into_iter().map(String::as_str).collect();
        Self { nodes: boots.iter().map(|digest| node_of(digest)).collect(), boots }
    }

    pub(super) fn has_boot(&self, node: &Node) -> bool {
        self.boots.contains(digest(node).as_str())
    }

    /// With this boot or another.
    pub(super) fn has_node(&self, node: &Node) -> bool {
        self.nodes.contains(node_of(&digest(node)))
    }
}

fn node_of(digest: &str) -> &str {
    digest.split_once(':').map_or(digest, |(node, _)| node)
}

/// The nodes whose present boot is in a clear report and not yet on the node. Under a halt or a hold they wait.
pub(super) fn to_annotate(input: &Input<'_>) -> Vec<VerifiedBoot> {
    let mut verified: BTreeMap<&str, Timestamp> = BTreeMap::new();
    for status in reports::of_kind(input.reports, ReportKind::PostCheck).filter_map(|report| report.status.as_ref()) {
        if let (Ok(Verdict::Clear), Some(check)) = (status.verdict.parse(), &status.check) {
            let at = status.made_at.instant().unwrap_or(input.now);
            verified.extend(check.boots.iter().map(|boot| (boot.as_str(), at)));
        }
    }
    let is_free = |node: &str| input.control(node).is_some_and(|finding| !finding.blocks());
    if verified.is_empty() || input.facts.maintenances.known().is_none() || !is_free(NO_NODE) {
        return Vec::new();
    }
    let in_flight = input.in_flight();
    let verified_boot = |node: &Node| {
        let (name, at) = (&node.metadata.name, *verified.get(digest(node).as_str())?);
        (!in_flight.contains(name.as_str()) && is_free(name)).then(|| VerifiedBoot {
            node: name.clone(),
            resource_version: node.metadata.resource_version.clone(),
            boot_id: node.boot_id.clone(),
            at,
        })
    };
    input.facts.nodes.good().filter(|node| !is_verified(node)).filter_map(verified_boot).take(MAX_ANNOTATIONS).collect()
}

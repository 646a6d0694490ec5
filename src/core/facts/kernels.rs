//! Since when each node has run its kernel. A node that gets no updates requests no reboot, so nothing else shows that.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Facts, Node};
use crate::api::{Document, after, names};
use crate::config::Settings;

/// The days after which a kernel counts as old. `runbooks/operations/old-kernel.md` compares it with the releases.
pub(crate) const OLD_KERNEL_DAYS: i64 = 90;

/// Key `kernels` of ConfigMap `maint-state`, by node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Kernels(BTreeMap<String, Kernel>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Kernel {
    version: String,
    /// The earliest time at which the node is known to have run it.
    since: Timestamp,
}

impl Document for Kernels {
    const KIND: &'static str = names::STATE_KERNELS_KEY;
}

impl Kernels {
    /// The leader's record. One that cannot be parsed is replaced.
    pub(crate) fn stored(facts: &Facts, settings: &Settings) -> Self {
        let text = facts.config_map(settings, names::STATE_CONFIG_MAP).and_then(|map| map.data.get(Self::KIND));
        text.and_then(|text| Self::parse(text).ok()).unwrap_or_default()
    }

    /// The record for the nodes as they are now.
    pub(crate) fn updated(&self, facts: &Facts, settings: &Settings, now: Timestamp) -> Self {
        let nodes = facts.nodes.valid().filter(|node| !node.is_ignored(settings) && !node.kernel_version.is_empty());
        Self(nodes.map(|node| (node.metadata.name.clone(), self.current(node, now))).collect())
    }

    fn current(&self, node: &Node, now: Timestamp) -> Kernel {
        let verified = node.verified_boot().filter(|verified| verified.boot_id == node.boot_id);
        let mut times = self.running_since(node).into_iter().chain(verified.map(|verified| verified.at));

        // A time before the node existed, or in the future, is from a wrong clock or of another machine.
        let since = times.find(|since| Some(*since) >= node.metadata.created && *since <= after(now, 86_400));
        Kernel { version: node.kernel_version.clone(), since: since.unwrap_or(now) }
    }

    /// The recorded time, unless the node has changed its kernel.
    fn running_since(&self, node: &Node) -> Option<Timestamp> {
        let known = self.0.get(&node.metadata.name)?;
        (known.version == node.kernel_version).then_some(known.since)
    }

    /// The nodes that still run an old kernel, each with its age in days.
    pub(crate) fn old<'a>(&self, facts: &'a Facts, now: Timestamp) -> Vec<(&'a Node, i64)> {
        let mut old = Vec::new();
        for node in facts.nodes.valid() {
            let Some(since) = self.running_since(node) else { continue };
            let days = now.duration_since(since).as_hours() / 24;
            if days >= OLD_KERNEL_DAYS {
                old.push((node, days));
            }
        }
        old
    }
}

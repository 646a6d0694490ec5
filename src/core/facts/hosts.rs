//! Reads the service's record of the hosts.

use super::{ConfigMap, Constraints, Facts, Node, Pod, Taints};
use crate::api::{Document as _, HostRecord, HostRecords, Shutdown, names};
use crate::config::Settings;

impl Facts {
    /// A record that cannot be parsed is empty, and is replaced by the next.
    pub fn host_records(&self, settings: &Settings) -> HostRecords {
        self.config_map(settings, names::STATE_CONFIG_MAP).and_then(records_in).unwrap_or_default()
    }

    /// Whether the pod's node and all others that admit it are known to mount the same network share at a host path.
    pub fn is_on_share(&self, path: &str, pod: &Pod) -> bool {
        // Only a dump can have several, from different namespaces. None of them is trusted then.
        let mut states = self.config_maps.valid().filter(|map| map.metadata.name == names::STATE_CONFIG_MAP);
        let (Some(records), None) = (states.next().and_then(records_in), states.next()) else { return false };

        let share_on = |node: &Node| records.of(node)?.status.latest_report()?.share_of(path);
        let own = pod.node_name.as_deref().and_then(|name| self.nodes.named(name)).and_then(share_on);

        let constraints = Constraints::for_pod(pod, self);
        let mut admitting = self.nodes.valid().filter(|node| constraints.allow(node, Taints::Lasting));
        own.is_some() && self.nodes.is_complete() && admitting.all(|node| share_on(node) == own)
    }
}

fn records_in(state: &ConfigMap) -> Option<HostRecords> {
    HostRecords::parse(state.data.get(names::STATE_HOSTS_KEY)?).ok()
}

impl HostRecords {
    /// Whether a Ready node is about to have the report that its next boot is compared with. A report from before this
    /// shutdown lacks the disks that were mounted since.
    pub fn expects_report(&self, shutdown: &Shutdown, facts: &Facts) -> bool {
        let mut records = facts.nodes.valid().filter(|node| node.is_ready()).filter_map(|node| self.of(node));
        records.any(|HostRecord { status, shutdown: examined_for, .. }| {
            let is_current = *examined_for == Some(shutdown.since) && status.started_at.is_none();
            status.skipped.is_empty() && status.error.is_empty() && !(is_current && status.before.is_some())
        })
    }

    /// The record of this Node, and not of an earlier one with its name.
    pub fn of(&self, node: &Node) -> Option<&HostRecord> {
        self.0.get(&node.metadata.name).filter(|record| record.uid == node.metadata.uid)
    }
}

//! Decides whether a stopped pod must wait for a disk of its node. A node is Ready without its data disk, and a pod
//! that starts there writes to the empty directory beneath it.

use super::waiting::WaitCause;
use crate::api::host::overlaps;
use crate::api::{HostRecords, Policy, StoppedPod};
use crate::config::Settings;
use crate::facts::{Facts, Node};
use crate::gates::host::{GATE, lost_paths};

/// After so many reports without a disk, it is not just mounted late.
const LASTING_REPORTS: i64 = 3;

/// What the examinations of the hosts have found. It is empty unless gate `host` is required.
pub(super) struct Disks(HostRecords);

impl Disks {
    pub(super) fn from_facts(facts: &Facts, settings: &Settings) -> Self {
        match GATE.policy(settings) {
            Policy::Require => Self(facts.host_records(settings)),
            _ => Self(HostRecords::default()),
        }
    }

    /// The mounts of the pod that its node has lost.
    pub(super) fn missing(&self, stopped: &StoppedPod, node: &Node) -> Option<WaitCause> {
        let host = self.0.of(node)?;
        let (before, after) = host.reports()?;
        let mut lost = lost_paths(before, after);
        lost.retain(|mount| stopped.host_paths.iter().any(|path| overlaps(mount, path)));
        if lost.is_empty() {
            return None;
        }

        let is_lasting = host.status.retries >= LASTING_REPORTS;
        Some(WaitCause::MissingDisk { mounts: lost.into_iter().cloned().collect(), is_lasting })
    }

    /// Whether the pod uses a path of a host that is about to be examined.
    pub(super) fn awaits_report(&self, stopped: &StoppedPod, node: &Node) -> bool {
        !stopped.host_paths.is_empty() && self.0.of(node).is_some_and(|host| host.lacks_report_of(&node.boot_id))
    }

    /// Whether an examination would show that the node has returned without a disk of the pod.
    pub(super) fn can_check(&self, stopped: &StoppedPod, node: &Node) -> bool {
        let uses_disk = !stopped.host_paths.is_empty() && !stopped.is_on_share;
        uses_disk && self.0.of(node).is_some_and(|host| host.status.before.is_some())
    }
}

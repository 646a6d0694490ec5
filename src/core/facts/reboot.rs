//! The fields of a Maintenance that say which boot it ends and which one follows.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::api::Time;
use crate::api::v1alpha1::MaintenanceStatus;

/// The reboot of a run.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Reboot {
    /// `status.reboots`: the boot ID must change.
    pub is_required: bool,
    /// Whether `status.committedAt` is set.
    pub is_committed: bool,
    /// `status.returnedAt`
    pub returned_at: Option<Timestamp>,
    /// `status.node.bootIdBefore`; empty before the start.
    pub boot_id_before: String,
    /// `status.node.bootIdAfter`; empty until the node has returned.
    pub boot_id_after: String,
    /// `status.node.devicesBefore`
    pub devices_before: BTreeMap<String, i64>,
    /// `status.host.reportedKernel`
    pub reported_kernel: String,
    /// Whether `status.host.startedAt` is set: an examination of the host is in progress.
    pub is_examining: bool,
}

impl Reboot {
    pub(super) fn new(status: &MaintenanceStatus) -> Self {
        let mut reboot = Self {
            is_required: status.reboots,
            is_committed: status.committed_at.is_some(),
            returned_at: status.returned_at.as_ref().and_then(Time::instant),
            ..Self::default()
        };
        if let Some(node) = &status.node {
            reboot.boot_id_before = node.boot_id_before.clone();
            reboot.boot_id_after = node.boot_id_after.clone();
            reboot.devices_before = node.devices_before.clone();
        }
        if let Some(host) = &status.host {
            reboot.reported_kernel = host.reported_kernel.clone();
            reboot.is_examining = host.started_at.is_some();
        }
        reboot
    }
}

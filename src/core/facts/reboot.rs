//! The fields of a Maintenance that say which boot it ends and which one follows.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{Fields, Malformed};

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
    pub(super) fn decode(status: &Fields<'_>) -> Result<Self, Malformed> {
        let node = status.optional_object("node")?;
        let boot_id = |key: &str| node.as_ref().map_or(Ok(None), |node| node.optional_str(key));
        // These only prevent a repeated warning and add a read, so invalid ones do not make the run unreadable.
        let host = status.optional_object("host").ok().flatten();
        let of_host = |key: &str| host.as_ref()?.optional_str(key).ok().flatten();
        Ok(Self {
            reported_kernel: of_host("reportedKernel").unwrap_or_default().to_owned(),
            is_examining: of_host("startedAt").is_some(),
            is_required: status.optional_bool("reboots")? == Some(true),
            is_committed: status.optional_str("committedAt")?.is_some(),
            // It only supplies a date.
            returned_at: status.optional_time("returnedAt").ok().flatten(),
            boot_id_before: boot_id("bootIdBefore")?.unwrap_or_default().to_owned(),
            boot_id_after: boot_id("bootIdAfter")?.unwrap_or_default().to_owned(),
            devices_before: node
                .as_ref()
                .map(|node| node.integer_map("devicesBefore"))
                .transpose()?
                .unwrap_or_default(),
        })
    }
}

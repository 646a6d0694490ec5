//! What a leader measures in memory during a run.

pub mod dns;
pub mod downtime;

use crate::api::v1alpha1::{FindingStatus, MaintenanceStatus};
use crate::gates::predicts_api_outage;

/// Whether the gates predicted at the start that the API goes down with the node.
pub fn expects_outage(status: &MaintenanceStatus) -> bool {
    status.baseline.iter().filter_map(FindingStatus::parse).any(|finding| predicts_api_outage(&finding))
}

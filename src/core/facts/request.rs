//! The fields of a Maintenance that say what was requested.

use crate::api::RequestCause;
use crate::api::v1alpha1::{MaintenanceSpec, MaintenanceStatus, Roll, describe_request, describe_requester};

/// The request behind a Maintenance.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Request {
    /// `spec.cause`. `None` for a manual run and for kured's request.
    pub cause: Option<RequestCause>,
    /// With a cause: `spec.requestedBy` and `spec.reason`.
    pub description: Option<String>,
    /// `spec.bootID`; empty if it is not set.
    pub boot_id: String,
    /// `spec.roll`
    pub roll: Option<Roll>,
    /// `spec.startTimeoutSeconds`
    pub start_timeout_seconds: Option<i64>,
    /// Whether `spec.cancel` is set.
    pub is_cancelled: bool,
    /// Whether a program has claimed the action, and has not reported its end.
    pub has_running_command: bool,
    /// Whether the run has left Pending for Cordoning, which sets `status.node`.
    pub has_started: bool,
}

impl Request {
    pub(super) fn new(spec: &MaintenanceSpec, status: &MaintenanceStatus) -> Self {
        let cause = spec.own_cause();
        let mut description = None;
        if cause.is_some() {
            description = Some(describe_request(&describe_requester(&spec.author(), cause), &spec.reason));
        }
        Self {
            cause,
            description,
            boot_id: spec.boot_id.clone().unwrap_or_default(),
            roll: spec.roll.clone(),
            start_timeout_seconds: spec.start_timeout_seconds,
            is_cancelled: spec.cancel.is_some(),
            has_running_command: spec.claimed.is_some() && spec.action_done.is_none(),
            has_started: status.node.is_some(),
        }
    }
}

//! The fields of a Maintenance that say what was requested.

use super::{Fields, Malformed};
use crate::api::v1alpha1::{Roll, describe_request, describe_requester};
use crate::api::{Author, RequestCause, Trigger, migration};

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

fn roll(fields: &Fields<'_>) -> Result<Roll, Malformed> {
    Ok(Roll { id: fields.str("id")?.to_owned(), position: fields.i64("position")?, size: fields.i64("size")? })
}

impl Request {
    pub(super) fn decode(spec: &Fields<'_>, status: &Fields<'_>) -> Result<Self, Malformed> {
        let text = |key: &str| spec.optional_str(key).map(Option::unwrap_or_default);
        let (mut cause, mut description) = (None, None);
        // A snapshot keeps what is read, and does not need the users and reasons of manual runs.
        if text("trigger")? != Trigger::Manual.as_str() {
            let by = text("requestedBy")?;
            cause = match spec.optional_str("cause")? {
                Some(cause) => cause.parse().ok(),
                None => migration::request_cause(by),
            };
            if cause.is_some() {
                let author = Author::new(by, spec.optional_str("requestedByUsername")?);
                description = Some(describe_request(&describe_requester(&author, cause), text("reason")?));
            }
        }
        Ok(Self {
            cause,
            description,
            boot_id: text("bootID")?.to_owned(),
            roll: spec.optional_object("roll")?.as_ref().map(roll).transpose()?,
            start_timeout_seconds: spec.optional_i64("startTimeoutSeconds")?,
            is_cancelled: spec.optional_object("cancel")?.is_some(),
            has_running_command: spec.optional_object("claimed")?.is_some()
                && spec.optional_object("actionDone")?.is_none(),
            has_started: status.optional_object("node")?.is_some(),
        })
    }
}

//! What an unattended request stands for.

use super::MaintenanceSpec;
use crate::api::{Lenient, Trigger};

crate::api::names! {
    /// What made an unattended request, other than kured.
    RequestCause, "cause", {
        /// `maint reboot --tonight`.
        User = "user",
        /// The node annotation `maint.dev/reboot-requested`.
        Annotation = "annotation",
        /// A node condition in `[requests] conditions`.
        Condition = "condition",
        /// A node label in `[requests] labels`.
        Label = "label",
        /// `[requests] max_uptime`.
        Uptime = "uptime",
    }
}

impl RequestCause {
    /// Reads `spec.cause`. Release 0.1.0 named the annotation only in `spec.requestedBy`.
    pub(crate) fn of(cause: Option<&str>, requested_by: &str) -> Option<Self> {
        match cause {
            Some(cause) => cause.parse().ok(),
            None => (requested_by == Self::Annotation.as_str()).then_some(Self::Annotation),
        }
    }
}

/// `max_uptime: the node has been up for more than 30d`
pub(crate) fn describe_request(requested_by: &str, reason: &str) -> String {
    if reason.is_empty() { requested_by.to_owned() } else { format!("{requested_by}: {reason}") }
}

impl MaintenanceSpec {
    /// The cause of an unattended request. `None` for a manual run and for kured's request.
    pub fn own_cause(&self) -> Option<RequestCause> {
        let cause = self.cause.as_ref().map(Lenient::as_str);
        RequestCause::of(cause, &self.requested_by).filter(|_| self.trigger != Trigger::Manual)
    }

    /// Who or what made a request that has an [own cause](Self::own_cause), and why.
    pub fn own_request(&self) -> Option<String> {
        self.own_cause().map(|_| describe_request(&self.requested_by, &self.reason))
    }
}

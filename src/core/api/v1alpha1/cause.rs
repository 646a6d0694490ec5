//! Who or what made a request.

use super::{MaintenanceSpec, Override};
use crate::api::{Author, Lenient, Trigger, names};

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
        /// The file of `[requests] reboot_required`.
        RebootRequired = "reboot-required",
    }
}

/// Names the requester. The service's own requests name kured or a trigger, which is no user and needs no verification.
pub(crate) fn describe_requester(author: &Author, cause: Option<RequestCause>) -> String {
    let name = author.by.as_str();
    let is_own = match cause {
        None => name == names::REQUESTED_BY_KURED,
        Some(RequestCause::User) => false,
        Some(RequestCause::Uptime) => name == names::REQUESTED_BY_UPTIME,
        Some(cause) => name.split(' ').next() == Some(cause.as_str()),
    };
    if is_own && author.username.is_none() { name.to_owned() } else { author.to_string() }
}

/// `max_uptime: the node has been up for more than 30d`
pub(crate) fn describe_request(requested_by: &str, reason: &str) -> String {
    if reason.is_empty() { requested_by.to_owned() } else { format!("{requested_by}: {reason}") }
}

impl MaintenanceSpec {
    /// Whether the request has an override of this gate.
    pub fn overrides_gate(&self, gate: crate::api::GateId) -> bool {
        self.overrides.iter().any(|overridden| overridden.gate == gate.as_str())
    }

    /// The cause of an unattended request. `None` for a manual run and for kured's request.
    pub fn own_cause(&self) -> Option<RequestCause> {
        if self.trigger == Trigger::Manual {
            return None;
        }
        self.cause.as_ref().and_then(Lenient::known)
    }

    /// The author of the request and of its overrides.
    pub fn author(&self) -> Author {
        Author::new(&self.requested_by, self.requested_by_username.as_deref())
    }

    /// Records the author of the request and of its overrides.
    pub fn set_author(&mut self, author: &Author) {
        self.requested_by.clone_from(&author.by);
        self.requested_by_username.clone_from(&author.username);
        for entry in &mut self.overrides {
            entry.by.clone_from(&author.by);
        }
    }

    /// The author of an override, which can be set only when the Maintenance is created.
    pub fn author_of(&self, entry: &Override) -> Author {
        Author::new(&entry.by, self.requested_by_username.as_deref())
    }

    /// Who or what made the request, for messages. `None` if the spec does not say.
    pub fn requester(&self) -> Option<String> {
        let author = self.author();
        if author == Author::default() {
            None
        } else if self.trigger == Trigger::Manual {
            Some(author.to_string())
        } else {
            Some(describe_requester(&author, self.own_cause()))
        }
    }

    /// `requested by NAME: REASON`, without the parts that the spec does not have.
    pub(crate) fn requested(&self) -> String {
        let by = self.requester().map_or_default(|by| format!(" by {by}"));
        match self.reason.trim_end_matches('.') {
            "" => format!("requested{by}"),
            reason => format!("requested{by}: {reason}"),
        }
    }

    /// Who or what made a request that has an [own cause](Self::own_cause), and why.
    pub fn own_request(&self) -> Option<String> {
        self.own_cause().map(|cause| describe_request(&describe_requester(&self.author(), Some(cause)), &self.reason))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_the_service_need_no_verification() {
        let rows = [
            ("unattended", None, "kured", None, Some("kured")),
            ("unattended", Some("annotation"), "annotation", None, Some("annotation")),
            ("unattended", Some("label"), "label a=b", None, Some("label a=b")),
            ("unattended", Some("uptime"), "max_uptime", None, Some("max_uptime")),
            ("unattended", None, "anna", None, Some("anna (self-reported name)")),
            ("unattended", Some("label"), "anna", None, Some("anna (self-reported name)")),
            ("unattended", Some("user"), "user", None, Some("user (self-reported name)")),
            ("unattended", None, "kured", Some("ci"), Some("ci (as kured)")),
            ("manual", None, "kured", None, Some("kured (self-reported name)")),
            ("manual", None, "anna", Some("anna"), Some("anna")),
            ("manual", None, "", None, None),
        ];
        for (trigger, cause, by, username, expected) in rows {
            let mut spec =
                MaintenanceSpec { trigger: trigger.into(), cause: cause.map(Into::into), ..MaintenanceSpec::default() };
            spec.set_author(&Author::new(by, username));
            assert_eq!(spec.requester().as_deref(), expected, "{spec:?}");
        }
    }
}

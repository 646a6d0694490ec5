//! Classifies the API server's refusals. Their status codes are ambiguous, so only the message tells them apart.

/// What precedes the cause in the message of a 403.
const FORBIDDEN: &str = "is forbidden: ";

/// The starts of the causes that the API server's own admission plugins give for a pod.
const SAFE_CAUSES: [&str; 10] = [
    "exceeded quota",
    "violates PodSecurity",
    "error looking up service account",
    "no PriorityClass with name",
    "pod rejected: RuntimeClass",
    "failed quota",
    "maximum ",
    "minimum ",
    "unable to create new content in namespace",
    "pod node label selector conflicts",
];
/// What follows the URL of a webhook whose Service has no endpoints.
const NO_ENDPOINTS: &str = "\": no endpoints available";
/// Stands for a message that is not known to be safe.
const OTHER_ERROR: &str = "`kubectl describe replicaset` shows the error";

/// Why the API server has refused a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Denial {
    /// A ValidatingAdmissionPolicy has denied it.
    Policy {
        /// The API server has not found the policy's parameter.
        lacks_parameter: bool,
    },
    /// An admission webhook has denied it.
    Webhook,
    /// An admission webhook could not be called.
    WebhookFailed {
        /// Its Service has no endpoints.
        lacks_endpoints: bool,
    },
    /// The caller may not act as another user.
    MayNotImpersonate,
    /// The caller may not create the object, so admission has not seen it.
    MayNotCreate,
    /// It exceeds a ResourceQuota.
    Quota,
    /// The pod violates the Pod Security level of its namespace.
    PodSecurity,
    /// The pod to evict has more than one PodDisruptionBudget.
    OverlappingBudgets,
    /// It is forbidden for another reason, such as a missing PriorityClass.
    Forbidden,
}

impl Denial {
    /// Classifies a message. Webhooks and policies come first, because their own text can contain anything.
    pub fn classify(message: &str) -> Option<Self> {
        let kinds = [
            ("denied the request", Self::Webhook),
            ("ValidatingAdmissionPolicy '", Self::Policy { lacks_parameter: message.contains("no params found") }),
            (
                "failed calling webhook",
                Self::WebhookFailed { lacks_endpoints: message.contains("no endpoints available") },
            ),
            ("cannot impersonate", Self::MayNotImpersonate),
            ("cannot create resource", Self::MayNotCreate),
            ("exceeded quota", Self::Quota),
            ("PodSecurity", Self::PodSecurity),
            ("more than one PodDisruptionBudget", Self::OverlappingBudgets),
            (FORBIDDEN, Self::Forbidden),
        ];
        let (quoting, others) = kinds.split_at(3);
        let position = |(part, kind): &(&str, Self)| Some((message.find(part)?, *kind));

        let first = quoting.iter().filter_map(position).min_by_key(|(at, _)| *at);
        first.or_else(|| others.iter().find_map(position)).map(|(_, kind)| kind)
    }

    /// Whether the message is of this kind.
    pub fn matches(self, message: &str) -> bool {
        Self::classify(message) == Some(self)
    }

    /// The part of a message that cannot quote the refused object. It has the same kind, and is its own safe part.
    pub fn safe_part(message: &str) -> &str {
        let up_to = |end: &str| message.find(end).map_or(OTHER_ERROR, |at| &message[..at + end.len()]);
        match Self::classify(message) {
            Some(Self::Webhook) => up_to("denied the request"),
            Some(Self::Policy { .. }) => up_to("denied request"),
            // No webhook has answered, so the API server has worded all of it.
            Some(Self::WebhookFailed { lacks_endpoints: true }) if message.contains(NO_ENDPOINTS) => message,
            Some(Self::WebhookFailed { .. }) => {
                // The webhook's name ends before its response.
                message.find("\": ").map_or(message, |at| &message[..=at])
            }
            Some(Self::Forbidden | Self::Quota | Self::PodSecurity)
                if SAFE_CAUSES.iter().any(|cause| Self::cause(message).starts_with(cause)) =>
            {
                message
            }
            _ => OTHER_ERROR,
        }
    }

    /// The message without the name of the refused object.
    pub fn cause(message: &str) -> &str {
        message.split_once(FORBIDDEN).map_or(message, |(_, cause)| cause)
    }
}

#[cfg(test)]
mod tests {
    use super::Denial::{self, *};

    #[test]
    fn the_safe_part_has_no_text_of_a_webhook_a_policy_or_a_field() {
        let rows = [
            ("admission webhook \"w\" denied the request: KEY=hunter2", "webhook \"w\" denied the request"),
            ("ValidatingAdmissionPolicy 'p' with binding 'b' denied request: hunter2", "'b' denied request"),
            ("failed calling webhook \"w\": the server said hunter2", "failed calling webhook \"w\""),
            ("spec.containers[0].env[0].name: Invalid value: \"hunter2\"", "shows the error"),
            ("ValidatingAdmissionPolicy 'p' denied request: hunter2 denied the request", "'p' denied request"),
            ("failed calling webhook \"w\": hunter2 no endpoints available", "failed calling webhook \"w\""),
            ("Invalid value: \"hunter2 PodSecurity\"", "shows the error"),
            ("exceeded quota: q, requested: pods=1", "requested: pods=1"),
            ("no PriorityClass with name high was found", "high was found"),
        ];
        for (cause, end) in rows {
            let message = format!("pods \"a\" is forbidden: {cause}");
            let safe = Denial::safe_part(&message);
            assert!(safe.ends_with(end) && Denial::safe_part(safe) == safe, "{safe}");
        }
    }

    #[test]
    fn each_message_has_one_kind() {
        let rows = [
            ("ValidatingAdmissionPolicy 'p' denied request: exceeded quota", Policy { lacks_parameter: false }),
            ("ValidatingAdmissionPolicy 'p' denied request: no params found", Policy { lacks_parameter: true }),
            ("admission webhook \"w\" denied the request: it violates PodSecurity", Webhook),
            ("failed calling webhook \"w\": no endpoints available", WebhookFailed { lacks_endpoints: true }),
            ("User \"u\" cannot impersonate resource \"serviceaccounts\"", MayNotImpersonate),
            ("User \"u\" cannot create resource \"pods\"", MayNotCreate),
            ("exceeded quota: q", Quota),
            ("violates PodSecurity \"baseline:latest\"", PodSecurity),
            ("no PriorityClass with name high was found", Forbidden),
        ];
        for (cause, kind) in rows {
            let message = format!("pods \"a\" is forbidden: {cause}");
            assert_eq!((Denial::classify(&message), Denial::cause(&message)), (Some(kind), cause));
        }
        assert_eq!(Denial::classify("etcdserver: request timed out"), None);
    }
}

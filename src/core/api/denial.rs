//! Classifies the API server's refusals. Their status codes are ambiguous, so only the message tells them apart.

/// What precedes the cause in the message of a 403.
const FORBIDDEN: &str = "is forbidden: ";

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
    pub fn of(message: &str) -> Option<Self> {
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
        kinds.into_iter().find(|(part, _)| message.contains(part)).map(|(_, kind)| kind)
    }

    /// Whether the message is of this kind.
    pub fn matches(self, message: &str) -> bool {
        Self::of(message) == Some(self)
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
            assert_eq!((Denial::of(&message), Denial::cause(&message)), (Some(kind), cause));
        }
        assert_eq!(Denial::of("etcdserver: request timed out"), None);
    }
}

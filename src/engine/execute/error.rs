//! Errors of API writes.

use std::time::Duration;

use maint_core::api::Denial;

use crate::client::api::RequestError;

/// Why a write failed or has an unknown result. Writes are not retried directly. The reconciler reads the cluster again
/// and decides again.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// This replica is not the leader, or its Lease expires too soon. Nothing was sent.
    #[error("not the leader: {0}")]
    NotLeading(String),
    /// 409: another client wrote first.
    #[error("conflict with another write: {0}")]
    Conflict(String),
    /// 404: the object does not exist.
    #[error("not found: {0}")]
    NotFound(String),
    /// Temporarily refused: 429 by a budget, 500 by overlapping budgets, or a denial by a webhook.
    #[error("refused: {0}")]
    Refused(String),
    /// 401: the credentials were rejected.
    #[error("forbidden: {0}")]
    Unauthorized(String),
    /// 403: a permission is missing, or admission denied the request.
    #[error("forbidden: {0}")]
    Forbidden(String),
    /// 400, 415 or 422: the request is invalid.
    #[error("the API server rejected the request: {0}")]
    Invalid(String),
    /// The request timed out. The write may have been applied.
    #[error("no response within {}; the write may have been applied", maint_core::text::duration(limit.as_secs()))]
    TimedOut {
        /// The timeout.
        limit: Duration,
    },
    /// The connection failed or was interrupted. The write may have been applied.
    #[error("no response ({0}); the write may have been applied")]
    Transport(String),
    /// A read got no response. Nothing was changed.
    #[error("read failed: {0}")]
    NotRead(String),
    /// A stored Maintenance cannot be decoded. The API server is healthy.
    #[error("the record {name} cannot be understood: {problem}")]
    Malformed {
        /// The name of the Maintenance.
        name: String,
        /// What is wrong with it.
        problem: String,
    },
    /// Any other response.
    #[error("API server error: {0}")]
    Server(String),
}

impl From<RequestError> for WriteError {
    fn from(error: RequestError) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl WriteError {
    /// Every value of [`Self::category`].
    pub(crate) const CATEGORIES: [&str; 9] =
        ["not-leading", "conflict", "not-found", "refused", "forbidden", "invalid", "timeout", "transport", "server"];

    /// Returns the label used in metrics and Events.
    pub const fn category(&self) -> &'static str {
        match self {
            Self::NotLeading(_) => "not-leading",
            Self::Conflict(_) => "conflict",
            Self::NotFound(_) => "not-found",
            Self::Refused(_) => "refused",
            Self::Unauthorized(_) | Self::Forbidden(_) => "forbidden",
            Self::Invalid(_) => "invalid",
            Self::TimedOut { .. } => "timeout",
            Self::Transport(_) | Self::NotRead(_) => "transport",
            Self::Malformed { .. } | Self::Server(_) => "server",
        }
    }

    /// Returns the API server's message if it rejected the request.
    pub fn rejection(&self) -> Option<&str> {
        match self {
            Self::NotFound(message)
            | Self::Refused(message)
            | Self::Unauthorized(message)
            | Self::Forbidden(message)
            | Self::Invalid(message)
            | Self::Server(message) => Some(message),
            _ => None,
        }
    }

    /// Whether a ValidatingAdmissionPolicy denied the request. Only the message tells this from a denial by RBAC.
    pub fn is_policy_denial(&self) -> bool {
        matches!(self.rejection().and_then(Denial::classify), Some(Denial::Policy { .. }))
    }

    /// Converts the error for a read, which cannot have changed anything.
    #[must_use]
    pub fn for_read(self) -> Self {
        match self {
            Self::TimedOut { limit } => {
                Self::NotRead(format!("no response within {}", maint_core::text::duration(limit.as_secs())))
            }
            Self::Transport(why) => Self::NotRead(why),
            other => other,
        }
    }

    /// Classifies a response by its status code and message.
    pub fn from_response(code: u16, message: String) -> Self {
        match code {
            401 => Self::Unauthorized(message),
            403 => Self::Forbidden(message),
            404 => Self::NotFound(message),
            409 => Self::Conflict(message),
            429 => Self::Refused(message),
            500 if Denial::OverlappingBudgets.matches(&message) => Self::Refused(message),
            _ if Denial::Webhook.matches(&message) => Self::Refused(message),
            400 | 415 | 422 => Self::Invalid(message),
            _ => Self::Server(format!("{code}: {message}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classifies_responses() {
        let rows = [
            (409, "the object has been modified", "conflict"),
            (404, "pods \"a\" not found", "not-found"),
            (429, "Cannot evict pod as it would violate the pod's disruption budget.", "refused"),
            (
                500,
                "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.",
                "refused",
            ),
            (500, "etcdserver: request timed out", "server"),
            (401, "Unauthorized", "forbidden"),
            (403, "nodes \"a\" is forbidden", "forbidden"),
            (400, "admission webhook \"x\" denied the request: no", "refused"),
            (422, "the server rejected our request", "invalid"),
        ];
        for (code, message, category) in rows {
            assert_eq!(WriteError::from_response(code, message.to_owned()).category(), category, "{code} {message}");
            assert!(WriteError::CATEGORIES.contains(&category), "{category}");
        }
    }
}

//! Eviction requests and the API server's possible responses.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Evictions in one queue are sent sequentially. Concurrent ones would conflict on a budget's status, or take down two
/// pods of a StatefulSet.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(tag = "kind", content = "uid", rename_all = "camelCase")]
pub enum EvictionQueue {
    /// The pods of a PodDisruptionBudget, identified by its UID.
    Budget(String),
    /// The pods of a StatefulSet without a budget, identified by its UID.
    StatefulSet(String),
    /// A single independent pod, identified by its UID.
    Pod(String),
}

/// An eviction request.
///
/// Evictions in the same queue are sent in order, each after the response to the previous one. If
/// [`EvictionResponse::ends_queue`] is true, the rest of the queue is not sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Eviction {
    /// Namespace of the pod.
    pub namespace: String,
    /// Name of the pod.
    pub name: String,
    /// UID of the pod, so that a replacement with the same name is never evicted.
    pub uid: String,
    /// The grace period in seconds, or `None` to use the pod's own.
    pub grace_seconds: Option<i64>,
    /// The queue that the eviction belongs to.
    pub queue: EvictionQueue,
    /// The `resourceVersion` of the budget or StatefulSet that the decision was based on, or empty. After a refusal,
    /// the queue waits for the budget's version to change.
    pub basis: String,
}

/// An eviction and its response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EvictionResult {
    /// The request.
    pub eviction: Eviction,
    /// The API server's response.
    pub response: EvictionResponse,
    /// When the response arrived or the request timed out.
    pub at: Timestamp,
}

/// The API server's response to an eviction, as observed on Kubernetes 1.36. Only [`EvictionResponse::Accepted`] and
/// [`EvictionResponse::Gone`] are successes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EvictionResponse {
    /// 201 or 200: the pod is terminating. It counts as gone only when it is no longer listed.
    Accepted,
    /// 404: there is no such pod.
    Gone,
    /// 429 with a cause `DisruptionBudget`.
    RefusedByBudget {
        /// Name of the budget, if the cause's message includes it. The budget is in the pod's namespace.
        budget: Option<String>,
        /// The message of the cause, or of the response if the cause has none.
        message: String,
        /// `Retry-After` or `details.retryAfterSeconds`. Set only while the budget is being processed.
        retry_after_seconds: Option<i64>,
    },
    /// 429 without that cause: the API server is shedding load.
    Throttled {
        /// `Retry-After` or `details.retryAfterSeconds`.
        retry_after_seconds: Option<i64>,
    },
    /// 409: the name now belongs to another pod, or the pod was modified concurrently. The next list shows which.
    UidConflict,
    /// 403 with the cause `NamespaceTerminating`: the pod will be deleted anyway.
    NamespaceTerminating,
    /// 500 "more than one PodDisruptionBudget". It persists until a budget is changed.
    TwoBudgets {
        /// The response message. It does not name the budgets.
        message: String,
    },
    /// "admission webhook ... denied the request", with any status code.
    WebhookDenied {
        /// The response message.
        message: String,
    },
    /// 401, or 403 with another cause: a permission is missing.
    Forbidden {
        /// The response message.
        message: String,
    },
    /// 400, 415 or 422: the request is invalid, so retrying does not help.
    Invalid {
        /// The response message.
        message: String,
    },
    /// Any other 5xx, a timeout or a dropped connection. The eviction might have succeeded.
    Transient {
        /// A description of the failure.
        message: String,
    },
    /// Any other response. It is treated as a refusal.
    Unknown {
        /// Code and message.
        message: String,
    },
}

impl EvictionResponse {
    /// The label used in logs, metrics and Events.
    pub const fn category(&self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Gone => "gone",
            Self::RefusedByBudget { .. } => "refused-by-budget",
            Self::Throttled { .. } => "throttled",
            Self::UidConflict => "uid-conflict",
            Self::NamespaceTerminating => "namespace-terminating",
            Self::TwoBudgets { .. } => "two-budgets",
            Self::WebhookDenied { .. } => "webhook-denied",
            Self::Forbidden { .. } => "forbidden",
            Self::Invalid { .. } => "invalid",
            Self::Transient { .. } => "transient",
            Self::Unknown { .. } => "unknown",
        }
    }

    /// Whether the rest of the queue must wait. The next eviction is sent only after a success.
    pub const fn ends_queue(&self) -> bool {
        !matches!(self, Self::Accepted | Self::Gone)
    }
}

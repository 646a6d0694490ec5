//! The input of a step.

use jiff::Timestamp;

use super::measure::downtime::DowntimeTracker;
use crate::api::Finding;
use crate::api::v1alpha1::{DnsStatus, Maintenance};
use crate::config::Settings;
use crate::drain::EvictionHistory;
use crate::facts::Facts;
use crate::state::election::Outage;

/// Finalizer of a Maintenance in flight. Deletion leads to BackingOut before commit and is handled like a cancel after
/// commit.
pub const FINALIZER: &str = "maint.dev/in-flight";

/// The input of a step.
#[derive(Debug, Clone, Copy)]
pub struct StepInput<'a> {
    /// The current Maintenance.
    pub maintenance: &'a Maintenance,
    /// Fresh facts that cover at least [`required_facts`](super::required_facts).
    pub facts: &'a Facts,
    /// The settings.
    pub settings: &'a Settings,
    /// The leader's term.
    pub term: i64,
    /// The API responses to this run's evictions, and the evictions that are still pending.
    pub responses: &'a EvictionHistory,
    /// Where the leader's pod runs, if known.
    pub placement: Option<&'a LeaderPlacement>,
    /// A watch reports when the node's pods are gone, so they need not be polled every two seconds.
    pub watched: bool,
    /// DNS statistics of the run so far, from [`crate::run::dns::DnsTracker`]. `None` leaves those in the status unchanged.
    pub dns: Option<&'a DnsStatus>,
    /// What this leader has observed of the run's workloads. `None` leaves the figures in the status unchanged.
    pub downtime: Option<&'a DowntimeTracker>,
    /// The latest outage that this replica has observed.
    pub outage: Option<Outage>,
    /// The pod that the API server keeps rejecting, or by [`Effect::as_str`](super::Effect::as_str) another write that a
    /// policy keeps denying.
    pub rejection: Option<&'a Rejection>,
    /// The result of this leader's latest HTTP call for a hook of the run.
    pub hook_response: Option<&'a HookResponse>,
    /// The current time.
    pub now: Timestamp,
}

/// Where the leader's pod runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderPlacement {
    /// The node.
    pub node: String,
    /// The leader does not hand over before this time. It is set when no other replica took the released Lease.
    pub hand_over_from: Timestamp,
}

/// The API server's refusal to create a pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// Name of the pod.
    pub pod: String,
    /// The latest error.
    pub message: String,
    /// The number of consecutive rejections.
    pub count: u32,
}

/// The result of an HTTP call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HookResponse {
    /// The [`HookAttempt::id`](super::HookAttempt::id).
    pub id: String,
    /// The error contains no secret.
    pub result: Result<(), String>,
}

/// What the forecast expects of a request if all requests are approved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExpectedRun {
    /// It starts in the window.
    Starts(Turn),
    /// This finding stops it.
    Blocked(Box<Finding>),
    /// Its turn does not come, for this reason.
    LeftOut(String),
}

/// The place of a run in its window.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Turn {
    /// The expected start.
    pub at: Timestamp,
    /// The nodes that start before it, in order.
    pub before: Vec<String>,
}

//! The stored state of a run that hands its reboot to kured, or holds its lock.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::is_zero;
use crate::api::Time;

/// The state of the hand-over to kured. With action `kured`, the intent is the grant: kured can take its lock once,
/// while the intent is valid and the boot ID is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KuredStatus {
    /// Incremented when the run needs a kured query that is later than a given change. The annotation `maint.dev/asked`
    /// records the epoch of the last query.
    #[serde(rename = "askEpoch")]
    pub query_epoch: i64,
    /// kured's `--period` in seconds at the hand-over, which bounds the time to its next query. 0 before the hand-over.
    #[serde(skip_serializing_if = "is_zero")]
    pub period_seconds: i64,
    /// The number of grants that kured has used. The limit is two, and `maint resume` returns one.
    pub grants: i64,
    /// kured's pods on the node that may have received the grant, as comma-separated `uid/restarts`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub pod: String,
    /// The last observed `created` time of the node's entry in kured's lock. Set if kured's lock committed the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seen_lock: Option<String>,
    /// When the lock stopped naming the node while the boot ID was unchanged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock_gone_since: Option<Time>,
    /// A withdrawn grant. kured might still act on a `go` that it already received.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closing: Option<WithdrawnGrant>,
    /// With an action other than `kured`: when maint first observed that it held kured's lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held_since: Option<Time>,
    /// While the request is pending: when the current leader started listening for kured's queries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listening_since: Option<Time>,
    /// The sentinel file that maint created on the node, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sentinel: Option<Sentinel>,
    /// kured's `--post-reboot-node-labels`, once kured has taken its lock. maint sets them when it uncordons the node.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub post_reboot_labels: BTreeMap<String, String>,
}

/// A withdrawn grant, tracked until kured can no longer act on it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WithdrawnGrant {
    /// When maint first observed that it held kured's lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub taken_at: Option<Time>,
    /// The epoch in which kured must have queried and been refused before maint releases the lock.
    pub epoch: i64,
    /// kured's pods on the node that may have received the grant, as comma-separated `uid/restarts`. A change shows that the
    /// old process is gone.
    pub pod: String,
    /// kured took its lock under this grant and then lost it. Holding the lock no longer stops kured, so maint waits
    /// for kured to finish.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub used: bool,
}

/// The sentinel file of a reboot that kured did not request.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Sentinel {
    /// Path of the file on the node.
    pub path: String,
    /// When maint requested the file.
    #[serde(rename = "askedAt")]
    pub requested_at: Time,
    /// When the file was removed or found to be missing.
    #[serde(skip_serializing_if = "Time::is_empty")]
    pub removed_at: Time,
}

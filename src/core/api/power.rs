//! The documents that outlast a power cycle: the workloads that worked before it, and the shutdown.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Author, Document, Halt};
use crate::text::hash;

/// The number of working pods of each workload. The keys are digests of kind and name, because every step of a run reads
/// maint's ConfigMaps.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct WorkingPods(BTreeMap<String, i64>);

impl WorkingPods {
    /// The most workloads that are stored.
    const MAX: usize = 2_000;

    /// Takes each workload as `Deployment shop/web`, with its number.
    pub fn new(workloads: impl IntoIterator<Item = (String, i64)>) -> Self {
        let working = workloads.into_iter().filter(|(_, pods)| *pods > 0).take(Self::MAX);
        Self(working.map(|(workload, pods)| (digest(&workload), pods)).collect())
    }

    /// The number for a workload, or 0 if it is not stored.
    pub fn of(&self, workload: &str) -> i64 {
        self.0.get(&digest(workload)).copied().unwrap_or(0)
    }

    /// The higher number of both for each workload.
    #[must_use]
    pub fn merged(mut self, other: &Self) -> Self {
        for (workload, pods) in &other.0 {
            if self.0.len() < Self::MAX || self.0.contains_key(workload) {
                let known = self.0.entry(workload.clone()).or_default();
                *known = (*known).max(*pods);
            }
        }
        self
    }

    /// Without the workloads that the other has.
    #[must_use]
    pub fn without(mut self, other: &Self) -> Self {
        self.0.retain(|workload, _| !other.0.contains_key(workload));
        self
    }

    /// Whether it has no workload.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The containers that ran at one time, as a digest for each pod.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Containers(BTreeSet<String>);

impl Containers {
    /// The most pods that are stored.
    const MAX: usize = 2_000;

    /// Takes for each pod a text that changes when one of its containers starts.
    pub fn new(identities: impl IntoIterator<Item = String>) -> Self {
        Self(identities.into_iter().take(Self::MAX).map(|identity| digest(&identity)).collect())
    }

    /// Whether these containers ran.
    pub fn contains(&self, identity: &str) -> bool {
        self.0.contains(&digest(identity))
    }
}

fn digest(text: &str) -> String {
    format!("{:012x}", hash(text) & 0xffff_ffff_ffff)
}

/// Key `working` of ConfigMap `maint-state`: what worked while the nodes were on these boots.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkingRecord {
    /// When the record last changed.
    pub at: Timestamp,
    /// The boot ID of each node.
    pub boots: BTreeMap<String, String>,
    /// The workloads.
    pub workloads: WorkingPods,
    /// The containers, if they are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub containers: Option<Containers>,
    /// The start time of the last shutdown before the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_shutdown: Option<Timestamp>,
}

impl WorkingRecord {
    /// Whether it was made in another boot of this node.
    pub fn has_other_boot(&self, node: &str, boot_id: &str) -> bool {
        self.boots.get(node).is_some_and(|boot| boot != boot_id)
    }
}

impl Document for WorkingRecord {
    const KIND: &'static str = "working";
}

/// Key `shutdown` of ConfigMap `maint-control`: the last `maint shutdown`. It halts maint until it has ended, and then
/// stays for the post-check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "a stored format")]
pub struct Shutdown {
    /// The user who ran the command. No admission policy verifies the name.
    pub by: String,
    /// When it started. It also identifies the shutdown, so each one has a later time than the last.
    pub since: Timestamp,
    /// The boot ID of each node that is expected to return with another.
    pub boots: BTreeMap<String, String>,
    /// The workloads that worked before.
    #[serde(default)]
    pub workloads: WorkingPods,
    /// The workloads that were in a crash loop, whatever the service had recorded of them.
    #[serde(default, skip_serializing_if = "WorkingPods::is_empty")]
    pub crashing: WorkingPods,
    /// The containers that ran in those boots, if they are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub containers: Option<Containers>,
    /// By node, the databases whose primary can only start there.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pinned_databases: BTreeMap<String, Vec<String>>,
    /// The pods of the workloads that were still away from their data when it began, as an earlier shutdown has recorded them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved_earlier: Vec<super::StoppedPod>,
    /// Whether the policy has been created. From then on, its removal ends the shutdown.
    #[serde(default)]
    pub has_policy: bool,
    /// When the command last showed that it still runs, by its own clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heartbeat: Option<Timestamp>,
    /// Whether the command has stopped everything. This is its last write before it exits with 0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_finished: bool,
    /// Why the command has ended without success, if it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<ShutdownFailure>,
    /// Pods are being returned to their nodes, so a power-off is no longer safe. It is stored like `has_ended`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_starting: bool,
    /// Set by `maint start`. The service cannot write this document, and stores `since` in `maint-state` instead.
    #[serde(default)]
    pub has_ended: bool,
}

/// What the service tells the receivers about a `maint shutdown` that has not succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ShutdownFailure {
    /// Why the command has ended.
    pub cause: String,
    /// The first of the pods and volumes that it has left, with the reason if there is one.
    pub remaining: Vec<String>,
    /// The number of the others.
    pub omitted: usize,
}

/// What the document shows of the result of `maint shutdown`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShutdownResult<'a> {
    /// The command still runs, or has vanished.
    Unfinished,
    /// The nodes can be switched off.
    Finished,
    /// The command has ended without success.
    Failed(&'a ShutdownFailure),
    /// The command has stored neither a heartbeat nor a result.
    Unknown,
}

impl ShutdownResult<'_> {
    /// What a user must know before a power-off.
    pub fn warning(self) -> Option<String> {
        match self {
            Self::Finished => None,
            Self::Unfinished => Some("the shutdown has not finished, so it is not safe to power off".to_owned()),
            Self::Failed(failure) => {
                Some(format!("the shutdown has failed: {}; it is not safe to power off", failure.cause))
            }
            Self::Unknown => Some("its result is not stored; power off only if the command exited with 0".to_owned()),
        }
    }
}

impl Shutdown {
    /// How often a running command stores its heartbeat.
    pub const HEARTBEAT_SECONDS: i64 = 30;

    /// The result of the command.
    pub const fn result(&self) -> ShutdownResult<'_> {
        match &self.failure {
            Some(failure) => ShutdownResult::Failed(failure),
            None if self.has_finished => ShutdownResult::Finished,
            // No pod is stopped before the policy exists.
            None if self.heartbeat.is_some() || !self.has_policy => ShutdownResult::Unfinished,
            None => ShutdownResult::Unknown,
        }
    }

    /// Who has begun or finished it, with the warning of its result.
    pub fn describe(&self) -> String {
        match self.result().warning() {
            None => format!("shut down by {}", self.author()),
            Some(warning) => format!("{} began a shutdown; {warning}", self.author()),
        }
    }

    /// Who ran the command.
    pub fn author(&self) -> Author {
        Author::new(&self.by, None)
    }

    /// Whether the node is expected to return with another boot ID.
    pub fn awaits(&self, node: &str) -> bool {
        self.boots.contains_key(node)
    }

    /// The halt that the shutdown implies.
    pub fn halt(&self) -> Halt {
        let is_finished = self.result() == ShutdownResult::Finished;
        let reason = match is_finished {
            _ if self.is_starting => "not all applications have started since the shutdown",
            true => "the cluster is shut down",
            false => "a shutdown has begun",
        }
        .to_owned();
        Halt { by: self.by.clone(), username: None, reason, since: self.since, until: None }
    }
}

impl Document for Shutdown {
    const KIND: &'static str = "shutdown";
}

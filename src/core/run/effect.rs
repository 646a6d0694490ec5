//! The writes that a step requests. Each carries the preconditions that make it fail if the cluster has changed.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::api::Owner;
use crate::api::v1alpha1::{HookStage, TolerationSeconds};
use crate::config::Settings;
use crate::drain::{Eviction, LabelAction, LabelMove};

/// One write to the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Adds maint's finalizer to the Maintenance.
    AddFinalizer,
    /// Removes the finalizer.
    RemoveFinalizer,
    /// Keeps a finished run in `maint-state`, by setting these keys. `None` removes one.
    KeepRun(BTreeMap<String, Option<String>>),
    /// Cordons the node and writes the owner annotation in one request, guarded by `resource_version`. On a cordoned
    /// node it only writes the annotation, either for a new term or for an existing cordon that the operator allowed.
    Cordon {
        /// The node.
        node: String,
        /// Its resourceVersion as read.
        resource_version: String,
        /// The run and term that own the cordon.
        owner: Owner,
    },
    /// Uncordons the node and removes the owner annotation in one request, guarded by `resource_version`.
    Uncordon {
        /// The node.
        node: String,
        /// Its resourceVersion as read.
        resource_version: String,
        /// Further changes in the same request.
        cleanup: NodeCleanup,
    },
    /// Removes the owner annotation and leaves the cordon.
    DropOwner {
        /// The node.
        node: String,
        /// Its resourceVersion as read.
        resource_version: String,
        /// Further changes in the same request.
        cleanup: NodeCleanup,
    },
    /// Evicts pods, each guarded by its uid.
    Evict(Vec<Eviction>),
    /// Releases a pod from its ReplicaSet or restores it, guarded by its uid and resourceVersion.
    MoveLabel(LabelMove),
    /// Sets the limits of a pod's tolerations, guarded by its uid.
    SetTolerations {
        /// The pod's namespace.
        namespace: String,
        /// Its name.
        name: String,
        /// Its uid.
        uid: String,
        /// The new values.
        tolerations: Vec<TolerationSeconds>,
    },
    /// Creates the pod that runs the action. It is named after the Maintenance, so there can be only one.
    CreateActionPod {
        /// Name of the pod.
        name: String,
        /// The node.
        node: String,
        /// The pod acts on this boot ID only.
        boot_id: String,
    },
    /// Deletes a pod of the run.
    DeletePod {
        /// What the pod is for.
        role: PodRole,
        /// Its namespace.
        namespace: String,
        /// Its name.
        name: String,
        /// Its uid.
        uid: String,
    },
    /// Creates a pod that creates or removes kured's sentinel file on the node. It is named after the Maintenance.
    CreateSentinelPod {
        /// Name of the pod.
        name: String,
        /// The node.
        node: String,
        /// The file on the node.
        path: String,
        /// The file content, which identifies this run as the owner.
        mark: String,
        /// The boot ID on which to create the file. `None` removes the file.
        wanted_on: Option<String>,
    },
    /// Creates a pod that checks what another pod of the run needs, and changes nothing.
    CreatePreflightPod {
        /// Name of the pod.
        name: String,
        /// The node.
        node: String,
        /// The pod that it stands in for.
        of: Preflight,
    },
    /// Creates the canary pod, named after the Maintenance.
    CreateCanaryPod {
        /// Name of the pod.
        name: String,
        /// The node.
        node: String,
        /// Identifies the Maintenance and the attempt.
        mark: String,
    },
    /// Creates the Job of a hook, named after the attempt.
    CreateHookJob(HookAttempt),
    /// Deletes the Job of a hook together with its pod.
    DeleteHookJob {
        /// Name of the Job.
        name: String,
        /// Its uid.
        uid: String,
    },
    /// Sends the request of a hook, unless this leader has already sent it for this attempt.
    CallHook(HookAttempt),
    /// Sets the label that excludes the node from external load balancers, and marks it as maint's.
    ExcludeFromLoadBalancers {
        /// The node.
        node: String,
        /// Its resourceVersion as read.
        resource_version: String,
    },
    /// Removes that mark.
    IncludeInLoadBalancers {
        /// The node.
        node: String,
        /// Its resourceVersion as read.
        resource_version: String,
        /// Whether to remove the label too.
        removes_label: bool,
    },
    /// Changes kured's lock with a compare-and-swap.
    SetLock(SetLock),
    /// Marks the node's current boot as verified.
    MarkVerified {
        /// The node.
        node: String,
        /// Its resourceVersion as read.
        resource_version: String,
        /// Its boot ID.
        boot_id: String,
        /// When it was verified.
        at: Timestamp,
    },
}

crate::api::names! {
    /// What a pod of a run is for. The text names its deletion in logs and metrics.
    PodRole, "role of a pod", {
        /// It runs the action.
        Action = "delete-action-pod",
        /// It creates or removes kured's sentinel.
        Sentinel = "delete-sentinel-pod",
        /// It is a [`Preflight`] pod.
        Preflight = "delete-preflight",
        /// It is the canary.
        Canary = "delete-canary",
    }
}

/// What changes on a node together with the removal of the owner annotation.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeCleanup {
    /// The labels to set.
    pub labels: BTreeMap<String, String>,
    /// Whether to remove the annotation `maint.dev/reboot-requested`.
    pub clears_request: bool,
}

/// The pod that a preflight check stands in for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Preflight {
    /// The pod of action `pod`.
    ActionPod,
    /// The pod that creates kured's sentinel at this host path.
    Sentinel(String),
    /// The canary, which is the same before the cordon.
    Canary,
    /// The pod of action `pod` in maint's own image, which examines the host.
    Host,
    /// A user's pod, of which it only pulls an image.
    Pull {
        /// The image.
        image: String,
        /// Whether the pull policy is `Always`.
        is_always: bool,
    },
}

impl Preflight {
    /// The namespace of that pod.
    pub fn namespace<'a>(&self, settings: &'a Settings) -> &'a str {
        match self {
            Self::ActionPod | Self::Host => &settings.action.pod.namespace,
            Self::Sentinel(_) => &settings.kured.sentinel.namespace,
            Self::Canary | Self::Pull { .. } => crate::api::names::CANARY,
        }
    }
}

impl Effect {
    /// The name of the pod or the Job that this effect creates, if any.
    pub fn created_pod(&self) -> Option<&str> {
        match self {
            Self::CreateActionPod { name, .. }
            | Self::CreateSentinelPod { name, .. }
            | Self::CreatePreflightPod { name, .. }
            | Self::CreateCanaryPod { name, .. }
            | Self::CreateHookJob(HookAttempt { id: name, .. }) => Some(name),
            _ => None,
        }
    }

    /// A stable name for logs and metrics.
    pub const fn as_str(&self) -> &'static str {
        match self {
            Self::AddFinalizer => "add-finalizer",
            Self::RemoveFinalizer => "remove-finalizer",
            Self::KeepRun(_) => "keep-run",
            Self::Cordon { .. } => "cordon",
            Self::Uncordon { .. } => "uncordon",
            Self::DropOwner { .. } => "drop-owner",
            Self::Evict(_) => "evict",
            Self::MoveLabel(LabelMove { action: LabelAction::Release, .. }) => "release-pod",
            Self::MoveLabel(_) => "restore-pod",
            Self::SetTolerations { .. } => "set-tolerations",
            Self::CreateActionPod { .. } => "create-action-pod",
            Self::DeletePod { role, .. } => role.as_str(),
            Self::CreateSentinelPod { wanted_on: Some(_), .. } => "create-sentinel",
            Self::CreateSentinelPod { wanted_on: None, .. } => "remove-sentinel",
            Self::CreatePreflightPod { .. } => "create-preflight",
            Self::CreateCanaryPod { .. } => "create-canary",
            Self::CreateHookJob(_) => "create-hook-job",
            Self::DeleteHookJob { .. } => "delete-hook-job",
            Self::CallHook(_) => "call-hook",
            Self::ExcludeFromLoadBalancers { .. } => "exclude-from-load-balancers",
            Self::IncludeInLoadBalancers { .. } => "include-in-load-balancers",
            Self::SetLock(set) => set.why.as_str(),
            Self::MarkVerified { .. } => "mark-proven",
        }
    }
}

/// A change to kured's lock annotation. It fails if the value has changed since it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetLock {
    /// Namespace of kured's DaemonSet.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The annotation's key.
    pub key: String,
    /// The value as read, or `None` if there was no annotation.
    pub before: Option<String>,
    /// The new value. `None` removes the annotation.
    pub after: Option<String>,
    /// The purpose of the change.
    pub why: LockChange,
}

crate::api::names! {
    /// Why kured's lock is changed.
    LockChange, "change of the lock", {
        /// Takes the lock, so that kured cannot.
        Take = "take-kured-lock",
        /// Releases maint's entries.
        Release = "release-kured-lock",
        /// Marks the node as previously cordoned in kured's entry, so that kured leaves the uncordon to maint.
        KeepCordon = "keep-cordon-in-kured-lock",
    }
}

/// One attempt of a step. The service's configuration says what the step does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HookAttempt {
    /// The name of the hook.
    pub hook: String,
    /// The step.
    pub stage: HookStage,
    /// Identifies the attempt, and names its Job.
    pub id: String,
    /// `verified`, `unverified` or `rolled-back` for a post step, and empty for a pre step.
    pub result: &'static str,
    /// When the attempt times out.
    pub deadline: Timestamp,
}

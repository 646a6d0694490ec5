//! The fault catalog: each fault is declared once, with its name, class, families and description.
//!
//! To add a fault, add a row here and implement its effect in the place that its [`Class`] names.

/// Which nights a seed can draw.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    /// A person or a program asks for one node.
    Plain,
    /// The same, and the drain is hard.
    Drains,
    /// kured reboots three nodes in a window.
    Kured,
    /// Node after node, in a cluster of a drawn shape whose storage, database and autoscaler act.
    Rounds,
}

impl Family {
    /// All of them.
    pub const ALL: &[Self] = &[Self::Plain, Self::Drains, Self::Kured, Self::Rounds];

    /// The one of a name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|family| family.name() == name)
    }

    /// Its name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Drains => "drains",
            Self::Kured => "kured",
            Self::Rounds => "rounds",
        }
    }
}

use Family::{Drains, Kured, Plain, Rounds};

/// How a fault takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// Applied to random API requests. The effects are listed in [`super`].
    Request,
    /// Present from the start. See [`crate::scenarios::inject::workloads`].
    Initial,
    /// Injected at a random time. See [`crate::scenarios::inject`].
    Event,
}

macro_rules! catalog {
    ($($variant:ident, $name:literal, $class:ident, [$($family:ident),*], $about:literal;)*) => {
        /// A kind of fault.
        ///
        /// Altered answers count as hit when the service got them; what befalls the world, the service's processes or
        /// the people around it counts when it happened while a record was not over.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum FaultKind {
            $(#[doc = $about] $variant,)*
        }

        impl FaultKind {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Its name.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// What it is, in one line.
            #[must_use]
            pub const fn about(self) -> &'static str {
                match self { $(Self::$variant => $about,)* }
            }

            /// How it takes effect.
            #[must_use]
            pub const fn class(self) -> Class {
                match self { $(Self::$variant => Class::$class,)* }
            }

            /// The families whose nights can have it.
            #[must_use]
            pub const fn families(self) -> &'static [Family] {
                match self { $(Self::$variant => &[$($family),*],)* }
            }
        }
    };
}

catalog! {
    // Requests of the service.
    Conflict, "conflict", Request, [Plain, Drains, Kured, Rounds], "a write is answered with 409 and not done";
    Throttled, "throttled", Request, [Plain, Drains, Kured, Rounds], "429 with Retry-After";
    Internal, "internal-error", Request, [Plain, Drains, Kured, Rounds], "500: etcd did not answer in time";
    Unavailable, "unavailable", Request, [Plain, Drains, Kured, Rounds], "503";
    GatewayTimeout, "gateway-timeout", Request, [Plain, Drains, Kured, Rounds], "504";
    LostRequest, "lost-request", Request, [Plain, Drains, Kured, Rounds], "the connection breaks before the request arrives";
    LostAnswer, "lost-answer", Request, [Plain, Drains, Kured, Rounds], "the connection breaks after the request took effect";
    HangBefore, "hang-before", Request, [Plain, Drains, Kured, Rounds], "never answered and never done";
    HangAfter, "hang-after", Request, [Plain, Drains, Kured, Rounds], "done and never answered";
    Delay, "delay", Request, [Plain, Drains, Kured, Rounds], "answered up to five seconds late";
    // Evictions of the service.
    EvictionThrottled, "eviction-throttled", Request, [Drains], "an eviction is answered with 429 that no budget caused";
    EvictionTimeout, "eviction-timeout", Request, [Drains], "an eviction is answered with 504";
    EvictionConflict, "eviction-conflict", Request, [Drains], "an eviction is answered with 409";
    EvictionLostAnswer, "eviction-lost-answer", Request, [Drains], "an eviction is done, its answer is lost";
    EvictionHangAfter, "eviction-hang-after", Request, [Drains], "an eviction is done and never answered";
    EvictionHangBefore, "eviction-hang-before", Request, [Drains], "an eviction is never done and never answered";
    EvictionDelay, "eviction-delay", Request, [Drains], "an eviction is answered up to five seconds late";
    // What makes a drain hard.
    SlowBudgets, "slow-budgets", Initial, [Drains], "the disruption controller looks seconds late";
    SlowStart, "slow-start", Initial, [Drains], "every new pod is Ready seconds late";
    Crowd, "crowd", Initial, [Drains], "a budget over many pods of the target lets one go at a time";
    Finalizer, "finalizer", Initial, [Drains], "a pod's finalizer is taken off late";
    FinalizerStays, "finalizer-stays", Initial, [Drains], "a pod's finalizer is never taken off";
    StuckPod, "stuck-pod", Initial, [Drains], "the kubelet does not end a pod";
    Switchover, "switchover", Initial, [Drains], "a database's operator moves its primary late";
    SameName, "same-name", Initial, [Drains], "pods come back by the same name on another node";
    Webhook, "webhook", Initial, [Drains], "a webhook refuses evictions of a pod for a while";
    WebhookStays, "webhook-stays", Initial, [Drains], "a webhook refuses evictions of a pod for ever";
    EndingNamespace, "ending-namespace", Event, [Drains], "a namespace ends while it has a pod on the target";
    // The service's processes, API servers and paths.
    KillReplica, "kill-replica", Event, [Plain, Drains, Kured, Rounds], "a process of the service dies";
    FreezeReplica, "freeze-replica", Event, [Plain, Drains, Kured, Rounds], "a process of the service stands still for longer than its lease";
    CutServer, "cut-server", Event, [Plain, Drains, Kured, Rounds], "an API server refuses connections, or accepts them and says nothing";
    DropWatches, "drop-watches", Event, [Plain, Drains, Kured], "an API server ends all watches";
    UnreadyServer, "unready-server", Event, [Plain, Drains], "an API server says of itself that it is not ready";
    StaleCache, "stale-cache", Event, [Plain, Drains], "the cache of an API server, and its watches, stand still";
    Compacted, "compacted", Event, [Plain, Drains], "the history is compacted: watches from before are answered with 410";
    TunnelCut, "tunnel-cut", Event, [Plain, Drains], "an API server does not reach a node's kubelet";
    TunnelKept, "tunnel-kept", Event, [Plain, Drains, Rounds], "an API server reaches a kubelet by an old connection alone";
    KubeletHangs, "kubelet-hangs", Event, [Plain, Drains], "a kubelet accepts what an API server asks and says nothing";
    KubeletSick, "kubelet-sick", Event, [Plain, Drains], "a kubelet says that it is not healthy";
    // Nodes and workloads.
    OtherNodeDown, "other-node-down", Event, [Plain, Drains, Rounds], "another node loses its power for a minute or two";
    RebootsUnasked, "reboots-unasked", Event, [Plain, Drains], "the node reboots by itself";
    BudgetZero, "budget-zero", Event, [Plain, Drains], "a budget lets nothing go for a while";
    VolumeDegraded, "volume-degraded", Event, [Plain, Drains], "a volume is degraded for a while";
    AutoscalerInert, "autoscaler-inert", Event, [Plain, Drains], "the autoscaler of CoreDNS cannot act for a while";
    NeverBack, "never-back", Event, [Rounds], "a node stays down after its reboot until somebody comes";
    SameBoot, "same-boot", Event, [Rounds], "the reboot command ends well, and the node does not reboot";
    BootsTwice, "boots-twice", Event, [Rounds], "a node that is back boots once more";
    PowerCut, "power-cut", Event, [Rounds], "every node and the service lose their power at once";
    K3sRestarts, "k3s-restarts", Event, [Rounds], "k3s restarts on a node: kubelet and API server go, containers stay";
    NodeReplaced, "node-replaced", Event, [Rounds], "the Node object of a run is deleted, and its kubelet registers anew";
    CopyFails, "copy-fails", Event, [Rounds], "a copy of a volume fails and is rebuilt";
    VolumeFaulted, "volume-faulted", Event, [Rounds], "all copies of a volume fail; it is detached and salvaged";
    ManagerDies, "manager-dies", Event, [Rounds], "the pod of an instance manager of Longhorn is deleted";
    PrimaryDies, "primary-dies", Event, [Rounds], "the primary of the database is deleted, and another takes over";
    MetricsGone, "metrics-gone", Event, [Rounds], "the metrics server is deleted, and autoscalers are blind for a while";
    ReceiverDown, "receiver-down", Event, [Rounds], "the receiver of messages refuses connections for a while";
    // kured and its lock.
    KillKured, "kill-kured", Event, [Kured], "a kured dies";
    KillHolder, "kill-holder", Event, [Kured], "the kured that holds the lock dies";
    LockWrite, "lock-write", Event, [Kured], "kured's write of its lock after a go goes wrong";
    DrainFails, "drain-fails", Event, [Kured], "kured's drain meets a pod that no budget lets go";
    CommandFails, "command-fails", Event, [Kured], "kured's reboot command does nothing";
    WipeLock, "wipe-lock", Event, [Kured], "somebody wipes kured's lock";
    Ghost, "ghost-lock", Event, [Kured], "a node that does not exist holds kured's lock";
    Foreign, "foreign-lock", Event, [Kured], "somebody's hand writes a node into kured's lock";
    Garbage, "garbage-lock", Event, [Kured], "kured's lock cannot be read";
    Format, "lock-format", Event, [Kured], "kured's lock has the format of another concurrency";
    LockBefore, "lock-before", Initial, [Kured], "kured's lock is taken or strange before the night begins";
    NoAnswer, "no-answer", Event, [Kured], "kured's question is slow, hangs, or is answered by somebody else";
    Down, "down", Event, [Kured], "no process of the service lives for a while";
    Stranger, "stranger", Event, [Kured], "somebody asks as if he were kured";
    // People.
    Cordons, "cordons", Event, [Kured, Rounds], "somebody cordons a node";
    Uncordons, "uncordons", Event, [Kured, Rounds], "somebody uncordons a node, whosever cordon it is";
    Cancels, "cancels", Event, [Kured, Rounds], "somebody cancels a record";
    Halts, "halts", Event, [Plain, Drains, Kured, Rounds], "somebody halts everything for a while";
    Holds, "holds", Event, [Plain, Drains, Kured], "somebody holds a node for a while";
    DeletesRecord, "deletes-record", Event, [Rounds], "somebody deletes a record that is not over";
    EditsSettings, "edits-settings", Event, [Rounds], "somebody rolls out other settings, and later the old ones again";
}

impl FaultKind {
    /// Whether it is an event that a family can inject.
    #[must_use]
    pub fn is_event_of(self, family: Family) -> bool {
        self.class() == Class::Event && self.families().contains(&family)
    }

    /// Whether it ends a run at its deadline.
    #[must_use]
    pub const fn is_endless(self) -> bool {
        matches!(self, Self::FinalizerStays | Self::StuckPod | Self::WebhookStays)
    }
}

impl Family {
    /// The events of this family, in the order in which a seed draws from them.
    ///
    /// The regression seeds depend on the positions listed here. Unlisted events follow in catalog order.
    #[must_use]
    pub fn events(self) -> Vec<FaultKind> {
        use FaultKind as F;
        #[rustfmt::skip]
        let first: &[F] = match self {
            Plain | Drains => &[F::KillReplica, F::FreezeReplica, F::CutServer, F::DropWatches],
            Kured => &[
                F::KillKured, F::KillHolder, F::LockWrite, F::DrainFails, F::CommandFails, F::CutServer, F::WipeLock,
                F::Ghost, F::Foreign, F::Garbage, F::Format, F::NoAnswer, F::Down, F::KillReplica, F::FreezeReplica,
                F::DropWatches, F::Cordons, F::Uncordons, F::Cancels, F::Halts, F::Holds,
            ],
            Rounds => &[],
        };
        let rest = F::ALL.iter().filter(|kind| kind.is_event_of(self) && !first.contains(kind));
        first.iter().chain(rest).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_a_unique_name_and_a_family() {
        let mut names: Vec<&str> = FaultKind::ALL.iter().map(|kind| kind.name()).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), FaultKind::ALL.len());
        for kind in FaultKind::ALL {
            assert!(!kind.families().is_empty() && !kind.about().is_empty(), "{}", kind.name());
        }
    }
}

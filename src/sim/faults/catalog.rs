//! The fault catalog: each fault is declared once, with its name, class, families and description.
//!
//! To add a fault, add a row here and implement its effect in the place that its [`Class`] names.

/// A family of simulations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    /// A user or a program requests maintenance of one node.
    Plain,
    /// Like `Plain`, with a difficult drain.
    Drains,
    /// kured reboots three nodes in a window.
    Kured,
    /// Maintains every node of a random cluster with active storage, database and autoscaler.
    Rounds,
    /// One server and one or two workers. The API goes down with the server.
    OneServer,
    /// A user shuts the cluster down, and switches its nodes off and on.
    PowerCycles,
    /// A year of unattended maintenance. No seed selects it, because it takes much longer than the others.
    Year,
}

impl Family {
    /// All families.
    pub const ALL: &[Self] =
        &[Self::Plain, Self::Drains, Self::Kured, Self::Rounds, Self::OneServer, Self::PowerCycles, Self::Year];

    /// Finds a family by name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|family| family.name() == name)
    }

    /// The family's name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Drains => "drains",
            Self::Kured => "kured",
            Self::Rounds => "rounds",
            Self::OneServer => "one-server",
            Self::PowerCycles => "power-cycles",
            Self::Year => "year",
        }
    }
}

use Family::{Drains, Kured, OneServer, Plain, PowerCycles, Rounds, Year};

/// How a fault takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// Applied to random API requests. The effects are listed in [`super`].
    Request,
    /// Present from the start. See `maint_nights::scenarios::inject::workloads`.
    Initial,
    /// Injected at a random time. See `maint_nights::scenarios::inject`.
    Event,
    /// Lasts for minutes, concurrently with the events. See `maint_nights::scenarios::inject::conditions`.
    Condition,
}

macro_rules! catalog {
    ($($variant:ident, $name:literal, $class:ident, [$($family:ident),*], $about:literal;)*) => {
        /// A kind of fault.
        ///
        /// A request fault counts as hit when maint receives it. Any other fault counts if it occurs while a
        /// Maintenance is unfinished.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum FaultKind {
            $(#[doc = $about] $variant,)*
        }

        impl FaultKind {
            /// All kinds.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// The fault's name.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// A one-line description.
            pub const fn about(self) -> &'static str {
                match self { $(Self::$variant => $about,)* }
            }

            /// How it takes effect.
            pub const fn class(self) -> Class {
                match self { $(Self::$variant => Class::$class,)* }
            }

            /// The families in which it can occur.
            pub const fn families(self) -> &'static [Family] {
                match self { $(Self::$variant => &[$($family),*],)* }
            }
        }
    };
}

catalog! {
    // maint's requests.
    Conflict, "conflict", Request, [Plain, Drains, Kured, Rounds, Year, OneServer, PowerCycles], "a write is rejected with 409";
    Throttled, "throttled", Request, [Plain, Drains, Kured, Rounds, OneServer, PowerCycles], "429 with Retry-After";
    Internal, "internal-error", Request, [Plain, Drains, Kured, Rounds, OneServer, PowerCycles], "500: etcd timed out";
    Unavailable, "unavailable", Request, [Plain, Drains, Kured, Rounds, OneServer, PowerCycles], "503";
    GatewayTimeout, "gateway-timeout", Request, [Plain, Drains, Kured, Rounds, OneServer, PowerCycles], "504";
    LostRequest, "lost-request", Request, [Plain, Drains, Kured, Rounds, OneServer, PowerCycles], "the connection breaks before the request arrives";
    LostAnswer, "lost-answer", Request, [Plain, Drains, Kured, Rounds, Year, OneServer, PowerCycles], "the connection breaks after the request took effect";
    HangBefore, "hang-before", Request, [Plain, Drains, Kured, Rounds, OneServer, PowerCycles], "a request hangs without taking effect";
    HangAfter, "hang-after", Request, [Plain, Drains, Kured, Rounds, OneServer, PowerCycles], "a request takes effect and then hangs";
    Delay, "delay", Request, [Plain, Drains, Kured, Rounds, Year, OneServer, PowerCycles], "a response is delayed by up to five seconds";
    // maint's evictions.
    EvictionThrottled, "eviction-throttled", Request, [Drains], "an eviction gets a 429 that no budget caused";
    EvictionTimeout, "eviction-timeout", Request, [Drains], "an eviction gets a 504";
    EvictionConflict, "eviction-conflict", Request, [Drains], "an eviction gets a 409";
    EvictionLostAnswer, "eviction-lost-answer", Request, [Drains], "an eviction takes effect, but its response is lost";
    EvictionHangAfter, "eviction-hang-after", Request, [Drains], "an eviction takes effect and then hangs";
    EvictionHangBefore, "eviction-hang-before", Request, [Drains], "an eviction hangs without taking effect";
    EvictionDelay, "eviction-delay", Request, [Drains], "the response to an eviction is delayed by up to five seconds";
    // Difficult drains.
    SlowBudgets, "slow-budgets", Initial, [Drains], "the disruption controller lags by several seconds";
    SlowStart, "slow-start", Initial, [Drains], "every new pod takes several seconds longer to become Ready";
    Crowd, "crowd", Initial, [Drains], "a budget covers many pods on the target and allows one eviction at a time";
    Finalizer, "finalizer", Initial, [Drains], "a pod's finalizer is removed late";
    FinalizerStays, "finalizer-stays", Initial, [Drains], "a pod's finalizer is never removed";
    StuckPod, "stuck-pod", Initial, [Drains], "the kubelet never terminates a pod";
    Switchover, "switchover", Initial, [Drains], "a database operator is slow to move its primary";
    SameName, "same-name", Initial, [Drains], "pods are recreated with the same name on another node";
    Webhook, "webhook", Initial, [Drains], "a webhook temporarily denies evictions of a pod";
    WebhookStays, "webhook-stays", Initial, [Drains], "a webhook always denies evictions of a pod";
    EndingNamespace, "ending-namespace", Event, [Drains], "a namespace is deleted while it has a pod on the target";
    // maint's replicas, API servers and paths.
    KillReplica, "kill-replica", Event, [Plain, Drains, Kured, Rounds, Year, OneServer, PowerCycles], "a maint replica dies";
    FreezeReplica, "freeze-replica", Event, [Plain, Drains, Kured, Rounds, Year, OneServer, PowerCycles], "a maint replica freezes for longer than its lease";
    CutServer, "cut-server", Event, [Plain, Drains, Kured, Rounds, OneServer], "an API server refuses connections, or accepts them and hangs";
    DropWatches, "drop-watches", Event, [Plain, Drains, Kured, Year, OneServer], "an API server closes all watches";
    UnreadyServer, "unready-server", Event, [Plain, Drains], "an API server reports that it is not ready";
    StaleCache, "stale-cache", Event, [Plain, Drains], "the cache and the watches of an API server stop updating";
    Compacted, "compacted", Event, [Plain, Drains], "the history is compacted, so older watches get a 410";
    TunnelCut, "tunnel-cut", Event, [Plain, Drains], "an API server cannot reach a kubelet";
    TunnelKept, "tunnel-kept", Event, [Plain, Drains, Rounds], "an API server reaches a kubelet only over an existing connection";
    KubeletHangs, "kubelet-hangs", Event, [Plain, Drains], "a kubelet accepts requests from an API server and hangs";
    KubeletSick, "kubelet-sick", Event, [Plain, Drains], "a kubelet reports that it is unhealthy";
    // Nodes and workloads.
    OtherNodeDown, "other-node-down", Event, [Plain, Drains, Rounds], "another node loses power for a minute or two";
    RebootsUnasked, "reboots-unasked", Event, [Plain, Drains], "the node reboots unexpectedly";
    BudgetZero, "budget-zero", Event, [Plain, Drains], "a budget temporarily allows no disruptions";
    VolumeDegraded, "volume-degraded", Event, [Plain, Drains], "a volume is temporarily degraded";
    AutoscalerInert, "autoscaler-inert", Event, [Plain, Drains], "the CoreDNS autoscaler is temporarily unable to scale";
    NeverBack, "never-back", Event, [Rounds, OneServer], "a node stays down after its reboot until an operator intervenes";
    SameBoot, "same-boot", Event, [Rounds], "the reboot command succeeds, but the node does not reboot";
    BootsTwice, "boots-twice", Event, [Rounds], "a node reboots again after it returns, once or until its run is held";
    PowerCut, "power-cut", Event, [Rounds], "all nodes and maint lose power at once";
    K3sRestarts, "k3s-restarts", Event, [Rounds], "k3s restarts on a node: the kubelet and API server stop, but containers keep running";
    NodeReplaced, "node-replaced", Event, [Rounds], "the Node object of a run is deleted, and its kubelet registers again";
    CopyFails, "copy-fails", Event, [Rounds], "a volume replica fails and is rebuilt";
    VolumeFaulted, "volume-faulted", Event, [Rounds], "all replicas of a volume fail, and it is detached and salvaged";
    ManagerDies, "manager-dies", Event, [Rounds], "a Longhorn instance manager pod is deleted";
    PrimaryDies, "primary-dies", Event, [Rounds], "the database primary is deleted, and another instance takes over";
    MetricsGone, "metrics-gone", Event, [Rounds], "the metrics server is deleted, so autoscalers temporarily have no metrics";
    ReceiverDown, "receiver-down", Event, [Rounds], "the notification receiver temporarily refuses connections";
    // kured and its lock.
    KillKured, "kill-kured", Event, [Kured], "a kured process dies";
    KillHolder, "kill-holder", Event, [Kured], "the kured process that holds the lock dies";
    LockWrite, "lock-write", Event, [Kured], "kured's lock write fails after maint allowed the reboot";
    DrainFails, "drain-fails", Event, [Kured], "a budget blocks kured's drain";
    CommandFails, "command-fails", Event, [Kured], "kured's reboot command does nothing";
    WipeLock, "wipe-lock", Event, [Kured], "a third party removes kured's lock";
    Ghost, "ghost-lock", Event, [Kured], "a node that does not exist holds kured's lock";
    Foreign, "foreign-lock", Event, [Kured], "a user writes a node into kured's lock";
    Garbage, "garbage-lock", Event, [Kured], "kured's lock cannot be read";
    Format, "lock-format", Event, [Kured], "kured's lock has the format of a different concurrency setting";
    LockBefore, "lock-before", Initial, [Kured], "kured's lock is held or invalid before the simulation starts";
    NoAnswer, "no-answer", Event, [Kured], "kured's query is slow, hangs, or gets a response from another server";
    Down, "down", Event, [Kured], "all maint replicas are temporarily down";
    Stranger, "stranger", Event, [Kured], "another client sends a query that imitates kured";
    // Users.
    Cordons, "cordons", Event, [Kured, Rounds], "a user cordons a node";
    Uncordons, "uncordons", Event, [Kured, Rounds], "a user uncordons a node, regardless of who cordoned it";
    Cancels, "cancels", Event, [Kured, Rounds], "a user cancels a Maintenance";
    Halts, "halts", Event, [Plain, Drains, Kured, Rounds, OneServer], "a user temporarily halts all maintenance";
    Holds, "holds", Event, [Plain, Drains, Kured], "a user temporarily puts a node on hold";
    DeletesRecord, "deletes-record", Event, [Rounds], "a user deletes an unfinished Maintenance";
    EditsSettings, "edits-settings", Event, [Rounds], "a user changes the settings and later restores them";
    // Faults that keep the cluster from recovering. A seed draws in catalog order, so new rows go last.
    SlowReplacement, "slow-replacement", Initial, [Drains], "all replicas of a workload without a budget are on the target, and new ones start slowly";
    FailingReplacement, "failing-replacement", Initial, [Drains], "the same, but new replicas never become Ready";
    SchedulerDown, "scheduler-down", Condition, [Plain, Drains, Rounds], "no scheduler runs";
    ControllersDown, "controllers-down", Condition, [Plain, Drains, Rounds], "no controller manager runs";
    AdmissionDown, "admission-down", Condition, [Plain, Drains, Rounds], "a fail-closed webhook for new pods has no endpoints";
    NodeServiceDown, "node-service-down", Condition, [Plain, Drains, Rounds], "the DNS cache of a node fails, so new pods there do not become Ready";
    RebuildsOff, "rebuilds-off", Condition, [Plain, Drains, Rounds], "Longhorn neither reuses nor replaces failed replicas";
    DegradesInDrain, "degrades-in-drain", Condition, [Rounds], "during a slow drain, volumes lose their replicas on the other nodes";
    LongTerminating, "long-terminating", Condition, [Plain, Drains, Rounds], "a pod has been terminating for an hour";
    ScaleDown, "scale-down", Condition, [Plain, Drains, Rounds], "a cluster autoscaler marks a node for deletion, and later gives up";
    StartingServer, "starting-server", Condition, [Plain, Drains, Kured, Rounds], "an API server rejects reads of custom resources with 429 while it fills its caches";
    Tenant, "tenant", Condition, [Plain, Drains, Kured, Rounds], "the owner of one namespace imitates kured, an upgrade and agents of the nodes";
    BrieflyUnready, "briefly-unready", Condition, [Plain, Drains, Kured, Rounds], "a workload's only pod is unready for seconds, around the cordon and later";
    NeverReady, "never-ready", Condition, [Plain, Drains, Kured, Rounds], "the replacement of a workload's only pod is not Ready until a user repairs it";
    BusyHost, "busy-host", Condition, [Plain, Drains, Kured, Rounds], "a process inhibits the shutdown of the target";
    LostDisk, "lost-disk", Condition, [Plain, Drains, Kured, Rounds], "the target returns without a disk, until a user mounts it";
    LonghornUpgrade, "longhorn-upgrade", Condition, [Plain, Drains, Rounds], "Longhorn upgrades the instance manager of a node";
    LaggingEndpoint, "lagging-endpoint", Condition, [Plain, Drains], "a DNS endpoint keeps an outdated address while the target is verified";
    CrashLoop, "crash-loop", Condition, [Plain, Drains, Kured, Rounds], "the replacement of a workload's only pod is Ready for seconds at each start";
    SlowPull, "slow-pull", Condition, [Plain, Drains, Kured, Rounds], "the other nodes need a minute to pull the image of a workload's only pod";
    FailingPull, "failing-pull", Condition, [Plain, Drains, Kured, Rounds], "the registry lacks that image for minutes";
    StuckClient, "stuck-client", Condition, [Plain, Drains, Kured, Rounds], "a pod on another node breaks at the target's cordon, and stays broken";
    FlappingGate, "flapping-gate", Condition, [Plain, Drains], "the CoreDNS autoscaler works only for moments while the run settles";
    ShutsDown, "shuts-down", Event, [Rounds], "a user shuts the cluster down, and switches all nodes off and on";
    // Power cycles after a shutdown.
    OneByOne, "one-by-one", Initial, [PowerCycles], "the user restarts one node after another, with pauses of up to a quarter of an hour";
    RepeatsShutdown, "repeats-shutdown", Initial, [PowerCycles], "the user repeats the command after the first node has gone off";
    StaysOff, "stays-off", Initial, [PowerCycles], "a node returns a quarter of an hour after the others";
    SecondCut, "second-cut", Initial, [PowerCycles], "all nodes lose power again before the last one is back";
    WrongClock, "wrong-clock", Initial, [PowerCycles], "nodes boot with a clock that is off by hours, and is set later";
    LaggingStatuses, "lagging-statuses", Initial, [PowerCycles], "a kubelet reports its pods long after its new boot ID";
    RestartedServices, "restarted-services", Initial, [PowerCycles], "the nodes' services are replaced just before the shutdown";
    LooseDisk, "loose-disk", Initial, [PowerCycles], "the node of a pod with a host path returns without that disk";
    CordonedWhileOff, "cordoned-while-off", Initial, [PowerCycles], "the user cordons all nodes before the power-off, and later uncordons them one by one";
    PassingTaint, "passing-taint", Initial, [PowerCycles], "the node of a pod with a host path has disk pressure for minutes after the power-on";
    RolloutWhileStopped, "rollout-while-stopped", Initial, [PowerCycles], "a Deployment with a host path gets a new template during the shutdown";
    // Applications that depend on their node.
    HomeApps, "home-apps", Condition, [Plain, Drains, Kured, Rounds], "pods need data, a device, an image or the address of the target, and the budget of one can close";
    LongAbsence, "long-absence", Condition, [Rounds], "the target stays down until Kubernetes has replaced such pods on other nodes";
    BadKernel, "bad-kernel", Condition, [Rounds], "an application crashes on the kernel that all nodes boot next";
    CrashingDaemons, "crashing-daemons", Condition, [Rounds], "a DaemonSet crashes after each boot, a user accepts that, and then another one crashes";
    // The pod network.
    CutOffNode, "cut-off-node", Condition, [Plain, Drains, Rounds], "for minutes, a firewall drops the pod traffic between one node and the others";
}

impl FaultKind {
    /// Whether it is an event that a family can inject.
    pub fn is_event_of(self, family: Family) -> bool {
        self.class() == Class::Event && self.families().contains(&family)
    }

    /// Whether it is a condition that a family can inject.
    pub fn is_condition_of(self, family: Family) -> bool {
        self.class() == Class::Condition && self.families().contains(&family)
    }

    /// Whether it ends a run at its deadline.
    pub const fn is_endless(self) -> bool {
        matches!(self, Self::FinalizerStays | Self::StuckPod | Self::WebhookStays | Self::FailingReplacement)
    }
}

impl Family {
    /// The events of this family, in the order in which a seed draws from them.
    ///
    /// The regression seeds depend on the positions listed here. Unlisted events follow in catalog order.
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
            Rounds | OneServer | PowerCycles | Year => &[],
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

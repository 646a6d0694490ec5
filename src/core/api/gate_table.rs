//! The table of gates. It is a macro that passes its rows to a callback macro.

use super::Reason;
use super::gate::names;

/// The built-in gates in output order. A row is `Variant = "id", module, protection;`. `gates::module::GATE` is its
/// spec, and the last column its [`Protection`].
macro_rules! gate_table {
    ($callback:ident) => {
        $callback! {
            /// No halt, hold, breaker, mode or post-check prevents the run.
            Control = "control", control, Always;
            /// An unattended run starts inside a window that has enough time left.
            Window = "window", window, FromExemptions;
            /// Fewer nodes than the limit are unavailable, and kured's lock has no other holder.
            Exclusive = "exclusive", exclusive, Always;
            /// The target node is in the expected state.
            Target = "target", target, UnlessNotReady;
            /// The target's operating system may shut down, and returns with its mounts and units.
            Host = "host", host, None;
            /// The other nodes are Ready.
            NodesReady = "nodes-ready", nodes_ready, None;
            /// The network plugin's agents are Ready.
            NetworkAgent = "network-agent", network_agent, None;
            /// kured can reboot the node, and only does so when maint allows it.
            Kured = "kured", kured, FromExemptions;
            /// Enough ready DNS endpoints.
            CorednsReplicas = "coredns-replicas", coredns_replicas, None;
            /// DNS endpoints on enough nodes.
            CorednsSpread = "coredns-spread", coredns_spread, None;
            /// The autoscaler that maintains the minimum number of DNS replicas works.
            CorednsHpa = "coredns-hpa", coredns_hpa, None;
            /// Longhorn volumes are healthy and stay available.
            LonghornVolumes = "longhorn-volumes", longhorn_volumes, None;
            /// Longhorn's components are healthy and allow the node to be drained.
            LonghornSystem = "longhorn-system", longhorn_system, None;
            /// No stale VolumeAttachment.
            Attachments = "attachments", attachments, None;
            /// No PodDisruptionBudget blocks the drain permanently.
            DisruptionBudgets = "disruption-budgets", disruption_budgets, None;
            /// No pod is lost or left on the node, and DaemonSet pods recover.
            Workloads = "workloads", workloads, None;
            /// Evicted pods can be replaced.
            Replacements = "replacements", replacements, None;
            /// CloudNativePG clusters are healthy, and any primary on the node can move.
            Databases = "databases", databases, None;
            /// No node upgrade or chart installation is in progress.
            Upgrades = "upgrades", upgrades, None;
            /// Flux has applied its objects.
            Gitops = "gitops", gitops, None;
            /// No alert is firing.
            Alerts = "alerts", alerts, None;
            /// No running backup or restore depends on the node.
            Backups = "backups", backups, None;
            /// KubeVirt virtual machines on the node can migrate or are allowed to stop.
            VirtualMachines = "virtual-machines", virtual_machines, None;
            /// Static pods are Ready.
            StaticPods = "static-pods", static_pods, None;
            /// The API servers are ready and etcd keeps its quorum.
            ControlPlane = "control-plane", control_plane, Always;
            /// Every API server reaches every kubelet.
            KubeletReachability = "kubelet-reachability", kubelet_reachability, None;
        }
    };
}
pub(crate) use gate_table;

/// What keeps a user from passing over a gate that blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protection {
    /// An override and an exemption both apply.
    None,
    /// Only an override applies.
    FromExemptions,
    /// Only an override of a node that is not Ready applies, because a reboot may fix that.
    UnlessNotReady,
    /// Neither applies. The gate enforces halts, holds, the limit of unavailable nodes or a quorum, and its worst reason
    /// can hide another one.
    Always,
}

macro_rules! declare_protection {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $module:ident, $protection:ident;)*) => {
        impl GateId {
            /// The gate's protection. A custom gate has its own selector in place of exemptions.
            pub const fn protection(self) -> Protection {
                match self {
                    $(Self::$variant => Protection::$protection,)*
                    Self::Custom(_) => Protection::FromExemptions,
                }
            }
        }
    };
}
gate_table!(declare_protection);

impl GateId {
    /// Whether an override of the gate applies to a finding with this reason.
    pub fn can_override(self, reason: Reason) -> bool {
        match self.protection() {
            Protection::None | Protection::FromExemptions => true,
            Protection::UnlessNotReady => reason == Reason::TargetNotReady,
            Protection::Always => false,
        }
    }
}

macro_rules! declare_gate_ids {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $module:ident, $protection:ident;)*) => {
        names! {
            /// The kebab-case ID of a gate, used in configuration, JSON and metrics.
            GateId, "gate", { $($(#[$doc])* $variant = $name,)* }
            else
            /// A gate defined in the configuration.
            Custom(super::CustomId)
        }
    };
}
gate_table!(declare_gate_ids);

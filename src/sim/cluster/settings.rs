//! Timings and behavior options of the fake cluster.

use std::time::Duration;

use jiff::SignedDuration;

/// A component that is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// No pod is bound, and the scheduler's Lease is not renewed.
    Scheduler,
    /// No built-in controller runs, and their Lease is not renewed.
    ControllerManager,
    /// The API server rejects the pods that controllers create in the namespace `default`.
    Admission,
    /// On this node, neither the DNS cache nor a pod of the namespace `default` becomes Ready.
    NodeService(&'static str),
}

/// Timings and behavior options.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub struct Settings {
    /// Renewal of node leases (kubelet: 10 s).
    pub lease_period: Duration,
    /// Heartbeat of node conditions (kubelet: 5 min).
    pub status_period: Duration,
    /// Interval of the node lifecycle controller (5 s).
    pub monitor_period: Duration,
    /// Time without a heartbeat before a node is Unknown (`node-monitor-grace-period`; 40 s, 50 s since 1.32).
    pub node_grace: Duration,
    /// Controller latency: from a cordon to its taint, from pod creation to binding, and from a lost pod to its
    /// replacement.
    pub reaction: Duration,
    /// From Ready to the removal of the unreachable taint (measured: 0 to 2 s).
    pub untaint_lag: Duration,
    /// Lag of the disruption controller.
    pub budget_lag: Duration,
    /// Whether the EndpointSlice controller is stopped.
    pub stale_endpoints: bool,
    /// Lag of the EndpointSlice controller.
    pub slice_lag: Duration,
    /// From binding to Ready, unless a pod annotation overrides it.
    pub start: Duration,
    /// From deletion to termination, unless a pod annotation overrides it.
    pub stop: Duration,
    /// From an action pod's start to its reboot.
    pub action: Duration,
    /// How long a reboot takes.
    pub reboot: Duration,
    /// From a clean shutdown to the API server's removal from `default/kubernetes` (measured: 0.14 s).
    pub server_leave: Duration,
    /// The same after a crash (measured: 14.5 s).
    pub server_crash: Duration,
    /// From node boot until its API server is up.
    pub server_lag: Duration,
    /// From node boot until its kubelet updates the statuses of its pods.
    pub status_lag: Duration,
    /// By how much the clock of a node is off at its boot, and for how long.
    pub clock_error: Option<(SignedDuration, Duration)>,
    /// Heartbeat of EtcdIsVoter (k3s: at most every 5 min, on a 15 s tick).
    pub etcd_period: Duration,
    /// How long pods stay on an unreachable node (`default-unreachable-toleration-seconds`, 300).
    pub toleration: Duration,
    /// The reconcile interval of Longhorn and CloudNativePG.
    pub operator_period: Duration,
    /// Each start of a k3s server scales CoreDNS to one replica, as a manifest with an explicit replica count does.
    pub resets_coredns: bool,
    /// About every other boot starts a newer kubelet.
    pub updates_kubelets: bool,
    /// The patch release of the kernel that every node boots. Without it, each boot starts a newer kernel.
    pub installed_kernel: Option<u32>,
    /// The action pod's command succeeds, but the node does not reboot.
    pub reboot_does_nothing: bool,
    /// The component that is down, if any.
    pub outage: Option<Outage>,
    /// The `app` label of the pods that cannot start.
    pub broken_application: Option<&'static str>,
    /// The `app` label of the pods that crash, and for how long each start of one is Ready.
    pub crashing_application: Option<(&'static str, Duration)>,
    /// The `app` labels of the DaemonSets whose pods crash at once, from their next start on.
    pub crashing_daemons: &'static [&'static str],
    /// How long a node needs to pull [`super::LARGE_IMAGE`]. `None` if the registry does not have it.
    pub pull: Option<Duration>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            lease_period: Duration::from_secs(10),
            status_period: Duration::from_secs(300),
            monitor_period: Duration::from_secs(5),
            node_grace: Duration::from_secs(40),
            reaction: Duration::from_millis(100),
            untaint_lag: Duration::from_millis(1800),
            budget_lag: Duration::from_millis(500),
            stale_endpoints: false,
            slice_lag: Duration::from_millis(300),
            start: Duration::from_secs(2),
            stop: Duration::from_secs(1),
            action: Duration::from_secs(1),
            reboot: Duration::from_secs(60),
            server_leave: Duration::from_millis(140),
            server_crash: Duration::from_millis(14_500),
            server_lag: Duration::from_millis(2500),
            status_lag: Duration::ZERO,
            clock_error: None,
            etcd_period: Duration::from_secs(300),
            toleration: Duration::from_secs(300),
            operator_period: Duration::from_secs(3),
            resets_coredns: false,
            updates_kubelets: false,
            installed_kernel: None,
            reboot_does_nothing: false,
            outage: None,
            broken_application: None,
            crashing_application: None,
            crashing_daemons: &[],
            pull: Some(Duration::ZERO),
        }
    }
}

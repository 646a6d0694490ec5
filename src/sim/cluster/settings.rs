//! The pace of the world, and its variants.

use std::time::Duration;

/// How long things take.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Renewal of node leases (kubelet: 10 s).
    pub lease_period: Duration,
    /// Heartbeat of node conditions (kubelet: 5 min).
    pub status_period: Duration,
    /// Round of the node lifecycle controller (5 s).
    pub monitor_period: Duration,
    /// Silence after which a node is Unknown (`node-monitor-grace-period`; 40 s, 50 s since 1.32).
    pub node_grace: Duration,
    /// From a cordon to its taint, from a pod to its node, from a lost pod to its successor.
    pub reaction: Duration,
    /// From Ready to the end of the unreachable taint (measured: 0 to 2 s).
    pub untaint_lag: Duration,
    /// Lag of the disruption controller.
    pub budget_lag: Duration,
    /// Lag of the EndpointSlice controller.
    pub slice_lag: Duration,
    /// From binding to Ready, unless the pod says otherwise.
    pub start: Duration,
    /// From deletion to the end, unless the pod says otherwise.
    pub stop: Duration,
    /// From an action pod's start to its reboot.
    pub action: Duration,
    /// How long a reboot takes.
    pub reboot: Duration,
    /// From an orderly shutdown to the end of the API server's entry in `default/kubernetes` (measured: 0.14 s).
    pub server_leave: Duration,
    /// The same after a crash (measured: 14.5 s).
    pub server_crash: Duration,
    /// From the node's return to its API server's.
    pub server_lag: Duration,
    /// Heartbeat of EtcdIsVoter (k3s: at most every 5 min, on a 15 s tick).
    pub etcd_period: Duration,
    /// How long pods stay on an unreachable node (`default-unreachable-toleration-seconds`, 300).
    pub toleration: Duration,
    /// Between two looks of Longhorn, and of CloudNativePG.
    pub operator_period: Duration,
    /// Each start of a k3s server sets CoreDNS to one replica, as a manifest does that names the number.
    pub resets_coredns: bool,
    /// The command of an action pod ends well, and nothing reboots.
    pub reboot_does_nothing: bool,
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
            slice_lag: Duration::from_millis(300),
            start: Duration::from_secs(2),
            stop: Duration::from_secs(1),
            action: Duration::from_secs(1),
            reboot: Duration::from_secs(60),
            server_leave: Duration::from_millis(140),
            server_crash: Duration::from_millis(14_500),
            server_lag: Duration::from_millis(2500),
            etcd_period: Duration::from_secs(300),
            toleration: Duration::from_secs(300),
            operator_period: Duration::from_secs(3),
            resets_coredns: false,
            reboot_does_nothing: false,
        }
    }
}

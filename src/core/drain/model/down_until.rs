//! How long a run leaves a workload without a Ready pod.

crate::api::names! {
    /// Until when a workload has no Ready pod, shortest first.
    DownUntil, "end of the downtime", {
        /// Another instance of a database has become the primary.
        SwitchedOver = "switched-over",
        /// A replacement is Ready on another node.
        Replaced = "replaced",
        /// The node returns.
        NodeReturns = "node-returns",
        /// A user intervenes, because no controller recreates the pod or it can start on no node.
        Repaired = "repaired",
        /// It is unknown whether the workload has a Ready pod on another node.
        Unknown = "unknown",
    }
}

impl DownUntil {
    /// A description that precedes the workloads.
    pub const fn label(self) -> &'static str {
        match self {
            Self::SwitchedOver => "refuses writes during a switchover",
            Self::Replaced => "briefly down",
            Self::NodeReturns => "down until the node returns",
            Self::Repaired => "down until you intervene",
            Self::Unknown => "may be down",
        }
    }
}

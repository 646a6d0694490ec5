//! The states of Longhorn's objects that maint tells apart.

crate::api::names! {
    /// `status.state` of a volume.
    AttachState, "volume state", {
        /// Its replicas are being created.
        Creating = "creating",
        /// Its engine is starting.
        Attaching = "attaching",
        /// Its engine runs.
        Attached = "attached",
        /// Its engine is stopping.
        Detaching = "detaching",
        /// It has no running engine.
        Detached = "detached",
        /// It is being deleted.
        Deleting = "deleting",
    }
}

crate::api::names! {
    /// `status.robustness` of a volume.
    Robustness, "robustness", {
        /// It has all its replicas.
        Healthy = "healthy",
        /// It lacks a replica.
        Degraded = "degraded",
        /// It has no usable replica, or its engine failed.
        Faulted = "faulted",
        /// No engine reports it.
        Unknown = "unknown",
    }
}

crate::api::names! {
    /// `status.currentState` of an engine or an instance manager.
    ProcessState, "state", {
        /// It runs.
        Running = "running",
        /// It was stopped.
        Stopped = "stopped",
    }
}

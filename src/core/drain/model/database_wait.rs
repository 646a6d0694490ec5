//! Why a database keeps one of its pods on the node.

/// Why an instance or the operator is not evicted yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DatabaseWait {
    /// The clusters or their pods could not be read.
    Unknown(String),
    /// No instance on another node serves writes.
    Switchover {
        /// The cluster, as `namespace/name`.
        cluster: String,
        /// Its state.
        why: String,
    },
    /// Another instance leaves first, or is not back yet.
    Instances {
        /// The cluster, as `namespace/name`.
        cluster: String,
        /// Its state.
        why: String,
    },
    /// A database still needs the operator, for this reason.
    Operator(String),
}

impl DatabaseWait {
    pub(in crate::drain) fn summary(&self) -> String {
        match self {
            Self::Unknown(_) => "is waiting because the state of the databases is unknown".to_owned(),
            Self::Switchover { cluster, .. } => format!("waits until {cluster} serves writes from another node"),
            Self::Instances { cluster, .. } => format!("waits for the other instances of {cluster}"),
            Self::Operator(_) => "stays while a database needs its operator".to_owned(),
        }
    }

    pub(in crate::drain) fn detail(&self) -> &str {
        match self {
            Self::Unknown(why) | Self::Operator(why) | Self::Switchover { why, .. } | Self::Instances { why, .. } => {
                why
            }
        }
    }
}

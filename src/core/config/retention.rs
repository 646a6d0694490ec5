//! `[retention]`: how long the history is kept.

use serde::{Deserialize, Serialize};

/// The table `[retention]`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Retention {
    /// Days after which finished Maintenances and window reports are deleted. 0 keeps them.
    pub days: u32,
}

impl Retention {
    /// The shortest retention. Notifications and window reports still need the records of the last days.
    pub const MIN_DAYS: u32 = 7;
}

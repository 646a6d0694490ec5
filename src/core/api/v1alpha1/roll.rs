//! The place of a request in a rolling reboot.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The place of a manual request in a rolling reboot, which has one Maintenance for each node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Roll {
    /// The same for all requests of one rolling reboot.
    pub id: String,
    /// The position of this request, from 1. The requests are created in this order.
    pub position: i64,
    /// The number of requests.
    pub size: i64,
}

impl fmt::Display for Roll {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} in a rolling reboot", self.position, self.size)
    }
}

//! Where the replacement of a pod can run, and what the pod loses by a move.

pub(super) mod capacity;
pub(super) mod deletion;
pub(super) mod descheduler;
pub(super) mod destination;
pub(super) mod labels;
pub(super) mod move_cost;
pub(super) mod node_content;
pub(super) mod replacement;
pub(super) mod webhooks;

//! The data of a drain: the view of a node, evictions, and what a pod can wait for. The later groups fill in the view.

pub(super) mod current;
pub(super) mod database_wait;
pub(super) mod down_until;
pub(super) mod eviction;
pub(super) mod refusal;
pub(super) mod release;
pub(super) mod surge_state;
pub(super) mod view;
pub(super) mod wait;
pub(super) mod workloads;

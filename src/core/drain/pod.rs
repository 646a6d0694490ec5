//! What follows from one pod and the settings: how it is treated, in which wave it leaves, and what can keep it from leaving.

pub(super) mod cannot_stay;
pub(super) mod classify;
pub(super) mod guarded;
pub(super) mod loss;
pub(super) mod obstacle;
pub(super) mod operator;
pub(super) mod pinning;
pub(super) mod rules;
pub(super) mod waves;
pub(super) mod workload;

//! Which pods may leave now, and what the others wait for. [`next`] combines these rules into one step.

pub(super) mod budgets;
pub(super) mod database;
pub(super) mod dead_end;
pub(super) mod guard;
pub(super) mod history;
pub(super) mod jobs;
pub(super) mod next;
pub(super) mod postponed;
pub(super) mod returns;
pub(super) mod servers;
pub(super) mod surge;
pub(super) mod triggers;

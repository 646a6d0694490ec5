//! What a drain will do, for the plan, the gates and the advice. Nothing here decides on an eviction.

pub(super) mod acceptance;
pub(super) mod downtime;
pub(super) mod moves;
pub(super) mod notes;
pub(super) mod pin;
pub(super) mod plan;
pub(super) mod protection;
pub(super) mod pulls;
pub(super) mod surging;
pub(super) mod warnings;

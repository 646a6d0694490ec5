//! The test rows for gate `longhorn-system`.

mod drain;
mod healthy;
mod moments;
mod parts;
mod predictions;

use super::*;
pub(super) use predictions::PREDICTIONS;

pub(super) fn all() -> Vec<Row> {
    [healthy::HEALTHY, parts::MEMBERS, parts::MANAGERS, drain::SHARES, drain::DRAIN, moments::MOMENTS].concat()
}

//! Common changes to a cluster and to a gate's input, for tests that loop over several.

use super::{Case, World};
use crate::api::{Moment, Strategy};

/// Leaves the cluster as it is.
pub(crate) fn same(_: &mut World) {}

/// Leaves the gate's input as it is: at moment `start` without a run.
pub(crate) fn start(_: &mut Case) {}

/// Moves to a moment of [a run](Case::with_run).
pub(crate) fn at(case: &mut Case, moment: Moment) {
    *case = Case { moment, ..std::mem::take(case).with_run() };
}

pub(crate) fn handover(case: &mut Case) {
    at(case, Moment::Handover);
}

pub(crate) fn settle(case: &mut Case) {
    at(case, Moment::Settle);
}

pub(crate) fn cordon_only(case: &mut Case) {
    case.strategy = Strategy::CordonOnly;
}

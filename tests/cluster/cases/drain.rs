//! Drain cases: the benchmark cell that is measured on every commit, and drains that depend on another component.

use super::{Case, case};
use crate::drain::cell::Cell;
use crate::drain::measure;

pub fn cases() -> Vec<Case> {
    let run = |cluster| measure::cell(cluster, Cell::per_commit());
    let mut all = vec![case("drain::110_pods_that_end_in_2_seconds", run)];
    let guarded = |cluster| measure::cell(cluster, Cell { pods: 10, guarded: true, ..Cell::per_commit() });
    all.push(case("drain::the_last_replica_waits_for_a_replacement", guarded));
    all.extend(super::drain_waits::cases());
    all.extend(super::drain_claims::cases());
    all.extend(super::drain_names::cases());
    all.extend(super::drain_recovery::cases());
    all
}

//! Seeded nights in which hosts are busy and lose their disk.

use super::*;
use crate::batch::{self, SimulationCase};
use crate::scenarios::inject::hosts;

/// Few seeds draw both faults.
#[test]
fn seeds_pass_with_both_faults() {
    let (mut failed, mut hits) = (Vec::new(), std::collections::BTreeSet::new());
    for seed in 1..=env_number("MAINT_SIM_SEEDS", sample::pick(1, 10, 300)) {
        let mut case = SimulationCase::of(seed);
        case.kinds.extend(hosts::KINDS);
        // It would keep the run waiting until the faults of the host have given up.
        case.kinds.remove(&FaultKind::LonghornUpgrade);
        let outcome = batch::simulate(Transport::Typed, &case, false).expect("a runtime");
        hits.extend(outcome.hits.into_keys());
        failed
            .extend(outcome.failures.iter().map(|failure| format!("seed {seed}: {}: {}", failure.rule, failure.what)));
    }
    assert!(failed.is_empty(), "{failed:#?}");
    assert!(sample::is_small() || hosts::KINDS.iter().all(|kind| hits.contains(kind)), "{hits:?}");
}

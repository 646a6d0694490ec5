//! Seeded nights in which hosts are busy, lose their disk, or have applications that depend on them.

use super::*;
use crate::batch::{self, SimulationCase};
use crate::faults::Family;
use crate::scenarios::inject::{home_apps, hosts};

/// Few seeds draw both faults.
#[test]
#[ignore = "long"]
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

/// Takes the nights with kured and a fault of the host from `MAINT_SIM_SEEDS` seeds, starting at `MAINT_SIM_FIRST`.
#[test]
#[ignore = "long"]
fn nights_with_kured_respect_the_host() {
    let first = env_number("MAINT_SIM_FIRST", 9_301_424);
    let has_fault = |seed: &u64| {
        let case = SimulationCase::of(*seed);
        matches!(case.family, Family::Kured | Family::Rounds)
            && hosts::KINDS.iter().any(|kind| case.kinds.contains(kind))
    };
    let seeds: Vec<u64> = (first..first + env_number("MAINT_SIM_SEEDS", 1)).filter(has_fault).collect();
    assert!(!seeds.is_empty(), "no seed has such a night");

    let failed = sample::map_in_parallel(seeds.into_iter(), |seed| {
        let outcome = batch::simulate(Transport::Typed, &SimulationCase::of(seed), false).expect("a runtime");
        let failures: Vec<_> =
            outcome.failures.iter().map(|failure| format!("{}: {}", failure.rule, failure.what)).collect();
        println!("seed {seed}: {failures:?}");
        failures
    });
    assert_eq!(failed.concat(), [""; 0]);
}

/// Runs the first `MAINT_SIM_SEEDS` nights from `MAINT_SIM_FIRST` on whose applications depend on their node.
#[test]
#[ignore = "long"]
fn nights_with_home_apps_pass() {
    let nights = usize::try_from(env_number("MAINT_SIM_SEEDS", sample::or_full(1, 100))).expect("few");
    let cases = (env_number("MAINT_SIM_FIRST", 2)..u64::MAX).map(SimulationCase::of);

    let mut failed = Vec::new();
    for case in cases.filter(|case| home_apps::KINDS.iter().any(|kind| case.kinds.contains(kind))).take(nights) {
        let outcome = batch::simulate(Transport::Typed, &case, false).expect("a runtime");
        println!(
            "seed {}, {}: {:?} {:?}\n{}",
            case.seed, case.scenario, outcome.ends, outcome.failures, outcome.details
        );
        failed.extend(outcome.failures.into_iter().map(|failure| (case.seed, failure.rule)));
    }
    assert!(failed.is_empty(), "{failed:?}");
}

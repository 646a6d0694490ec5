//! Random simulations with kured: three nodes request a reboot, and about a third of the fault kinds are enabled. No
//! invariant is violated. After the faults stop, each node has rebooted or has a stated reason, and maint leaves
//! nothing behind.

use std::sync::atomic::{AtomicU64, Ordering};

use super::*;
use crate::batch::kured_end_state_failures;
use crate::sample;

/// The default number of simulations. The number and the first seed can be overridden: `MAINT_SIM_KURED_NIGHTS=2000
/// cargo test --release -p maint-sim random_kured -- --nocapture`.
const SIMULATIONS: u64 = 150;

fn run_seed(seed: u64) -> KuredResult {
    sample::block_on(simulate_random(Transport::Typed, &Chaos::of(seed)))
}

/// The failures of a simulation.
fn all_failures(result: &KuredResult) -> Vec<String> {
    let broken = result.violations.iter().map(|broken| format!("{broken:?}"));
    broken.chain(kured_end_state_failures(result)).collect()
}

/// Totals over all simulations.
#[derive(Default)]
struct Tally {
    bad: Vec<String>,
    ends: BTreeMap<String, u64>,
    injected: BTreeMap<String, u64>,
    steps: usize,
}

impl Tally {
    fn count(&mut self, seed: u64, result: &KuredResult) {
        let failures = all_failures(result);
        if !failures.is_empty() {
            self.bad.push(format!("seed {seed}: {failures:#?}"));
        }
        for run in result.runs() {
            *self.ends.entry(format!("{} {}", run.phase, run.outcome)).or_default() += 1;
        }
        for (_, what) in &result.injected {
            *self.injected.entry(format!("{what:?}")).or_default() += 1;
        }
        self.steps += result.history.steps.len();
    }
}

#[test]
fn random_kured_simulations_are_safe_and_clean_up() {
    let (first, simulations) =
        (env_number("MAINT_SIM_KURED_FIRST", 0), env_number("MAINT_SIM_KURED_NIGHTS", sample::or_full(2, SIMULATIONS)));
    let next = AtomicU64::new(first);
    let simulate = || {
        let mut tally = Tally::default();
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= first + simulations {
                return tally;
            }
            tally.count(seed, &run_seed(seed));
        }
    };
    let mut all = Tally::default();
    std::thread::scope(|scope| {
        for half in [scope.spawn(simulate), scope.spawn(simulate)] {
            let Tally { bad, ends, injected, steps } = half.join().expect("no panic");
            all.bad.extend(bad);
            all.steps += steps;
            for (key, count) in ends {
                *all.ends.entry(key).or_default() += count;
            }
            for (key, count) in injected {
                *all.injected.entry(key).or_default() += count;
            }
        }
    });
    println!("{:#?}\n{:#?}\n{} steps", all.ends, all.injected, all.steps);
    println!("figure kured.violations {} count", all.bad.len());
    assert!(all.bad.is_empty(), "{} simulations failed\n{}", all.bad.len(), all.bad.join("\n\n"));
    println!("figure kured.nights {simulations} nights");
}

/// Prints the simulation of a seed: `MAINT_SIM_KURED_SEED=17 cargo test --release -p maint-sim kured_seed --
/// --nocapture`.
#[test]
fn kured_seed_is_deterministic() {
    let seed = env_number("MAINT_SIM_KURED_SEED", 1);
    let result = run_seed(seed);
    if std::env::var_os("MAINT_SIM_KURED_LOG").is_some() {
        result.history.steps.iter().for_each(|step| println!("{}", step.line()));
    }
    println!("{:#?}\n{}", all_failures(&result), result.details());
    assert_eq!(result.hash, run_seed(seed).hash);
}

//! Random simulations with kured: three nodes request a reboot, and about a third of the fault kinds are enabled. No
//! invariant is violated. After the faults stop, each node has rebooted or has a stated reason, and maint leaves
//! nothing behind.

use super::*;
use crate::batch::kured_end_state_failures;
use crate::sample;

/// The default number of simulations. The number and the first seed can be overridden: `MAINT_SIM_KURED_NIGHTS=2000
/// cargo test --release -p maint-nights random_kured -- --include-ignored --nocapture`.
const SIMULATIONS: u64 = 150;

fn run_seed(seed: u64) -> KuredResult {
    sample::block_on(simulate_random(Transport::Typed, &Chaos::of(seed)))
}

/// To print the simulation of one seed, set `MAINT_SIM_KURED_SEED=17`, and `MAINT_SIM_KURED_LOG=1` for its steps.
#[test]
#[ignore = "long"]
fn random_kured_simulations_are_safe_and_clean_up() {
    let is_one = std::env::var_os("MAINT_SIM_KURED_SEED").is_some();
    let repeated = env_number("MAINT_SIM_KURED_SEED", 1);
    let first = env_number("MAINT_SIM_KURED_FIRST", 0);
    let simulations = env_number("MAINT_SIM_KURED_NIGHTS", sample::pick(1, 2, SIMULATIONS));
    let seeds = if is_one { repeated..repeated + 1 } else { first..first + simulations };
    let repeated = if seeds.contains(&repeated) { repeated } else { seeds.start };
    let summaries = sample::map_in_parallel(seeds, |seed| {
        let result = run_seed(seed);
        if std::env::var_os("MAINT_SIM_KURED_LOG").is_some() {
            println!("{}", result.log().join("\n"));
        }
        if seed == repeated {
            println!("{}", result.details());
            assert_eq!(result.hash, run_seed(seed).hash, "seed {seed} is not deterministic");
        }
        let broken = result.violations.iter().map(|broken| format!("{broken:?}"));
        let failures: Vec<String> = broken.chain(kured_end_state_failures(&result)).collect();
        let injected = result.injected.iter().map(|(_, kind)| format!("injected {kind:?}"));
        let events: Vec<String> = injected.chain(result.ends()).collect();
        ((!failures.is_empty()).then(|| format!("seed {seed}: {failures:#?}")), events)
    });
    let (violations, events): (Vec<_>, Vec<_>) = summaries.into_iter().unzip();
    let violations: Vec<String> = violations.into_iter().flatten().collect();
    let mut counts: BTreeMap<&String, u64> = BTreeMap::new();
    for event in events.iter().flatten() {
        *counts.entry(event).or_default() += 1;
    }
    println!("{counts:#?}");
    println!("figure kured.violations {} count", violations.len());
    assert!(violations.is_empty(), "{} simulations failed\n{}", violations.len(), violations.join("\n\n"));
    println!("figure kured.nights {} nights", events.len());
}

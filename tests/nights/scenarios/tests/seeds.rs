//! Random simulations with request faults, killed leaders and unreachable API servers. No invariant is violated, and
//! every run comes to rest after the faults stop. A seed gives the same simulation in every process.

use std::process::{Command, Stdio};

use super::*;
use crate::batch::end_state_failures;

/// The seeds to run.
fn seeds() -> std::ops::Range<u64> {
    0..sample::pick(1, 2, 200)
}

/// The environment variable that marks the second process.
const SECOND: &str = "MAINT_SIM_SECOND_PROCESS";

/// The scenario and fault probabilities of a seed. Some fault kinds are disabled.
fn by_seed(seed: u64) -> (&'static Scenario, Plan) {
    let mut random = Random::new(seed.wrapping_mul(0x9e37_79b9) ^ 0x00c0_ffee);
    let scenario = &SCENARIOS[usize::try_from(seed).unwrap_or(0) % SCENARIOS.len()];
    let chances = Chances::drawn(8, || [0, 1, 3, 8, 20][usize::try_from(random.below(5)).unwrap_or(0)]);
    let chaos = Duration::from_secs(60 + random.below(120));
    (scenario, Plan { seed, chances, chaos, outages: true, ..Plan::default() })
}

fn run_seed(transport: Transport, seed: u64) -> SimulationResult {
    let (scenario, plan) = by_seed(seed);
    run_scenario_with(transport, scenario, &plan)
}

#[test]
#[ignore = "long"]
fn random_simulations_are_safe_and_deterministic() {
    check_seeds(Transport::Api, "random_simulations_are_safe_and_deterministic");
}

#[test]
fn random_typed_simulations_are_safe_and_deterministic() {
    check_seeds(Transport::Typed, "random_typed_simulations_are_safe_and_deterministic");
}

/// Runs all seeds in this process and in a second one, which runs only the test named `test`.
fn check_seeds(transport: Transport, test: &str) {
    if std::env::var_os(SECOND).is_some() {
        return print_hashes(transport);
    }
    let program = std::env::current_exe().expect("the test executable");
    let second = Command::new(program)
        .args([&format!("scenarios::tests::seeds::{test}"), "--exact", "--nocapture", "--test-threads=1"])
        .arg("--include-ignored")
        .env(SECOND, "1")
        .stdout(Stdio::piped())
        .spawn()
        .expect("a second process");
    let (mut hashes, mut violations) = (Vec::new(), Vec::new());
    let mut ends: BTreeMap<String, u64> = BTreeMap::new();
    let mut hits: BTreeMap<&str, u64> = BTreeMap::new();
    for seed in seeds() {
        let result = run_seed(transport, seed);
        let failures = end_state_failures(&result);
        if !failures.is_empty() {
            let name = by_seed(seed).0.name;
            violations.push(format!(
                "seed {seed}, {name}: {failures:?}\n{:#?}\n{}",
                result.violations,
                details(&result)
            ));
        }
        hashes.push(format!("hash {seed} {:016x}", result.hash));
        *ends.entry(format!("{} {}", result.end.phase, result.end.outcome)).or_default() += 1;
        for (kind, count) in &result.hits {
            *hits.entry(kind).or_default() += count;
        }
    }
    let output = second.wait_with_output().expect("its output");
    let text = String::from_utf8_lossy(&output.stdout);
    let theirs: Vec<&str> = text.lines().filter_map(|line| line.find("hash ").map(|at| &line[at..])).collect();
    assert!(violations.is_empty(), "{} simulations failed\n{}", violations.len(), violations.join("\n\n"));
    assert_eq!(theirs, hashes);
    println!("{ends:#?}\n{hits:#?}");
    if sample::is_full() {
        let kinds = hits.keys().filter(|kind| !kind.starts_with("stop") && **kind != "freeze");
        assert_eq!(kinds.count(), 10, "every kind of random fault must be injected: {hits:?}");
    }
}

/// Prints the hash of each seed. Runs in the second process.
fn print_hashes(transport: Transport) {
    println!();
    for seed in seeds() {
        println!("hash {seed} {:016x}", run_seed(transport, seed).hash);
    }
}

//! Runs the program, as a developer and `.ci/run` do.

use std::process::{Command, Output};

use serde_json::Value;

fn run(arguments: &str) -> std::io::Result<Output> {
    Command::new(env!("CARGO_BIN_EXE_maint-nights")).args(arguments.split(' ')).output()
}

#[test]
fn one_simulation_prints_its_timeline() {
    let output = run("--nights 1 --seed 3 --family plain").expect("it runs");
    let text = String::from_utf8_lossy(&output.stdout);

    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(text.starts_with("PASSED: no failures in 1 simulation, seeds 3 to 3\n"), "{text}");
    assert!(text.contains("Pending: ") && text.contains("figure sim.violations 0 count"), "{text}");
}

#[test]
fn the_results_are_available_as_json() {
    let output = run("--nights 2 --family plain --jobs 2 --api-shell -o json").expect("it runs");
    let document: Value = serde_json::from_slice(&output.stdout).expect("JSON");

    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert_eq!(document["shell"], "api");
    assert_eq!(document["families"]["plain"], 2);
}

#[test]
fn a_seed_range_that_overflows_is_a_usage_error() {
    let output = run(&format!("--nights 2 --seed {}", u64::MAX)).expect("it runs");

    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("use a smaller --seed"), "{output:?}");
}

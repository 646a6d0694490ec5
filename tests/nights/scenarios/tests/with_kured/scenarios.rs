//! Every scenario with kured ends as expected and violates no invariant.

use super::*;

/// To print one simulation: `MAINT_SIM_KURED_NIGHT=withdrawn cargo test -p maint-nights kured_scenarios -- --include-ignored --nocapture`.
#[test]
#[ignore = "long"]
fn kured_scenarios_end_as_expected() {
    let only = std::env::var("MAINT_SIM_KURED_NIGHT").ok().map(|name| kured::named(&name).expect("a scenario"));
    let scenarios = sample::thin(only.map_or(SCENARIOS, std::slice::from_ref), 5, 0);
    let failures = sample::map_in_parallel(scenarios, |scenario| {
        let (name, result) = (scenario.name, run_scenario(scenario, &Plan { seed: 1, ..Plan::default() }));
        println!("{name}: {} virtual seconds, {} steps", result.seconds, result.history.steps.len());
        if only.is_some() {
            println!("{}", result.details());
        }
        if matches!(name, "in-order" | "nobody-hears") {
            assert_next_run_starts_at_once(name, &result);
        }
        let found = result.differences(scenario);
        (!found.is_empty()).then(|| format!("{name}: {found:#?}\n{:#?}\n{}", result.violations, result.details()))
    });
    let failures: Vec<String> = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// The next run waits neither for the previous run's notifications nor for its own next poll.
fn assert_next_run_starts_at_once(name: &str, result: &KuredResult) {
    let at = |phase: &str| {
        let statuses = result.end.maintenances.iter().filter_map(|maintenance| maintenance.status.as_ref());
        let entries = statuses.flat_map(|status| &status.timeline).filter(|entry| entry.phase.as_str() == phase);
        let mut at: Vec<Timestamp> = entries.map(|entry| entry.at.instant().expect("a time")).collect();
        at.sort();
        at
    };
    let gaps: Vec<i64> = std::iter::zip(at("Succeeded"), at("Cordoning").into_iter().skip(1))
        .map(|(over, next)| next.duration_since(over).as_secs())
        .collect();
    assert!(gaps.len() == 2 && gaps.iter().all(|gap| (0..=5).contains(gap)), "{name}: {gaps:?}\n{}", result.details());
}

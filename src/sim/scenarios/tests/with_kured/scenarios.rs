//! Every scenario with kured ends as expected and violates no invariant.

use super::*;

fn check(name: &str) -> KuredResult {
    let scenario = Scenario::named(name).expect("a scenario");
    let result = run_scenario(scenario, &Plan { seed: 1, ..Plan::default() });
    let found = scenario.differences(&result);
    assert!(found.is_empty(), "{name}: {found:#?}\n{:#?}\n{}", result.violations, result.details());
    result
}

#[test]
fn kured_scenarios_end_as_expected() {
    let simulate = |half: usize| {
        let mut bad = Vec::new();
        for scenario in SCENARIOS.iter().skip(half).step_by(2) {
            let result = run_scenario(scenario, &Plan { seed: 1, ..Plan::default() });
            println!("{}: {} virtual seconds, {} steps", scenario.name, result.seconds, result.history.steps.len());
            let found = scenario.differences(&result);
            if !found.is_empty() {
                let violations = &result.violations;
                bad.push(format!("{}: {found:#?}\n{violations:#?}\n{}", scenario.name, result.details()));
            }
        }
        bad
    };
    let bad: Vec<String> = std::thread::scope(|scope| {
        let halves = [0, 1].map(|half| scope.spawn(move || simulate(half)));
        halves.into_iter().flat_map(|half| half.join().expect("no panic")).collect()
    });
    assert!(bad.is_empty(), "{}", bad.join("\n\n"));
}

/// The next run waits neither for the previous run's notifications nor for its own next poll.
#[test]
fn next_run_starts_as_soon_as_the_previous_one_ends() {
    for name in crate::sample::or_full(vec!["in-order"], vec!["in-order", "nobody-hears"]) {
        let result = check(name);
        let at = |phase: &str| {
            let entries =
                result.end.records.iter().flat_map(|record| record.status.iter().flat_map(|one| &one.timeline));
            let mut at: Vec<Timestamp> = entries
                .filter(|entry| entry.phase.as_str() == phase)
                .map(|entry| entry.at.instant().expect("a time"))
                .collect();
            at.sort();
            at
        };
        let gaps: Vec<i64> = std::iter::zip(at("Succeeded"), at("Cordoning").into_iter().skip(1))
            .map(|(over, next)| next.duration_since(over).as_secs())
            .collect();
        assert!(
            gaps.len() == 2 && gaps.iter().all(|gap| (0..=5).contains(gap)),
            "{name}: {gaps:?}\n{}",
            result.details()
        );
    }
}

/// Prints one simulation: `MAINT_SIM_KURED_NIGHT=withdrawn cargo test -p maint-sim print_kured_scenario --
/// --nocapture`.
#[test]
fn print_kured_scenario() {
    let name = std::env::var("MAINT_SIM_KURED_NIGHT").unwrap_or_else(|_| "in-order".to_owned());
    println!("{}", check(&name).details());
}

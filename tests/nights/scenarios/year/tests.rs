//! A few weeks around a clock change, or with `MAINT_TEST_FULL=1` the whole year.
//!
//! `MAINT_SIM_YEAR="5 2027-06-01 2027-07-01"` selects another seed and period, and prints the details. A seed is used
//! only in its own cluster.

use super::*;
use crate::batch::SimulationCase;
use crate::faults::Family;
use crate::sample;

/// A quiet window, a kernel update, a blackout and the shortest night.
const SAMPLE: Period = Period { days: date(YEAR, 3, 13)..=date(YEAR, 3, 28), has_whole_days: false };
/// What the sample must cover.
const IN_SAMPLE: &[&str] = &["runs on the day of a clock change", "visits with requests in a blackout"];
/// What else the year must cover.
const IN_YEAR: &[&str] =
    &["runs in a cron window", "runs for max_uptime", "approved runs", "repeated requests", "openings of the breaker"];

fn run(seed: u64, period: &Period) -> YearResult {
    let plan = SimulationCase::within(Some(Family::Year), seed).year();
    let result = sample::block_on(simulate(Transport::Typed, Site::of(seed), period, &plan));
    assert!(result.has_passed(), "{}\n{:#?}\n{:#?}", result.details(), result.violations, result.problems);
    result
}

/// Checks a year, and that it reached this many runs at once.
fn check(seed: u64, parallel: u64) {
    if let Ok(text) = std::env::var("MAINT_SIM_YEAR") {
        let [chosen, first, last] = text.split(' ').collect::<Vec<_>>()[..] else { panic!("invalid period: {text}") };
        let (chosen, [first, last]) =
            (chosen.parse().expect("a seed"), [first, last].map(|day| day.parse().expect("a day")));
        if Site::of(chosen) == Site::of(seed) {
            println!("{}", run(chosen, &Period { days: first..=last, has_whole_days: sample::is_full() }).details());
        }
        return;
    }
    let result = run(seed, &sample::or_full(SAMPLE, Period::ALL));
    for kind in IN_SAMPLE.iter().chain(sample::or_full(&[][..], IN_YEAR)) {
        assert!(result.figures.contains_key(kind), "no {kind}:\n{}", result.details());
    }
    assert_eq!(result.figures["most runs at once"], parallel, "{}", result.details());
    let site = Site::of(seed).name();
    println!("figure sim.year.{site}.runs {} runs", result.figures["runs"]);
    println!("figure sim.year.{site}.simulated {} h", result.simulated_seconds / 3600);
}

#[test]
#[ignore = "long"]
fn three_nodes_can_be_left_alone() {
    check(1, 1);
}

#[test]
#[ignore = "long"]
fn nine_nodes_in_three_zones_can_be_left_alone() {
    check(2, 2);
}

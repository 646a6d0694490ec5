//! Mutation tests for the invariants. For each mutant, simulations run until one violates an invariant that the
//! unmodified code satisfies.
//!
//! Run `cargo test --release -p maint-nights --features planted mutants -- --nocapture`. Each search starts at a seed that
//! is known to expose the mutant.
//!
//! - `MAINT_SIM_PLANTED_FIRST=1` starts at seed 1 instead.
//! - `MAINT_SIM_PLANTED=evicts-by-name` tests only that mutant.
//! - `MAINT_SIM_PLANTED_IN` selects other simulations: `plain drain`, `crash drain`, `slow drain`, `kured in-order`,
//!   `kured-by-chance` or `sweep plain`.

mod cases;
mod fleets;
mod permissions;
mod searches;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::civil::date;
use maint_core::mutants::{Mutant, plant};

use crate::batch::{self, SimulationCase};
use crate::faults::{Chances, Family, Fault, FaultKind};
use crate::invariants::{INVARIANTS, Invariant, Violation};
use crate::scenarios::kured::{self, Chaos};
use crate::scenarios::round::{RequestMethod, Shape};
use crate::scenarios::year::{self, Episode, Period, Problem, Site, State, YEAR};
use crate::scenarios::{self, Plan, REPLICAS, Scenario, Transport};

use searches::SEARCHES;

/// The maximum number of random simulations per mutant.
const MAX_RANDOM_SEEDS: u64 = 2_000;
/// The maximum for a fixed scenario, whose seeds differ little.
const MAX_SCENARIO_SEEDS: u64 = 10;
/// An upper bound on the leader's writes in a scenario.
const MAX_WRITES: u64 = 60;

/// The simulations that run for a mutant, and the meaning of the seed in them.
#[derive(Debug, Clone, Copy)]
enum Source {
    /// A scenario in which only the identifiers are random.
    Plain(&'static str),
    /// A scenario in which the first leader dies at the write that the seed numbers.
    Crash(&'static str),
    /// A scenario with frequent random response delays.
    Slow(&'static str),
    /// A scenario with kured.
    Kured(&'static str),
    /// A random simulation with kured.
    KuredRandom,
    /// The simulations of one family in the program.
    Sweep(Family),
    /// A power cycle of the entire cluster, with or without a shutdown.
    PowerCycle(bool),
    /// A round in which `/var/run/reboot-required` survives the reboot.
    SurvivingFile,
    /// A round of manual reboots with one condition.
    Round(FaultKind),
    /// The year of a cluster, from the first to the last of these months.
    Year(Site, i8, i8),
    /// The days of one problem in the home cluster.
    Home(Problem),
    /// The same, in a state of trouble.
    Pair(State, Problem),
}

/// The search for one mutant.
struct Search {
    bug: Mutant,
    source: Source,
    /// A seed that is known to expose the mutant.
    first: u64,
}

/// The violated invariants and the message of the first violation.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Violations {
    invariants: BTreeSet<&'static str>,
    what: String,
}

/// Disables the mutant on drop, even if the simulation panics.
struct MutantGuard;

impl Drop for MutantGuard {
    fn drop(&mut self) {
        plant(None);
    }
}

impl Source {
    /// Parses the value of `MAINT_SIM_PLANTED_IN`.
    fn parse(text: &'static str) -> Option<Self> {
        let (kind, name) = text.split_once(' ').unwrap_or((text, ""));
        Some(match kind {
            "plain" => Self::Plain(name),
            "crash" => Self::Crash(name),
            "slow" => Self::Slow(name),
            "kured" => Self::Kured(name),
            "kured-by-chance" => Self::KuredRandom,
            "sweep" => Self::Sweep(Family::named(name)?),
            _ => return None,
        })
    }

    /// The maximum number of seeds per mutant.
    const fn max_seeds(self) -> u64 {
        match self {
            Self::Plain(_)
            | Self::Kured(_)
            | Self::PowerCycle(_)
            | Self::SurvivingFile
            | Self::Year(..)
            | Self::Home(_)
            | Self::Pair(..)
            | Self::Round(_) => MAX_SCENARIO_SEEDS,
            Self::Crash(_) => MAX_WRITES,
            Self::Slow(_) | Self::KuredRandom | Self::Sweep(_) => MAX_RANDOM_SEEDS,
        }
    }

    /// Runs the simulation of a seed. Returns `None` if the seed belongs to another family.
    fn simulate(self, bug: Option<Mutant>, seed: u64) -> Option<Violations> {
        plant(bug);
        let _planted = MutantGuard;
        let plain = Plan { seed, ..Plan::default() };
        let violations: Vec<Violation> = match self {
            Self::Plain(name) => {
                crate::sample::block_on(scenarios::simulate(Transport::Typed, named(name), &plain)).violations
            }
            Self::Crash(name) => {
                let plan = Plan { seed: 1, script: vec![(REPLICAS[0], seed, Fault::StopUnanswered)], ..plain };
                crate::sample::block_on(scenarios::simulate(Transport::Typed, named(name), &plan)).violations
            }
            Self::Slow(name) => {
                let chances = Chances::from_weights([(FaultKind::Delay, 300)]);
                let plan = Plan { chances, chaos: Duration::from_mins(15), ..plain };
                crate::sample::block_on(scenarios::simulate(Transport::Typed, named(name), &plan)).violations
            }
            Self::Kured(name) => {
                let own = cases::KURED.iter().chain(permissions::KURED).find(|scenario| scenario.name == name);
                let scenario = own.or_else(|| kured::named(name)).unwrap_or_else(|| panic!("no scenario {name}"));
                crate::sample::block_on(kured::simulate(Transport::Typed, scenario, &plain)).violations
            }
            Self::KuredRandom => {
                crate::sample::block_on(kured::simulate_random(Transport::Typed, &Chaos::of(seed))).violations
            }
            Self::PowerCycle(is_orderly) => scenarios::round::shutdown::break_in_cycle(seed, is_orderly).violations,
            Self::SurvivingFile => {
                crate::sample::block_on(scenarios::round::simulate_surviving_file(&plain)).violations
            }
            Self::Year(site, first, last) => {
                let days = date(YEAR, first, 1)..=date(YEAR, last, 1).last_of_month();
                let period = Period { days, has_whole_days: false };
                crate::sample::block_on(year::simulate(Transport::Typed, site, &period, &plain)).violations
            }
            Self::Round(condition) => {
                let shape = Shape {
                    method: RequestMethod::Reboot,
                    reboot: Duration::from_secs(20),
                    instances: 0,
                    ..Shape::tight()
                };
                let plan = Plan { conditions: vec![condition], ..plain };
                crate::sample::block_on(scenarios::round::simulate(Transport::Typed, &shape, &plan)).violations
            }
            Self::Home(problem) => {
                let episode = Episode::new(problem, 5);
                crate::sample::block_on(year::simulate_episode(episode, &plain)).violations
            }
            Self::Pair(state, problem) => {
                crate::sample::block_on(year::simulate_episode(Episode::pair(state, problem), &plain)).violations
            }
            Self::Sweep(family) => {
                let drawn = SimulationCase::of(seed);
                if drawn.family != family {
                    return None;
                }
                let outcome = batch::simulate(Transport::Typed, &drawn, false).expect("a runtime");
                let wrongs = outcome.failures.into_iter();
                wrongs
                    .filter_map(|wrong| Some((Invariant::named(&wrong.rule)?.name, wrong.what)))
                    .map(of_sweep)
                    .collect()
            }
        };
        let invariants = violations.iter().map(|violation| violation.invariant).collect();
        let what = violations.first().map_or_default(|violation| violation.what.clone());
        Some(Violations { invariants, what })
    }
}

fn of_sweep((invariant, what): (&'static str, String)) -> Violation {
    Violation { invariant, step: 0, what }
}

fn named(name: &str) -> &'static Scenario {
    let own = cases::SCENARIOS
        .iter()
        .chain(fleets::SCENARIOS)
        .chain(permissions::SCENARIOS)
        .chain(scenarios::staying::SCENARIOS)
        .chain([&scenarios::pinned::HELD_WHILE_SERVING, &scenarios::jobs::RUNNING_BACKUP])
        .chain(scenarios::stops::SCENARIOS)
        .chain(scenarios::waits::SCENARIOS)
        .find(|scenario| scenario.name == name);
    own.or_else(|| Scenario::named(name)).unwrap_or_else(|| panic!("no scenario {name}"))
}

/// The result of a successful search.
struct Caught {
    seed: u64,
    simulations: u64,
    broken: Violations,
}

/// Runs simulations until the mutant violates an invariant on a seed that passes without it.
fn search(bug: Mutant, source: Source, first: u64, dirty: &mut Vec<String>) -> Option<Caught> {
    let mut simulations = 0;
    for seed in first..first + source.max_seeds() {
        let Some(broken) = source.simulate(Some(bug), seed) else { continue };
        simulations += 1;
        if broken.invariants.is_empty() {
            continue;
        }
        match source.simulate(None, seed) {
            Some(clean) if clean.invariants.is_empty() => return Some(Caught { seed, simulations, broken }),
            other => dirty.push(format!("{source:?}, seed {seed}: {other:?}")),
        }
    }
    None
}

#[test]
fn planted_mutants_are_caught_and_every_invariant_catches_one() {
    let only = std::env::var("MAINT_SIM_PLANTED").ok();
    let first = std::env::var("MAINT_SIM_PLANTED_FIRST").ok().map(|text| text.parse::<u64>().expect("a number"));
    let mut by_name: BTreeMap<&str, usize> = INVARIANTS.iter().map(|invariant| (invariant.name, 0)).collect();
    let source: Option<Source> = std::env::var("MAINT_SIM_PLANTED_IN").ok().map(|text| {
        let text: &'static str = text.leak();
        Source::parse(text).unwrap_or_else(|| panic!("invalid MAINT_SIM_PLANTED_IN: {text}"))
    });
    let (mut caught, mut missed, mut dirty) = (0, Vec::new(), Vec::new());
    let hunts: Vec<&Search> =
        SEARCHES.iter().filter(|search| only.as_deref().is_none_or(|only| only == search.bug.name())).collect();
    assert!(!hunts.is_empty(), "unknown mutant {only:?}");
    for hunt in &hunts {
        let (name, about) = (hunt.bug.name(), hunt.bug.about());
        let source = source.unwrap_or(hunt.source);
        let Some(found) = search(hunt.bug, source, first.unwrap_or(hunt.first), &mut dirty) else {
            println!("mutant {name}: NOT FOUND in {source:?} ({about})");
            missed.push(name);
            continue;
        };
        caught += 1;
        let Caught { seed, simulations, broken } = found;
        let invariants = broken.invariants.iter().copied().collect::<Vec<_>>().join(" ");
        println!(
            "mutant {name}: {invariants} at seed {seed} of {:?}, simulation {simulations} ({about}): {}",
            source, broken.what
        );
        for invariant in &broken.invariants {
            *by_name.entry(invariant).or_default() += 1;
        }
    }
    println!("figure planted.total {} bugs", hunts.len());
    println!("figure planted.caught {caught} bugs");
    let silent: Vec<&str> = by_name.iter().filter(|(_, count)| **count == 0).map(|(invariant, _)| *invariant).collect();
    println!("figure planted.invariants {} count", by_name.len() - silent.len());
    println!("mutants caught per invariant: {by_name:?}");
    assert_eq!(dirty, Vec::<String>::new(), "the unmodified code violates invariants in these simulations");
    assert_eq!(missed, Vec::<&str>::new());
    if only.is_none() {
        assert_eq!(silent, Vec::<&str>::new(), "no mutant violates these invariants");
    }
}

/// Every mutant has exactly one search and a unique name.
#[test]
fn every_planted_mutant_has_one_search() {
    let mut hunted: Vec<Mutant> = SEARCHES.iter().map(|hunt| hunt.bug).collect();
    hunted.sort_unstable();
    assert_eq!(hunted, Mutant::ALL);
    let names: BTreeSet<&str> = Mutant::ALL.iter().map(|bug| bug.name()).collect();
    assert_eq!(names.len(), Mutant::ALL.len());
}

/// Without a mutant, the scenarios end as expected and violate no invariant.
#[test]
fn scenarios_pass_without_a_planted_mutant() {
    plant(None);
    for scenario in cases::SCENARIOS.iter().chain(fleets::SCENARIOS).chain(permissions::SCENARIOS) {
        let result = crate::sample::block_on(scenarios::simulate(
            Transport::Typed,
            scenario,
            &Plan { seed: 1, ..Plan::default() },
        ));
        let (name, end) = (scenario.name, &result.end);
        println!("{name}: {} virtual seconds", result.seconds);
        assert_eq!((end.phase.as_str(), end.outcome.as_str()), scenario.ends, "{name}: {}", result.details());
        assert_eq!((end.boots, end.unschedulable), (scenario.boots, scenario.cordoned), "{name}");
        assert_eq!(result.violations, Vec::new(), "{name}: {}", result.details());
    }
    for scenario in cases::KURED.iter().chain(permissions::KURED) {
        let plan = Plan { seed: 1, ..Plan::default() };
        let result = crate::sample::block_on(kured::simulate(Transport::Typed, scenario, &plan));
        let found = result.differences(scenario);
        assert!(found.is_empty(), "{}: {found:#?}\n{}", scenario.name, result.details());
    }
}

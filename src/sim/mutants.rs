//! The hunt for planted bugs: for each of them nights are played, on which the true code is clean, until a check
//! complains. So the checks of the simulated cluster are checked.
//!
//! `cargo test --release -p maint-sim --features planted mutants -- --nocapture`. A hunt begins at a seed that is known
//! to meet the bug; `MAINT_SIM_PLANTED_FIRST=1` begins at the first one, `MAINT_SIM_PLANTED=evicts-by-name` hunts for one
//! bug alone, and `MAINT_SIM_PLANTED_IN` looks for it in other nights: `plain drain`, `crash drain`, `slow drain`,
//! `kured in-order`, `kured-by-chance`, `sweep plain`.

mod cases;
mod searches;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use maint_core::mutants::{Mutant, plant};

use crate::batch::{self, SimulationCase};
use crate::faults::{Chances, Family, Fault, FaultKind};
use crate::invariants::{INVARIANTS, Invariant, Violation};
use crate::scenarios::kured::{self, Chaos};
use crate::scenarios::{self, Plan, REPLICAS, Scenario, Transport};

use searches::SEARCHES;

/// Nights by chance that are played for one bug at most.
const MAX_RANDOM_SEEDS: u64 = 2_000;
/// The same of a scenario, whose nights differ by little.
const MAX_SCENARIO_SEEDS: u64 = 10;
/// A leader has no more writes than that.
const MAX_WRITES: u64 = 60;

/// Which nights are played for a bug; what a seed is in them.
#[derive(Debug, Clone, Copy)]
enum Source {
    /// A scenario with nothing by chance but its identities.
    Plain(&'static str),
    /// A scenario in which the first leader dies at its write of that number.
    Crash(&'static str),
    /// A scenario whose requests are often answered late, by chance.
    Slow(&'static str),
    /// A scenario with kured.
    Kured(&'static str),
    /// kured by chance: the night of a seed.
    KuredRandom,
    /// The nights of a seed that `maint sim` plays, those of one family.
    Sweep(Family),
}

/// A hunt for one bug.
struct Search {
    bug: Mutant,
    source: Source,
    /// A seed that is known to meet it.
    first: u64,
}

/// What broke: the invariants, and the first sentence.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Violations {
    invariants: BTreeSet<&'static str>,
    what: String,
}

/// Takes the bug out again, whatever happens to the night.
struct MutantGuard;

impl Drop for MutantGuard {
    fn drop(&mut self) {
        plant(None);
    }
}

impl Source {
    /// The nights of a text, as a person asks for them.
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

    /// How many are played for one bug at most.
    const fn max_seeds(self) -> u64 {
        match self {
            Self::Plain(_) | Self::Kured(_) => MAX_SCENARIO_SEEDS,
            Self::Crash(_) => MAX_WRITES,
            Self::Slow(_) | Self::KuredRandom | Self::Sweep(_) => MAX_RANDOM_SEEDS,
        }
    }

    /// Plays the night of a seed; none where these nights have none of it.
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
                let chances = Chances::of([(FaultKind::Delay, 300)]);
                let plan = Plan { chances, chaos: Duration::from_secs(900), ..plain };
                crate::sample::block_on(scenarios::simulate(Transport::Typed, named(name), &plan)).violations
            }
            Self::Kured(name) => {
                let own = cases::KURED.iter().find(|scenario| scenario.name == name);
                let scenario =
                    own.or_else(|| kured::Scenario::named(name)).unwrap_or_else(|| panic!("no scenario {name}"));
                crate::sample::block_on(kured::simulate(Transport::Typed, scenario, &plain)).violations
            }
            Self::KuredRandom => {
                crate::sample::block_on(kured::simulate_random(Transport::Typed, &Chaos::of(seed))).violations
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
        let what = violations.first().map(|violation| violation.what.clone()).unwrap_or_default();
        Some(Violations { invariants, what })
    }
}

fn of_sweep((invariant, what): (&'static str, String)) -> Violation {
    Violation { invariant, step: 0, what }
}

fn named(name: &str) -> &'static Scenario {
    let own = cases::SCENARIOS.iter().find(|scenario| scenario.name == name);
    own.or_else(|| Scenario::named(name)).unwrap_or_else(|| panic!("no scenario {name}"))
}

/// How a hunt ended.
struct Caught {
    seed: u64,
    simulations: u64,
    broken: Violations,
}

/// Plays nights until a check complains of one on which the true code is clean.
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
    let mut by_name: BTreeMap<&str, usize> = INVARIANTS.iter().map(|one| (one.name, 0)).collect();
    let source: Option<Source> = std::env::var("MAINT_SIM_PLANTED_IN").ok().map(|text| {
        let text: &'static str = text.leak();
        Source::parse(text).unwrap_or_else(|| panic!("no such nights: {text}"))
    });
    let (mut caught, mut missed, mut dirty) = (0, Vec::new(), Vec::new());
    let hunts: Vec<&Search> =
        SEARCHES.iter().filter(|one| only.as_deref().is_none_or(|only| only == one.bug.name())).collect();
    assert!(!hunts.is_empty(), "there is no bug {only:?}");
    for one in &hunts {
        let (name, about) = (one.bug.name(), one.bug.about());
        let source = source.unwrap_or(one.source);
        let Some(found) = search(one.bug, source, first.unwrap_or(one.first), &mut dirty) else {
            println!("planted {name}: NOT FOUND in {source:?} ({about})");
            missed.push(name);
            continue;
        };
        caught += 1;
        let Caught { seed, simulations, broken } = found;
        let invariants = broken.invariants.iter().copied().collect::<Vec<_>>().join(" ");
        println!(
            "planted {name}: {invariants} at seed {seed} of {:?}, night {simulations} of this hunt ({about}): {}",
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
    println!("each invariant was broken by so many bugs: {by_name:?}");
    assert_eq!(dirty, Vec::<String>::new(), "the true code is not clean on these nights");
    assert_eq!(missed, Vec::<&str>::new());
    if only.is_none() {
        assert_eq!(silent, Vec::<&str>::new(), "no planted bug breaks these");
    }
}

/// A bug that nobody hunts proves nothing, and a name is one bug's.
#[test]
fn every_planted_mutant_has_one_search() {
    let mut hunted: Vec<Mutant> = SEARCHES.iter().map(|hunt| hunt.bug).collect();
    hunted.sort_unstable();
    assert_eq!(hunted, Mutant::ALL);
    let names: BTreeSet<&str> = Mutant::ALL.iter().map(|bug| bug.name()).collect();
    assert_eq!(names.len(), Mutant::ALL.len());
}

/// The scenarios of the hunt end as they must with the true code, and break nothing.
#[test]
fn scenarios_pass_without_a_planted_mutant() {
    plant(None);
    for scenario in cases::SCENARIOS {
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
    for scenario in cases::KURED {
        let plan = Plan { seed: 1, ..Plan::default() };
        let result = crate::sample::block_on(kured::simulate(Transport::Typed, scenario, &plan));
        let found = scenario.differences(&result);
        assert!(found.is_empty(), "{}: {found:#?}\n{}", scenario.name, result.details());
    }
}

//! Derives a simulation from a seed: a family, a scenario and a random subset of fault kinds. Parameters are generated
//! for disabled faults too, so removing one fault leaves the rest of the simulation unchanged.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::faults::{Chances, Class, Family, FaultKind};
use crate::random::Random;
use crate::scenarios::inject::workloads::{WorkloadFault, distinct};
use crate::scenarios::kured::Chaos;
use crate::scenarios::round::{RequestMethod, Shape, cycle};
use crate::scenarios::year::Site;
use crate::scenarios::{Plan, SCENARIOS, Scenario, Surge, TARGET, one_server};

/// The probability, per thousand, that an applicable fault kind is enabled.
const SWARM: u32 = 330;
/// The lower probability for faults that last until a run's deadline, because they hide its later phases.
const SWARM_ENDLESS: u32 = 60;
/// The probability for each condition. Conditions are many and long, and half of the simulations should have none.
const SWARM_CONDITION: u32 = 80;
/// The probability that `surge` is enabled, that `steer` is, and that a run of one node has an operator.
const SWITCH: u32 = 250;
/// Scenarios that support drain faults. Repeated entries are picked more often.
const DRAINED: &[&str] = &["drain", "drain", "drain", "back-out", "cancelled", "halted", "command", "on-hold"];

/// The simulation that a seed generates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SimulationCase {
    /// The seed.
    pub seed: u64,
    /// The simulation family.
    pub family: Family,
    /// The scenario name, or the family name if there is no scenario.
    pub scenario: &'static str,
    /// The enabled fault kinds.
    pub kinds: BTreeSet<FaultKind>,
    /// The surges, if they are enabled.
    pub surge: Option<Surge>,
    /// Whether replacements are steered.
    pub steers: bool,
    /// Whether an operator issues commands at random moments.
    pub operator: bool,
}

impl SimulationCase {
    /// Generates the case for a seed.
    pub fn of(seed: u64) -> Self {
        Self::within(None, seed)
    }

    /// Generates the case for a seed, in `family` if one is given.
    pub fn within(family: Option<Family>, seed: u64) -> Self {
        let mut random = Random::new(seed.wrapping_mul(0x9e37_79b9) ^ 0x0051_3a11);
        // Percentages. The families with kured, rounds and power cycles are rare because they take long.
        let family = family.unwrap_or(match random.below(100) {
            ..38 | 44..50 => Family::Plain,
            38..44 => Family::OneServer,
            50..52 => Family::PowerCycles,
            52..82 => Family::Drains,
            82..92 => Family::Kured,
            _ => Family::Rounds,
        });
        let scenario = match family {
            Family::Plain => random.pick(&SCENARIOS.iter().map(|scenario| scenario.name).collect::<Vec<_>>()),
            Family::Drains => random.pick(DRAINED),
            Family::Kured | Family::Rounds | Family::OneServer | Family::PowerCycles => None,
            Family::Year => Some(Site::of(seed).name()),
        };
        let kinds = match family {
            Family::Kured => Chaos::of(seed).faults(),
            Family::Year => FaultKind::ALL.iter().copied().filter(|kind| kind.families().contains(&family)).collect(),
            _ => swarm(family, &mut random),
        };
        // The switches have their own sequence, so that they shift no other choice.
        let mut random = Random::new(seed.wrapping_mul(0x9e37_79b9) ^ 0x0050_26e5);
        let has_switches = !matches!(family, Family::OneServer | Family::PowerCycles | Family::Year);
        let [surges, steers] = [SWITCH; 2].map(|often| has_switches && random.chance(often));
        let surge = surges.then(|| Surge::random(&mut random, family == Family::Drains));
        let mut random = Random::new(seed.wrapping_mul(0x9e37_79b9) ^ 0x000b_e2a7);
        let operator = match family {
            Family::Plain | Family::Drains => random.chance(SWITCH),
            Family::Kured | Family::Rounds => random.chance(2 * SWITCH),
            Family::OneServer | Family::PowerCycles => false,
            Family::Year => Site::of(seed) != Site::Home,
        };
        Self { seed, family, scenario: scenario.unwrap_or(family.name()), kinds, surge, steers, operator }
    }

    /// The same case without one fault kind.
    #[must_use]
    pub fn without(&self, kind: FaultKind) -> Self {
        let mut other = self.clone();
        other.kinds.remove(&kind);
        other
    }

    /// The scenario and plan of a simulation without kured.
    pub(super) fn plan(&self) -> Option<(&'static Scenario, Plan)> {
        let scenario = Scenario::named(self.scenario)?;
        let mut random = Random::new(self.seed.wrapping_mul(0x9e37_79b9) ^ 0x00f0_91a5);
        let has = |kind| self.kinds.contains(&kind);
        let mut often = |list: &[u32]| random.pick(list).unwrap_or(0);
        let chances = Chances::drawn(4, || often(&[1, 3, 8, 20])).only(has);
        // A simulation has only a few evictions.
        let all = &[20, 60, 150, 400];
        let choices = |kind| if kind == FaultKind::EvictionHangBefore { &all[..3] } else { &all[..] };
        let evictions = Chances::drawn_for_evictions(|kind| often(choices(kind))).only(has);
        let all = WorkloadFault::all(&mut random).into_iter().filter(|fault| has(fault.kind()));
        let workload_faults = distinct(all.collect());
        let events = self.family.events().into_iter().filter(|kind| has(*kind)).collect();
        let chaos = Duration::from_secs(60 + random.below(180));
        Some((scenario, Plan { chances, evictions, workload_faults, chaos, events, ..self.base_plan() }))
    }

    /// The shape and plan of a round.
    pub(super) fn round(&self) -> (Shape, Plan) {
        let mut random = Random::new(self.seed.wrapping_mul(0x9e37_79b9) ^ 0x0070_0d5e);
        let mut shape = Shape::random(&mut random);
        // A random value would change the faults of every seed.
        if self.seed.is_multiple_of(4) {
            shape.method = RequestMethod::File { survives: self.seed.is_multiple_of(8) };
        }
        if self.kinds.contains(&FaultKind::LongAbsence) && !shape.requested.contains(&TARGET) {
            shape.requested.insert(0, TARGET);
        }
        let chances = Chances::drawn(4, || random.one_of([1, 1, 3, 8])).only(|kind| self.kinds.contains(&kind));
        // A request fault whose probability is 0 stays in the list as a no-op. The regression seeds depend on that.
        let events = self
            .kinds
            .iter()
            .copied()
            .filter(|kind| chances.get(*kind) == 0 && kind.class() != Class::Condition)
            .collect();
        let chaos = Duration::from_secs(120 + random.below(300));
        (shape, Plan { chances, chaos, events, ..self.base_plan() })
    }

    /// The shape and plan of a cluster with one server.
    pub(super) fn one_server(&self) -> (one_server::Shape, Plan) {
        let mut random = Random::new(self.seed.wrapping_mul(0x9e37_79b9) ^ 0x0001_5e2f);
        let shape = one_server::Shape::random(&mut random, self.kinds.contains(&FaultKind::NeverBack));
        let chances = Chances::drawn(4, || random.one_of([1, 1, 3, 8])).only(|kind| self.kinds.contains(&kind));
        let is_injected = |kind: &FaultKind| kind.class() == Class::Event && *kind != FaultKind::NeverBack;
        let events = self.kinds.iter().copied().filter(is_injected).collect();
        let chaos = Duration::from_secs(120 + random.below(480));
        (shape, Plan { chances, chaos, events, ..self.base_plan() })
    }

    /// The shape and plan of a power cycle.
    pub(super) fn power_cycle(&self) -> (cycle::Shape, Plan) {
        let mut random = Random::new(self.seed.wrapping_mul(0x9e37_79b9) ^ 0x00c7_c1e5);
        let of_class = |class| self.kinds.iter().copied().filter(move |kind| kind.class() == class);
        let shape = cycle::Shape::random(&mut random, of_class(Class::Initial).collect());
        let chances = Chances::drawn(4, || random.one_of([1, 1, 3, 8])).only(|kind| self.kinds.contains(&kind));
        let chaos = Duration::from_secs(120 + random.below(600));
        (shape, Plan { chances, chaos, events: of_class(Class::Event).collect(), ..self.base_plan() })
    }

    /// The plan of a year, which injects the faults while runs are in flight.
    pub(crate) fn year(&self) -> Plan {
        let chances = Chances::drawn(4, || 2).only(|kind| self.kinds.contains(&kind));
        let events = self.kinds.iter().copied().filter(|kind| kind.class() == Class::Event).collect();
        Plan { chances, events, ..self.base_plan() }
    }

    /// A plan with only the seed, the conditions and the switches.
    fn base_plan(&self) -> Plan {
        let conditions = self.kinds.iter().copied().filter(|kind| kind.is_condition_of(self.family)).collect();
        Plan {
            seed: self.seed,
            conditions,
            surge: self.surge,
            steers: self.steers,
            operator: self.operator,
            ..Plan::default()
        }
    }

    /// The faults of a simulation with kured.
    pub(super) fn chaos(&self) -> Chaos {
        let chaos = Chaos::of(self.seed).only(&self.kinds);
        Chaos { plan: Plan { surge: self.surge, steers: self.steers, operator: self.operator, ..chaos.plan }, ..chaos }
    }
}

/// A random subset of the fault kinds that a family supports.
fn swarm(family: Family, random: &mut Random) -> BTreeSet<FaultKind> {
    let mut kinds = BTreeSet::new();
    for kind in FaultKind::ALL.iter().filter(|kind| kind.families().contains(&family)) {
        let often = match kind.class() {
            // Only rounds have these, which are rare themselves.
            _ if *kind == FaultKind::LongAbsence => SWARM,
            _ if matches!(kind, FaultKind::BadKernel | FaultKind::CrashingDaemons) => SWARM / 2,
            Class::Condition => SWARM_CONDITION,
            _ if kind.is_endless() => SWARM_ENDLESS,
            _ => SWARM,
        };
        if random.chance(often) {
            kinds.insert(*kind);
        }
    }
    kinds
}

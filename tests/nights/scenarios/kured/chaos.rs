//! Random simulations with kured. Faults affect its flags, lock, process and queries, the replicas, the API servers and
//! user actions. The seed determines which faults are enabled and when they occur. All faults are then reverted.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{NODES, defaults};
use crate::fakes::kured::settings::Settings as Flags;
use crate::faults::{Chances, Family, FaultKind};
use crate::invariants::views::BLOCKING_LABEL;
use crate::random::Random;
use crate::scenarios::inject::kured::initial_lock;
use crate::scenarios::{Plan, Setup};

/// The parameters derived from a seed.
pub struct Chaos {
    /// kured's flags.
    pub flags: Flags,
    /// The initial value of kured's lock.
    pub lock: Option<&'static str>,
    /// Whether a user cleans up kured's lock at the end.
    pub cleans_lock: bool,
    /// The seed, the request faults and how long faults are injected.
    pub plan: Plan,
}

impl Chaos {
    /// Derives the parameters from a seed.
    pub fn of(seed: u64) -> Self {
        let mut random = Random::new(seed.wrapping_mul(0x9e37_79b9) ^ 0x00c0_ffee);
        let mut one_of = |count: usize| usize::try_from(random.below(count as u64)).unwrap_or(0);
        let mut flags = defaults::flags();
        let seconds = Duration::from_secs;
        // One in ten periods is too long for a hand-over. The run then never starts and reports why.
        flags.period = [20, 30, 45, 60, 60, 60, 60, 75, 75, 300].map(seconds)[one_of(10)];
        flags.drain_delay = [0, 0, 0, 10].map(seconds)[one_of(4)];
        flags.concurrency = [1, 1, 1, 2][one_of(4)];
        flags.lock_ttl = [0, 0, 0, 0, 90, 1800].map(seconds)[one_of(6)];
        flags.annotate_nodes = one_of(5) > 0;
        if seed.is_multiple_of(2) {
            defaults::leave_pods(&mut flags);
        }
        let lock = initial_lock(one_of(12));
        // Enable about a third of the kinds. Those that need a grant while faults are active are twice as likely.
        let thirds = |kind| if matches!(kind, FaultKind::LockWrite | FaultKind::KillHolder) { 2 } else { 1 };
        let events = Family::Kured.events().into_iter().filter(|kind| one_of(3) < thirds(*kind)).collect();
        let cleans_lock = one_of(2) == 0;
        let chances = Chances::drawn(4, || [0, 0, 1, 3, 8][one_of(5)]);
        let chaos = Duration::from_secs(120 + random.below(900));
        let supported = FaultKind::ALL.iter().copied().filter(|kind| kind.is_condition_of(Family::Kured));
        let conditions = supported.filter(|_| random.chance(250)).collect();
        Self { flags, lock, cleans_lock, plan: Plan { seed, chances, chaos, events, conditions, ..Plan::default() } }
    }

    /// The enabled fault kinds.
    pub fn faults(&self) -> BTreeSet<FaultKind> {
        let requests = FaultKind::ALL.iter().filter(|kind| self.plan.chances.get(**kind) > 0);
        self.plan
            .events
            .iter()
            .chain(&self.plan.conditions)
            .chain(requests)
            .copied()
            .chain(self.lock.map(|_| FaultKind::LockBefore))
            .collect()
    }

    /// The same simulation with only these fault kinds.
    #[must_use]
    pub fn only(mut self, kinds: &BTreeSet<FaultKind>) -> Self {
        self.plan.events.retain(|kind| kinds.contains(kind));
        self.plan.conditions.retain(|kind| kinds.contains(kind));
        self.lock = self.lock.filter(|_| kinds.contains(&FaultKind::LockBefore));
        self.plan.chances = self.plan.chances.only(|kind| kinds.contains(&kind));
        self
    }

    /// The initial state of the simulation.
    pub fn setup(&self) -> Setup<'_> {
        let mut flags = self.flags.clone();
        flags.pod_selectors.extend(self.plan.operator.then(|| format!("{BLOCKING_LABEL}=true")));
        super::setup(&self.plan, flags, &NODES, |inner, _| {
            if let Some(text) = self.lock {
                defaults::hold_lock(inner, text);
            }
        })
    }
}

//! Properties that every gate must satisfy, on a healthy cluster and in each row of its tables.

mod handover;

use std::collections::BTreeSet;

use jiff::SignedDuration;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::exceptions::{NOT_REQUIRED, reporter};
use super::table::{Table, of_all_gates};
use super::{Case, World};
use crate::api::{GateId, Moment, Policy, Reason, SourceId, Status, Strategy, Trigger, source_table};
use crate::config::Settings;
use crate::facts::{Alert, Facts, FailureKind, Item, Listed, Observation, Source};
use crate::gates::{GATES, GateSpec, sources_of};
use crate::testing::{failed, now, size};

/// A change to a source.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Change {
    Fail(FailureKind),
    Age(SignedDuration),
    AddMalformed,
}

impl Change {
    /// Returns whether the observation has changed.
    fn observation<T>(self, observation: &mut Observation<T>) -> bool {
        match (self, observation) {
            (Self::Fail(kind), observation) => *observation = failed(kind),
            (Self::Age(age), Observation::Known { at, .. } | Observation::Absent { at }) => *at = now() - age,
            _ => return false,
        }
        true
    }

    fn list<T>(self, listed: &mut Listed<T>, decode: fn(&Value) -> Item<T>) -> bool {
        let (Self::AddMalformed, Observation::Known { value, .. }) = (self, &mut *listed) else {
            return self.observation(listed);
        };
        value.push(decode(&json!(7)));
        true
    }
}

macro_rules! declare_apply {
    ($($(#[$doc:meta])* $id:ident = $name:literal, $field:ident: $type:ty, $($column:ident),*;)*) => {
        /// Returns whether the source has changed.
        fn apply(change: Change, source: SourceId, facts: &mut Facts) -> bool {
            match source {
                $(SourceId::$id => change.list(&mut facts.$field, Source::item),)*
                SourceId::Alerts => change.list(&mut facts.alerts, Alert::item),
                SourceId::KuredAlerts => change.list(&mut facts.kured_alerts, Alert::item),
                SourceId::ApiServers => change.observation(&mut facts.api_servers),
                SourceId::Matrix => change.observation(&mut facts.matrix),
                // No built-in gate reads these.
                SourceId::CustomAtStart | SourceId::CustomAtHandover | SourceId::CustomAtVerify | SourceId::CustomAtSettle => false,
            }
        }
    };
}
source_table!(declare_apply);

fn case(mut world: World, moment: Moment, strategy: Strategy) -> Case {
    let case = Case { strategy, moment, ..world.case() };
    if moment == Moment::Start { case } else { case.with_run() }
}

/// A healthy cluster at each of the gate's moments.
fn healthy_cases(gate: &GateSpec) -> Vec<(String, Case)> {
    let mut all = Vec::new();
    for moment in gate.moments {
        for strategy in [Strategy::Drain, Strategy::CordonOnly] {
            all.push((format!("healthy, {strategy}"), case(World::healthy(), *moment, strategy)));
            all.push((format!("with kured, {strategy}"), case(World::healthy().with_kured(), *moment, strategy)));
        }
    }
    all
}

/// The sources that the gate reads to produce its finding. A finding has the time of the oldest observation that it
/// used, so each source gets its own age, and the one that the finding names is renewed until none is left.
fn read_by(gate: &GateSpec, case: &mut Case) -> Vec<SourceId> {
    let (before, mut found) = (case.facts.clone(), Vec::new());
    let ages = || SourceId::ALL.iter().copied().zip((1..).map(SignedDuration::from_nanos));
    for (source, age) in ages() {
        apply(Change::Age(age), source, &mut case.facts);
    }
    for _ in SourceId::ALL {
        let oldest = case.evaluate(gate).observed_at;
        let Some((source, _)) = ages().find(|(_, age)| oldest == Some(now() - *age)) else { break };
        apply(Change::Age(SignedDuration::ZERO), source, &mut case.facts);
        found.push(source);
    }
    case.facts = before;
    found
}

#[test]
fn healthy_cluster_passes_at_the_start() {
    for gate in GATES {
        for (name, case) in healthy_cases(gate).into_iter().filter(|(_, case)| case.moment == Moment::Start) {
            let finding = case.evaluate(gate);
            assert!(!finding.blocks(), "{name}: {finding:?}");
        }
    }
}

/// Whether a gate may ignore a change to a source that it reads.
fn is_tolerated(gate: GateId, source: SourceId, change: Change) -> bool {
    // Only the Longhorn settings that a gate uses must be valid, and a dump may have only some of the ReplicaSets.
    (source, change) == (SourceId::LonghornSettings, Change::AddMalformed)
        || (gate, source, change) == (GateId::Workloads, SourceId::ReplicaSets, Change::Fail(FailureKind::Partial))
}

/// A source that the gate reads is declared, and prevents a pass if it has failed, is stale or has a malformed object.
/// No source lifts a block in that way, and a failed one turns a pass into unknown, not into a block.
#[test]
fn unreadable_source_never_passes() {
    let mut failures = Vec::new();
    for (gate, tables) in of_all_gates() {
        let rows = tables.iter().flat_map(Table::examples).map(|example| (example.row.0.to_owned(), example.case));
        let (mut unused, mut seen) = (gate.reads.to_vec(), BTreeSet::new());
        for (row, mut case) in size::thin(healthy_cases(gate).into_iter().chain(rows), 7, 0) {
            let (before, read, facts) = (case.evaluate(gate), read_by(gate, &mut case), case.facts.clone());
            let name = format!("{}: {row} at {}", gate.id, case.moment);
            // The plan reads these for runs in parallel.
            let parallel = crate::scheduling::fleet::READS.into_iter().filter(|_| gate.id == GateId::Exclusive);
            let declared: Vec<SourceId> = gate.reads_at(case.moment).chain(parallel).collect();
            let undeclared = read.iter().filter(|source| !declared.contains(source));
            failures.extend(undeclared.map(|source| format!("{name}: reads {source} and does not declare it")));
            for source in declared.into_iter().filter(|source| before.status == Status::Block || read.contains(source))
            {
                let is_first = seen.insert((source, case.moment, before.blocks(), read.contains(&source)));
                let is_complete = read.contains(&source) && (is_first || size::is_full());
                let kinds = if is_complete { FailureKind::ALL } else { &[FailureKind::Forbidden] };
                let others = [Change::Age(SignedDuration::from_hours(1)), Change::AddMalformed];
                let reporter = reporter(gate.id, source, &case).filter(|_| !read.contains(&source));
                for change in kinds.iter().copied().map(Change::Fail).chain(others) {
                    if is_tolerated(gate.id, source, change) || !apply(change, source, &mut case.facts) {
                        continue;
                    }
                    let finding = case.evaluate(gate);
                    let is_closed = if matches!(change, Change::Fail(_)) && !before.blocks() {
                        finding.status == Status::Unknown
                    } else {
                        finding.blocks() || reporter.is_some_and(|other| case.evaluate(other).blocks())
                    };
                    if !is_closed {
                        failures.push(format!("{name}: {source} {change:?}: {} {}", finding.status, finding.message));
                    }
                    if !before.blocks()
                        && (finding.status, finding.reason) == (Status::Unknown, Reason::ObservationFailed)
                    {
                        unused.retain(|other| *other != source);
                    }
                    case.facts = facts.clone();
                }
            }
        }
        let expected = NOT_REQUIRED.iter().filter(|(id, _)| *id == gate.id).flat_map(|(_, sources)| *sources);
        // Only all rows together require every source.
        if !size::is_small() && !unused.iter().eq(expected) {
            failures.push(format!("{}: the sources that no passing row requires are {unused:?}", gate.id));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// A gate that does not require a source can still use it, and must not take its failure for a fault of the cluster.
#[test]
fn a_broken_connection_is_never_a_block() {
    let mut failures = BTreeSet::new();
    for (gate, tables) in of_all_gates() {
        let rows = tables.iter().flat_map(Table::examples).map(|example| (example.row.0.to_owned(), example.case));
        for (row, mut case) in size::thin(healthy_cases(gate).into_iter().chain(rows), 7, 0) {
            if case.evaluate(gate).blocks() {
                continue;
            }

            // `unreadable_source_never_passes` covers the others, one at a time.
            let (read, facts) = (read_by(gate, &mut case), case.facts.clone());
            let used: Vec<SourceId> = gate.reads_at(case.moment).filter(|source| !read.contains(source)).collect();
            for failing in used.chunks(1).chain([&used[..], SourceId::ALL]) {
                for source in failing {
                    apply(Change::Fail(FailureKind::Transport), *source, &mut case.facts);
                }
                let finding = case.evaluate(gate);
                if finding.status == Status::Block || finding.standing().needs_fix() {
                    failures.insert(format!("{}: {row}: {:?}: {}", gate.id, failing.first(), finding.message));
                }
                case.facts = facts.clone();
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn moment_sources_include_declared_sources() {
    let settings = Settings::default();
    // The configuration decides when the other gates run. Their own tests cover what they read.
    for gate in GATES.iter().filter(|gate| gate.policy(&settings) != Policy::Off) {
        for moment in gate.moments.iter().copied().filter(|moment| gate.applies_at(*moment, &settings)) {
            let needed = sources_of(moment, &settings);
            assert!(gate.reads_at(moment).all(|source| needed.contains(&source)), "{} at {moment}", gate.id);
        }
    }
}

proptest! {
    #![proptest_config(crate::testing::properties(256))]

    /// For any failing sources, target, moment and trigger: a gate that reads a failed source never passes, its finding
    /// is deterministic, and its reason is declared (`evaluate` checks that).
    #[test]
    fn no_failure_passes_in_any_combination(
        gate in prop::sample::select(GATES.iter().map(|gate| gate.id).collect::<Vec<GateId>>()),
        moment in prop::sample::select(Moment::ALL),
        strategy in prop::sample::select(vec![Strategy::Drain, Strategy::CordonOnly]),
        trigger in prop::sample::select(Trigger::ALL),
        target in prop::sample::select(vec!["worker1", "worker2", "worker3", "worker9"]),
        failing in prop::sample::subsequence(SourceId::ALL.to_vec(), 0..SourceId::ALL.len()),
        kind in prop::sample::select(FailureKind::ALL),
    ) {
        let gate = crate::gates::spec_of(gate).expect("a registered gate");
        prop_assume!(gate.moments.contains(&moment));
        let mut case = Case { trigger, target: target.to_owned(), ..case(World::healthy(), moment, strategy) };
        let read = read_by(gate, &mut case);
        for source in &failing {
            apply(Change::Fail(kind), *source, &mut case.facts);
        }
        let finding = case.evaluate(gate);
        prop_assert_eq!(&finding, &case.evaluate(gate));
        if failing.iter().any(|source| read.contains(source)) {
            prop_assert!(finding.blocks(), "{} {}: {}", gate.id, finding.status, finding.message);
        }
    }
}

//! Properties that every registered gate must satisfy.
//!
//! The tests detect which sources a gate reads by making one observation slightly older than the others. If the finding
//! carries that timestamp, the gate has read the source.

mod handover;

use jiff::SignedDuration;
use proptest::prelude::*;

use crate::api::{GateId, Moment, Policy, SourceId, Strategy, Trigger};
use crate::config::Settings;
use crate::facts::{
    self, Facts, FailureKind, Item, ListVisitor, Listed, LiveRead, Malformed, Observation, Source, SourceSpec,
};
use crate::gates::testing::{Case, World, now};
use crate::gates::{GATES, GateSpec, sources_of};

/// A change to a source, with one method for listed sources and one for probed sources.
trait Change {
    fn list<T>(&self, listed: &mut Listed<T>);
    fn probe<T>(&self, observation: &mut Observation<T>);
}

fn change(facts: &mut Facts, source: SourceId, by: &impl Change) {
    struct OneList<'c, C>(SourceId, &'c C);
    impl<'a, C: Change> ListVisitor<'a> for OneList<'_, C> {
        fn visit<S: Source>(&mut self, spec: &SourceSpec, _: LiveRead, listed: &'a mut Listed<S>) {
            if spec.id == self.0 {
                self.1.list(listed);
            }
        }
    }
    match source {
        SourceId::Alerts => by.list(&mut facts.alerts),
        SourceId::KuredAlerts => by.list(&mut facts.kured_alerts),
        SourceId::ApiServers => by.probe(&mut facts.api_servers),
        SourceId::Matrix => by.probe(&mut facts.matrix),
        SourceId::CustomAtStart | SourceId::CustomAtHandover | SourceId::CustomAtVerify | SourceId::CustomAtSettle => {
            facts.custom.values_mut().for_each(|result| by.probe(result));
        }
        _ if facts::spec_of(source).is_some() => facts.visit_lists(&mut OneList(source, by)),
        _ => unreachable!("{source} is not a list and needs its own arm"),
    }
}

/// Marks the source as unreadable.
struct Fail(FailureKind);

impl Change for Fail {
    fn list<T>(&self, listed: &mut Listed<T>) {
        self.probe(listed);
    }
    fn probe<T>(&self, observation: &mut Observation<T>) {
        *observation = Observation::Failed { kind: self.0, detail: "no response".to_owned(), at: now() };
    }
}

/// Sets the age of the observation in seconds.
struct Age(i64);

impl Change for Age {
    fn list<T>(&self, listed: &mut Listed<T>) {
        self.probe(listed);
    }
    fn probe<T>(&self, observation: &mut Observation<T>) {
        if let Observation::Known { at, .. } | Observation::Absent { at } = observation {
            *at = now() - SignedDuration::from_secs(self.0);
        }
    }
}

/// Appends a malformed object to a known list.
struct AddMalformed;

impl Change for AddMalformed {
    fn list<T>(&self, listed: &mut Listed<T>) {
        if let Observation::Known { value, .. } = listed {
            let object = crate::facts::ObjectName::new("Object", None, None).into();
            value.push(Item::Malformed(Malformed {
                object,
                path: "metadata".to_owned(),
                problem: "is missing".to_owned(),
            }));
        }
    }
    fn probe<T>(&self, _: &mut Observation<T>) {}
}

/// Every gate at each of its moments, on a healthy cluster.
fn cases() -> Vec<(String, &'static GateSpec, Case)> {
    let mut all = Vec::new();
    for gate in GATES {
        for moment in gate.moments {
            for strategy in [Strategy::Drain, Strategy::CordonOnly] {
                all.push((format!("{} at {moment}, {strategy}", gate.id), gate, case(*moment, strategy)));
                let row = format!("{} at {moment}, {strategy}, with kured", gate.id);
                all.push((row, gate, with_kured(*moment, strategy)));
            }
        }
    }
    all
}

fn case(moment: Moment, strategy: Strategy) -> Case {
    let case = Case { strategy, moment, ..Case::healthy() };
    if moment == Moment::Start { case } else { case.with_run() }
}

fn with_kured(moment: Moment, strategy: Strategy) -> Case {
    let case = Case { strategy, moment, ..World::healthy().with_kured().case() };
    if moment == Moment::Start { case } else { case.with_run() }
}

/// The sources that the gate reads to produce its finding.
fn read_by(gate: &GateSpec, case: &mut Case) -> Vec<SourceId> {
    let mut found = Vec::new();
    for source in SourceId::ALL {
        let before = case.facts.clone();
        change(&mut case.facts, *source, &Age(1));
        if case.evaluate(gate).observed_at == Some(now() - SignedDuration::from_secs(1)) {
            found.push(*source);
        }
        case.facts = before;
    }
    found
}

#[test]
fn healthy_cluster_passes_at_the_start() {
    for (row, gate, case) in cases() {
        if case.moment == Moment::Start {
            let finding = case.evaluate(gate);
            assert!(!finding.blocks(), "{row}: {} {}: {}", finding.status, finding.reason, finding.message);
        }
    }
}

#[test]
fn only_declared_sources_are_read() {
    for (row, gate, mut case) in cases() {
        for source in read_by(gate, &mut case) {
            assert!(
                gate.reads_at(case.moment).any(|one| one == source),
                "{row}: reads {source} and does not declare it"
            );
        }
    }
}

#[test]
fn unreadable_source_never_passes() {
    for (row, gate, mut case) in cases() {
        for source in read_by(gate, &mut case) {
            let before = case.facts.clone();
            for kind in FailureKind::ALL {
                change(&mut case.facts, source, &Fail(*kind));
                let finding = case.evaluate(gate);
                assert!(finding.blocks(), "{row}: {source} {kind}: {} {}", finding.status, finding.message);
            }
            case.facts = before;
        }
    }
}

#[test]
fn stale_or_malformed_source_never_passes() {
    for (row, gate, mut case) in cases() {
        for source in read_by(gate, &mut case) {
            let before = case.facts.clone();
            change(&mut case.facts, source, &Age(3_600));
            let finding = case.evaluate(gate);
            assert!(finding.blocks(), "{row}: {source} one hour old: {} {}", finding.status, finding.message);
            case.facts = before.clone();
            change(&mut case.facts, source, &AddMalformed);
            if case.facts.has_more_items(source, &before) {
                let finding = case.evaluate(gate);
                assert!(finding.blocks(), "{row}: {source} malformed: {} {}", finding.status, finding.message);
            }
            case.facts = before;
        }
    }
}

impl Facts {
    /// Whether the source has more items than in `before`. An absent list cannot gain a malformed item.
    fn has_more_items(&self, source: SourceId, before: &Self) -> bool {
        struct Count(std::cell::Cell<usize>);
        impl Change for Count {
            fn list<T>(&self, listed: &mut Listed<T>) {
                self.0.set(listed.known().map_or(0, Vec::len));
            }
            fn probe<T>(&self, _: &mut Observation<T>) {}
        }
        let count = |facts: &Self| {
            let count = Count(std::cell::Cell::new(0));
            change(&mut facts.clone(), source, &count);
            count.0.get()
        };
        count(self) > count(before)
    }
}

#[test]
fn moment_sources_include_declared_sources() {
    let settings = Settings::default();
    for (row, gate, case) in cases() {
        if !gate.applies_at(case.moment, &settings) || gate.policy(&settings) == Policy::Off {
            // The configuration decides when this gate runs. Its own tests cover what it reads.
            continue;
        }
        let needed = sources_of(case.moment, &settings);
        assert!(gate.reads_at(case.moment).all(|source| needed.contains(&source)), "{row}");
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
        let mut case = Case { trigger, target: target.to_owned(), ..case(moment, strategy) };
        let read = read_by(gate, &mut case);
        for source in &failing {
            change(&mut case.facts, *source, &Fail(kind));
        }
        let finding = case.evaluate(gate);
        prop_assert_eq!(&finding, &case.evaluate(gate));
        if failing.iter().any(|source| read.contains(source)) {
            prop_assert!(finding.blocks(), "{} {}: {}", gate.id, finding.status, finding.message);
        }
    }
}

//! Nights of all families by seed.

use std::collections::BTreeSet;

use super::shrink::shrink_by;
use super::*;
use crate::sample;

/// Seeds among which every kind of trouble must be met.
const SEEDS: u64 = 3_000;

/// Only nights that can have a kind that is still missing are played; `maint sim` plays them all.
#[test]
fn nights_of_all_families_break_nothing_and_meet_every_kind() {
    let mut tally = Tally::default();
    for drawn in (1..=sample::or_full(8, SEEDS)).map(Drawn::of) {
        if tally.missed().iter().any(|kind| drawn.kinds.contains(kind)) {
            tally.add(simulate(Transport::Typed, &drawn, false).expect("a runtime"));
        }
    }
    assert!(tally.bad.is_empty(), "{:#?}", tally.bad);
    if sample::is_full() {
        assert_eq!(tally.missed(), Vec::new());
    }
    assert_eq!(tally.nights.len(), Family::ALL.len());
}

/// Nights that once went wrong, and how. A seed stays its night only while the service sends the same requests, so each bug
/// has a test of its own as well.
const CORPUS: &[(Family, u64, &str)] = &[
    (Family::Plain, 8102, "the judge did not know that a hold keeps the cordon of a cancelled run"),
    (Family::Drains, 6417, "failures that took turns reset the wait before the next eviction"),
    (Family::Kured, 90, "it did not come to rest"),
    (Family::Kured, 514, "a cordon that stayed for a hold was not told"),
    (Family::Kured, 1564, "kured dropped our mark from its list of locks, and our entries stayed"),
    (Family::Kured, 1659, "somebody uncordoned between a look and its eviction"),
    (Family::Rounds, 35, "a spare copy was taken for one that has no place to move to"),
    (Family::Rounds, 159, "the same, after one back-out"),
    (Family::Rounds, 130, "a deleted record took its last message with it"),
    (Family::Rounds, 246, "the same"),
    (Family::Rounds, 386, "pods were evicted seconds after the Node was replaced"),
    (Family::Rounds, 607, "the same after a person's uncordon"),
    (Family::Rounds, 1_173_450_934_509, "a leader was asked for while both replicas were still frozen"),
];

#[test]
fn the_corpus_of_past_failures_stays_clean() {
    for (family, seed, once) in CORPUS {
        let outcome = simulate(Transport::Typed, &Drawn::within(Some(*family), *seed), false).expect("a runtime");
        assert_eq!(outcome.wrongs, Vec::new(), "{family:?} {seed}, once: {once}\n{}", outcome.story);
    }
    println!("figure sim.corpus {} nights", CORPUS.len());
}

/// The checks find the same in both shells. Runs need not end alike: a fault befalls the n-th request, and the real client
/// sends those of one instant in another order.
#[test]
fn both_shells_find_the_same_in_the_nights_of_a_seed() {
    let (seeds, mut alike) = (sample::or_full(2, 100), 0);
    for drawn in (1..=seeds).map(Drawn::of) {
        let [typed, api] =
            [Transport::Typed, Transport::Api].map(|transport| simulate(transport, &drawn, false).expect("a runtime"));
        assert_eq!(typed.wrongs, api.wrongs, "{drawn:?}\n{}\n{}", typed.story, api.story);
        alike += u64::from(typed.ends == api.ends);
    }
    println!("figure sim.shells.same_findings {seeds} seeds");
    println!("figure sim.shells.same_ends {alike} seeds");
    assert!(alike > seeds / 2, "the shells play other nights");
}

#[test]
fn a_seed_is_one_night_and_only_kinds_of_its_family() {
    for seed in 1..=sample::or_full(2, 6) {
        let drawn = Drawn::of(seed);
        let simulate = || simulate(Transport::Typed, &drawn, true).expect("a runtime");
        assert_eq!(simulate(), simulate(), "{seed}");
        assert!(drawn.kinds.iter().all(|kind| kind.families().contains(&drawn.family)), "{drawn:?}");
    }
}

/// An outcome that breaks a rule as long as some kinds are there.
fn judged(drawn: &Drawn, needed: &[FaultKind]) -> Outcome {
    let broken = needed.iter().all(|kind| drawn.kinds.contains(kind));
    let wrong = |rule: &str| Wrong { rule: rule.to_owned(), step: Some(7), what: "it was".to_owned() };
    // Another rule breaks where this one does not.
    let rule = if broken { "safe-evictions" } else { "max-unavailable" };
    Outcome {
        drawn: drawn.clone(),
        ends: Vec::new(),
        wrongs: vec![wrong(rule)],
        hits: BTreeMap::new(),
        hash: 0,
        steps: 0,
        seconds: 0,
        story: String::new(),
    }
}

#[test]
fn shrinking_keeps_what_the_rule_takes_and_nothing_else() {
    let all: BTreeSet<FaultKind> = FaultKind::ALL.iter().copied().collect();
    for needed in [&[][..], &[FaultKind::Delay], &[FaultKind::Conflict, FaultKind::KillReplica]] {
        let drawn = Drawn { kinds: all.clone(), ..Drawn::of(1) };
        let shrunk = shrink_by(&judged(&drawn, needed), |drawn| Ok(judged(drawn, needed))).expect("no runtime needed");
        assert_eq!(shrunk.outcome.drawn.kinds, needed.iter().copied().collect());
        assert_eq!(shrunk.outcome.wrongs[0].rule, "safe-evictions");
        assert!(shrunk.nights <= 3 * all.len() as u64);
    }
}

#[test]
fn the_order_of_nights_does_not_show_in_what_they_came_to() {
    let outcomes: Vec<Outcome> = (1..=3).map(|seed| judged(&Drawn::of(seed), &[])).collect();
    let sum = |order: &[usize]| {
        let mut tally = Tally::default();
        for index in order {
            tally.add(outcomes[*index].clone());
        }
        tally
    };
    assert_eq!(sum(&[0, 1, 2]), sum(&[2, 0, 1]));
    assert_eq!((sum(&[0, 1, 2]).total(), sum(&[0, 1]).violations()), (3, 2));
}

//! Tests of seeded simulations in all families.

use std::collections::BTreeSet;

use super::shrink::shrink_by;
use super::*;
use crate::sample;

/// Every fault kind must occur within this many seeds.
const SEEDS: u64 = 3_000;

/// After the first seeds, only the cases that enable a fault kind not yet seen are run. The program runs them all.
#[test]
#[ignore = "long"]
fn all_families_pass_with_both_transports_and_cover_every_fault_kind() {
    // At the small size, other tests repeat a seed and compare the transports.
    let (repeated, compared) = sample::pick((0, 0), (2, 3), (6, 100));
    let (mut tally, mut alike) = (Tally::default(), 0);
    let rare = (1..=SEEDS).find(|seed| SimulationCase::of(*seed).family == Family::PowerCycles);
    let last = sample::or_full(8, SEEDS);
    for case in (1..=last).chain(rare.filter(|seed| *seed > last)).map(SimulationCase::of) {
        // The small size takes the first seed of each family.
        if sample::is_small() && tally.simulations.contains_key(&case.family) {
            continue;
        }
        if case.seed > compared && !tally.missed().iter().any(|kind| case.kinds.contains(kind)) {
            continue;
        }
        let simulate = |transport| simulate(transport, &case, case.seed <= repeated).expect("a runtime");
        let typed = simulate(Transport::Typed);
        if case.seed <= repeated {
            assert_eq!(typed, simulate(Transport::Typed), "{case:?} is not deterministic");
            assert!(case.kinds.iter().all(|kind| kind.families().contains(&case.family)), "{case:?}");
        }
        if case.seed <= compared {
            // Runs may end differently, because a fault hits the n-th request and the real client orders simultaneous
            // requests differently.
            let api = simulate(Transport::Api);
            assert_eq!(typed.failures, api.failures, "{case:?}\n{}\n{}", typed.details, api.details);
            alike += u64::from(typed.ends == api.ends);
        }
        tally.add(typed);
    }
    println!("figure sim.shells.same_findings {compared} seeds");
    println!("figure sim.shells.same_ends {alike} seeds");
    assert!(compared == 0 || alike > compared / 2, "the transports diverge on too many seeds");
    assert!(tally.failed.is_empty(), "{:#?}", tally.failed);
    if sample::is_full() {
        assert_eq!(tally.missed(), Vec::new());
    }
    assert!(tally.simulations.keys().eq(Family::ALL.iter().filter(|family| **family != Family::Year)));
}

/// Regression seeds and the bugs they exposed. A seed reproduces its simulation only while maint sends the same
/// requests, so each bug also has its own test.
const CORPUS: &[(Family, u64, &str)] = &[
    (Family::Plain, 8102, "the checker did not allow a hold to keep the cordon of a cancelled run"),
    (Family::Drains, 6417, "alternating failures reset the eviction backoff"),
    (Family::Drains, 2004, "the simulation ended while a deleted preflight pod was terminating"),
    (Family::Drains, 15_322, "an action pod was created for a node that had rebooted during the last gate check"),
    (Family::Kured, 90, "the simulation did not settle"),
    (Family::Kured, 514, "a cordon retained for a hold was not reported"),
    (Family::Kured, 1564, "kured dropped maint's marker from its lock list, and maint's entries remained"),
    (Family::Kured, 1659, "the node was uncordoned between an observation and the eviction"),
    (Family::Rounds, 35, "a spare replica was treated as one that cannot be moved"),
    (Family::Rounds, 159, "the same, after one back-out"),
    (Family::Rounds, 130, "a deleted Maintenance lost its last notification"),
    (Family::Rounds, 246, "the same"),
    (Family::Rounds, 386, "pods were evicted seconds after the Node was replaced"),
    (Family::Rounds, 607, "the same after a manual uncordon"),
    (Family::Rounds, 19_781, "the checker expected an expired instruction of a deleted Maintenance to be delivered"),
    (Family::Rounds, 1_173_450_934_509, "a leader was expected while both replicas were still frozen"),
];

#[test]
#[ignore = "long"]
fn regression_seeds_pass() {
    let of_families = CORPUS.chunk_by(|left, right| left.0 == right.0);
    let corpus: Vec<_> = of_families.flat_map(|seeds| sample::thin(seeds, seeds.len(), 0)).collect();
    for (family, seed, bug) in &corpus {
        // These seeds were found without the switches, and the faults that the catalog lists after `EditsSettings`.
        let mut case = SimulationCase {
            surge: None,
            steers: false,
            operator: false,
            ..SimulationCase::within(Some(*family), *seed)
        };
        case.kinds.retain(|kind| *kind <= FaultKind::EditsSettings);
        let outcome = simulate(Transport::Typed, &case, false).expect("a runtime");
        assert_eq!(outcome.failures, Vec::new(), "{family:?} {seed}, regression: {bug}\n{}", outcome.details);
    }
    println!("figure sim.corpus {} nights", corpus.len());
}

/// Seeds that failed with all their faults and switches, and why.
const FRESH_SEEDS: &[(u64, &str)] = &[
    (25, "a node failed during a restart of k3s, and the downtime began only when its pods were marked"),
    (3_820_490_954_153, "the checker expected a chat to get the routine start of a held run"),
    (3_820_490_953_100, "the same, after lost responses"),
    (3_820_490_953_610, "the same, for a node that did not reboot"),
    (3_820_490_954_162, "the same, after requests that hung"),
    (373_118_214_025, "an alert did not name the loss of an emptyDir, and the checker counted its command as prose"),
    (373_118_214_966, "a simulated Job reused its pod's name, so the pod seemed not to return after a shutdown"),
    (373_118_214_255, "the same, after several shutdowns"),
    (5_342_616_929_272, "the checker expected raised tolerations in a scope without a reboot"),
    (8_592_726_315_045, "the checker expected a canary to pass under a policy that a reboot had kept it from finding"),
    (8_592_726_315_666, "kured restarted during its grant, and took its lock after the rollback"),
];

#[test]
#[ignore = "long"]
fn fresh_seeds_that_once_failed_pass() {
    for (seed, bug) in FRESH_SEEDS.iter().take(sample::or_full(2, FRESH_SEEDS.len())) {
        let outcome = simulate(Transport::Typed, &SimulationCase::of(*seed), false).expect("a runtime");
        assert_eq!(outcome.failures, Vec::new(), "{seed}, regression: {bug}\n{}", outcome.details);
    }
}

/// In this night, a Node is replaced after a boot has updated its kubelet to v1.34.8. Its next boot updates it again.
#[test]
#[ignore = "long"]
fn a_replaced_node_keeps_the_version_of_its_kubelet() {
    let case =
        SimulationCase { kinds: [FaultKind::PowerCut, FaultKind::NodeReplaced].into(), ..SimulationCase::of(478) };
    let outcome = simulate(Transport::Typed, &case, true).expect("a runtime");

    assert_eq!(outcome.failures, Vec::new(), "{}", outcome.details);
    assert!(outcome.hits.contains_key(&FaultKind::NodeReplaced), "{}", outcome.details);
    assert!(outcome.details.contains("kubelet v1.34.8 -> v1.34.12"), "{}", outcome.details);
}

/// An outcome that fails one rule as long as all `needed` fault kinds are enabled.
fn fake_outcome(case: &SimulationCase, needed: &[FaultKind]) -> Outcome {
    let broken = needed.iter().all(|kind| case.kinds.contains(kind));
    let failure = |rule: &str| FailedCheck { rule: rule.to_owned(), step: Some(7), what: "it was".to_owned() };
    // Otherwise a different rule fails.
    let rule = if broken { "safe-evictions" } else { "max-unavailable" };
    Outcome {
        case: case.clone(),
        ends: Vec::new(),
        failures: vec![failure(rule)],
        hits: BTreeMap::new(),
        hash: 0,
        steps: 0,
        seconds: 0,
        details: String::new(),
    }
}

#[test]
fn shrinking_keeps_only_the_required_faults() {
    let all: BTreeSet<FaultKind> = FaultKind::ALL.iter().copied().collect();
    for needed in [&[][..], &[FaultKind::Delay], &[FaultKind::Conflict, FaultKind::KillReplica]] {
        let case = SimulationCase { kinds: all.clone(), ..SimulationCase::of(1) };
        let shrunk =
            shrink_by(&fake_outcome(&case, needed), |case| Ok(fake_outcome(case, needed))).expect("no runtime needed");
        assert_eq!(shrunk.outcome.case.kinds, needed.iter().copied().collect());
        assert_eq!(shrunk.outcome.failures[0].rule, "safe-evictions");
        assert!(shrunk.simulations <= 3 * all.len() as u64);
    }
}

#[test]
fn tally_is_order_independent() {
    let outcomes: Vec<Outcome> = (1..=3).map(|seed| fake_outcome(&SimulationCase::of(seed), &[])).collect();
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

/// The API refused every request while the leader released its Lease, and the leader repeated its read without a pause.
#[test]
#[ignore = "long"]
fn a_release_ends_while_the_api_is_away() {
    let outcome = simulate(Transport::Api, &SimulationCase::of(21), false).expect("a runtime");
    assert_eq!((outcome.case.family, outcome.failures), (Family::OneServer, Vec::new()), "{}", outcome.details);
}

/// The night of a seed that was found without those applications.
fn without_home_apps(seed: u64) -> SimulationCase {
    SimulationCase::of(seed).without(FaultKind::HomeApps).without(FaultKind::LongAbsence)
}

#[test]
#[ignore = "long"]
fn rare_nights_pass() {
    let rows = [
        (9_403_506, "kured fails its drain and keeps its lock"),
        (9_403_869, "a primary dies just before the cordon, and its downtime is reported"),
        (9_800_072, "a slow list shows a switchover that began after its request"),
    ];
    for (seed, row) in crate::sample::thin(rows, 2, 0) {
        let drawn = without_home_apps(seed);
        let case =
            crate::scenarios::inject::applications::KINDS.into_iter().fold(drawn, |case, kind| case.without(kind));
        let outcome = simulate(Transport::Typed, &case, false).expect("a runtime");
        assert_eq!(outcome.failures, Vec::new(), "{row}: {}", outcome.details);
    }
}

#[test]
fn rare_nights_with_an_operator_pass() {
    let rows = [
        (9_132_776, "the leader's reads hang while a halt should restore two pods"),
        (9_132_679, "a hold leaves a cordon, and the next run on that node is held"),
        (9_200_024, "a Deployment is deleted just as its released pod is restored"),
        (9_201_021, "a run succeeds on a cordoned node, which keeps a pinned workload down"),
        (9_200_692, "after a shutdown during a run, the clocks are two hours ahead for a minute"),
    ];
    for (seed, row) in sample::thin(rows, 2, 0) {
        let outcome = simulate(Transport::Typed, &without_home_apps(seed), false).expect("a runtime");
        assert_eq!(outcome.failures, Vec::new(), "{row}: {}", outcome.details);
    }
}

/// The only server boots twice while no replica leads, and its kubelet is slow to report its pods.
#[test]
#[ignore = "long"]
fn statuses_from_a_boot_that_no_leader_saw_do_not_start_the_pods() {
    let outcome = simulate(Transport::Typed, &SimulationCase::of(8_620_490), true).expect("a runtime");

    assert_eq!(outcome.failures, Vec::new(), "{}", outcome.details);
    assert!(outcome.hits.contains_key(&FaultKind::SecondCut), "{}", outcome.details);
}

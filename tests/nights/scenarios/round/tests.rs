//! Rounds without faults. No gate may wait for something that the run itself prevents.

use std::collections::BTreeSet;

use super::*;
use crate::invariants::views::{changes, is_eviction};
use crate::random::Random;
use crate::scenarios::start_time;

/// Runs a round in which each node must be verified on the first attempt.
fn undisturbed(transport: Transport, shape: &Shape) -> RoundResult {
    let round = crate::sample::block_on(simulate(transport, shape, &Plan { seed: 1, ..Plan::default() }));
    let details = round.details();
    assert_eq!((&round.violations, &round.end.left), (&Vec::new(), &Vec::new()), "{details}");
    assert_eq!(round.ends(), vec!["Succeeded Proven"; shape.requested.len()], "{details}");
    // No run is held, leaves a problem, or waits for Longhorn again after the previous one has settled.
    assert!(["Held", "new problem", "must stay healthy"].iter().all(|text| !details.contains(text)), "{details}");
    round
}

/// All values that a field of a resource had after the warm-up.
fn observed_values<'a>(
    round: &'a RoundResult,
    (group, resource): (&'a str, &'a str),
    pointer: &str,
) -> BTreeSet<&'a str> {
    let steps = round.history.steps.iter().filter(|step| step.at > start_time() + WARM_UP);
    let written = steps.flat_map(|step| changes(step, group, resource)).filter_map(|change| change.after.as_ref());
    written.map(|found| object::text(found, pointer)).collect()
}

#[test]
#[ignore = "long"]
fn tightest_cluster_completes_unattended() {
    for transport in crate::sample::or_full(vec![Transport::Typed], vec![Transport::Typed, Transport::Api]) {
        let round = undisturbed(transport, &Shape::tight());
        assert_eq!(observed_values(&round, ("maint.dev", "maintenances"), "/spec/trigger"), ["unattended"].into());
        // The test is meaningful only if every possible cause of a deadlock occurred.
        let robustness = observed_values(&round, ("longhorn.io", "volumes"), "/status/robustness");
        assert_eq!(robustness, ["degraded", "healthy", "unknown"].into());
        assert!(observed_values(&round, ("postgresql.cnpg.io", "clusters"), "/status/currentPrimary").len() > 1);
        assert!(observed_values(&round, ("", "pods"), "/status/conditions/0/reason").contains("Unschedulable"));
        let scaling =
            observed_values(&round, ("autoscaling", "horizontalpodautoscalers"), "/status/conditions/1/reason");
        assert!(scaling.contains("FailedGetResourceMetric"), "{scaling:?}");
        for pod in
            ["metrics-server", "coredns", "db-", "instance-manager-n1", "instance-manager-n2", "instance-manager-n3"]
        {
            let mut evictions = round.history.steps.iter().filter(|step| is_eviction(step) && step.code == 201);
            assert!(evictions.any(|step| step.name.starts_with(pod)), "{pod}");
        }
    }
}

#[test]
#[ignore = "long"]
fn a_database_switches_over_once_in_a_night_and_the_result_says_so() {
    let specs = [(false, true), (true, true), (false, false), (true, false)];
    for (has_budgets, may_share_nodes) in specs.into_iter().take(crate::sample::or_full(1, specs.len())) {
        let database = super::shape::DatabaseSpec { has_budgets, may_share_nodes };
        let round = undisturbed(Transport::Typed, &Shape { database, volumes: vec![3], ..Shape::tight() });
        let changes = |pointer| observed_values(&round, ("postgresql.cnpg.io", "clusters"), pointer);
        assert_eq!(changes("/status/currentPrimary").len(), 2, "{database:?}");
        assert_eq!(changes("/status/targetPrimaryTimestamp").len(), 2, "{database:?}");
        let messages = observed_values(&round, ("maint.dev", "maintenances"), "/status/message");
        let told: Vec<_> = messages.iter().filter(|text| text.contains("time without a primary")).collect();
        assert!(
            matches!(told[..], [text] if text.contains("s (switchover)") && !text.contains("unknown (")),
            "{told:?}"
        );
    }
}

#[test]
fn every_shape_succeeds_on_the_first_attempt() {
    for seed in 1..=crate::sample::pick(1, 2, 30) {
        undisturbed(Transport::Typed, &Shape::random(&mut Random::new(seed)));
    }
}

#[test]
#[ignore = "long"]
fn a_file_that_survives_reboots_its_node_once() {
    let method = RequestMethod::File { survives: true };
    let shape = Shape { method, requested: vec!["n2", "n3"], volumes: vec![3], instances: 0, ..Shape::tight() };
    let round = undisturbed(Transport::Typed, &shape);
    assert_eq!(observed_values(&round, ("maint.dev", "maintenances"), "/spec/cause"), ["reboot-required"].into());

    // The first node was examined again before the round ended.
    let records = observed_values(&round, ("", "configmaps"), "/data/hosts");
    assert!(records.iter().any(|record| record.contains("earlier-boot")), "{records:?}");
}

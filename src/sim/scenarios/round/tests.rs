//! Rounds without trouble: no gate may wait for what the run itself keeps from happening.

use std::collections::BTreeSet;

use super::*;
use crate::invariants::views::{changes, is_eviction};
use crate::random::Random;
use crate::scenarios::begin;

/// Plays a round in which each node must be proven at the first try.
fn undisturbed(transport: Transport, shape: &Shape) -> RoundResult {
    let round = crate::sample::block_on(simulate(transport, shape, &Plan { seed: 1, ..Plan::default() }));
    let story = round.story();
    assert_eq!((&round.violations, &round.end.left), (&Vec::new(), &Vec::new()), "{story}");
    assert_eq!(round.ends(), vec!["Succeeded Proven"; shape.wanted.len()], "{story}");
    assert!(!story.contains("Held"), "{story}");
    round
}

/// All that a field of a kind ever said once the cluster was warm.
fn said<'a>(round: &'a RoundResult, (group, resource): (&'a str, &'a str), pointer: &str) -> BTreeSet<&'a str> {
    let steps = round.history.steps.iter().filter(|step| step.at > begin() + WARM_UP);
    let written = steps.flat_map(|step| changes(step, group, resource)).filter_map(|change| change.after.as_ref());
    written.map(|found| object::text(found, pointer)).collect()
}

#[test]
fn the_tightest_cluster_goes_through_all_its_nodes_unattended() {
    for transport in crate::sample::or_full(vec![Transport::Typed], vec![Transport::Typed, Transport::Api]) {
        let round = undisturbed(transport, &Shape::tight());
        assert_eq!(said(&round, ("maint.dev", "maintenances"), "/spec/trigger"), ["unattended"].into());
        // It proves something only if all that could lock it up did happen.
        let robustness = said(&round, ("longhorn.io", "volumes"), "/status/robustness");
        assert_eq!(robustness, ["degraded", "healthy", "unknown"].into());
        assert!(said(&round, ("postgresql.cnpg.io", "clusters"), "/status/currentPrimary").len() > 1);
        assert!(said(&round, ("", "pods"), "/status/conditions/0/reason").contains("Unschedulable"));
        let scaling = said(&round, ("autoscaling", "horizontalpodautoscalers"), "/status/conditions/1/reason");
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
fn every_shape_goes_through_at_the_first_try() {
    for seed in 1..=crate::sample::or_full(2, 30) {
        undisturbed(Transport::Typed, &Shape::drawn(&mut Random::new(seed)));
    }
}

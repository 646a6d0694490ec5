//! Faults that keep the cluster from recovering: maint waits for them to end, and no invariant is violated.

use super::*;
use crate::scenarios::inject::workloads::WorkloadFault;
use crate::scenarios::round::Shape;

/// With this seed, the first condition is established long before the request.
const EARLY: u64 = 1;

fn drain(plan: &Plan) -> SimulationResult {
    let result = run_scenario_with(Transport::Typed, Scenario::named("drain").expect("a scenario"), plan);
    assert_eq!(result.violations, Vec::new(), "{}", details(&result));
    result
}

#[test]
#[ignore = "long"]
fn run_starts_only_after_a_condition_has_ended() {
    let rows = [
        (FaultKind::SchedulerDown, "ControlLoopDown"),
        (FaultKind::ControllersDown, "ControlLoopDown"),
        (FaultKind::AdmissionDown, "WebhookUnavailable"),
        (FaultKind::NodeServiceDown, "NodeServiceNotReady"),
        (FaultKind::RebuildsOff, "LonghornCannotRebuild"),
        (FaultKind::LonghornUpgrade, "LonghornUpgrading"),
        (FaultKind::LongTerminating, "PodStuckTerminating"),
        (FaultKind::ScaleDown, "TooManyUnavailable"),
    ];
    for (kind, reason) in sample::thin(rows, 3, 0) {
        let result = drain(&Plan { seed: EARLY, conditions: vec![kind], ..Plan::default() });
        let states =
            result.history.steps.iter().flat_map(|step| &step.changes).filter_map(|change| change.after.as_ref());
        let pending = states.filter(|state| object::text(state, "/status/phase") == "Pending");
        let mut findings = pending.filter_map(|run| run.at("/status/findings")?.as_array()).flatten();
        let was_blocked = findings.any(|finding| finding["reason"] == reason && finding["status"] == "block");
        assert!(was_blocked && result.end.phase == "Succeeded", "{}\n{}", kind.name(), details(&result));
    }
}

#[test]
fn canary_waits_for_a_lagging_endpoint() {
    let result = drain(&Plan { seed: 1, conditions: vec![FaultKind::LaggingEndpoint], ..Plan::default() });
    let changes = || result.history.steps.iter().flat_map(|step| &step.changes);
    let states = || changes().filter_map(|change| change.after.as_ref());
    let waited = states().any(|run| object::text(run, "/status/message").contains("to update the endpoint"));
    let passed = states().any(|run| object::text(run, "/status/canary/reason") == "Passed");
    assert!(waited && passed && result.end.phase == "Succeeded", "{}", details(&result));
}

#[test]
fn checks_that_can_never_pass_stop_no_run() {
    use crate::scenarios::inject::canary::{DNS_DENIED, NO_NAMESPACE};

    // Neither seed is one of those without the pulls.
    for (seed, gaps) in [(NO_NAMESPACE, "(not checked: canary, pre-pull)"), (DNS_DENIED + 5, "(not checked: canary)")] {
        let conditions = vec![FaultKind::LaggingEndpoint, FaultKind::SlowPull];
        let result = drain(&Plan { seed, conditions, ..Plan::default() });
        let is_told = result.history.notifications.iter().any(|(_, text)| text.contains(gaps));
        assert!(is_told && result.end.phase == "Succeeded", "{:?}\n{}", result.history.notifications, details(&result));
    }
}

/// Adds the fault to `MAINT_SIM_SEEDS` seeds, starting at `MAINT_SIM_FIRST`.
#[test]
#[ignore = "long"]
fn seeds_pass_with_a_node_that_is_cut_off() {
    let seeds = usize::try_from(env_number("MAINT_SIM_SEEDS", sample::pick(2, 10, 300))).expect("few");
    let cases = (env_number("MAINT_SIM_FIRST", 1)..u64::MAX).map(crate::batch::SimulationCase::of);

    let mut failed = Vec::new();
    for mut case in cases.filter(|case| FaultKind::CutOffNode.is_condition_of(case.family)).take(seeds) {
        case.kinds.insert(FaultKind::CutOffNode);
        let outcome = crate::batch::simulate(Transport::Typed, &case, false).expect("a runtime");
        println!("seed {}, {}: {:?} {:?}", case.seed, case.scenario, outcome.ends, outcome.failures);
        failed.extend(outcome.failures.into_iter().map(|failure| (case.seed, failure.rule)));
    }
    assert!(failed.is_empty(), "{failed:?}");
}

#[test]
fn no_drain_begins_while_a_node_is_cut_off() {
    let result = drain(&Plan { seed: 3, conditions: vec![FaultKind::CutOffNode], ..Plan::default() });
    let states = result.history.steps.iter().flat_map(|step| &step.changes).filter_map(|change| change.after.as_ref());
    let mut waits = states.filter(|run| object::text(run, "/status/phase") == "Cordoning");
    assert!(waits.any(|run| object::text(run, "/status/message").contains("loses traffic")), "{}", details(&result));
}

/// In this seed, a read of DNS fails just when the gates pass.
#[test]
fn canary_waits_while_the_endpoints_are_unknown() {
    let case = crate::batch::SimulationCase::of(628);
    let outcome = crate::batch::simulate(Transport::Typed, &case, false).expect("a runtime");
    let failures: Vec<&String> = outcome.failures.iter().map(|failure| &failure.what).collect();
    assert!(failures.is_empty() && outcome.hits.contains_key(&FaultKind::LaggingEndpoint), "{failures:?}");
}

#[test]
fn last_replica_waits_for_its_replacement() {
    for (start, outcome, is_evicted) in [(Some(20), "Proven", true), (None, "DrainDeadline", false)] {
        let result =
            drain(&Plan { seed: 1, workload_faults: vec![WorkloadFault::Replacement(start)], ..Plan::default() });
        let evicted = result.history.steps.iter().any(|step| step.subresource == "eviction" && step.name == "frail-1");
        assert_eq!((result.end.outcome.as_str(), evicted), (outcome, is_evicted), "{}", details(&result));
    }
}

#[test]
#[ignore = "long"]
fn instance_manager_stays_while_it_has_the_last_replica() {
    let mut shape = Shape { requested: vec!["n1"], instances: 0, volumes: vec![3], ..Shape::tight() };
    // With this policy, no budget protects the instance manager.
    shape.longhorn.policy = crate::cluster::longhorn::DrainPolicy::AlwaysAllow;
    let plan = Plan { seed: EARLY, conditions: vec![FaultKind::DegradesInDrain], ..Plan::default() };
    let round = sample::block_on(round::simulate(Transport::Typed, &shape, &plan));
    assert_eq!((&round.violations, &round.end.left), (&Vec::new(), &Vec::new()), "{}", round.details());
    let states = round.history.steps.iter().flat_map(|step| &step.changes).filter_map(|change| change.after.as_ref());
    let draining = states.filter(|state| object::text(state, "/status/phase") == "Draining");
    let mut findings = draining.filter_map(|run| run.at("/status/findings")?.as_array()).flatten();
    assert!(
        findings.any(|finding| finding["gate"] == "longhorn-volumes" && finding["status"] == "block"),
        "{}",
        round.details()
    );
}

/// kured leaves its annotation on a node whose sentinel was removed.
#[test]
fn forged_queries_start_no_run() {
    let scenario = kured::Scenario {
        sentinels: &[],
        prepare: |inner, now| {
            inner.store.edit(&ObjectKey::node(TARGET), |node| {
                object::annotate(node, "weave.works/kured-reboot-in-progress", &object::seconds(now));
            });
        },
        script: |sim| {
            Box::pin(async move {
                for _ in 0..20 {
                    sleep(Duration::from_secs(20)).await;
                    sim.base.doors.as_ref().expect("a Service").query_from_unknown_address(TARGET).await;
                }
            })
        },
        ..kured::scenario::SUCCESS
    };
    let result = sample::block_on(kured::simulate(Transport::Typed, &scenario, &Plan { seed: 1, ..Plan::default() }));
    assert_eq!(result.violations, Vec::new(), "{}", result.details());
    let mut changes = result.history.steps.iter().flat_map(|step| &step.changes);
    assert!(
        !changes.any(
            |change| crate::invariants::views::starts_run(change) && change.key.resource.resource == "maintenances"
        ),
        "{}",
        result.details()
    );
}

/// The last status of a drain with this fault.
fn status_after(kind: FaultKind) -> maint_core::api::v1alpha1::MaintenanceStatus {
    let result = drain(&Plan { seed: 1, conditions: vec![kind], ..Plan::default() });
    assert_eq!(result.end.phase, "Succeeded", "{}", details(&result));
    result.maintenance().and_then(|maintenance| maintenance.status).expect("a status")
}

#[test]
#[ignore = "long"]
fn a_slow_or_failing_pull_adds_no_downtime() {
    for kind in [FaultKind::SlowPull, FaultKind::FailingPull] {
        let downtime = status_after(kind).downtime.expect("figures");
        let large = downtime.affected().find(|workload| workload.name == "large").expect("a short outage");
        assert!(large.seconds + large.unknown_seconds < 15, "{}: {large:?}", kind.name());
    }
}

#[test]
fn a_client_that_does_not_reconnect_is_named() {
    assert_eq!(status_after(FaultKind::StuckClient).newly_failing(), ["default/client"]);
}

//! Difficult drains end as expected, also with random faults.

use super::scenarios::check;
use super::*;
use crate::batch::{end_state_failures, eviction_hot_loops};
use crate::faults::FaultKind;
use crate::scenarios::inject::workloads::WorkloadFault;

/// The default number of random simulations. To run more: `MAINT_SIM_DRAIN_NIGHTS=2000 cargo test --release -p
/// maint-sim random_drains -- --include-ignored --nocapture`.
const SIMULATIONS: u64 = 80;

#[test]
#[ignore = "long"]
fn difficult_drains_end_as_expected() {
    for scenario in DRAINS {
        let transport = sample::pick(Transport::Typed, Transport::Api, Transport::Api);
        let result = super::scenarios::check_with(transport, scenario);
        assert_eq!(eviction_hot_loops(&result), Vec::<String>::new(), "{}", scenario.name);
    }
}

/// A lost response blocks a queue only until the watch shows the result, not until the request times out.
#[test]
#[ignore = "long"]
fn lost_response_costs_only_seconds() {
    let result = check(Scenario::named("lost-answers").expect("a scenario"));
    let quick = check(Scenario::named("drain").expect("a scenario"));
    assert!(result.seconds < quick.seconds + 25, "{} {}", result.seconds, quick.seconds);
}

#[test]
fn verification_starts_after_the_evictions_in_flight() {
    async fn script(sim: &Simulation) {
        Person::new(sim, "person").request("reboot", "pod", false).await;
        sim.until_phase(&["Draining"]).await;
        sleep(Duration::from_millis(100)).await;
        let reboot = |node: &mut Value| node["status"]["nodeInfo"]["bootID"] = "new".into();
        sim.with(|_, inner, _| assert!(inner.store.edit(&ObjectKey::node("n1"), reboot)));
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS };
    let evictions = Chances::from_weights([(FaultKind::EvictionDelay, 1000)]);
    let plan = Plan { seed: 1, evictions, chaos: Duration::from_secs(60), ..Plan::default() };
    let result = run_scenario_with(Transport::Typed, &scenario, &plan);
    let details = result.details();
    assert!(result.violations.is_empty(), "{:#?}\n{details}", result.violations);
    assert!(result.hits.contains_key("on-an-eviction") && details.contains("outside maint"), "{details}");
}

/// A scenario whose drain only waits, for ten minutes.
const WAITS: fn() -> Scenario = || Scenario {
    name: "waits",
    configure: |settings| settings.run.drain_timeout_seconds = 600,
    ..*Scenario::named("back-out").expect("a scenario")
};

/// While nothing changes, a drain polls at an interval and writes nothing.
#[test]
#[ignore = "long"]
fn waiting_drain_makes_few_requests_and_no_writes() {
    const MINUTES: i64 = 8;
    let result = run_scenario(&WAITS(), &Plan { seed: 1, ..Plan::default() });
    let entered_at = |phase: &str| {
        let status = result.maintenance().and_then(|maintenance| maintenance.status.clone()).expect("a status");
        let entry = status.timeline.iter().find(|entry| entry.phase.as_str() == phase).expect("the phase");
        entry.at.instant().expect("a time")
    };
    // The evictable pods are gone after the first minute.
    let (from, to) = (entered_at("Draining") + jiff::SignedDuration::from_mins(1), entered_at("BackingOut"));
    let to = to.min(from + jiff::SignedDuration::from_mins(MINUTES));
    assert_eq!(to.duration_since(from).as_secs(), MINUTES * 60, "{}", details(&result));
    let of_service =
        |step: &&crate::trace::Step| step.at >= from && step.at < to && REPLICAS.contains(&step.client.as_str());
    let steps: Vec<&crate::trace::Step> = result.history.steps.iter().filter(of_service).collect();
    let leases = |step: &&&crate::trace::Step| step.resource == "leases" && step.name == "maint";
    let requests = steps.iter().filter(|step| !leases(step)).count();
    let evictions = steps.iter().filter(|step| step.subresource == "eviction").count();
    let writes = steps.iter().filter(|step| !leases(step) && step.body.is_some()).count();
    let per_minute = requests / usize::try_from(MINUTES).expect("few");
    println!("figure drain.waiting.requests_per_minute {per_minute} 1/min");
    println!("figure drain.waiting.writes {writes} writes");
    assert_eq!(evictions, 0, "evictions that would be refused are not sent");
    assert!(writes <= 2, "{writes} writes: {:#?}", steps.iter().filter(|step| step.body.is_some()).collect::<Vec<_>>());
    assert!(per_minute <= 400, "{per_minute} requests a minute");
}

/// After one node's drain fails and is rolled back, a user requests another node, which is drained and verified.
#[test]
#[ignore = "long"]
fn another_node_can_be_drained_after_a_failed_drain() {
    const LATER: &str = "n2-later";
    let key = || ObjectKey::new("maint.dev", "maintenances", "", LATER);
    let scenario = Scenario {
        name: "another-node-later",
        script: |sim| {
            Box::pin(async move {
                let person = Person::new(sim, "person");
                person.request("reboot", "pod", false).await;
                while !sim.is_at_rest() {
                    sleep(Duration::from_millis(250)).await;
                }
                person.request_reboot(LATER, "n2").await;
                let ended = |sim: &Simulation| {
                    let maintenance = sim.object(&ObjectKey::new("maint.dev", "maintenances", "", LATER));
                    maintenance.is_some_and(|maintenance| {
                        maintenance.at("/metadata/finalizers/0").is_none() && is_finished(&maintenance)
                    })
                };
                while !ended(sim) {
                    sleep(Duration::from_millis(250)).await;
                }
            })
        },
        ..*Scenario::named("back-out").expect("a scenario")
    };
    let result = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
    assert_eq!(
        (result.end.phase.as_str(), result.end.outcome.as_str()),
        ("Failed", "DrainDeadline"),
        "{}",
        details(&result)
    );
    assert!(!result.end.unschedulable, "rolled back");
    let changes = result.history.steps.iter().flat_map(|step| &step.changes);
    let mut later = changes.filter(|change| change.key == key()).filter_map(|change| change.after.clone());
    let later = later.next_back().expect("the second record");
    let (phase, outcome) = (object::text(&later, "/status/phase"), object::text(&later, "/status/outcome"));
    assert_eq!((phase, outcome), ("Succeeded", "Proven"), "{later:#}");
    assert_eq!(result.violations, Vec::new());
}

/// Sets `maxUnavailable` in the budgets of all applications.
fn set_budgets(sim: &Simulation, limit: i64) {
    sim.with(|_, inner, _| {
        let budgets = inner
            .store
            .all("policy", "poddisruptionbudgets")
            .filter(|budget| budget["metadata"]["namespace"] == "default");
        let names: Vec<String> = budgets.map(|budget| object::name(budget).to_owned()).collect();
        for name in names {
            let key = ObjectKey::new("policy", "poddisruptionbudgets", "default", &name);
            inner.store.edit(&key, |budget| budget["spec"]["maxUnavailable"] = limit.into());
        }
    });
}

/// With `max_unavailable = 2`, two workers are drained concurrently, and their pods share budgets that are tightened
/// once both runs have started.
#[test]
#[ignore = "long"]
fn drains_two_workers_concurrently() {
    const OTHER: &str = "w2-too";
    let scenario = Scenario {
        name: "two-at-once",
        prepare: |inner, now| {
            for (index, name) in ["w1", "w2"].into_iter().enumerate() {
                let address = format!("10.0.0.{}", 4 + index);
                let node = crate::cluster::fixture::node(name, &address, false, &format!("boot-of-{name}"), now);
                inner.store.seed(node, now);
            }
            WorkloadFault::Crowd { replicas: 12, start: 8 }.prepare(inner, now);
        },
        configure: |settings| {
            settings.limits.max_unavailable = 2;
            settings.run.drain_timeout_seconds = 600;
        },
        script: |sim| {
            Box::pin(async move {
                let person = Person::new(sim, "person");
                set_budgets(sim, 11);
                sleep(Duration::from_secs(5)).await;
                person.request_reboot(MAINTENANCE, "w1").await;
                person.request_reboot(OTHER, "w2").await;
                let has_started = |name: &str| {
                    let maintenance = sim.object(&ObjectKey::new("maint.dev", "maintenances", "", name));
                    maintenance.is_some_and(|maintenance| maintenance.at("/status/node").is_some())
                };
                while !(has_started(MAINTENANCE) && has_started(OTHER)) {
                    sleep(Duration::from_millis(10)).await;
                }
                set_budgets(sim, 1);
                let ended = |sim: &Simulation| {
                    let other = sim.object(&ObjectKey::new("maint.dev", "maintenances", "", OTHER));
                    other.is_some_and(|maintenance| {
                        maintenance.at("/metadata/finalizers/0").is_none() && is_finished(&maintenance)
                    })
                };
                while !ended(sim) {
                    sleep(Duration::from_millis(250)).await;
                }
            })
        },
        ..*Scenario::named("drain").expect("a scenario")
    };
    for seed in 1..=sample::pick(1, 5, 5) {
        let result = run_scenario(&scenario, &Plan { seed, ..Plan::default() });
        let (first, other) = (drain_interval(&result, MAINTENANCE), drain_interval(&result, OTHER));
        assert!(first.0 < other.1 && other.0 < first.1, "seed {seed}: {first:?} {other:?}\n{}", details(&result));
        assert_eq!((result.violations.clone(), eviction_hot_loops(&result)), (Vec::new(), Vec::new()), "seed {seed}");
        assert!(result.end.evicted.len() >= 4, "seed {seed}: {:?}", result.end.evicted);
    }
}

#[test]
#[ignore = "long"]
fn concurrent_drains_keep_one_of_the_last_two_replicas() {
    let result =
        run_scenario(Scenario::named("last-two-replicas").expect("a scenario"), &Plan { seed: 1, ..Plan::default() });
    assert_eq!(result.violations, Vec::new(), "{}", details(&result));
    let (first, other) = (drain_interval(&result, MAINTENANCE), drain_interval(&result, "w2-too"));
    assert!(first.0 < other.1 && other.0 < first.1, "{first:?} {other:?}\n{}", details(&result));
}

fn is_finished(maintenance: &serde_json::Value) -> bool {
    matches!(object::text(maintenance, "/status/phase"), "Succeeded" | "Failed" | "Cancelled")
}

/// The start and end of the drain of a successful run.
fn drain_interval(result: &SimulationResult, maintenance: &str) -> (Timestamp, Timestamp) {
    let key = ObjectKey::new("maint.dev", "maintenances", "", maintenance);
    let changes = result.history.steps.iter().flat_map(|step| &step.changes);
    let last = changes.filter(|change| change.key == key).filter_map(|change| change.after.clone()).next_back();
    let last: maint_core::api::v1alpha1::Maintenance =
        serde_json::from_value(serde_json::Value::clone(&last.expect("a record"))).expect("it is one");
    let status = last.status.expect("a status");
    assert_eq!((status.phase.as_str(), status.outcome.as_str()), ("Succeeded", "Proven"), "{maintenance}: {status:#?}");
    let at = |phase: &str| {
        let entry = status.timeline.iter().find(|entry| entry.phase.as_str() == phase).expect("the phase");
        entry.at.instant().expect("a time")
    };
    (at("Draining"), at("Acting"))
}

/// The scenario, workload faults and fault probabilities of a seed.
fn by_seed(seed: u64) -> (&'static Scenario, Plan) {
    let mut random = Random::new(seed.wrapping_mul(0x9e37_79b9) ^ 0x00dd_ab1e);
    let names = ["drain", "drain", "drain", "back-out", "cancelled", "halted", "command", "on-hold"];
    let name = names[usize::try_from(random.below(8)).unwrap_or(0)];
    let scenario = Scenario::named(name).expect("a scenario");
    let workload_faults = WorkloadFault::draw(&mut random);
    let mut often = |most: usize| [0, 1, 5, 20, 60, 200][usize::try_from(random.below(6)).unwrap_or(0).min(most)];
    let evictions = Chances::from_weights([
        (FaultKind::EvictionThrottled, often(5)),
        (FaultKind::EvictionTimeout, often(5)),
        (FaultKind::EvictionConflict, often(5)),
        (FaultKind::EvictionLostAnswer, often(5)),
        (FaultKind::EvictionHangAfter, often(5)),
        (FaultKind::EvictionHangBefore, often(4)),
        (FaultKind::EvictionDelay, often(5)),
    ]);
    let chances = Chances::from_weights([
        (FaultKind::Unavailable, often(2)),
        (FaultKind::LostAnswer, often(2)),
        (FaultKind::Delay, often(2)),
    ]);
    let (chaos, havoc) = (Duration::from_secs(60 + random.below(240)), random.below(3) == 0);
    (scenario, Plan { seed, chances, evictions, workload_faults, chaos, outages: havoc, ..Plan::default() })
}

#[test]
#[ignore = "long"]
fn random_drains_violate_nothing() {
    let first = env_number("MAINT_SIM_DRAIN_FIRST", 0);
    let simulations = env_number("MAINT_SIM_DRAIN_NIGHTS", sample::pick(2, 8, SIMULATIONS));
    let (mut violations, mut evicted) = (Vec::new(), 0);
    let mut ends: BTreeMap<String, u64> = BTreeMap::new();
    let mut hits: BTreeMap<&str, u64> = BTreeMap::new();
    for seed in first..first + simulations {
        let (scenario, plan) = by_seed(seed);
        let result = run_scenario_with(Transport::Typed, scenario, &plan);
        let (failures, hot) = (end_state_failures(&result), eviction_hot_loops(&result));
        if !failures.is_empty() || !hot.is_empty() {
            let what = format!("seed {seed}, {}, {:?}: {failures:?} {hot:?}", scenario.name, plan.workload_faults);
            violations.push(format!("{what}\n{:#?}\n{}", result.violations, details(&result)));
        }
        evicted += result.end.evicted.len();
        *ends.entry(format!("{} {}", result.end.phase, result.end.outcome)).or_default() += 1;
        for (kind, count) in &result.hits {
            *hits.entry(kind).or_default() += count;
        }
    }
    println!("{ends:#?}\n{hits:#?}\n{evicted} pods evicted");
    assert!(violations.is_empty(), "{} simulations failed\n{}", violations.len(), violations.join("\n\n"));
    println!("figure drain.nights {simulations} nights");
    if simulations >= SIMULATIONS {
        // Otherwise the test exercised nothing.
        assert!(evicted > 0 && ends.contains_key("Succeeded Proven"), "{ends:?}");
        for kind in
            ["hang-after", "lose-answer", "on-an-eviction", "refuse-409", "refuse-429", "refuse-503", "refuse-504"]
        {
            assert!(hits.contains_key(kind), "{kind} was never injected: {hits:?}");
        }
    }
}

/// Prints the simulation of a seed: `MAINT_SIM_DRAIN_SEED=17 cargo test -p maint-nights drain_seed -- --nocapture`.
#[test]
fn drain_seed_is_deterministic() {
    let (scenario, plan) = by_seed(env_number("MAINT_SIM_DRAIN_SEED", 1));
    let (result, again) =
        (run_scenario_with(Transport::Typed, scenario, &plan), run_scenario_with(Transport::Typed, scenario, &plan));
    assert_eq!(result.hash, again.hash);
    println!("{} {:?}\n{}\n{}", scenario.name, plan, result.log().join("\n"), details(&result));
    println!("{:?} {:?}", end_state_failures(&result), eviction_hot_loops(&result));
}

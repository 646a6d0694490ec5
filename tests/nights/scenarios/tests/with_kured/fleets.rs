//! Runs in parallel, with kured at `--concurrency 3`.

use maint_core::api::Phase;
use maint_core::api::v1alpha1::Maintenance;
use serde_json::json;

use super::*;
use crate::cluster::fixture;
use crate::scenarios::defaults::add_workers;
use crate::scenarios::kured::KuredSimulation;
use crate::scenarios::kured::scenario::SUCCESS;

/// The first letter is the zone.
const WORKERS: [&str; 7] = ["a1", "a2", "a3", "a4", "a5", "b1", "b2"];
const SOAK_SECONDS: i64 = 45;

/// Adds all workers, and a volume with replicas on `b1` and `b2`.
fn add_zones(inner: &mut Inner, now: Timestamp) {
    add_workers(inner, &WORKERS, now);
    let mut objects = fixture::volume("shared", &["b1", "b2"], now);
    objects.extend(fixture::longhorn_node("b1", &["shared-e-0"], now));
    objects.extend(fixture::longhorn_node("b2", &[], now));
    objects.push(fixture::longhorn_attachment("shared", "b1"));
    for object in objects {
        inner.store.seed(object, now);
    }
}

/// Sets the limit without a pool, and shortens the window.
fn allow(settings: &mut Settings, nodes: u32) {
    (settings.limits.max_unavailable, settings.max_nodes_per_window) = (nodes, 9);
    settings.windows[0].end = Some("02:13".parse().expect("a time"));
}

/// kured runs on the nodes that have a sentinel, and on the servers.
const FLEET: Scenario = Scenario {
    flags: |flags| (flags.concurrency, flags.period) = (3, Duration::from_secs(20)),
    prepare: |inner, now| add_workers(inner, &WORKERS[..4], now),
    configure: |settings| allow(settings, 3),
    sentinels: &["a1", "a2", "a3"],
    ..SUCCESS
};

fn simulate_fleet(scenario: &Scenario) -> KuredResult {
    let result = run_scenario(scenario, &Plan { seed: 1, ..Plan::default() });
    assert!(result.finished && result.violations.is_empty(), "{:#?}\n{}", result.violations, result.details());
    result
}

fn assert_all_succeed(result: &KuredResult, count: usize) {
    assert_eq!(result.ends(), vec!["Succeeded Proven"; count], "{}", result.details());
}

/// The seconds at which each node's run entered two phases.
fn intervals(result: &KuredResult, from: Phase, to: Phase) -> BTreeMap<&str, (i64, i64)> {
    let entered = |run: &Maintenance, phase: Phase| {
        let entry = run.status.as_ref()?.timeline.iter().find(|entry| entry.phase == phase)?;
        Some(entry.at.instant()?.as_second())
    };
    let maintenances = result.end.maintenances.iter();
    maintenances
        .filter_map(|maintenance| {
            Some((maintenance.spec.node_name.as_str(), (entered(maintenance, from)?, entered(maintenance, to)?)))
        })
        .collect()
}

/// The most intervals that contain one instant.
fn peak(intervals: &BTreeMap<&str, (i64, i64)>) -> usize {
    let open_at = |at: i64| intervals.values().filter(|(from, to)| (*from..*to).contains(&at)).count();
    intervals.values().map(|(from, _)| open_at(*from)).max().unwrap_or(0)
}

#[test]
#[ignore = "long"]
fn a_pool_rolls_zone_by_zone_within_kureds_concurrency() {
    let result = simulate_fleet(&Scenario {
        configure: |settings| {
            let text = format!(
                "[[pools]]\nname = 'workers'\nselector = 'topology.kubernetes.io/zone'\nmax_unavailable = '60%'\n\
                 soak_seconds = {SOAK_SECONDS}"
            );
            settings.pools = Settings::parse(&text, "scenario").expect("valid").pools;
        },
        prepare: add_zones,
        sentinels: &["n3", "b2", "b1", "a5", "a4", "a3", "a2", "a1"],
        ..FLEET
    });
    assert_all_succeed(&result, 8);
    let (runs, order) = (intervals(&result, Phase::Cordoning, Phase::Succeeded), result.end.order());
    let zones: String = order.iter().map(|node| &node[..1]).collect();
    assert_eq!(zones, "aaaaabbn", "{runs:?}");
    // The pool's limit is 4.
    assert_eq!(peak(&runs), 3, "{runs:?}");
    assert!(peak(&intervals(&result, Phase::Returning, Phase::Verifying)) > 1, "no two nodes were down together");
    let soaked = runs[order[0]].1 + SOAK_SECONDS;
    assert!(order[1..4].iter().all(|node| (soaked..soaked + 10).contains(&runs[node].0)), "{runs:?}");
    let first_free = order[1..4].iter().map(|node| runs[node].1).min().expect("three");
    assert!((first_free..first_free + 5).contains(&runs[order[4]].0), "{runs:?}");
    // Zone b follows zone a, its nodes share a volume, and the server is last.
    assert!(order[4..].windows(2).all(|pair| runs[pair[0]].1 <= runs[pair[1]].0), "{runs:?}");
}

#[test]
#[ignore = "long"]
fn maints_limit_applies_if_it_is_lower() {
    let result = simulate_fleet(&Scenario { configure: |settings| allow(settings, 2), ..FLEET });
    assert_all_succeed(&result, 3);
    assert_eq!(peak(&intervals(&result, Phase::Cordoning, Phase::Succeeded)), 2, "{}", result.details());
}

fn count_runs(sim: &KuredSimulation, matches: impl Fn(&Maintenance) -> bool) -> usize {
    sim.maintenances().iter().filter(|maintenance| matches(maintenance)).count()
}

/// Degrades a volume while several runs have a grant, so that each of them takes kured's lock.
async fn withdraw_grants(sim: &KuredSimulation) {
    let set_robustness = |robustness: &str| {
        let key = ObjectKey::new("longhorn.io", "volumes", fixture::LONGHORN_NAMESPACE, "logs");
        sim.base.with(|_, inner, _| {
            inner.store.edit(&key, |volume| volume["status"]["robustness"] = json!(robustness));
        });
    };
    let is_granted =
        |maintenance: &Maintenance| maintenance.status.as_ref().is_some_and(|status| status.intent.is_some());
    sim.until(|sim| count_runs(sim, is_granted) > 1).await;
    set_robustness("degraded");
    sim.until(|sim| sim.lock().is_some_and(|lock| lock.matches("\"maint:").count() > 3)).await;
    set_robustness("healthy");
}

#[test]
#[ignore = "long"]
fn runs_that_withdraw_their_grants_do_not_block_each_other() {
    let result = simulate_fleet(&Scenario {
        flags: |flags| flags.concurrency = 3,
        script: |sim| Box::pin(withdraw_grants(sim)),
        ..FLEET
    });
    assert_all_succeed(&result, 3);
}

async fn cordon_a_fourth_node(sim: &KuredSimulation) {
    let set_cordon = |is_set: bool| {
        sim.base.with(|_, inner, _| {
            inner.store.edit(&ObjectKey::node("a4"), |node| node["spec"]["unschedulable"] = json!(is_set));
        });
    };
    sim.until(|sim| count_runs(sim, |maintenance| maintenance.phase().is_in_flight()) == 3).await;
    set_cordon(true);
    sim.until(|sim| count_runs(sim, |maintenance| maintenance.phase().is_in_flight()) == 0).await;
    set_cordon(false);
}

#[test]
#[ignore = "long"]
fn a_node_that_fails_beside_full_slots_rolls_a_run_back() {
    let result = simulate_fleet(&Scenario { script: |sim| Box::pin(cordon_a_fourth_node(sim)), ..FLEET });
    assert!(result.ends().contains(&"Failed OtherNodeUnavailable".to_owned()), "{}", result.details());
    assert!(peak(&intervals(&result, Phase::Returning, Phase::Verifying)) < 3, "{}", result.details());
}

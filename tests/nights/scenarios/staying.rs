//! Scenarios with a pod that has its data on the target.

use std::time::Duration;

use maint_core::api::Trigger;

use super::inject::home_apps::{
    DASHBOARDS, NOTES, TRAEFIK, add, add_notes, bring_back, close_budget, keep_away, retire_stateful,
};
use super::inject::readiness::on_node;
use super::scenario::{SUCCESS, window};
use super::{MAINTENANCE, Person, Plan, Scenario, Simulation, SimulationResult, TARGET, Transport, kured, simulate};
use crate::clock::sleep;
use crate::cluster::needs::{Need, attach_volume};
use crate::cluster::{HostFault, restart_with_disk, runs_without_disk};
use crate::invariants::views::{changes, label, node_of};

const STAYS: Scenario = Scenario {
    name: "pod-stays",
    prepare: |inner, now| add_notes(inner, Need::HostPath, now),
    configure: |settings| {
        window(settings, "01:30", "05:00");
        (settings.max_nodes_per_window, settings.run.return_timeout_seconds) = (3, 600);
    },
    script: |sim| Box::pin(request(sim)),
    ..SUCCESS
};
const UNDER_BUDGET: Scenario =
    Scenario { name: "pod-stays-under-budget", script: |sim| Box::pin(request_under_closed_budget(sim)), ..STAYS };
const WITHOUT_DISK: Scenario = Scenario {
    name: "pod-stays-without-disk",
    configure: |settings| {
        (STAYS.configure)(settings);
        settings.image = Some("sim.invalid/maint:1".to_owned());
    },
    script: |sim| Box::pin(mount_late(sim)),
    ..STAYS
};
const LONG_ABSENCE: Scenario = Scenario { name: "long-absence", script: |sim| Box::pin(stay_away(sim)), ..STAYS };
const SLOW_REBOOT: Scenario = Scenario {
    name: "slow-reboot",
    configure: |settings| {
        (STAYS.configure)(settings);
        settings.drain.enable_surge();
    },
    ..LONG_ABSENCE
};
const MANUAL_MOVE: Scenario = Scenario {
    name: "pod-cannot-stay",
    prepare: |inner, now| {
        let mut workload = on_node(NOTES, TARGET);
        let storage = [Need::HostPath.add_to(&mut workload), attach_volume(&mut workload).to_vec()];
        for object in storage.into_iter().flatten().chain([workload]) {
            inner.store.seed(object, now);
        }
    },
    script: |sim| Box::pin(override_the_block(sim)),
    ..SUCCESS
};

/// With its selector, kured reboots the target around the pods that stay.
const STAYS_WITH_KURED: kured::Scenario = kured::Scenario {
    name: "pod-stays-with-kured",
    flags: kured::leave_pods,
    prepare: |inner, now| {
        add_notes(inner, Need::HostPath, now);
        add(inner, DASHBOARDS, Need::EmptyDir, now);
    },
    sentinels: &[TARGET],
    ends: &[(TARGET, "Succeeded", "Proven")],
    boots: [1, 0, 0],
    grants: (1, 0),
    report_contains: &[],
    ..kured::scenario::SUCCESS
};
/// Without it, the target waits until the application is gone.
pub(crate) const KURED_WOULD_ERASE: kured::Scenario = kured::Scenario {
    name: "kured-would-erase",
    flags: |_| {},
    prepare: |inner, now| add(inner, DASHBOARDS, Need::EmptyDir, now),
    script: |sim| {
        Box::pin(async move {
            sleep(Duration::from_secs(600)).await;
            retire_stateful(&sim.base);
        })
    },
    ..STAYS_WITH_KURED
};

#[cfg(feature = "planted")]
pub(crate) const SCENARIOS: &[Scenario] = &[STAYS, UNDER_BUDGET, WITHOUT_DISK, LONG_ABSENCE, SLOW_REBOOT, MANUAL_MOVE];

async fn request(sim: &Simulation) {
    Person::new(sim, "requester").request_unattended("reboot", "pod").await;
}

/// A manual run is blocked too, until the user accepts the loss.
async fn override_the_block(sim: &Simulation) {
    Person::new(sim, "person").request("reboot", "pod", false).await;
    sleep(Duration::from_secs(60)).await;

    let key = kured::maintenance_key(MAINTENANCE);
    assert_eq!(sim.object(&key).expect("the request")["status"]["phase"], "Pending");
    let overrides = serde_json::json!([{"gate": "workloads", "reason": "the directory is a cache", "by": "person"}]);
    sim.with(|_, inner, _| inner.store.edit(&key, |run| run["spec"]["overrides"] = overrides));
}

async fn request_under_closed_budget(sim: &Simulation) {
    let later = async {
        sleep(Duration::from_secs(50)).await;
        request(sim).await;
    };
    tokio::join!(biased; close_budget(sim, Duration::from_secs(110)), later);
}

/// The user mounts the disk as soon as the pod has started without it, and restarts the container much later.
async fn mount_late(sim: &Simulation) {
    request(sim).await;
    sim.until(|sim| sim.with(|world, _, _| world.is_down(TARGET))).await;
    sim.with(|_, inner, now| inner.store.seed(HostFault::NoDisk.object(TARGET), now));

    sim.until(|sim| sim.cluster.lock().store.all("", "pods").any(|pod| runs_without_disk(pod, TARGET))).await;
    sim.with(|_, inner, _| inner.store.remove(&HostFault::NoDisk.key(TARGET)));
    sleep(Duration::from_secs(300)).await;
    sim.with(|_, inner, _| restart_with_disk(&mut inner.store, TARGET));
}

/// Another node waits for its turn meanwhile, and after the user has brought the pod back.
async fn stay_away(sim: &Simulation) {
    request(sim).await;
    sim.until(|sim| sim.with(|world, _, _| world.is_down(TARGET))).await;

    Person::new(sim, "requester").create_request(("n2-night", "n2"), Trigger::Unattended, "reboot", "pod", false).await;
    keep_away(sim).await;

    bring_back(sim);
    sleep(Duration::from_secs(60)).await;
}

fn checked(scenario: &Scenario) -> SimulationResult {
    let result = crate::sample::block_on(simulate(Transport::Typed, scenario, &Plan { seed: 1, ..Plan::default() }));
    assert_eq!(result.violations, [], "{}", result.details());
    assert_eq!((result.end.phase.as_str(), result.end.outcome.as_str()), scenario.ends, "{}", result.details());
    result
}

/// When a pod of the application was first bound to another node.
fn left_at(result: &SimulationResult) -> Option<jiff::Timestamp> {
    let step = result.history.steps.iter().find(|step| {
        let mut pods = changes(step, "", "pods").filter_map(|change| change.after.as_deref());
        pods.any(|pod| label(pod, "app") == Some(NOTES) && !["", TARGET].contains(&node_of(pod)))
    });
    step.map(|step| step.at)
}

#[test]
fn a_run_waits_for_the_restart_of_a_container_that_lacks_its_disk() {
    let result = checked(&WITHOUT_DISK);
    let runs = result.history.steps.iter().flat_map(|step| changes(step, "maint.dev", "maintenances"));
    let mut findings =
        runs.filter_map(|change| change.after.as_deref()).map(|run| run["status"]["findings"].to_string());
    assert!(findings.any(|text| text.contains("before /data was mounted")), "{}", result.details());
}

#[test]
fn the_reboot_waits_for_the_budget_of_a_pod_that_stays() {
    assert_eq!(left_at(&checked(&UNDER_BUDGET)), None);
}

#[test]
fn traefik_surges_or_the_user_is_told_that_every_ingress_was_down() {
    const STOCK: Scenario =
        Scenario { prepare: |inner, now| add(inner, TRAEFIK, Need::Traefik { has_acme: false }, now), ..STAYS };
    const SURGES: Scenario = Scenario {
        configure: |settings| {
            (STAYS.configure)(settings);
            settings.drain.enable_surge();
        },
        ..STOCK
    };
    const WITH_ACME: Scenario =
        Scenario { prepare: |inner, now| add(inner, TRAEFIK, Need::Traefik { has_acme: true }, now), ..SURGES };

    for (scenario, is_evicted, is_down) in [(STOCK, true, true), (SURGES, true, false), (WITH_ACME, false, true)] {
        let result = checked(&scenario);
        let mut evictions = result.history.steps.iter().filter(|step| step.subresource == "eviction");
        let mut texts = result.history.notifications.iter().map(|(_, text)| text);

        assert_eq!(evictions.any(|step| step.name.starts_with(TRAEFIK)), is_evicted, "{}", result.details());
        assert_eq!(
            texts.any(|text| text.contains("every Ingress of default/traefik")),
            is_down,
            "{}",
            result.details()
        );
    }
}

#[test]
fn only_an_override_moves_a_pod_that_cannot_stay() {
    assert!(left_at(&checked(&MANUAL_MOVE)).is_some());
}

#[test]
fn kured_erases_no_pod_with_or_without_its_selector() {
    for scenario in [&STAYS_WITH_KURED, &KURED_WOULD_ERASE] {
        let plan = Plan { seed: 1, ..Plan::default() };
        let result = crate::sample::block_on(kured::simulate(Transport::Typed, scenario, &plan));
        assert_eq!((&result.violations[..], result.end.boots.get(TARGET)), (&[][..], Some(&1)), "{}", scenario.name);

        let evictions = result.history.steps.iter().filter(|step| step.subresource == "eviction");
        let evicted: Vec<_> =
            evictions.filter(|step| [NOTES, DASHBOARDS].iter().any(|name| step.name.starts_with(name))).collect();
        assert!(evicted.is_empty(), "{}: {evicted:?}", scenario.name);
    }
}

#[test]
#[ignore = "long"]
fn a_pod_that_leaves_its_data_is_notified_at_once_and_ends_the_night() {
    let result = checked(&LONG_ABSENCE);
    let due = left_at(&result).expect("the pod is replaced") + Duration::from_secs(30);

    let sent = &result.history.truth.attempts;
    assert!(sent.iter().any(|sent| sent.headline.contains(NOTES) && sent.at <= due), "due at {due}: {sent:#?}");
    assert!(result.end.others_untouched, "{}", result.details());
}

#[test]
fn with_surge_a_pod_outlasts_the_long_absence_of_its_node() {
    let result = checked(&SLOW_REBOOT);
    assert_eq!(left_at(&result), None, "{}", result.details());
}

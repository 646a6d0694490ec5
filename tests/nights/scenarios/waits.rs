//! Scenarios that time a run with the default waits, and those of a manual run that repairs a tunnel.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::config::{RunSettings, Settings};
use maint_engine::request::Field;
use serde_json::{Value, json};

use super::inject::home_apps::NOTES;
use super::one_server::{self, PINNED, Shape, add_applications};
use super::scenario::SUCCESS;
use super::{Person, Plan, REPLICAS, Scenario, Simulation, SimulationResult, TARGET, Transport, kured, simulate};
use crate::apiserver::proxy::KubeletPath;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::fixture;
use crate::invariants::History;
use crate::invariants::views::{changes, label, node_of, phase};
use crate::invariants::waits::{reported, stays};
use crate::sample::block_on;

const DEFAULT_WAITS: Scenario =
    Scenario { name: "default-waits", configure: default_waits, script: |sim| Box::pin(request(sim)), ..SUCCESS };
const DAEMON_FAILS: Scenario = Scenario {
    name: "daemon-fails-beside-pinned",
    prepare: |inner, now| {
        add_applications(inner, false, now);
        inner.store.seed(fixture::daemon_set("exporter"), now);
    },
    script: |sim| Box::pin(delay_daemon(sim)),
    ..SUCCESS
};
const STAYS_FOR_LONG: Scenario = Scenario {
    name: "stays-for-long",
    prepare: |inner, now| add_applications(inner, true, now),
    script: |sim| Box::pin(stay_away(sim, 200)),
    ..DEFAULT_WAITS
};
const REPAIR: Scenario = Scenario { name: "repair", script: |sim| Box::pin(restart(sim, true)), ..SUCCESS };
const REPAIR_FAILS: Scenario =
    Scenario { name: "repair-fails", script: |sim| Box::pin(restart(sim, false)), ..SUCCESS };

#[cfg(feature = "planted")]
pub(crate) const SCENARIOS: &[Scenario] = &[DEFAULT_WAITS, DAEMON_FAILS, STAYS_FOR_LONG, REPAIR_FAILS];

fn default_waits(settings: &mut Settings) {
    settings.run = RunSettings::default();
}

async fn request(sim: &Simulation) {
    Person::new(sim, "person").request("reboot", "pod", false).await;
}

async fn stay_away(sim: &Simulation, seconds: u64) {
    sim.with(|world, _, _| world.settings().reboot = Duration::from_secs(seconds));
    // The applications must be Ready first.
    sleep(Duration::from_secs(5)).await;
    request(sim).await;
}

/// The pod of a DaemonSet that no other pod needs is not Ready until after the run's deadline.
async fn delay_daemon(sim: &Simulation) {
    stay_away(sim, 20).await;
    sim.until_phase(&["Returning"]).await;
    sim.with(|_, inner, _| {
        let is_it = |pod: &Value| label(pod, "app") == Some("exporter") && node_of(pod) == TARGET;
        let pod = inner.store.all("", "pods").find(|pod| is_it(pod)).expect("its pod");
        let (key, probe) = (ObjectKey::pod("kube-system", object::name(pod)), json!({"initialDelaySeconds": 120}));
        inner.store.edit(&key, |pod| pod["spec"]["containers"][0]["readinessProbe"] = probe);
    });
}

/// Restarts k3s on a node that one API server cannot reach. If that does not help, the path recovers much later.
async fn restart(sim: &Simulation, repairs: bool) {
    let (person, path) = (Person::new(sim, "person"), (1, TARGET.to_owned()));
    sim.with(|_, inner, _| inner.paths.insert(path.clone(), KubeletPath::PooledOnly));
    person.request("service-restart", "external", false).await;
    sim.until_phase(&["Returning"]).await;
    if repairs {
        sim.with(|_, inner, _| inner.paths.remove(&path));
    }
    person.send(Field::ActionDone).await;
    sim.until_phase(&["Held"]).await;
    sim.with(|_, inner, _| inner.paths.remove(&path));
}

fn checked(scenario: &Scenario) -> SimulationResult {
    let result = block_on(simulate(Transport::Typed, scenario, &Plan { seed: 1, ..Plan::default() }));
    assert_eq!(result.violations, [], "{}", result.details());
    assert_eq!((result.end.phase.as_str(), result.end.outcome.as_str()), scenario.ends, "{}", result.details());
    result
}

/// Each version of the objects of a resource, with its time.
fn versions<'a>(history: &'a History, group: &'a str, resource: &'a str) -> Vec<(Timestamp, &'a Value)> {
    let mut all = Vec::new();
    for step in &history.steps {
        all.extend(changes(step, group, resource).filter_map(|change| Some((step.at, change.after.as_deref()?))));
    }
    all
}

/// When the run first was in a phase, and the run then.
fn entry<'a>(history: &'a History, wanted: &str) -> Option<(Timestamp, &'a Value)> {
    versions(history, "maint.dev", "maintenances").into_iter().find(|(_, run)| phase(run) == wanted)
}

fn entered(history: &History, wanted: &str) -> Timestamp {
    entry(history, wanted).expect("the phase").0
}

/// When a pod whose name starts like this was first Ready after the node's boot.
fn back(history: &History, name: &str) -> Timestamp {
    let mut nodes = versions(history, "", "nodes").into_iter();
    let is_booted =
        |node: &Value| object::name(node) == TARGET && node["status"]["nodeInfo"]["kernelVersion"] != "6.12.0";
    let (booted, _) = nodes.find(|(_, node)| is_booted(node)).expect("a boot");
    let is_back =
        |pod: &Value| object::name(pod).starts_with(name) && node_of(pod) == TARGET && object::is_true(pod, "Ready");
    versions(history, "", "pods").into_iter().find(|(at, pod)| *at > booted && is_back(pod)).expect("a Ready pod").0
}

/// The seconds for which the pinned application was down.
fn pinned_seconds(history: &History) -> i64 {
    let is_evicted = |pod: &Value| label(pod, "app") == Some(PINNED) && object::is_deleting(pod);
    let (evicted, _) = versions(history, "", "pods").into_iter().find(|(_, pod)| is_evicted(pod)).expect("an eviction");
    back(history, PINNED).duration_since(evicted).as_secs()
}

/// Asserts that both ends of each reported range are near the truth.
fn assert_true_downtime(history: &History, details: &str) {
    let (_, run) = entry(history, "Succeeded").expect("an end");
    let stay = stays(history).into_iter().find(|stay| stay.application == NOTES).expect("a pod that stays");
    let stayed = stay.until.expect("its return").duration_since(stay.from).as_secs();
    for (application, truth) in [(NOTES, stayed), (PINNED, pinned_seconds(history))] {
        let (least, most) = reported(run, application);
        let error = (least - truth).abs().max((most - truth).abs());
        assert!(error <= 7, "{application}: {least}s to {most}s for {truth}s\n{details}");
    }
}

#[test]
fn with_kured_a_pinned_application_returns_at_once_and_one_quiet_minute_ends_the_run() {
    let scenario = kured::Scenario {
        flags: |flags| {
            flags.period = Duration::from_secs(10);
            kured::leave_pods(flags);
        },
        prepare: |inner, now| add_applications(inner, true, now),
        configure: |settings| {
            default_waits(settings);
            (settings.image, settings.canary.enabled) = (Some("sim.invalid/maint:1".to_owned()), true);
            settings.action.pod = super::defaults::pod_action();
        },
        sentinels: &[TARGET],
        script: |sim| {
            Box::pin(async { sim.base.with(|world, _, _| world.settings().reboot = Duration::from_secs(30)) })
        },
        ..kured::scenario::SUCCESS
    };
    let result = block_on(kured::simulate(Transport::Typed, &scenario, &Plan { seed: 1, ..Plan::default() }));
    let (history, details) = (&result.history, result.details());
    assert_eq!(result.violations, [], "{details}");

    // A plain reboot takes the 30 seconds, and two for the start of the pod.
    let (extra, kured_is_back) = (pinned_seconds(history) - 32, back(history, "kured"));
    assert!(extra <= 20 && back(history, PINNED) < kured_is_back, "{extra}s\n{details}");
    let confirmed = entered(history, "Succeeded").duration_since(kured_is_back).as_secs();
    assert!((59..=66).contains(&confirmed), "{confirmed}s\n{details}");
    assert_true_downtime(history, &details);
}

#[test]
fn a_change_of_leader_restarts_no_wait() {
    async fn lose_leader(sim: &Simulation) {
        request(sim).await;
        sim.until(|sim| {
            sim.maintenance().and_then(|run| run.status).is_some_and(|status| status.healthy_since.is_some())
        })
        .await;
        sim.cluster.lock().faults.stop(REPLICAS[0]);
    }
    let with_crash = Scenario { script: |sim| Box::pin(lose_leader(sim)), ..DEFAULT_WAITS };
    for (scenario, has_new_leader, limit) in [(DEFAULT_WAITS, false, 72), (with_crash, true, 85)] {
        let result = checked(&scenario);
        let (ended, run) = entry(&result.history, "Succeeded").expect("an end");
        assert_eq!(run["status"]["timeline"].to_string().contains("a new leader"), has_new_leader);
        let seconds = ended.duration_since(entered(&result.history, "Verifying")).as_secs();
        assert!((65..=limit).contains(&seconds), "{seconds}s\n{}", result.details());
    }
}

#[test]
fn a_pinned_application_serves_while_another_daemon_set_holds_the_run() {
    let result = checked(&DAEMON_FAILS);
    assert!(back(&result.history, PINNED) < entered(&result.history, "Held"), "{}", result.details());
}

#[test]
fn a_restart_may_repair_its_own_tunnel_and_is_held_if_it_does_not() {
    for (scenario, is_held) in [(REPAIR, false), (REPAIR_FAILS, true)] {
        let result = checked(&scenario);
        assert_eq!(entry(&result.history, "Held").is_some(), is_held, "{}", result.details());
        let (_, run) = entry(&result.history, "Succeeded").expect("an end");
        assert!(is_held || run["status"]["warnings"].is_null(), "{}", result.details());
    }
}

#[test]
fn the_reported_downtime_is_true_also_if_the_api_goes_down_with_the_node() {
    let result = checked(&STAYS_FOR_LONG);
    assert_true_downtime(&result.history, &result.details());

    for (down_seconds, by_kured) in [(30, false), (290, false), (400, true)] {
        let shape = Shape { server: TARGET, replicas: ["n2", "n3"], by_kured, down_seconds };
        let result = block_on(one_server::simulate(Transport::Typed, shape, &Plan { seed: 1, ..Plan::default() }));
        assert_eq!(result.violations, [], "{}", result.details());
        assert_true_downtime(&result.history, &result.details());
    }
}

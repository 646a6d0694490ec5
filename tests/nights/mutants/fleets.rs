//! Scenarios with three workers and a limit of two nodes, for the rules on parallel runs and on failures.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::{Trigger, names};
use maint_core::config::{Mode, Settings};
use maint_engine::request::Field;
use serde_json::json;

use super::cases::CANCELED;
use crate::apiserver::http::Inner;
use crate::apiserver::proxy::KubeletPath;
use crate::clock::sleep;
use crate::invariants::views::phase;
use crate::scenarios::defaults::add_workers;
use crate::scenarios::kured::maintenance_key;
use crate::scenarios::scenario::SUCCESS;
use crate::scenarios::{MAINTENANCE, Person, Scenario, Simulation, TARGET};

const MINUTE: Duration = Duration::from_secs(60);

const FLEET: Scenario = Scenario { prepare, configure: |settings| settings.limits.max_unavailable = 2, ..SUCCESS };

/// The scenarios.
pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario { name: "server-loses-worker", script: |sim| Box::pin(lose_worker(sim)), ..FLEET },
    Scenario {
        name: "retry-beside-server",
        configure: |settings| (settings.limits.max_unavailable, settings.run.return_timeout_seconds) = (2, 60),
        script: |sim| Box::pin(retry_beside_server(sim)),
        ..FLEET
    },
    Scenario {
        name: "shared-hook",
        configure: |settings| {
            settings.limits.max_unavailable = 2;
            add_hook(settings, "topology.kubernetes.io/zone=a", "true");
        },
        script: |sim| Box::pin(request_two_workers(sim)),
        boots: 0,
        ..FLEET
    },
    Scenario {
        name: "adjacent-windows",
        prepare,
        configure: |settings| fail_in_windows(settings, &[("02:00", "02:02"), ("02:02", "03:00")]),
        script: |sim| Box::pin(fail_before_border(sim)),
        ..CANCELED
    },
    Scenario {
        name: "failed-roll",
        prepare,
        configure: |settings| fail_in_windows(settings, &[("02:00", "03:00")]),
        script: |sim| Box::pin(fail_in_roll(sim)),
        ..CANCELED
    },
    Scenario {
        name: "success-beside-failure",
        prepare,
        configure: |settings| {
            fail_in_windows(settings, &[("02:00", "02:03"), ("02:04", "02:06"), ("02:07", "03:00")]);
            settings.breaker.max_failed_runs = 2;
        },
        script: |sim| Box::pin(fail_twice(sim)),
        ..CANCELED
    },
];

fn prepare(inner: &mut Inner, now: Timestamp) {
    add_workers(inner, &["a1", "a2", "a3"], now);
    inner.store.seed(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": names::HOOKS}}), now);
}

/// Adds a hook whose pre step runs this command.
fn add_hook(settings: &mut Settings, selector: &str, command: &str) {
    let [pre, post] = [command, "true"].map(|command| json!({"job": {"image": "sim", "command": [command]}}));
    let hook = json!({"name": "noout", "selector": selector, "pre": pre, "post": post});
    settings.hooks.push(serde_json::from_value(hook).expect("a hook"));
}

/// Sets auto mode with these windows. Every run on a1 fails.
fn fail_in_windows(settings: &mut Settings, windows: &[(&str, &str)]) {
    let windows = windows.iter().enumerate().map(|(index, (start, end))| {
        format!("[[windows]]\nname = 'w{index}'\ndays = ['mon']\nstart = '{start}'\nend = '{end}'\nzone = 'UTC'\n")
    });
    let text = format!("expected_duration_seconds = 60\n{}", windows.collect::<Vec<_>>().concat());
    settings.windows = Settings::parse(&text, "scenario").expect("settings").windows;
    (settings.mode, settings.expected_duration_seconds) = (Mode::Auto, 60);
    (settings.limits.max_unavailable, settings.max_nodes_per_window) = (2, 3);
    add_hook(settings, "kubernetes.io/hostname=a1", "false");
}

async fn until(sim: &Simulation, name: &str, wanted: &str) {
    while sim.object(&maintenance_key(name)).is_none_or(|run| phase(&run) != wanted) {
        sleep(Duration::from_secs(1)).await;
    }
}

/// n1 returns without its tunnel to a1, which the other servers still reach.
async fn lose_worker(sim: &Simulation) {
    let path = (0, "a1".to_owned());
    Person::new(sim, "person").request_reboot(MAINTENANCE, TARGET).await;
    sim.until_phase(&["Returning"]).await;
    sim.with(|_, inner, _| inner.paths.insert(path.clone(), KubeletPath::PooledOnly));
    sim.until_phase(&["Held"]).await;
    sim.with(|_, inner, _| inner.paths.remove(&path));
}

/// A worker that did not reboot is resumed while a server is drained.
async fn retry_beside_server(sim: &Simulation) {
    let person = Person::new(sim, "person");
    sim.with(|world, _, _| world.settings().reboot_does_nothing = true);
    person.request_reboot("a1-night", "a1").await;
    until(sim, "a1-night", "Held").await;
    sim.with(|world, _, _| world.settings().reboot_does_nothing = false);
    person.request_reboot(MAINTENANCE, TARGET).await;
    sim.until_phase(&["Draining"]).await;
    person.send_to("a1-night", Field::Resume, false).await;
    until(sim, "a1-night", "Succeeded").await;
    sleep(MINUTE).await;
}

async fn request_two_workers(sim: &Simulation) {
    let person = Person::new(sim, "person");
    person.request_reboot(MAINTENANCE, "a1").await;
    person.request_reboot("a2-night", "a2").await;
    until(sim, "a2-night", "Succeeded").await;
    sleep(MINUTE).await;
}

async fn request_unattended(sim: &Simulation, name: &str, node: &str) {
    Person::new(sim, "requester").create_request((name, node), Trigger::Unattended, "reboot", "pod", false).await;
}

/// Requests a3, which must not start, and cancels the request later.
async fn request_in_vain(sim: &Simulation) {
    request_unattended(sim, MAINTENANCE, "a3").await;
    sleep(4 * MINUTE).await;
    Person::new(sim, "person").send(Field::Cancel).await;
}

async fn fail_before_border(sim: &Simulation) {
    request_unattended(sim, "a1-night", "a1").await;
    until(sim, "a1-night", "Failed").await;
    request_in_vain(sim).await;
}

async fn fail_in_roll(sim: &Simulation) {
    crate::scenarios::tests::roll::store(sim, &[("a1-roll", "a1"), ("a2-roll", "a2")]).await;
    until(sim, "a1-roll", "Failed").await;
    // A start at the time of the failure would be no violation.
    sleep(Duration::from_secs(30)).await;
    request_in_vain(sim).await;
}

/// a1 fails in two windows. In the first, a2 starts before it and succeeds after it.
async fn fail_twice(sim: &Simulation) {
    request_unattended(sim, "a2-night", "a2").await;
    until(sim, "a2-night", "Returning").await;
    for name in ["a1-first", "a1-second"] {
        request_unattended(sim, name, "a1").await;
        until(sim, name, "Failed").await;
    }
    request_in_vain(sim).await;
}

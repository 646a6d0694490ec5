//! Scenarios with a hook whose steps are Jobs, on a node that is excluded from load balancers meanwhile.

use jiff::Timestamp;
use maint_core::api::names;
use maint_core::config::{Hook, HookJob, HookStep, LoadBalancers, Settings};
use maint_engine::request::Field;
use serde_json::json;

use super::scenario::{SUCCESS, Scenario};
use super::{MAINTENANCE, Person, Simulation};
use crate::apiserver::http::Inner;

const PASSES: Scenario = Scenario {
    name: "hooks",
    prepare: add_namespace,
    configure: |settings| configure(settings, "true", "true"),
    script: |sim| Box::pin(request(sim)),
    ..SUCCESS
};

/// The scenarios.
pub const HOOKS: &[Scenario] = &[
    PASSES,
    Scenario {
        name: "pre-hook-hangs",
        configure: |settings| configure(settings, "sleep", "true"),
        ends: ("Failed", "PreHookFailed"),
        boots: 0,
        evicts: false,
        phases: &["Pending", "Cordoning", "BackingOut", "Failed"],
        ..PASSES
    },
    Scenario {
        name: "both-hooks-fail",
        configure: |settings| configure(settings, "false", "false"),
        script: |sim| Box::pin(accept_when_held(sim)),
        ends: ("Failed", "PreHookFailed"),
        boots: 0,
        evicts: false,
        phases: &["Pending", "Cordoning", "BackingOut", "Held", "BackingOut", "Failed"],
        ..PASSES
    },
];

fn add_namespace(inner: &mut Inner, now: Timestamp) {
    inner.store.seed(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": names::HOOKS}}), now);
}

/// Adds a hook whose Jobs run these commands.
fn configure(settings: &mut Settings, pre: &str, post: &str) {
    let [pre, post] = [pre, post].map(|command| {
        let job = HookJob { image: "sim".to_owned(), command: vec![command.to_owned()], ..HookJob::default() };
        Some(HookStep { job: Some(job), http: None })
    });
    let name = "noout".to_owned();
    settings.hooks.push(Hook { name, timeout_seconds: 90, post_attempts: 2, pre, post, ..Hook::default() });
    settings.load_balancers = LoadBalancers { exclude: true, wait_seconds: 5 };
}

async fn request(sim: &Simulation) {
    Person::new(sim, "person").request("reboot", "pod", false).await;
}

async fn accept_when_held(sim: &Simulation) {
    request(sim).await;
    sim.until_phase(&["Held"]).await;
    Person::new(sim, "person").send_to(MAINTENANCE, Field::Resume, true).await;
}

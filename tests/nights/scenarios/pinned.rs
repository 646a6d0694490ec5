//! Scenarios with an application that only the target admits.

use std::time::Duration;

use serde_json::json;

use super::inject::readiness::on_node;
use super::scenario::SUCCESS;
use super::{Person, Plan, Scenario, Simulation, SimulationResult, TARGET, Transport, simulate};
use crate::apiserver::proxy::KubeletPath;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::START_ANNOTATION;
use crate::invariants::views::{changes, is_eviction, label, phase};
use crate::trace::Step;

const APPLICATION: &str = "notes";

pub(crate) const HELD_WHILE_SERVING: Scenario = Scenario {
    name: "held-while-serving",
    prepare: |inner, now| {
        let mut deployment = on_node(APPLICATION, TARGET);
        deployment["spec"]["template"]["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": TARGET});
        inner.store.seed(deployment, now);
    },
    script: |sim| Box::pin(break_path(sim)),
    ..SUCCESS
};

async fn break_path(sim: &Simulation) {
    let path = (1, TARGET.to_owned());
    Person::new(sim, "person").request("reboot", "pod", false).await;
    sim.until_phase(&["Returning"]).await;
    sim.with(|_, inner, _| inner.paths.insert(path.clone(), KubeletPath::PooledOnly));

    sim.until_phase(&["Held"]).await;
    sleep(Duration::from_secs(15)).await;
    sim.with(|_, inner, _| inner.paths.remove(&path));
}

/// The number of the first step in which the run enters a phase.
fn entry(result: &SimulationResult, wanted: &str) -> Option<usize> {
    result.history.steps.iter().position(|step| {
        let mut runs = changes(step, "maint.dev", "maintenances").filter_map(|change| change.after.as_deref());
        runs.any(|run| phase(run) == wanted)
    })
}

#[test]
fn a_pinned_application_serves_while_a_broken_path_holds_the_run() {
    let plan = Plan { seed: 1, ..Plan::default() };
    let result = crate::sample::block_on(simulate(Transport::Typed, &HELD_WHILE_SERVING, &plan));
    assert_eq!(result.violations, [], "{}", result.details());
    assert_eq!(result.end.phase, "Succeeded", "{}", result.details());

    let (verifying, held) =
        (entry(&result, "Verifying").expect("it returns"), entry(&result, "Held").expect("it is held"));
    let mut pods = result.history.steps[verifying..held].iter().flat_map(|step| changes(step, "", "pods"));
    let serves = pods.any(|change| {
        change
            .after
            .as_deref()
            .is_some_and(|pod| label(pod, "app") == Some(APPLICATION) && object::is_true(pod, "Ready"))
    });
    assert!(serves, "{}", result.details());
}

#[test]
fn the_alert_for_a_node_that_does_not_return_begins_with_its_pinned_application() {
    async fn keep_off(sim: &Simulation) {
        Person::new(sim, "person").request("reboot", "pod", false).await;
        sim.until(|sim| sim.with(|world, _, _| world.is_down(TARGET))).await;
        sim.with(|world, inner, now| world.power_off(inner, TARGET, now));
        sim.until_phase(&["Held"]).await;
        sleep(Duration::from_secs(15)).await;
        sim.with(|world, _, now| world.power_on(TARGET, now));
    }
    let scenario = Scenario { script: |sim| Box::pin(keep_off(sim)), ..HELD_WHILE_SERVING };
    let result = crate::sample::block_on(simulate(Transport::Typed, &scenario, &Plan { seed: 1, ..Plan::default() }));
    assert_eq!((&result.violations, result.end.phase.as_str()), (&Vec::new(), "Succeeded"), "{}", result.details());

    let outbox = result.maintenance().and_then(|run| run.status).expect("a status").outbox;
    let alert = outbox.iter().find(|entry| entry.kind == "held").and_then(|entry| entry.content.clone()?.short);
    assert_eq!(alert.expect("an alert").subject, "notes is down, and n1 has not returned");
}

/// The replacement of a DNS pod is slow, the host is examined, and the standby is on the target.
#[test]
fn the_action_follows_the_eviction_of_a_pinned_application_within_seconds() {
    async fn replace_dns_pod(sim: &Simulation) {
        let person = Person::new(sim, "person");
        person.request("reboot", "pod", false).await;
        sim.until_phase(&["Draining"]).await;
        let name = sim.with(|_, inner, _| {
            let pod = inner.store.all("", "pods").find(|pod| object::name(pod).starts_with("coredns"));
            object::name(pod.expect("a DNS pod")).to_owned()
        });
        assert!(person.delete(&format!("/api/v1/namespaces/kube-system/pods/{name}")).await);
    }
    let scenario = Scenario {
        prepare: |inner, now| {
            (HELD_WHILE_SERVING.prepare)(inner, now);
            inner.store.edit(&ObjectKey::new("apps", "deployments", "kube-system", "coredns"), |dns| {
                object::annotate(&mut dns["spec"]["template"], START_ANNOTATION, "40");
            });
        },
        replica_nodes: Some(["n2", TARGET]),
        configure: |settings| {
            settings.image = Some("sim.invalid/maint:1".to_owned());
            (settings.run.drain_timeout_seconds, settings.run.handover_timeout_seconds) = (1800, 600);
        },
        script: |sim| Box::pin(replace_dns_pod(sim)),
        ..SUCCESS
    };
    let result = crate::sample::block_on(simulate(Transport::Typed, &scenario, &Plan { seed: 1, ..Plan::default() }));
    assert_eq!((&result.violations, result.end.phase.as_str()), (&Vec::new(), "Succeeded"), "{}", result.details());

    let is_evicted = |step: &&Step| {
        let mut pods = changes(step, "", "pods").filter_map(|change| change.before.as_deref());
        is_eviction(step) && pods.any(|pod| label(pod, "app") == Some(APPLICATION))
    };
    let evicted = result.history.steps.iter().find(is_evicted).expect("an eviction").at;
    let committed = result.history.steps[entry(&result, "Returning").expect("a commit")].at;
    assert!((0..=6).contains(&committed.duration_since(evicted).as_secs()), "{}", result.details());
}

#[test]
fn the_checks_before_an_early_uncordon_run_side_by_side() {
    let scenario = Scenario {
        configure: |settings| {
            settings.image = Some("sim.invalid/maint:1".to_owned());
            settings.canary.enabled = true;
            settings.run.sweep_interval_seconds = 20;
        },
        script: Scenario::named("drain").expect("a scenario").script,
        ..HELD_WHILE_SERVING
    };
    let result = crate::sample::block_on(simulate(Transport::Typed, &scenario, &Plan { seed: 1, ..Plan::default() }));
    assert_eq!(result.violations, [], "{}", result.details());

    let steps = &result.history.steps[entry(&result, "Verifying").expect("it returns")..];
    let uncordon = steps.iter().find_map(|step| {
        let mut runs = changes(step, "maint.dev", "maintenances").filter_map(|change| change.after.as_deref());
        Some((step.at, runs.find(|run| run["status"]["cordonOffAt"].is_string())?))
    });
    let (at, run) = uncordon.expect("an uncordon");
    assert!(run["status"]["canary"]["reason"] == "Passed" && run["status"]["host"]["after"].is_object(), "{run}");

    // The node's API server returns meanwhile, which only a poll shows.
    let timing = super::defaults::timing();
    let limit = timing.start.max(timing.server_lag) + Duration::from_secs(1);
    let waited = at.duration_since(steps[0].at).unsigned_abs();
    assert!(waited <= limit, "{waited:?} > {limit:?}\n{}", result.details());
}

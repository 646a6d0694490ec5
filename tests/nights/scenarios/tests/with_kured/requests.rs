//! Reboots that kured did not request: each trigger, and `maint reboot --tonight`.

use std::time::Duration;

use maint_core::api::names::{ANNOTATION_PROVEN, ANNOTATION_REBOOT_REQUESTED};
use maint_core::config::{PodAction, WindowDuration};
use serde_json::json;

use super::*;
use crate::scenarios::kured::KuredSimulation;
use crate::scenarios::kured::scenario::SUCCESS;

const LONG_AGO: &str = "2026-01-01T00:00:00Z";

fn triggers(settings: &mut Settings) {
    settings.kured.sentinel.image = "sim@sha256:00".to_owned();
    settings.requests.max_uptime = Some(WindowDuration::from_minutes(30 * 24 * 60));
    settings.requests.conditions = vec!["kured.dev/reboot-required".to_owned()];
    settings.requests.labels = vec!["reboot".to_owned()];
}

/// n1 reboots once, although the window has room for more and its trigger may stay set.
const ONCE: Scenario = Scenario {
    configure: triggers,
    sentinels: &[],
    ends: &[("n1", "Succeeded", "Proven")],
    boots: [1, 0, 0],
    grants: (1, 0),
    report_contains: &["1 node maintained and verified (n1)"],
    ..SUCCESS
};

fn check(scenario: &Scenario, requested_by: &str) {
    check_result(scenario, &run_scenario(scenario, &Plan { seed: 1, ..Plan::default() }), requested_by);
}

fn check_result(scenario: &Scenario, result: &KuredResult, requested_by: &str) {
    let found = result.differences(scenario);
    assert!(found.is_empty(), "{found:#?}\n{:#?}\n{}", result.violations, result.details());
    let of_n1: Vec<_> =
        result.end.maintenances.iter().filter(|maintenance| maintenance.spec.node_name == "n1").collect();
    assert!(of_n1.iter().all(|maintenance| maintenance.spec.requested_by == requested_by), "{}", result.details());
    let report = result.end.reports[0].status.as_ref().expect("a status");
    let request = report.runs[0].request.as_deref().unwrap_or_default();
    assert!(request.starts_with(requested_by), "{report:?}");
    assert!(report.outbox[0].text.contains(&format!("requested by {requested_by}")), "{report:?}");
}

fn edit(inner: &mut Inner, node: &str, change: impl FnOnce(&mut Value)) {
    inner.store.edit(&ObjectKey::node(node), change);
}

fn label(node: &mut Value) {
    node["metadata"]["labels"]["reboot"] = json!("true");
}

#[test]
#[ignore = "long"]
fn uptime_reboots_a_node_once() {
    let scenario = Scenario {
        prepare: |inner, _| {
            edit(inner, "n1", |node| {
                let verified = json!({"bootID": node["status"]["nodeInfo"]["bootID"], "at": LONG_AGO});
                object::annotate(node, ANNOTATION_PROVEN, &verified.to_string());
                node["metadata"]["creationTimestamp"] = json!(LONG_AGO);
            });
        },
        ..ONCE
    };
    check(&scenario, "max_uptime");
}

/// kured requests the same reboot after the trigger, and its query joins the request.
#[test]
#[ignore = "long"]
fn a_condition_and_kured_share_one_reboot() {
    let scenario = Scenario {
        prepare: |inner, now| {
            edit(inner, "n1", |node| {
                object::set_condition(node, "kured.dev/reboot-required", "True", "ScrapedResult", "", now);
            });
        },
        script: |sim| {
            Box::pin(async move {
                sim.until(|sim| sim.maintenance("n1").is_some()).await;
                sim.kureds.require("n1", true);
            })
        },
        ..ONCE
    };
    check(&scenario, "condition kured.dev/reboot-required");
}

/// Before the window, n2's label is removed and n3 is rebooted otherwise.
async fn withdraw_and_reboot(sim: &KuredSimulation) {
    sim.until(|sim| sim.maintenance("n2").is_some() && sim.maintenance("n3").is_some()).await;
    sim.base.with(|world, inner, now| {
        world.reboot(inner, "n3", Duration::from_secs(20), now);
    });
    sim.base.with(|_, inner, _| edit(inner, "n2", |node| node["metadata"]["labels"]["reboot"] = json!("false")));
}

#[test]
#[ignore = "long"]
fn a_label_reboots_with_a_pod_unless_it_is_withdrawn_or_the_node_has_rebooted() {
    let scenario = Scenario {
        configure: |settings| {
            triggers(settings);
            settings.action.pod =
                PodAction { enabled: true, image: "sim@sha256:00".to_owned(), ..PodAction::default() };
            settings.requests.action = Some(maint_core::api::Action::Pod);
        },
        prepare: |inner, _| ["n1", "n2", "n3"].into_iter().for_each(|node| edit(inner, node, label)),
        script: |sim| Box::pin(withdraw_and_reboot(sim)),
        ends: &[
            ("n1", "Succeeded", "Proven"),
            ("n2", "Cancelled", "WishWithdrawn"),
            ("n3", "Cancelled", "WishWithdrawn"),
        ],
        boots: [1, 0, 1],
        ..ONCE
    };
    let mut result = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
    // The invariants report the script's own reboot, which had no grant.
    let found: Vec<String> = result.violations.drain(..).map(|violation| violation.what).collect();
    assert!(found.len() == 1 && found[0].starts_with("node n3 rebooted although"), "{found:?}");
    check_result(&scenario, &result, "label reboot=true");
}

#[test]
#[ignore = "long"]
fn the_annotation_reboots_through_kured_without_the_monitor() {
    let scenario = Scenario {
        configure: |settings| {
            settings.kured.sentinel.image = "sim@sha256:00".to_owned();
            (settings.monitor.post_check, settings.monitor.sweep_seconds) = (false, 0);
        },
        prepare: |inner, _| edit(inner, "n1", |node| object::annotate(node, ANNOTATION_REBOOT_REQUESTED, "kernel")),
        ..ONCE
    };
    check(&scenario, "annotation");
}

/// The request fails in its window. maint removes its sentinel and keeps the request for the next one.
#[test]
#[ignore = "long"]
fn a_users_request_survives_a_back_out() {
    let scenario = Scenario {
        prepare: |inner, now| {
            let node = inner.store.object(&ObjectKey::node("n1")).cloned().expect("n1");
            let request = json!({
                "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": "n1-tonight"},
                "spec": {"nodeName": "n1", "scope": "reboot", "action": "kured", "trigger": "unattended", "cause": "user",
                    "requestedBy": "anna", "bootID": node["status"]["nodeInfo"]["bootID"]},
            });
            inner.store.seed(request, now);
        },
        script: |sim| Box::pin(async { sim.kureds.break_reboot("n1", true) }),
        ends: &[("n1", "Failed", "ActionFailed"), ("n1", "Pending", "")],
        boots: [0, 0, 0],
        grants: (2, 2),
        verdict: "attention",
        report_contains: &["1 node not maintained (n1)"],
        ..ONCE
    };
    check(&scenario, "anna");
}

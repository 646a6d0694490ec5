//! What an acceptance names, and when a run stops waiting for an application by itself.

use serde_json::{Value, json};

use super::recovery::{advance_for, draining, headlines, held, replacement, set_pods};
use super::simulation::{Simulation, operator_command};
use crate::api::Phase::{Cancelled, Held, Succeeded};
use crate::api::{MessageKind, SourceId, after};
use crate::config::WhenHealed;

const DAY: i64 = 86_400;

fn accepted(sim: &Simulation) -> Vec<String> {
    sim.status().accepted_faults.unwrap_or_default().faults.into_iter().map(|fault| fault.object).collect()
}

#[test]
fn an_acceptance_names_the_workload_and_the_boot() {
    let (mut sim, _) = held();
    let alert = sim.status().outbox.pop().unwrap().text;
    assert!(alert.contains("maint then no longer waits for ReplicaSet shop/web"), "{alert}");

    sim.edit_spec(|spec| spec.resume = operator_command(true));
    sim.run_until(Succeeded, 0);

    let status = sim.status();
    assert_eq!(accepted(&sim), ["ReplicaSet shop/web"]);
    assert_eq!(status.accepted_faults.unwrap().boots["worker2"], status.node.unwrap().boot_id_after);
}

fn verify_boot(sim: &mut Simulation, node: &str, seconds_ago: i64) {
    let boot = json!({"bootID": format!("boot-{node}"), "at": after(sim.scene.now, -seconds_ago)});
    sim.scene.annotate(node, "maint.dev/proven", Some(boot.to_string()));
}

/// A run whose evicted application crashes on worker1, which last booted a week ago.
fn crashing() -> (Simulation, Vec<Value>) {
    let (mut sim, pods) = draining();
    verify_boot(&mut sim, "worker1", 7 * DAY);
    verify_boot(&mut sim, "worker2", 8 * DAY);
    let pods = vec![replacement(&sim, &pods[0], "CrashLoopBackOff")];
    set_pods(&mut sim, &pods);
    (sim, pods)
}

fn skip(sim: &mut Simulation, seconds: i64) {
    sim.scene.now = after(sim.scene.now, seconds);
    for _ in 0..100 {
        sim.advance();
    }
}

fn fails_later(sim: &mut Simulation, pods: &mut [Value]) {
    pods[0]["status"]["conditions"] =
        json!([{"type": "Ready", "status": "False", "lastTransitionTime": sim.scene.now}]);
}

fn roll_out(sim: &mut Simulation, seconds: i64) {
    let at = after(sim.scene.now, seconds);
    sim.scene.world.named(SourceId::ReplicaSets, "web")["metadata"]["creationTimestamp"] = json!(at);
}

fn other_kernel(sim: &mut Simulation) {
    sim.scene.find("worker1").unwrap()["status"]["nodeInfo"]["kernelVersion"] = json!("6.9.0-rpi");
}

#[test]
fn a_hold_ends_after_a_day_only_if_no_reboot_has_broken_the_application() {
    #[rustfmt::skip]
    let rows: [(&str, fn(&mut Simulation, &mut Vec<Value>), bool); 15] = [
        ("it has failed since the drain", |_, _| {}, true),
        ("it failed after the commit", |sim, pods| fails_later(sim, pods), false),
        ("a rollout in the run", |sim, pods| { fails_later(sim, pods); roll_out(sim, -60) }, true),
        ("a rollout in the morning", |sim, pods| { fails_later(sim, pods); roll_out(sim, 3_600) }, false),
        ("on the rebooted node", |_, pods| pods[0]["spec"]["nodeName"] = json!("worker2"), false),
        ("its node rebooted in the same night", |sim, _| verify_boot(sim, "worker1", 7_200), false),
        ("its node got another kernel last week", |sim, _| other_kernel(sim), false),
        ("its node has an older boot", |sim, _| { other_kernel(sim); verify_boot(sim, "worker1", 30 * DAY) }, true),
        ("its node has had a newer kernel for weeks", |sim, _| {
            sim.scene.find("worker1").unwrap()["status"]["nodeInfo"]["kernelVersion"] = json!("6.9.0");
            verify_boot(sim, "worker1", 30 * DAY);
        }, false),
        ("it waits for a volume", |sim, pods| pods[0] = replacement(sim, &pods[0], "ContainerCreating"), false),
        ("its database is on the rebooted node", |sim, pods| {
            let status = sim.scene.maintenance.as_mut().unwrap().status.as_mut().unwrap();
            let database = json!({"kind": "StatefulSet", "namespace": "shop", "name": "db", "ready": 1});
            status.workloads.push(serde_json::from_value(database).unwrap());
            pods.push(json!({"metadata": {"name": "db-0", "namespace": "shop",
                "ownerReferences": [{"kind": "StatefulSet", "name": "db", "controller": true}]}, "spec": {"nodeName": "worker2"},
                "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}));
        }, false),
        ("it has no pod", |_, pods| pods.clear(), false),
        ("one replica is left", |_, pods| {
            pods.push(pods[0].clone());
            pods[1]["status"] = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
        }, false),
        ("a path is broken too", |sim, _| sim.scene.cluster.broken_path = true, false),
        ("holds wait for a user", |sim, _| sim.scene.settings.run.when_healed = WhenHealed::Wait, false),
    ];
    for (row, change, ends) in rows {
        let (mut sim, mut pods) = crashing();
        sim.run_until(Held, 0);
        change(&mut sim, &mut pods);
        set_pods(&mut sim, &pods);

        skip(&mut sim, DAY - 3_600);
        assert_eq!(sim.phase(), Held, "{row}");
        skip(&mut sim, 3_600);
        assert_eq!((sim.phase() == Succeeded, accepted(&sim).len()), (ends, ends.into()), "{row}: {}", sim.describe());
        if ends {
            let result = headlines(&sim, MessageKind::Finished).concat();
            assert!(result.starts_with("ReplicaSet shop/web is still down; worker2 is rebooted"), "{result}");
            assert!(!sim.status().message.contains("not working before"), "{}", sim.describe());
        }
    }
}

#[test]
fn a_crash_before_the_commit_counts_although_the_pod_is_ready_at_each_start() {
    let (mut sim, mut pods) = crashing();
    let exit = json!({"exitCode": 1, "reason": "Error", "startedAt": sim.scene.now, "finishedAt": sim.scene.now});
    pods[0]["status"]["containerStatuses"][0]["lastState"] = json!({"terminated": exit});
    set_pods(&mut sim, &pods);
    sim.run_until(Held, 0);

    fails_later(&mut sim, &mut pods);
    pods[0]["status"]["containerStatuses"][0]["lastState"]["terminated"]["finishedAt"] = json!(sim.scene.now);
    set_pods(&mut sim, &pods);
    skip(&mut sim, DAY);
    assert_eq!(sim.phase(), Succeeded, "{}", sim.describe());
}

#[test]
fn a_run_that_rolled_back_also_waits_for_a_day() {
    let (mut sim, _) = crashing();
    sim.advance();
    sim.edit_spec(|spec| spec.cancel = operator_command(false));
    sim.run_until(Cancelled, 0);
    advance_for(&mut sim, 600);
    assert_eq!(sim.status().unrecovered.len(), 1, "{}", sim.describe());

    skip(&mut sim, DAY);
    assert_eq!((sim.status().unrecovered.len(), accepted(&sim)), (0, vec!["ReplicaSet shop/web".to_owned()]));
}

#[test]
fn the_hold_lasts_if_the_crd_cannot_store_the_application() {
    let (mut sim, _) = crashing();
    sim.run_until(Held, 0);
    sim.scene.now = after(sim.scene.now, DAY);
    for _ in 0..5 {
        sim.advance();
        assert!(sim.scene.maintenance.as_mut().unwrap().status.as_mut().unwrap().accepted_faults.take().is_some());
        assert_eq!(sim.phase(), Held);
    }
}

#[test]
fn a_failed_run_does_not_ask_for_a_second_acceptance() {
    let (mut sim, _) = crashing();
    super::table::pods_stay(&mut sim.scene);
    sim.run_until(crate::api::Phase::Failed, 5);
    let remedy = |sim: &Simulation| sim.scene.maintenance.as_ref().unwrap().explain().unwrap().remedy;
    assert!(remedy(&sim).contains("--accept"), "{}", remedy(&sim));

    sim.edit_spec(|spec| spec.resume = operator_command(true));
    sim.advance();
    assert_eq!(accepted(&sim), ["ReplicaSet shop/web"]);
    assert!(!remedy(&sim).contains("--accept"), "{}", remedy(&sim));
}

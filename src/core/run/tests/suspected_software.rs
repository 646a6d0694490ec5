//! Nodes wait for software that may have broken another node or its workloads.

use serde_json::{Value, json};

use super::recovery::{advance_for, draining_after, set_pods};
use super::simulation::Simulation;
use super::table::manual;
use super::watch::{crash_for, skip, verified_after};
use super::world::later;
use crate::api::Phase::{Cancelled, Cordoning, Draining, Succeeded};
use crate::api::SourceId;

fn as_earlier_run(sim: &Simulation) -> Value {
    let mut finished = json!(sim.scene.maintenance);
    json_patch::merge(&mut finished, &json!({"metadata": {"name": "earlier", "uid": "earlier"}}));
    finished
}

fn set_kernel(sim: &mut Simulation, node: &str, kernel: &str) {
    sim.scene.find(node).unwrap()["status"]["nodeInfo"]["kernelVersion"] = json!(kernel);
}

fn starts_after(earlier: &Value, change: fn(&mut Simulation)) -> bool {
    let mut next = Simulation::new(manual());
    next.scene.others.push(earlier.clone());
    change(&mut next);
    advance_for(&mut next, 30);
    next.phases.contains(&Draining)
}

#[test]
fn only_a_failure_from_before_the_first_eviction_rolls_a_run_back() {
    let (mut first, pods) = verified_after(|_| {});
    crash_for(&mut first, &pods, 120);

    for (offset, phase) in [(-5, Cancelled), (3, Succeeded)] {
        let (mut sim, mut pods) = draining_after(|_| {});
        let mut earlier = as_earlier_run(&first);
        earlier["status"]["workloads"][0]["downSince"] = json!(later(sim.scene.now, offset));
        sim.scene.others.push(earlier);

        pods.truncate(2);
        for pod in &mut pods {
            pod["spec"]["nodeName"] = json!("worker1");
        }
        set_pods(&mut sim, &pods);
        sim.run();
        assert_eq!(
            (sim.phase(), sim.status().committed_at.is_some()),
            (phase, phase == Succeeded),
            "{}",
            sim.describe()
        );
    }
}

#[test]
fn no_pod_is_evicted_until_the_watch_has_stored_a_new_failure() {
    let (mut first, pods) = verified_after(|_| {});
    let earlier = as_earlier_run(&first);
    crash_for(&mut first, &pods, 10);

    let mut next = Simulation::new(manual());
    next.scene.now = first.scene.now;
    set_kernel(&mut next, "worker1", "6.1.1");
    set_pods(&mut next, first.scene.world.of(SourceId::WorkloadPods));
    next.scene.others.push(earlier);
    advance_for(&mut next, 30);
    assert_eq!(next.phase(), Cordoning, "{}", next.describe());
}

#[test]
fn a_rollout_ends_the_watch_only_of_a_workload_that_works() {
    for was_down in [false, true] {
        let (mut sim, mut pods) = verified_after(|_| {});
        sim.scene.maintenance.as_mut().unwrap().status.as_mut().unwrap().workloads[0].revision = "a".to_owned();
        for (revision, crashes, seconds) in [("a", was_down, 60), ("b", true, 700)] {
            for pod in &mut pods {
                pod["metadata"]["labels"]["controller-revision-hash"] = json!(revision);
            }
            if crashes {
                crash_for(&mut sim, &pods, seconds);
            }
        }
        assert_eq!(sim.status().unrecovered.len(), usize::from(was_down), "{}", sim.describe());
    }
}

#[test]
fn a_failure_after_the_first_day_blames_nothing_and_ends_with_its_node() {
    let (mut sim, pods) = verified_after(|_| {});
    skip(&mut sim, 6 * 86_400);
    crash_for(&mut sim, &pods, 700);

    let alert = sim.status().outbox.pop().unwrap();
    let lines = alert.content.unwrap().short.unwrap().lines;
    assert_eq!(alert.severity, "warning");
    assert!(lines[0].starts_with("shop/web exits with 1 on worker1. It had worked for 6d"), "{lines:?}");

    sim.scene.world.of(SourceId::Nodes).retain(|node| node["metadata"]["name"] != "worker1");
    advance_for(&mut sim, 120);
    assert_eq!(sim.status().unrecovered, []);
}

#[test]
fn a_recovery_by_a_downgrade_keeps_the_other_nodes_from_that_kernel() {
    let (mut sim, pods) = verified_after(|_| {});
    crash_for(&mut sim, &pods, 700);
    set_kernel(&mut sim, "worker1", "6.1.0");
    set_pods(&mut sim, &pods);
    advance_for(&mut sim, 120);
    assert_eq!(sim.status().unrecovered, []);

    let earlier = as_earlier_run(&sim);
    assert!(!starts_after(&earlier, |_| {}));
    assert!(starts_after(&earlier, |next| set_kernel(next, "worker1", "6.1.1")), "the application works on it now");
}

#[test]
fn a_node_that_was_revived_on_its_old_kernel_keeps_the_others_from_the_new_one() {
    let hold = json!({"at": "2026-01-01T00:54:00Z", "phase": "Held", "message": "the node is not Ready 20m after the action started"});
    let revived = json!({"metadata": {"name": "earlier", "uid": "earlier"},
        "spec": {"nodeName": "worker1", "scope": "reboot"},
        "status": {"phase": "Succeeded", "timeline": [hold], "node": {"kernelAfter": "6.1.0"},
            "host": {"before": {"kernel": "6.1.0", "newerKernel": "6.1.1"}}}});

    fn verify_newer(next: &mut Simulation) {
        set_kernel(next, "worker3", "6.1.2");
        let boot = next.scene.find("worker3").unwrap()["status"]["nodeInfo"]["bootID"].clone();
        next.scene.annotate(
            "worker3",
            "maint.dev/proven",
            Some(json!({"bootID": boot, "at": next.scene.now}).to_string()),
        );
    }
    let cancelled = json!({"phase": "Cancelled", "node": {"kernelBefore": "6.1.0", "kernelAfter": null}});
    let later_kernel = json!({"before": {"newerKernel": null}, "after": {"kernel": "6.1.0", "newerKernel": "6.1.1"}});
    let rows: [(&str, Value, fn(&mut Simulation), bool); 8] = [
        ("revived", json!({}), |_| {}, false),
        ("another node is verified on a newer one", json!({}), verify_newer, true),
        ("cancelled while it was down", json!({"status": cancelled}), |_| {}, false),
        ("installed after its return", json!({"status": {"host": later_kernel}}), |_| {}, true),
        ("accepted", json!({"status": {"resultAcceptedBy": "ops"}}), |_| {}, true),
        ("its own node", json!({"spec": {"nodeName": "worker2"}}), |_| {}, true),
        ("switched off on purpose", json!({"spec": {"scope": "power-off"}}), |_| {}, true),
        ("a kernel that is held back", json!({"status": {"timeline": []}}), |_| {}, true),
    ];
    for (row, patch, change, starts) in rows {
        let mut earlier = revived.clone();
        json_patch::merge(&mut earlier, &patch);
        assert_eq!(starts_after(&earlier, change), starts, "{row}");
    }
}

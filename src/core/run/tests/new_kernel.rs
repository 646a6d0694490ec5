//! The drain verifies the replacements that run on another kernel.

use serde_json::{Value, json};

use super::recovery::{advance_for, draining, set_pods};
use super::simulation::Simulation;
use super::world::{Scene, later};
use crate::api::Phase::{Acting, BackingOut, Draining, Failed, Succeeded};
use crate::api::v1alpha1::KernelWait;
use crate::api::{MessageKind, SourceId};

const NEW_KERNEL: &str = "6.99.1";

/// Lets worker1 run another kernel than the target.
fn update_worker1(scene: &mut Scene) {
    scene.find("worker1").expect("a node")["status"]["nodeInfo"]["kernelVersion"] = json!(NEW_KERNEL);
}

/// The same for a run that has not started, with the pods of `shop/web` as a workload.
pub(super) fn prepare(scene: &mut Scene) {
    update_worker1(scene);
    *scene.world.of(SourceId::WorkloadPods) = scene.world.of(SourceId::TargetPods).clone();
    let set = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": {"replicas": 2}, "status": {}});
    scene.world.of(SourceId::ReplicaSets).push(set);
}

/// A replacement on this node that has just become Ready.
fn started(sim: &Simulation, old: &Value, node: &str) -> Value {
    let (mut pod, now) = (old.clone(), sim.scene.now.to_string());
    let name = format!("{}-new", old["metadata"]["name"].as_str().expect("a name"));
    json_patch::merge(&mut pod, &json!({"metadata": {"name": name, "uid": name, "creationTimestamp": now}}));
    pod["spec"]["nodeName"] = json!(node);
    pod["status"]["conditions"][0]["lastTransitionTime"] = json!(now);
    pod
}

/// The same while it waits for this reason. It has crashed `crashed` seconds from now, if at all.
fn waiting(sim: &Simulation, old: &Value, reason: &str, crashed: Option<i64>) -> Value {
    let mut pod = started(sim, old, "worker1");
    pod["status"]["conditions"][0]["status"] = json!("False");
    pod["status"]["containerStatuses"] =
        json!([{"name": "app", "ready": false, "restartCount": 3, "state": {"waiting": {"reason": reason}}}]);
    match crashed.map(|seconds| later(sim.scene.now, seconds).to_string()) {
        Some(at) => {
            pod["status"]["containerStatuses"][0]["lastState"] =
                json!({"terminated": {"exitCode": 1, "reason": "Error", "startedAt": at, "finishedAt": at}});
        }
        None => pod["status"]["phase"] = json!("Pending"),
    }
    pod
}

/// A drain with much time, beside a node with a new kernel.
fn beside_new_kernel() -> (Simulation, Vec<Value>) {
    let (mut sim, pods) = draining();
    update_worker1(&mut sim.scene);
    let deadline = later(sim.scene.now, 1800).into();
    let status = sim.scene.maintenance.as_mut().and_then(|run| run.status.as_mut()).expect("a status");
    status.limits.as_mut().expect("limits").drain_seconds = 1800;
    status.deadline = Some(deadline);
    (sim, pods)
}

/// Replaces the pods of `shop/web` with ones that crash on worker1.
pub(super) fn crash_on_worker1(sim: &mut Simulation) {
    let old = sim.scene.world.of(SourceId::WorkloadPods).clone();
    let pods: Vec<Value> = old[..2].iter().map(|pod| waiting(sim, pod, "CrashLoopBackOff", Some(0))).collect();
    set_pods(sim, &pods);
}

/// The user repairs the application, so its pods work.
pub(super) fn repair_application(sim: &mut Simulation) {
    let mut pods = sim.scene.world.of(SourceId::WorkloadPods).clone();
    for pod in &mut pods {
        pod["status"]["conditions"][0]["status"] = json!("True");
        pod["status"]["containerStatuses"] = json!([]);
    }
    set_pods(sim, &pods);
}

#[test]
fn the_drain_waits_only_for_what_can_show_a_bad_kernel() {
    type Replace = fn(&Simulation, &Value) -> Option<Value>;
    let rows: [(&str, Replace, std::ops::RangeInclusive<i64>); 6] = [
        ("it works on the new kernel", |sim, old| Some(started(sim, old, "worker1")), 30..=42),
        ("it works on the old kernel", |sim, old| Some(started(sim, old, "worker3")), 0..=4),
        ("it lacks its image", |sim, old| Some(waiting(sim, old, "ImagePullBackOff", None)), 0..=4),
        ("its volume does not attach", |sim, old| Some(waiting(sim, old, "ContainerCreating", None)), 120..=132),
        ("its controller creates none", |_, _| None, 20..=32),
        (
            "it cannot be scheduled",
            |sim, old| {
                let mut pod = started(sim, old, "");
                pod["spec"] = json!({});
                pod["status"] = json!({"phase": "Pending",
                    "conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]});
                Some(pod)
            },
            0..=4,
        ),
    ];
    for (row, replace, expected) in rows {
        let (mut sim, old) = beside_new_kernel();
        let (began, pods) = (sim.scene.now, old[..2].iter().filter_map(|pod| replace(&sim, pod)).collect::<Vec<_>>());
        set_pods(&mut sim, &pods);
        sim.run_until(Acting, 0);
        let seconds = sim.scene.now.duration_since(began).as_secs();
        assert!(expected.contains(&seconds), "{row}: {seconds}s\n{}", sim.describe());
    }
}

#[test]
fn the_result_reports_the_added_time() {
    let (mut sim, old) = beside_new_kernel();
    let pods: Vec<Value> = old[..2].iter().map(|pod| started(&sim, pod, "worker1")).collect();
    set_pods(&mut sim, &pods);
    sim.run_until(Succeeded, 0);
    assert!(sim.status().message.contains("s for pods on the new kernel"), "{}", sim.status().message);
}

#[test]
fn the_limits_count_the_waits_before_earlier_waves() {
    let (mut sim, _) = beside_new_kernel();
    set_pods(&mut sim, &[]);
    let status = sim.scene.maintenance.as_mut().and_then(|run| run.status.as_mut()).expect("a status");
    status.drain.get_or_insert_default().kernel_wait = Some(KernelWait { since: None, seconds: 20 });

    let began = sim.scene.now;
    sim.run_until(Acting, 0);
    assert!(sim.scene.now.duration_since(began).as_secs() <= 4, "{}", sim.describe());
}

#[test]
fn a_crash_keeps_the_node_on_its_kernel_and_the_alert_has_the_way_back() {
    let (mut sim, _) = beside_new_kernel();
    crash_on_worker1(&mut sim);
    sim.run_until(Failed, 0);

    let status = sim.status();
    assert_eq!((status.outcome.as_str(), sim.scene.node_line().as_str()), ("ReplacementCrashed", "schedulable"));
    assert_eq!((sim.scene.pods_created.len(), status.unrecovered.len()), (0, 1), "{}", sim.describe());

    let (old, alerts) = (&status.node.as_ref().expect("a node").kernel_before, json!(status.outbox).to_string());
    let commands =
        "kubectl cordon worker1 && kubectl -n shop delete pod web-0-new && sleep 10; kubectl uncordon worker1";
    for part in [&format!("worker1 has kernel {NEW_KERNEL}; it worked on {old}"), commands] {
        assert!(alerts.contains(part), "{part}: {alerts}");
    }
}

#[test]
fn the_rollback_needs_the_user_only_for_the_crash() {
    let (mut sim, _) = beside_new_kernel();
    crash_on_worker1(&mut sim);
    sim.run_until(Failed, 0);

    let problems = |kind: MessageKind| {
        let entry = sim.status().outbox.iter().find(|entry| entry.kind == kind.as_str()).cloned();
        entry.and_then(|entry| entry.content).expect("a notification").problems
    };
    assert_eq!(problems(MessageKind::BackedOut), problems(MessageKind::Incident));
}

#[test]
fn a_crash_for_lack_of_another_workload_is_not_blamed_on_the_kernel() {
    // The database starts slowly on another node, or waits for this one.
    for (is_unschedulable, expected) in [(false, Draining), (true, Acting)] {
        let (mut sim, old) = beside_new_kernel();
        let mut database = waiting(&sim, &old[0], "ContainerCreating", None);
        database["metadata"]["ownerReferences"][0]["name"] = json!("db");
        database["spec"]["nodeName"] = json!("worker3");
        if is_unschedulable {
            database["spec"] = json!({});
            database["status"]["conditions"] =
                json!([{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]);
        }
        let status = sim.scene.maintenance.as_mut().and_then(|run| run.status.as_mut()).expect("a status");
        let recorded =
            crate::api::v1alpha1::WorkloadStatus { name: "db".into(), ready: 1, ..status.workloads[0].clone() };
        status.workloads.push(recorded);

        crash_on_worker1(&mut sim);
        sim.scene.world.of(SourceId::WorkloadPods).push(database);
        if expected == Acting {
            sim.run_until(Acting, 0);
        } else {
            advance_for(&mut sim, 300);
        }
        assert_eq!(sim.phase(), expected, "{}", sim.describe());
        assert!(sim.status().timeline.iter().all(|entry| entry.phase != BackingOut));
    }
}

#[test]
fn a_pinned_pod_runs_until_the_replacements_are_stable() {
    let (mut sim, old) = beside_new_kernel();
    let mut pinned = super::world::pod("shop", "notes-0");
    pinned["metadata"]["ownerReferences"][0]["name"] = json!("notes");
    pinned["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "worker2"});
    sim.scene.world.of(SourceId::TargetPods).push(pinned);
    let pods: Vec<Value> = old[..2].iter().map(|pod| started(&sim, pod, "worker1")).collect();
    set_pods(&mut sim, &pods);

    advance_for(&mut sim, 20);
    let waiting = sim.status().drain.expect("a drain").waiting;
    assert!(
        matches!(&waiting[..], [line] if line.starts_with("shop/notes-0 waits for the replacements")),
        "{waiting:?}"
    );
    sim.run_until(Acting, 0);
}

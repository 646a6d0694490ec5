//! The drain verifies the replacements that run on other software.

use serde_json::{Value, json};

use super::recovery::{advance_for, draining, draining_after, set_pods};
use super::simulation::Simulation;
use super::world::{Scene, later};
use crate::api::Phase::{Acting, BackingOut, Draining, Failed, Succeeded};
use crate::api::v1alpha1::{KernelWait, WorkloadStatus};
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

fn advance_while_draining(sim: &mut Simulation, seconds: i64) {
    let end = later(sim.scene.now, seconds);
    while sim.phase() == Draining && sim.scene.now < end {
        sim.advance();
    }
}

#[test]
fn an_application_that_waits_for_its_slow_database_causes_no_rollback_and_no_alert() {
    let (mut sim, _) = beside_new_kernel();
    crash_on_worker1(&mut sim);
    advance_while_draining(&mut sim, 400);

    repair_application(&mut sim);
    sim.run_until(Succeeded, 0);
    assert_eq!(sim.messages(), "started:info finished:info");
}

#[test]
fn a_crash_on_any_other_software_stops_the_drain_and_only_an_update_is_blamed() {
    let rows: [(Value, &str, &str); 3] = [
        (
            json!({"status": {"nodeInfo": {"containerRuntimeVersion": "containerd://2.1.5"}}}),
            "worker1 has runtime containerd://2.1.5; it worked on containerd://1.7.29.",
            "maint halt --reason runtime",
        ),
        (
            json!({"status": {"nodeInfo": {"kernelVersion": "5.15.0"}}}),
            "worker1 has kernel 5.15.0; it worked on worker2 with 6.1.0.",
            "Pin it to worker2",
        ),
        (
            json!({"metadata": {"labels": {"kubernetes.io/arch": "arm64"}},
                "status": {"nodeInfo": {"kernelVersion": NEW_KERNEL}}}),
            "worker1 has architecture arm64; it worked on worker2 with amd64.",
            "Pin it to worker2",
        ),
    ];
    for (change, cause, remedy) in rows {
        let (mut sim, _) = draining_after(|scene| {
            let same = json!({"metadata": {"labels": {"kubernetes.io/arch": "amd64"}},
                "status": {"nodeInfo": {"containerRuntimeVersion": "containerd://1.7.29"}}});
            scene.world.of(SourceId::Nodes).iter_mut().for_each(|node| json_patch::merge(node, &same));
            for pod in scene.world.of(SourceId::TargetPods).iter_mut().take(2) {
                pod["metadata"]["ownerReferences"][0]["name"] = json!("shop-1");
            }
            let owner = json!({"kind": "Deployment", "name": "shop", "controller": true});
            scene.world.of(SourceId::ReplicaSets).push(json!({"spec": {"replicas": 2}, "status": {},
                "metadata": {"name": "shop-1", "namespace": "shop", "ownerReferences": [owner]}}));
        });
        json_patch::merge(sim.scene.find("worker1").expect("a node"), &change);
        crash_on_worker1(&mut sim);
        advance_while_draining(&mut sim, 700);
        sim.run_until(Failed, 0);

        let alerts = json!(sim.status().outbox).to_string();
        assert_eq!(sim.status().outcome.as_str(), "ReplacementCrashed", "{cause}");
        assert!(alerts.contains(cause) && alerts.contains(remedy), "{cause}: {alerts}");
        assert_eq!(alerts.contains("maint halt"), remedy.contains("halt"), "{alerts}");
    }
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
    assert!(sim.status().message.contains("s for pods on other software"), "{}", sim.status().message);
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
    advance_while_draining(&mut sim, 700);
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
    advance_while_draining(&mut sim, 700);
    sim.run_until(Failed, 0);

    let problems = |kind: MessageKind| {
        let entry = sim.status().outbox.iter().find(|entry| entry.kind == kind.as_str()).cloned();
        entry.and_then(|entry| entry.content).expect("a notification").problems
    };
    assert_eq!(problems(MessageKind::BackedOut), problems(MessageKind::Incident));
}

#[test]
fn a_crash_for_lack_of_another_workload_is_not_blamed_on_the_kernel() {
    // The database starts slowly on another node, or waits for this one. In another namespace, it explains nothing.
    let rows = [("shop", false, Draining), ("shop", true, Acting), ("games", true, BackingOut)];
    for (namespace, is_unschedulable, expected) in rows {
        let (mut sim, old) = beside_new_kernel();
        let mut database = waiting(&sim, &old[0], "ContainerCreating", None);
        database["metadata"]["ownerReferences"][0]["name"] = json!("db");
        database["metadata"]["namespace"] = json!(namespace);
        database["spec"]["nodeName"] = json!("worker3");
        if is_unschedulable {
            database["spec"] = json!({});
            database["status"]["conditions"] =
                json!([{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]);
        }
        let status = sim.scene.maintenance.as_mut().and_then(|run| run.status.as_mut()).expect("a status");
        let recorded =
            WorkloadStatus { namespace: namespace.into(), name: "db".into(), ready: 1, ..status.workloads[0].clone() };
        status.workloads.push(recorded);

        crash_on_worker1(&mut sim);
        sim.scene.world.of(SourceId::WorkloadPods).push(database);
        advance_while_draining(&mut sim, if expected == BackingOut { 700 } else { 300 });
        assert_eq!(sim.phase(), expected, "{}", sim.describe());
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

#[test]
fn a_pinned_pod_leaves_although_the_crds_drop_its_wait() {
    let (mut sim, old) = beside_new_kernel();
    let mut pinned = super::world::pod("shop", "notes-0");
    pinned["metadata"]["ownerReferences"][0]["name"] = json!("notes");
    pinned["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "worker2"});
    sim.scene.world.of(SourceId::TargetPods).push(pinned);
    let pods: Vec<Value> = old[..2].iter().map(|pod| started(&sim, pod, "worker1")).collect();
    set_pods(&mut sim, &pods);
    sim.scene.missing_fields = vec!["Maintenance.status.drain.pinnedWait".to_owned()];

    let limit = later(sim.scene.now, 120);
    for _ in 0..200 {
        if sim.phase() != Draining {
            break;
        }
        sim.advance();
        let status = sim.scene.maintenance.as_mut().and_then(|run| run.status.as_mut()).expect("a status");
        status.drain.as_mut().expect("a drain").pinned_wait = None;
    }

    assert!(sim.phase() == Acting && sim.scene.now < limit, "{}", sim.describe());
    assert!(sim.status().skipped_checks.iter().any(|skipped| skipped.message.contains("CRDs are outdated")));
}

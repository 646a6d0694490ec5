//! The list for a run on worker2 that has left Deployment `shop/web` failing, in clusters with one more change.

use serde_json::{Value, json};

use super::*;
use crate::api::SourceId::{ConfigMaps, Maintenances, Nodes, ReplicaSets, StatefulSets, WorkloadPods};
use crate::api::v1alpha1::ShortForm;
use crate::api::{MessageKind, names};
use crate::config::Severity;
use crate::facts::RunRecord;
use crate::gates::testing::{World, ago, now};
use crate::messages::{Notification, OtherProblem};

const CRASHED: &str = "web has crashed since worker2 rebooted, so reboots wait";

fn crashing(name: &str) -> Value {
    let mut pod = crate::testing::pod(name);
    pod["status"] = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}],
        "containerStatuses": [{"name": "main", "ready": false, "restartCount": 5,
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            "lastState": {"terminated": {"exitCode": 1, "reason": "Error", "finishedAt": ago(10)}}}]});
    pod
}

fn held() -> World {
    let mut world = World::healthy();
    world.named(Nodes, "worker2")["status"]["nodeInfo"]["kernelVersion"] = json!("6.8.0-90");
    world.set(WorkloadPods, &[crashing("web-a")]);
    let set = json!({"metadata": {"name": "web-1", "namespace": "shop", "uid": "uid-web-1",
        "ownerReferences": [{"kind": "Deployment", "name": "web", "controller": true}]},
        "spec": {"replicas": 1}, "status": {}});
    world.set(ReplicaSets, &[set]);

    let evidence = json!({"object": "Deployment shop/web", "field": "", "value": "0", "wanted": "1"});
    let finding = json!({"gate": "workloads", "status": "block", "reason": "WorkloadNotRecovered", "message": "",
        "evidence": [evidence]});
    let run = json!({"metadata": {"name": "run"}, "spec": {"nodeName": "worker2"},
        "status": {"phase": "Held", "stepStartedAt": ago(600), "committedAt": ago(900), "returnedAt": ago(800),
            "node": {"bootIdBefore": "a", "bootIdAfter": "b", "kernelBefore": "6.8.0-85"}, "findings": [finding]}});
    world.set(Maintenances, &[run]);
    world
}

fn status(world: &mut World) -> &mut Value {
    &mut world.named(Maintenances, "run")["status"]
}

fn accept(world: &mut World) {
    status(world)["phase"] = json!("Succeeded");
    let fault = json!({"reason": "WorkloadNotRecovered", "object": "Deployment shop/web"});
    let record = json!({"acceptances": [{"source": "run", "by": "ops", "at": ago(60), "faults": [fault]}]});
    let metadata = json!({"name": names::STATE_CONFIG_MAP, "namespace": "maint"});
    world.set(ConfigMaps, &[json!({"metadata": metadata, "data": {"accepted": record.to_string()}})]);
}

fn recover(world: &mut World) {
    world.set(WorkloadPods, &[crate::testing::pod("web-b")]);
}

/// The list, and whether a message may say that no action is needed.
fn list(change: fn(&mut World)) -> (Failures, bool) {
    let mut world = held();
    change(&mut world);

    let (facts, settings) = (world.case().facts, Settings { mode: Mode::Auto, ..Settings::default() });
    let input = Input { facts: &facts, settings: &settings, runs: &RunRecord::all(&facts), reports: &[], now: now() };
    let failures = Failures::collect(&input);
    let is_fine = failures.allow_no_action(&facts, &settings, now());
    (failures, is_fine)
}

#[test]
fn records_name_the_workloads_and_the_pods_say_how_they_are() {
    type Row = (&'static str, fn(&mut World), &'static [&'static str], bool);
    let rows: [Row; 8] = [
        ("held", |_| {}, &[CRASHED], false),
        ("it has recovered, and the record is stale", recover, &[], true),
        ("no record names it", |world| world.set(Maintenances, &[]), &[], true),
        ("it only warns", |world| status(world)["findings"][0]["warned"] = json!(["Deployment shop/web"]), &[], true),
        ("accepted", accept, &["web has crashed"], true),
        (
            "one of two pods works",
            |world| {
                world.named(ReplicaSets, "web-1")["spec"]["replicas"] = json!(2);
                world.of(WorkloadPods).push(crate::testing::pod("web-b"));
            },
            &["web has only 1 of 2 pods since worker2 rebooted, so reboots wait"],
            false,
        ),
        (
            "its own node is down, so the reboot is not blamed",
            |world| world.switch_off_worker("worker2"),
            &["worker2 is down, so reboots wait", "web has crashed, so reboots wait"],
            false,
        ),
        (
            "a node precedes it",
            |world| world.switch_off_worker("worker3"),
            &["worker3 is down, so reboots wait", CRASHED],
            false,
        ),
    ];
    for (row, change, expected, is_fine) in rows {
        let (failures, allows_no_action) = list(change);
        assert_eq!(failures.iter().map(Failure::headline).collect::<Vec<_>>(), expected, "{row}");
        assert_eq!(allows_no_action, is_fine, "{row}");
    }
}

#[test]
fn a_failure_is_neither_as_old_as_its_run_nor_as_young_as_its_acceptance() {
    let since = |change: fn(&mut World)| list(change).0.iter().next().expect("a failure").since;
    let after_reboot = since(|world| {
        status(world)["timeline"] = json!([{"phase": "Cordoning", "at": ago(1_200), "message": ""}]);
        world.of(WorkloadPods)[0]["status"]["conditions"][0]["lastTransitionTime"] = json!(ago(700));
    });

    assert_eq!(after_reboot, Some(crate::api::after(now(), -700)));
    assert_eq!(since(accept), None);
}

#[test]
fn a_held_run_hides_no_second_victim() {
    let (failures, _) = list(|world| {
        let mut pod = crashing("hobby-0");
        pod["metadata"]["ownerReferences"] = json!([{"kind": "Hobby", "name": "hobby", "controller": true}]);
        pod["spec"]["restartPolicy"] = json!("Always");
        world.of(WorkloadPods).push(pod);
        status(world)["otherWorkloads"] = json!({"newlyFailing": ["shop/hobby"]});
        status(world)["timeline"] = json!([{"phase": "Cordoning", "at": ago(1200), "message": ""}]);
    });
    assert_eq!(failures.iter().map(Failure::subject).collect::<Vec<_>>(), ["web has crashed", "hobby has crashed"]);
}

#[test]
fn a_reboot_in_progress_is_no_failure_although_a_moved_pod_fails() {
    let (failures, _) = list(|world| {
        world.switch_off_worker("worker2");
        world.named(WorkloadPods, "web-a")["spec"]["nodeName"] = json!("worker1");
        let rebooting = json!({"phase": "Returning", "returnedAt": null, "outages": ["Deployment shop/web"]});
        json_patch::merge(status(world), &rebooting);
    });
    assert_eq!(failures.iter().map(Failure::subject).collect::<Vec<_>>(), ["web has crashed"]);
}

#[test]
fn a_halt_means_that_patches_do_not_go_on() {
    let (failures, is_fine) = list(|world| {
        recover(world);
        let halt = json!({"by": "ops", "reason": "NAS", "since": ago(60)}).to_string();
        let metadata = json!({"name": "maint-control", "namespace": "maint"});
        world.set(ConfigMaps, &[json!({"metadata": metadata, "data": {"halt": halt}})]);
    });
    assert_eq!((failures.iter().count(), is_fine), (0, false));
}

fn notified(change: fn(&mut World), others: &[(&str, &str)]) -> Vec<String> {
    let mut alert = Notification::new(MessageKind::Held, Severity::Critical, "worker2 is held");
    let other =
        |(object, subject): &(&str, &str)| OtherProblem { object: (*object).into(), subject: (*subject).into() };
    alert.others.extend(others.iter().map(other));

    let is_subject = |failure: &Failure| failure.is_of_run("run") || failure.state == State::NotReturned;
    let ShortForm { subject, clauses, lines, steps, .. } = list(change).0.tell(alert, is_subject).take_short();
    let steps = steps.into_iter().map(|step| format!("{}: {}", step.advice, step.command));
    std::iter::once(subject + &clauses.concat()).chain(lines).chain(steps).collect()
}

#[test]
fn an_alert_has_the_object_the_cause_and_the_commands() {
    let expected = [
        CRASHED,
        "shop/web exits with 1 on worker2. worker2 has kernel 6.8.0-90; it worked on 6.8.0-85.",
        "See why: kubectl -n shop logs deploy/web",
        "Go on without it: maint resume run --accept",
    ];
    assert_eq!(notified(|_| {}, &[]), expected);
}

/// A hold has ended the run after its drain, and the replacement fits no other node.
fn left_cordoned(world: &mut World, manager: &str) {
    let mut pod = crate::testing::pod("web-a");
    pod["spec"]["nodeName"] = Value::Null;
    pod["status"] = json!({"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False",
        "reason": "Unschedulable", "message": "0/3 nodes are available", "lastTransitionTime": ago(500)}]});
    world.set(WorkloadPods, &[pod]);

    let down = json!({"object": "Deployment shop/web", "reason": "WorkloadNotRecovered", "message": "it lacks a pod"});
    *status(world) = json!({"phase": "Cancelled", "outcome": "NodeOnHold", "stepStartedAt": ago(60), "drain": {},
        "node": {"bootIdBefore": "a"}, "unrecovered": [down]});
    let node = world.named(Nodes, "worker2");
    node["spec"]["unschedulable"] = json!(true);
    node["metadata"]["managedFields"] =
        json!([{"manager": manager, "operation": "Update", "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
}

#[test]
fn the_alert_names_the_cordon_that_a_hold_has_left() {
    let lines = notified(|world| left_cordoned(world, names::FIELD_MANAGER), &[]);
    assert_eq!(lines[1], "shop/web has a pod that no node takes.");
    assert_eq!(lines[2], "worker2 is still cordoned. If it may run pods: kubectl uncordon worker2");

    // maint does not know why a user has cordoned a node.
    let lines = notified(|world| left_cordoned(world, "kubectl"), &[]);
    assert_eq!(lines[2], "See why: kubectl -n shop describe pod web-a");
}

#[test]
fn a_new_failure_leads_its_alert_and_hides_nothing() {
    let others = [
        ("", "volume data may lack its last writes"),
        ("Node worker3", "API server worker3 does not respond"),
        ("Deployment shop/worker3", "worker3 has not recovered"),
        ("", "web has crashed"),
    ];
    let lines = notified(|world| world.switch_off_worker("worker3"), &others);

    assert_eq!(lines[0], "web has crashed, and worker3 is down");
    assert_eq!(lines[2], "Also: volume data may lack its last writes, worker3 has not recovered.");
    assert_eq!(lines[3], "See why: kubectl -n shop logs deploy/web");
    assert_eq!(lines[5], "See more (worker3): kubectl describe node worker3");
}

#[test]
fn the_node_that_explains_a_failure_follows_it_and_has_the_remedy() {
    let lines = notified(|world| world.switch_off_worker("worker2"), &[]);
    assert_eq!(lines[0], "web has crashed, and worker2 is down, so reboots wait");
    assert_eq!(lines[2], "See more: kubectl describe node worker2");
}

/// worker2 has not returned, and each of these StatefulSets has a pod that no node takes.
fn without_node(world: &mut World, names: &[&str]) {
    world.switch_off_worker("worker2");
    let pod = |name: &&str| {
        let mut pod = crate::testing::pod(&format!("{name}-0"));
        pod["metadata"]["ownerReferences"] = json!([{"kind": "StatefulSet", "name": name, "controller": true}]);
        (pod["spec"]["nodeName"], pod["status"]) = (Value::Null, json!({"phase": "Pending"}));
        pod
    };
    let set =
        |name: &&str| json!({"metadata": {"name": name, "namespace": "shop"}, "spec": {"replicas": 1}, "status": {}});
    world.set(WorkloadPods, &Vec::from_iter(names.iter().map(pod)));
    world.set(StatefulSets, &Vec::from_iter(names.iter().map(set)));

    let entry =
        |name: &&str| json!({"kind": "StatefulSet", "namespace": "shop", "name": name, "ready": 1, "stillDown": true});
    let entries: Vec<Value> = names.iter().map(entry).collect();
    let away = json!({"outcome": "NodeNotBack", "returnedAt": null, "findings": [], "workloads": entries,
        "downtime": {"workloads": entries}});
    json_patch::merge(status(world), &away);
}

#[test]
fn an_alert_begins_with_the_applications_that_wait_for_a_held_run() {
    type Row = (fn(&mut World), &'static [&'static str]);
    let rows: [Row; 5] = [
        (|world| without_node(world, &["db"]), &["db is down, and worker2 has not returned"]),
        (|world| without_node(world, &["db", "wiki"]), &["db, wiki are down, and worker2 has not returned"]),
        (
            |world| without_node(world, &["a", "b", "c", "d"]),
            &["4 applications are down, and worker2 has not returned", "Down: shop/a, shop/b, shop/c, shop/d."],
        ),
        (
            |world| without_node(world, &["kube-prometheus-stack-grafana"]),
            &["kube-prometheus-stack-grafana is down", "worker2 has not returned from its maintenance"],
        ),
        // The node is back, and the run is held for something else.
        (
            |world| {
                without_node(world, &["db"]);
                world.set(Nodes, World::healthy().of(Nodes));
            },
            &["db is down, and worker2 is held"],
        ),
    ];
    for (change, expected) in rows {
        let lines = notified(change, &[]);
        assert!(lines.iter().zip(expected).all(|(line, start)| line.starts_with(start)), "{lines:#?}");
        assert!(lines.iter().all(|line| !line.starts_with("Also")), "{lines:#?}");
    }
}

#[test]
fn only_an_application_that_the_run_has_stopped_and_that_is_still_down_is_listed() {
    let rows: [(&str, fn(&mut World)); 4] = [
        ("an ordinary reboot", |world| status(world)["phase"] = json!("Returning")),
        ("it did not work before", |world| status(world)["workloads"][0]["ready"] = json!(0)),
        ("it was scaled to zero", |world| world.named(StatefulSets, "db")["spec"]["replicas"] = json!(0)),
        ("it is back", |world| world.named(WorkloadPods, "db-0")["status"] = crate::testing::pod("a")["status"].take()),
    ];
    for (row, change) in rows {
        let mut world = held();
        without_node(&mut world, &["db"]);
        change(&mut world);

        let (facts, settings) = (world.case().facts, Settings::default());
        let input =
            Input { facts: &facts, settings: &settings, runs: &RunRecord::all(&facts), reports: &[], now: now() };
        assert!(Failures::collect(&input).iter().all(Failure::is_machine), "{row}");
    }
}

#[test]
fn an_alert_leaves_out_what_a_user_has_accepted() {
    let lines = notified(
        |world| {
            accept(world);
            world.switch_off_worker("worker3");
        },
        &[],
    );
    assert!(lines[0].starts_with("worker3 is down") && !lines.concat().contains("web"), "{lines:#?}");
}

//! A finished run watches the workloads that it has moved.

use serde_json::{Value, json};

use super::recovery::{advance_for, draining, draining_after, headlines, replacement, set_pods};
use super::simulation::{Simulation, operator_command};
use super::table::manual;
use super::world::{Scene, later};
use crate::api::Phase::{Cancelled, Draining, Held, Succeeded};
use crate::api::v1alpha1::open_entries;
use crate::api::{MessageKind, SourceId};
use crate::facts::RunRecord;
use crate::failures::{self, watch};
use crate::run::is_complete;

const DAY: i64 = 86_400;
const ALERT: &str = "web has crashed since worker2 was drained, so reboots wait";

pub(super) fn update(sim: &mut Simulation, node: &str) {
    sim.scene.find(node).unwrap()["status"]["nodeInfo"]["kernelVersion"] = json!("6.1.1");
}

/// A run that has moved `shop/web` to worker1 and succeeded. Only worker3 lacks the new kernel.
pub(super) fn verified_after(setup: fn(&mut Scene)) -> (Simulation, Vec<Value>) {
    let (mut sim, mut pods) = draining_after(setup);
    pods.truncate(2);
    for pod in &mut pods {
        pod["spec"]["nodeName"] = json!("worker1");
    }
    set_pods(&mut sim, &pods);
    sim.run();
    assert!(sim.phase() == Succeeded && sim.done, "{}", sim.describe());

    update(&mut sim, "worker1");
    update(&mut sim, "worker2");
    (sim, pods)
}

fn crashed_at(pod: &mut Value, at: jiff::Timestamp) {
    let exit = json!({"exitCode": 1, "reason": "Error", "startedAt": at, "finishedAt": at});
    pod["status"]["containerStatuses"] = json!([{"name": "app", "restartCount": 4, "lastState": {"terminated": exit}}]);
}

fn crashing(sim: &Simulation, pods: &[Value]) -> Vec<Value> {
    let mut pods = pods.to_vec();
    for pod in &mut pods {
        crashed_at(pod, sim.scene.now);
        pod["status"]["conditions"][0]["status"] = json!("False");
        pod["status"]["containerStatuses"][0]["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
    }
    pods
}

pub(super) fn crash_for(sim: &mut Simulation, pods: &[Value], seconds: i64) {
    let pods = crashing(sim, pods);
    set_pods(sim, &pods);
    advance_for(sim, seconds);
}

pub(super) fn skip(sim: &mut Simulation, seconds: i64) {
    sim.scene.now = later(sim.scene.now, seconds);
}

fn update_image(pods: &mut [Value]) {
    for pod in pods {
        pod["spec"]["containers"] = json!([{"name": "app", "image": "web:2"}]);
    }
}

/// Whether the monitor would start a step of the finished run.
fn is_noticed(sim: &mut Simulation) -> bool {
    let facts = sim.scene.facts();
    let (runs, Scene { settings, now, .. }) = (RunRecord::all(&facts), &sim.scene);
    let input = failures::Input { facts: &facts, settings, runs: &runs, reports: &[], now: *now };
    let mut watching = watch::watching(&input).into_iter();
    watching.any(|run| run.workloads.iter().any(|workload| watch::suspect(workload, run, &input).is_some()))
}

#[test]
fn a_late_crash_fails_only_if_an_update_may_have_caused_it() {
    type Row = (&'static str, fn(&mut Simulation, &mut Vec<Value>), bool);
    #[rustfmt::skip]
    let rows: [Row; 10] = [
        ("at once", |_, _| {}, true),
        ("after six days, while a node lacks the kernel", |sim, _| skip(sim, 6 * DAY), true),
        ("after a week", |sim, _| skip(sim, 7 * DAY), false),
        ("all nodes have the kernel", |sim, _| update(sim, "worker3"), true),
        ("they have had it for a day", |sim, _| { update(sim, "worker3"); skip(sim, DAY) }, false),
        ("on the old kernel", |_, pods| pods.iter_mut().for_each(|pod| pod["spec"]["nodeName"] = json!("worker3")), false),
        ("on an older one", |sim, _| sim.scene.find("worker1").unwrap()["status"]["nodeInfo"]["kernelVersion"] = json!("6.0.9"), false),
        ("with a new image", |_, pods| update_image(pods), false),
        ("its node is off", |sim, _| sim.scene.world.switch_off_worker("worker1"), false),
        ("a post-check has yet to verify its node", |sim, _| {
            let boot = json!({"bootID": "earlier", "at": sim.scene.now});
            sim.scene.annotate("worker1", "maint.dev/proven", Some(boot.to_string()));
        }, false),
    ];
    let verified = verified_after(|_| {});
    for (row, change, fails) in rows {
        let (mut sim, mut pods) = verified.clone();
        change(&mut sim, &mut pods);
        crash_for(&mut sim, &pods, 0);
        assert_eq!(is_noticed(&mut sim), fails, "{row}");

        sim.advance();
        assert_eq!(sim.done, !fails, "{row}");
        skip(&mut sim, 500);
        sim.advance();
        assert_eq!(sim.status().unrecovered, [], "{row}");

        skip(&mut sim, 100);
        sim.advance();
        let alert = match row {
            "all nodes have the kernel" => "web has crashed since worker2 was drained",
            "after six days, while a node lacks the kernel" => "web has crashed, so reboots wait",
            _ => ALERT,
        };
        assert_eq!(headlines(&sim, MessageKind::Incident), Vec::from_iter(fails.then_some(alert)), "{row}");
        assert_eq!(sim.status().unrecovered.len(), usize::from(fails), "{row}");
    }
}

#[test]
fn an_application_that_has_exited_once_before_the_run_is_watched() {
    let (mut sim, pods) = verified_after(|scene| {
        let at = later(scene.now, -7_200);
        let pod = &mut scene.world.of(SourceId::TargetPods)[0];
        crashed_at(pod, at);
        pod["status"]["conditions"][0]["lastTransitionTime"] = json!(at);
    });
    crash_for(&mut sim, &pods, 700);
    assert_eq!(sim.status().unrecovered.len(), 1, "{}", sim.describe());
}

#[test]
fn a_late_failure_keeps_only_the_nodes_waiting_that_lack_the_software() {
    let (mut sim, pods) = verified_after(|_| {});
    crash_for(&mut sim, &pods, 700);

    let short = sim.status().outbox.pop().unwrap().content.unwrap().short.unwrap();
    assert_eq!(short.subject + &short.clauses.concat(), "web has crashed since worker2 was drained, so reboots wait");
    assert_eq!(short.lines, ["shop/web exits with 1 on worker1. worker1 has kernel 6.1.1; it worked on 6.1.0."]);

    let mut finished = json!(sim.scene.maintenance);
    json_patch::merge(&mut finished, &json!({"metadata": {"name": "earlier", "uid": "earlier"}}));
    for (kernel, starts) in [("6.1.0", false), ("6.1.1", true)] {
        let mut next = Simulation::new(manual());
        next.scene.find("worker2").unwrap()["status"]["nodeInfo"]["kernelVersion"] = json!(kernel);
        next.scene.others.push(finished.clone());
        advance_for(&mut next, 30);
        assert_eq!(next.phases.contains(&Draining), starts, "{kernel}: {}", next.describe());
    }
}

#[test]
fn no_node_gets_the_software_while_a_crash_is_too_young_to_be_a_failure() {
    for (crashes, kernel, starts) in [(true, "6.1.0", false), (true, "6.1.1", true), (false, "6.1.0", true)] {
        let (mut sim, pods) = verified_after(|_| {});
        crash_for(&mut sim, &pods, 120);
        if !crashes {
            set_pods(&mut sim, &pods);
            advance_for(&mut sim, 60);
        }
        assert_eq!(sim.status().unrecovered, []);

        let mut finished = json!(sim.scene.maintenance);
        json_patch::merge(&mut finished, &json!({"metadata": {"name": "earlier", "uid": "earlier"}}));
        let mut next = Simulation::new(manual());
        next.scene.find("worker2").unwrap()["status"]["nodeInfo"]["kernelVersion"] = json!(kernel);
        next.scene.others.push(finished);
        advance_for(&mut next, 30);
        assert_eq!(next.phases.contains(&Draining), starts, "{crashes}, {kernel}: {}", next.describe());
    }
}

#[test]
fn a_late_failure_outlasts_the_watch_and_a_new_image_and_has_reminders() {
    let (mut sim, mut pods) = verified_after(|_| {});
    crash_for(&mut sim, &pods, 700);

    update_image(&mut pods);
    skip(&mut sim, 8 * DAY);
    crash_for(&mut sim, &pods, 60);
    sim.scene.cluster.unreadable.insert(SourceId::WorkloadPods);
    advance_for(&mut sim, 60);

    let status = sim.status();
    let open: Vec<_> = open_entries(&status.outbox).filter_map(|entry| entry.content.as_ref()).collect();
    assert!(matches!(open[..], [only] if only.reminder && only.needs_action), "{}", sim.describe());
    assert_eq!(status.unrecovered.len(), 1);
}

#[test]
fn a_recovery_is_told_and_a_relapse_alerts_again() {
    let (mut sim, pods) = verified_after(|_| {});
    for _ in 0..2 {
        crash_for(&mut sim, &pods, 700);
        set_pods(&mut sim, &pods);
        advance_for(&mut sim, 120);
        assert!(is_complete(sim.scene.maintenance.as_ref().unwrap()), "{}", sim.describe());
        assert_eq!(open_entries(&sim.status().outbox).count(), 0);
    }

    crash_for(&mut sim, &pods, 700);
    set_pods(&mut sim, &[]);
    sim.scene.world.set(SourceId::ReplicaSets, &[]);
    advance_for(&mut sim, 120);
    let expected = [ALERT, "web works again", ALERT, "web works again", ALERT, "web was removed"];
    assert_eq!(headlines(&sim, MessageKind::Incident), expected);
}

#[test]
fn only_an_acceptance_after_the_failure_ends_it() {
    let (mut sim, pods) = verified_after(|_| {});
    sim.edit_spec(|spec| spec.resume = operator_command(true));
    crash_for(&mut sim, &pods, 800);
    assert_eq!(sim.status().unrecovered.len(), 1, "{}", sim.describe());

    let now = sim.scene.now;
    sim.edit_spec(|spec| spec.resume.as_mut().unwrap().at = now.into());
    advance_for(&mut sim, 1_500);
    assert_eq!(headlines(&sim, MessageKind::Incident), [ALERT, "maint no longer waits for ReplicaSet shop/web"]);
    assert!(sim.done && !is_noticed(&mut sim), "{}", sim.describe());
}

#[test]
fn a_relapse_in_a_held_run_is_not_already_reported() {
    let (mut sim, pods) = draining();
    let broken = [replacement(&sim, &pods[0], "ImagePullBackOff")];
    set_pods(&mut sim, &broken);
    sim.run_until(Held, 0);
    set_pods(&mut sim, &pods);
    advance_for(&mut sim, 20);
    for entry in &mut sim.scene.maintenance.as_mut().unwrap().status.as_mut().unwrap().outbox {
        entry.delivered_to = vec!["chat".to_owned()];
    }

    set_pods(&mut sim, &broken);
    advance_for(&mut sim, 40);
    let alert = "web lacks its image since worker2 was drained";
    assert_eq!(
        headlines(&sim, MessageKind::Incident),
        [alert, "web works again", &format!("{alert}, so reboots wait")]
    );
    assert!(!sim.status().outbox.pop().unwrap().has_already_notified("chat"));
}

#[test]
fn a_rollback_reminds_of_its_workload_until_that_works_again() {
    let (mut sim, pods) = draining();
    sim.advance();
    set_pods(&mut sim, &[]);
    sim.edit_spec(|spec| spec.cancel = operator_command(false));
    sim.run_until(Cancelled, 5);

    skip(&mut sim, DAY);
    advance_for(&mut sim, 200);
    let contents = sim.status().outbox.into_iter().filter_map(|entry| entry.content);
    assert_eq!(contents.filter(|content| content.reminder && content.needs_action).count(), 1, "{}", sim.describe());

    set_pods(&mut sim, &pods);
    advance_for(&mut sim, 120);
    let message = sim.status().message;
    assert!(message.ends_with("; web works again") && !message.contains("not recovered"), "{message}");
}

/// The pod of the DaemonSet that the reboot has restarted, on each node.
fn agents(sim: &mut Simulation) -> Vec<Value> {
    let mut set = crate::testing::daemon_set("agent");
    set["metadata"]["namespace"] = json!("kube-system");
    sim.scene.world.of(SourceId::DaemonSets).push(set);

    sim.scene.world.set(SourceId::TargetPods, &[]);
    let pod = super::world::daemon_pod();
    let on = |node: &str| {
        let mut pod = pod.clone();
        let owner = json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "agent", "uid": "uid-agent", "controller": true});
        let metadata = json!({"name": format!("agent-{node}"), "uid": node, "ownerReferences": [owner]});
        json_patch::merge(&mut pod, &json!({"metadata": metadata, "spec": {"nodeName": node}}));
        pod
    };
    vec![on("worker1"), on("worker2"), on("worker3")]
}

#[test]
fn a_daemon_set_is_watched_unless_it_also_fails_without_the_update() {
    let verified = verified_after(|scene| {
        let pods = scene.world.of(SourceId::TargetPods).iter_mut();
        for pod in pods.filter(|pod| pod["metadata"]["ownerReferences"][0]["kind"] == "DaemonSet") {
            pod["metadata"]["ownerReferences"][0]["name"] = json!("agent");
        }
    });
    // How many pods crash, whether the one on the old kernel was failing before the run, and whether that is a failure.
    for (crashes, was_failing, fails) in [(2, false, true), (3, false, false), (2, true, true)] {
        let (mut sim, web) = verified.clone();
        let mut agents = agents(&mut sim);
        if was_failing {
            agents[2]["status"]["conditions"][0]["status"] = json!("False");
            agents[2]["status"]["conditions"][0]["lastTransitionTime"] = json!(later(sim.scene.now, -DAY));
        }
        let mut failing = [crashing(&sim, &agents[..crashes]), agents[crashes..].to_vec(), web.clone()].concat();
        for pod in &mut failing[..crashes] {
            pod["status"]["conditions"][0]["lastTransitionTime"] = json!(sim.scene.now);
        }
        set_pods(&mut sim, &failing);
        assert_eq!(is_noticed(&mut sim), fails);
        advance_for(&mut sim, 700);
        assert_eq!(sim.status().unrecovered.len(), usize::from(fails), "{}", sim.describe());

        // The deletion of the crashing pods is no recovery.
        set_pods(&mut sim, &[&agents[2..], &web].concat());
        advance_for(&mut sim, 120);
        assert_eq!(sim.status().unrecovered.len(), usize::from(fails));

        set_pods(&mut sim, &[agents, web].concat());
        advance_for(&mut sim, 120);
        let state = if was_failing { "has crashed" } else { "has only 1 of 3 pods" };
        let alert = format!("agent {state} since worker2 rebooted, so reboots wait");
        let expected = [alert.as_str(), "agent works again"];
        assert_eq!(headlines(&sim, MessageKind::Incident), if fails { &expected[..] } else { &[] });
    }
}

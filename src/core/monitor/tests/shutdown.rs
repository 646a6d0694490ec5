//! The failure of a shutdown, and the release of the pods after a power-on that one node misses.

use super::*;
use crate::api::{GateId, SelfResolving};
use crate::health::{HealthInput, ProblemKind, assess};

/// The leader of a cluster that is shut down. `failure` is that of the command, or null.
fn shut_down(failure: &Value) -> Leader {
    let mut leader = Leader::new();
    let boots: serde_json::Map<String, Value> =
        NODES.iter().map(|name| ((*name).to_owned(), json!(format!("boot-{name}")))).collect();
    let shutdown = json!({"by": "anna", "since": ago(100), "boots": boots, "hasPolicy": true, "failure": failure});
    leader.set_control(&json!({"shutdown": shutdown.to_string()}));
    leader.mutate = |case| {
        let value = ShutdownPolicy {
            uid: "uid".to_owned(),
            resource_version: "1".to_owned(),
            since: None,
            has_parameter: true,
        };
        case.facts.shutdown_policy = Observation::Known { value, at: now() };
    };
    leader
}

/// A leader that has seen `worker1` and `worker2` boot after a shutdown.
fn starting() -> Leader {
    let mut leader = shut_down(&Value::Null);
    leader.world.switch_off_worker("worker3");
    leader.boots("worker1");
    leader.boots("worker2");
    assert_eq!(leader.poll().lift, None);
    leader
}

/// Polls every ten seconds for at most this time.
fn lifts_after(leader: &mut Leader, seconds: i64) -> bool {
    (0..seconds / 10).any(|_| {
        leader.seconds += 9;
        leader.poll().lift.is_some()
    })
}

#[test]
fn a_further_outage_restarts_the_wait_a_few_times() {
    let mut leader = starting();
    for expected in [false, false, false, true] {
        leader.boots("worker1");
        assert_eq!(lifts_after(&mut leader, 500), expected);
    }
}

#[test]
fn a_new_leader_continues_the_wait_whatever_its_clock_shows() {
    let mut leader = starting();
    for jump in [8 * 3_600, -8 * 3_600, 700, 0] {
        assert!(!lifts_after(&mut leader, 140), "{jump}");
        (leader.memory, leader.seconds) = (MonitorState::default(), leader.seconds + jump);
    }
    assert!(lifts_after(&mut leader, 140));
}

#[test]
fn the_storage_of_a_late_node_gets_three_minutes() {
    let mut leader = starting();
    assert!(!lifts_after(&mut leader, 580));
    leader.boots("worker3");
    assert!(!lifts_after(&mut leader, 170));
    assert!(lifts_after(&mut leader, 30));
}

#[test]
fn the_statuses_of_a_node_that_has_booted_twice_get_a_minute() {
    let mut leader = shut_down(&Value::Null);
    leader.boots("worker1");
    leader.poll();
    for node in NODES {
        leader.boots(node);
    }
    assert!(!lifts_after(&mut leader, 60));
    assert!(lifts_after(&mut leader, 10));
}

#[test]
fn a_new_leader_also_gives_them_that_minute() {
    let mut leader = shut_down(&Value::Null);
    for _ in 0..2 {
        for node in NODES {
            leader.boots(node);
        }
        leader.world.switch_off_worker("worker3");
        leader.poll();
    }

    *leader.node("worker3") = node("worker3");
    leader.boots("worker3");
    leader.poll();
    leader.memory = MonitorState::default();
    assert!(!lifts_after(&mut leader, 50));
    assert!(lifts_after(&mut leader, 30));
}

#[test]
fn a_clock_that_is_set_neither_ends_nor_prolongs_the_wait() {
    for jump in [8 * 3_600, -8 * 3_600] {
        let mut leader = starting();
        leader.seconds += jump;
        assert!(!lifts_after(&mut leader, 500), "{jump}");
        assert!(lifts_after(&mut leader, 120), "{jump}");
    }
}

#[test]
fn no_pod_starts_while_a_node_runs_in_its_old_boot() {
    let mut leader = shut_down(&Value::Null);
    leader.boots("worker3");
    assert!(!lifts_after(&mut leader, 500));
    assert_eq!(leader.notifications(), [""; 0]);

    assert!(!lifts_after(&mut leader, 3_600));
    assert!(
        leader.notifications().concat().contains("worker1, worker2 never went off"),
        "{:?}",
        leader.notifications()
    );

    // A node that stays off then gets the whole time.
    leader.boots("worker1");
    leader.world.switch_off_worker("worker2");
    assert!(!lifts_after(&mut leader, 590));
    assert!(lifts_after(&mut leader, 30));
}

#[test]
fn the_service_says_that_it_cannot_remove_the_policy_only_after_it_has_tried() {
    let mut leader = starting();
    assert!(!lifts_after(&mut leader, 590));
    assert!(lifts_after(&mut leader, 10));
    assert!(!leader.notifications().concat().contains("cannot remove the policy"));

    leader.seconds += 60;
    assert!(lifts_after(&mut leader, 10));
    assert!(leader.notifications().concat().contains("cannot remove the policy"), "{:?}", leader.notifications());
}

#[test]
fn a_start_without_a_node_needs_the_user() {
    let mut leader = starting();
    assert!(lifts_after(&mut leader, 600));
    assert!(leader.notifications().concat().contains("no longer safe to switch a node off"));

    // Another leader finishes the start.
    let state = json!({"shutdown-starting": ago(100)});
    leader
        .world
        .of(SourceId::ConfigMaps)
        .push(json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": state}));
    leader.memory = MonitorState::default();
    assert!(lifts_after(&mut leader, 10));

    leader.world.of(SourceId::ConfigMaps).clear();
    leader.poll();

    let text = leader.notifications().concat();
    assert!(text.contains("Action needed") && text.contains("a new boot of worker3"), "{text}");
    assert_eq!((leader.notifications().len(), leader.open()), (1, vec!["warning"]));
}

/// What `maint status` says of the shutdown.
fn status_of(leader: &mut Leader) -> crate::health::HealthEntry {
    status_with(leader, &Observation::NotQueried)
}

fn status_with(leader: &mut Leader, lease: &Observation<crate::facts::Lease>) -> crate::health::HealthEntry {
    let case = leader.world.case();
    let (facts, settings) = (&case.facts, &case.settings);
    let input =
        HealthInput { facts, lease, maintenances: &[], reports: &leader.reports, errors: &[], settings, now: now() };
    assess(&input).problems.into_iter().find(|one| one.kind == ProblemKind::ShutDown).unwrap()
}

fn change_document(leader: &mut Leader, change: &Value) {
    let stored = &mut leader.world.named(SourceId::ConfigMaps, "maint-control")["data"]["shutdown"];
    let mut shutdown: Value = serde_json::from_str(stored.as_str().unwrap()).unwrap();
    json_patch::merge(&mut shutdown, change);
    *stored = json!(shutdown.to_string());
}

#[test]
fn only_a_stored_success_is_called_shut_down() {
    let unfinished = Some("has not finished, so it is not safe to power off");
    let rows = [
        (json!({"heartbeat": now(), "hasFinished": true}), None),
        (json!({"heartbeat": now()}), unfinished),
        (json!({"hasFinished": true, "failure": {"cause": "late"}}), Some("has failed: late; it is not safe")),
        // The records of earlier releases.
        (json!({}), Some("power off only if the command exited with 0")),
        (json!({"hasPolicy": false}), unfinished),
    ];
    for (change, warning) in rows {
        let mut leader = shut_down(&Value::Null);
        change_document(&mut leader, &change);
        leader.poll();

        let problem = status_of(&mut leader);
        for text in [problem.summary.to_lowercase(), json!(leader.reports).to_string()] {
            assert_eq!(text.contains("shut down by"), warning.is_none(), "{text}");
            assert!(text.contains(warning.unwrap_or_default()) && !text.contains("kubectl"), "{text}");
        }
        assert_eq!(problem.next.to_string().contains("maint shutdown"), warning.is_some(), "{problem:?}");
        assert!(!problem.details.concat().contains("kubectl"), "{problem:?}");
    }
}

/// No replica leads for a while after each power-on, and `maint start` would skip the examination of the disks.
#[test]
fn a_missing_leader_is_no_request_to_start() {
    let mut leader = shut_down(&Value::Null);
    change_document(&mut leader, &json!({"heartbeat": now(), "hasFinished": true}));

    let problem = status_with(&mut leader, &Observation::Absent { at: now() });
    assert!(problem.summary.contains("without a leader") && !problem.next.required, "{problem:?}");
    assert!(problem.next.advice.contains("wait") && problem.next.advice.contains("disks"), "{problem:?}");
}

#[test]
fn a_command_is_reported_once_and_only_while_it_is_silent() {
    let mut leader = shut_down(&Value::Null);
    for seconds in [9_000, 8_940, 8_880] {
        change_document(&mut leader, &json!({"heartbeat": ago(seconds)}));
        lifts_after(&mut leader, 60);
    }
    assert!(!leader.open().contains(&"critical"));

    lifts_after(&mut leader, 60);
    leader.memory = MonitorState::default();
    lifts_after(&mut leader, 200);
    let sent = leader.notifications();
    assert!(matches!(sent[..], [_, last] if last.contains("has not reached the cluster")), "{sent:?}");
    assert_eq!(leader.open(), ["critical"]);

    change_document(&mut leader, &json!({"heartbeat": now()}));
    leader.poll();
    assert!(!leader.open().contains(&"critical"));
}

#[test]
fn silence_is_no_failure_after_a_success_or_for_an_earlier_release() {
    let rows = [
        (json!({"heartbeat": now()}), true),
        (json!({"heartbeat": now(), "hasFinished": true}), false),
        (json!({}), false),
        (json!({"hasPolicy": false}), false),
    ];
    for (change, is_failure) in rows {
        let mut leader = shut_down(&Value::Null);
        change_document(&mut leader, &change);
        leader.boots("worker1");
        lifts_after(&mut leader, 200);
        assert_eq!(leader.open().contains(&"critical"), is_failure, "{change}");
    }
}

#[test]
fn the_status_and_the_gates_say_that_the_shutdown_ends_by_itself() {
    let mut leader = starting();
    let problem = status_of(&mut leader);
    assert!(problem.details[0].contains("waiting for a new boot of worker3"), "{problem:?}");

    let case = leader.world.case();
    let finding = |gate| case.evaluate(spec_of(gate).unwrap());
    assert_eq!(finding(GateId::Control).outlook.unwrap().heals, SelfResolving::Perhaps);
    assert_eq!(finding(GateId::Replacements).message, "only the shutdown prevents new pods from starting");
}

#[test]
fn a_failed_shutdown_is_notified_at_once_and_only_once() {
    let mut leader =
        shut_down(&json!({"cause": "its deadline has passed", "remaining": ["Pod shop/db-0"], "omitted": 2}));
    leader.poll();
    leader.poll();

    let sent = leader.notifications();
    let parts = [
        "applications may be off",
        "its deadline has passed",
        "not stopped: Pod shop/db-0",
        "2 more",
        "to try again: maint shutdown",
        "maint start",
    ];
    assert!(matches!(sent[..], [only] if parts.iter().all(|part| only.contains(part))), "{sent:?}");
    assert_eq!(leader.open(), ["critical"]);
}

#[test]
fn the_user_is_told_of_a_pod_that_the_service_cannot_return() {
    let mut leader = shut_down(&Value::Null);
    let workload = json!({"namespace": "shop", "kind": "ReplicaSet", "name": "web-1"});
    let stopped = json!({"workload": workload, "name": "old", "node": "worker2", "template": "", "needsNode": true});
    leader.world.of(SourceId::ConfigMaps)[0]["data"]["shutdown-pods"] =
        json!(json!({"since": ago(100), "pods": [stopped]}).to_string());

    let mut replacement = crate::testing::pod("new");
    (replacement["spec"], replacement["status"]) = (json!({}), json!({"phase": "Pending"}));
    leader.world.set(SourceId::TargetPods, &[replacement]);
    for node in NODES {
        leader.boots(node);
    }

    assert_eq!((leader.poll().bindings.len(), leader.notifications().len()), (1, 0));
    assert!(!lifts_after(&mut leader, 800));
    let sent = leader.notifications();
    let is_it = |text: &str| text.contains("to worker2; waiting: shop/web-1") && text.contains("maint start");
    assert!(matches!(sent[..], [only] if is_it(only)), "{sent:?}");
}

#[test]
fn a_workload_with_a_lasting_error_is_told_before_the_deadline_of_the_post_check() {
    let mut leader = Leader::new();
    leader.mutate = |case| case.settings.monitor.post_check_timeout_seconds = 600;
    let workloads = crate::api::WorkingPods::new([("ReplicaSet shop/web-1".to_owned(), 1)]);
    let shutdown = json!({"by": "anna", "since": ago(900), "boots": {}, "workloads": workloads, "hasEnded": true});
    leader.set_control(&json!({"shutdown": shutdown.to_string()}));

    let mut pod = crate::testing::pod("new");
    let waiting = json!({"waiting": {"reason": "ImagePullBackOff", "message": "not found"}});
    pod["status"] = json!({"phase": "Pending", "containerStatuses": [{"restartCount": 0, "state": waiting}]});
    leader.world.set(SourceId::WorkloadPods, &[pod]);
    let set = json!({"metadata": {"name": "web-1", "namespace": "shop"}, "spec": {}, "status": {}});
    leader.world.of(SourceId::ReplicaSets).push(set);
    leader.boots("worker2");

    lifts_after(&mut leader, 80);
    assert_eq!(leader.notifications(), [""; 0]);
    lifts_after(&mut leader, 400);
    let sent = leader.notifications();
    let is_it = |text: &str| text.contains("shop/web-1 is down since") && text.contains("ImagePullBackOff");
    assert!(matches!(sent[..], [only] if is_it(only)), "{sent:?}");

    lifts_after(&mut leader, 200);
    assert!(leader.notifications()[1].starts_with("post-check"), "its result follows: {:?}", leader.notifications());
}

#[test]
fn a_pod_that_has_started_away_from_its_data_is_told_at_once_and_fails_the_status() {
    let mut leader = Leader::new();
    leader.mutate = |case| case.settings.monitor.post_check_timeout_seconds = 600;
    let workload = json!({"namespace": "shop", "kind": "Deployment", "name": "web"});
    let old = json!({"workload": workload, "name": "old", "node": "worker2", "template": "", "dataPaths": ["/srv"]});
    leader.set_control(&json!({
        "shutdown": json!({"by": "anna", "since": ago(900), "boots": {}, "hasEnded": true}).to_string(),
        "shutdown-pods": json!({"since": ago(900), "pods": [old]}).to_string(),
    }));

    let mut pod = crate::testing::pod("new");
    pod["metadata"]["labels"]["pod-template-hash"] = json!("1");
    pod["spec"] = json!({"nodeName": "worker1", "volumes": [{"name": "a", "hostPath": {"path": "/srv"}}],
        "containers": [{"volumeMounts": [{"name": "a"}]}]});
    leader.world.set(SourceId::WorkloadPods, &[pod]);
    leader.boots("worker2");

    leader.poll_times(4, leader.mutate);
    let sent = leader.notifications();
    let is_it = |text: &str| text.starts_with("Deployment shop/web is away from its data") && text.contains(" patch ");
    assert!(matches!(sent[..], [only] if is_it(only)), "{sent:?}");

    let mut case = leader.world.case();
    case.facts.maintenance_reports = valid(&[serde_json::to_value(&leader.reports[0]).expect("JSON")]);
    let health = assess(&HealthInput {
        facts: &case.facts,
        lease: &Observation::NotQueried,
        maintenances: &[],
        reports: &[],
        errors: &[],
        settings: &case.settings,
        now: now(),
    });
    assert_eq!(health.find(ProblemKind::CheckFailed).map(|problem| problem.level.status()), Some(Status::Block));
}

#[test]
fn a_cluster_whose_applications_are_starting_is_not_called_shut_down() {
    let mut leader = shut_down(&Value::Null);
    change_document(&mut leader, &json!({"heartbeat": now(), "hasFinished": true, "isStarting": true}));

    let summary = status_of(&mut leader).summary;
    assert!(summary.starts_with("STARTING") && summary.contains("not safe to power off"), "{summary}");
}

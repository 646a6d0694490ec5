//! Tests of the verdict on runs and post-checks that wait for something.

use super::*;

#[test]
fn a_run_that_has_left_its_hold_needs_attention_while_the_same_cause_blocks() {
    for (reason, expected) in [("WorkloadNotRecovered", vec![Level::Attention]), ("LonghornVolumeRebuilding", vec![])] {
        let mut cluster = Cluster::healthy();
        let status = cluster.run("Settling", "", 60);
        status["heldAt"] = json!(ago(600));
        status["findings"] = json!([{"gate": "g", "status": "block", "reason": reason, "message": ""}]);
        status["outbox"] = json!([{
            "id": "1", "kind": "held", "severity": "critical", "text": "", "createdAt": ago(600),
            "content": {"reason": "WorkloadNotRecovered"},
        }]);
        let problems = cluster.assess().problems.into_iter().filter(|problem| problem.kind == ProblemKind::RunHeld);
        assert_eq!(problems.map(|problem| problem.level).collect::<Vec<_>>(), expected, "{reason}");
    }
}

#[test]
fn a_workload_that_holds_a_run_is_told_once_and_first() {
    let evidence = json!({"object": "Deployment shop/web", "field": "", "value": "0", "wanted": "1"});
    let mut cluster = Cluster::healthy();
    let status = cluster.run("Held", "NotSettled", 60);
    status["stoppedBy"] = json!({"gate": "workloads", "reason": "WorkloadNotRecovered"});
    status["findings"] = json!([{"gate": "workloads", "status": "block", "reason": "WorkloadNotRecovered",
        "message": "shop/web is down", "evidence": [evidence]}]);

    let [cause, hold] = &cluster.assess().problems[..] else { panic!("{:#?}", cluster.assess()) };
    assert!(cause.summary.starts_with("NOT RECOVERED: web") && cause.accept.is_some(), "{cause:?}");
    assert_eq!(hold.summary, "HELD worker2: its run waits for web");
    assert!(hold.details[0].starts_with("worker2 stays cordoned") && hold.details[1].ends_with("by itself."));
}

#[test]
fn a_workload_for_which_a_post_check_waits_is_named_at_once() {
    for (notified, level) in [(json!([]), Level::Warning), (json!(["broken workloads"]), Level::Broken)] {
        let finding =
            json!({"gate": "pods", "status": "block", "reason": "WorkloadNotRecovered", "message": "shop/web is down"});
        let mut cluster = Cluster::healthy();
        cluster.reports.push(json!({"metadata": {"name": "post-check-1", "creationTimestamp": ago(60)},
            "spec": {"kind": "post-check"}, "status": {"check": {"findings": [finding], "told": notified}}}));

        let health = cluster.assess();
        assert_eq!((health.level, &health.problems[0].details[..]), (level, &["shop/web is down".to_owned()][..]));
    }
}

#[test]
fn the_lock_of_a_finished_run_is_no_reboot_outside_maint() {
    for (lock_age, expected) in [(90, "rebooted, and kured still holds its lock"), (5, "by kured, outside maint")] {
        let mut cluster = Cluster::healthy();
        cluster.cordon("kubectl");
        cluster.lock("worker2", lock_age);
        let status = cluster.run("Succeeded", "", 10);
        status["reboots"] = json!(true);
        status["returnedAt"] = json!(ago(30));

        let health = cluster.assess();
        let summary = &health.find(ProblemKind::NodeUnavailable).expect("a problem").summary;
        assert!(summary.contains(expected), "{summary}");
    }
}

#[test]
fn a_node_that_has_not_returned_is_told_once_and_after_its_applications() {
    let entry = |name| json!({"kind": "Deployment", "namespace": "home", "name": name, "ready": 1, "stillDown": true});
    let mut cluster = Cluster::healthy();
    cluster.nodes[1]["status"]["conditions"] = json!([{"type": "Ready", "status": "Unknown"}]);
    let status = cluster.run("Held", "NodeNotBack", 60);
    status["committedAt"] = json!(ago(1_260));
    status["workloads"] = json!([entry("db"), entry("wiki")]);
    status["downtime"] = json!({"workloads": [entry("db"), entry("wiki")]});

    let problems = cluster.assess().problems;
    let summaries: Vec<&str> = problems.iter().map(|problem| problem.summary.as_str()).collect();
    assert_eq!(summaries, ["DOWN: home/db, home/wiki", "HELD worker2: it did not come back"]);
    let lines = problems.iter().flat_map(|problem| problem.details.iter().chain([&problem.next.advice]));
    assert_eq!(lines.filter(|line| line.contains("power")).count(), 1, "{problems:#?}");
}

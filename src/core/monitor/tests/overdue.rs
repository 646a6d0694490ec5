//! Tests of the report of overdue nodes.

use super::*;

const DAY: i64 = 86_400;

fn request(node: &str, days: i64) -> Value {
    json!({
        "metadata": {"name": format!("{node}-{days}"), "creationTimestamp": ago(days * DAY)},
        "spec": {"nodeName": node, "trigger": "unattended", "bootID": format!("boot-{node}")},
        "status": {"phase": "Pending"},
    })
}

fn weekly(case: &mut Case) {
    let window = "{ name = 'w', days = ['sat'], start = '02:00', end = '05:00', zone = 'UTC' }";
    let monitor = "{ post_check = false, sweep_seconds = 0 }";
    case.settings = crate::testing::settings(&format!("mode = 'auto'\nwindows = [{window}]\nmonitor = {monitor}"));
}

/// The headlines that a new leader adds at this time.
fn news(leader: &mut Leader, seconds: i64, runs: &[&Value]) -> String {
    let headlines = |leader: &Leader| -> Vec<String> {
        let all = leader.notifications().into_iter().filter_map(|text| text.lines().next());
        all.filter(|headline| headline.contains("overdue")).map(str::to_owned).collect()
    };
    let before = headlines(leader).len();

    *leader.world.of(SourceId::Maintenances) = runs.iter().copied().cloned().collect();
    (leader.memory, leader.seconds) = (MonitorState::default(), seconds);
    leader.poll_times(2, weekly);
    headlines(leader)[before..].join("; ")
}

#[test]
fn a_node_that_is_overdue_behind_a_held_run_is_a_reminder() {
    let (mut leader, waiting, mut held) = (Leader::new(), request("worker2", 8), request("worker3", 0));
    held["status"] = json!({"phase": "Held"});
    assert_eq!(news(&mut leader, 0, &[&waiting, &held]), "worker2 is overdue for its reboot (reminder)");
}

#[test]
fn an_overdue_node_is_reported_across_leaders_and_requests_until_it_reboots() {
    let (mut leader, mut first, second) = (Leader::new(), request("worker2", 6), request("worker2", 0));
    assert_eq!(news(&mut leader, 0, &[&first]), "");
    assert_eq!(news(&mut leader, DAY + 10, &[&first]), "worker2 is overdue for its reboot");

    for phase in ["Pending", "Draining", "Failed"] {
        first["status"] = json!({"phase": phase, "stepStartedAt": ago(0)});
        assert_eq!(news(&mut leader, DAY + 60, &[&first]), "", "{phase}");
    }
    assert_eq!(news(&mut leader, DAY + 90, &[&first, &second]), "");
    assert_eq!(news(&mut leader, 2 * DAY + 20, &[&first, &second]), "worker2 is overdue for its reboot (reminder)");

    let other = request("worker3", 5);
    let both = news(&mut leader, 2 * DAY + 60, &[&first, &second, &other]);
    assert!(both.ends_with("worker3 are overdue for their reboots"), "{both}");

    leader.boots("worker2");
    assert_eq!(news(&mut leader, 2 * DAY + 90, &[&first]), "resolved: no node is overdue for its reboot");
}

#[test]
fn a_workload_that_failed_after_its_run_is_the_cause_only_for_a_node_without_that_software() {
    for (kernel, cause) in [("99.0.0", true), ("1.0.0", false)] {
        let (mut leader, waiting, mut ended) = (Leader::new(), request("worker2", 8), request("worker3", 0));
        leader.node("worker2")["status"]["nodeInfo"]["kernelVersion"] = json!("6.1.0");
        let failing = json!({"object": "Deployment shop/web", "message": "it crashes", "software": {"kernel": kernel}});
        ended["status"] = json!({"phase": "Succeeded", "unrecovered": [failing]});
        news(&mut leader, 0, &[&waiting, &ended]);

        let text = leader.notifications().concat();
        assert!(text.contains("worker2 is overdue") && !text.contains("stops all others"), "{text}");
        assert_eq!(text.contains("Deployment shop/web fails on newer software"), cause, "{text}");
    }
}

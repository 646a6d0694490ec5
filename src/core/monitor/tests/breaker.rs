//! Tests of the circuit breaker's report.

use super::*;

fn enabled(case: &mut Case) {
    case.settings.breaker.max_failed_runs = 1;
}

#[test]
fn opening_and_reset_are_each_announced_once() {
    let mut leader = Leader::new();
    leader.set_control(&json!({}));
    *leader.world.of(SourceId::Maintenances) = vec![json!({
        "metadata": {"name": "r"}, "spec": {"nodeName": "worker2", "trigger": "unattended"},
        "status": {"phase": "Failed", "outcome": "DrainDeadline", "stepStartedAt": ago(900), "node": {}},
    })];
    assert_eq!(leader.poll_times(1, HEALTHY), "-", "it is off by default");
    assert_eq!(leader.poll_times(2, enabled), "bb");
    assert!(leader.poll().breaker.is_some_and(|update| update.text.contains("DrainDeadline")));
    leader.memory = MonitorState::default();
    let unread: fn(&mut Case) = |case| {
        enabled(case);
        case.facts.maintenances = Observation::NotQueried;
    };
    assert_eq!(leader.poll_times(1, unread), "b", "unknown is not closed");
    assert_eq!(leader.open(), ["warning"]);
    leader.set_control(&json!({"breaker-reset": json!({"by": "anna", "at": ago(0), "through": ago(900)}).to_string()}));
    assert_eq!(leader.poll_times(2, enabled), "cc");
    let [opened, closed] = leader.notifications()[..] else { panic!("{:?}", leader.notifications()) };
    assert!(opened.contains("worker2 (DrainDeadline)") && opened.ends_with("\nmaint breaker reset"), "{opened}");
    assert_eq!(closed, "the circuit breaker is closed\n- anna (self-reported name) reset the breaker");
    assert!(leader.open().is_empty());
}

#[test]
fn unreadable_state_is_announced_and_not_overwritten() {
    let mut leader = Leader::new();
    *leader.world.of(SourceId::Maintenances) = Vec::new();
    *leader.world.of(SourceId::ConfigMaps) =
        vec![json!({"metadata": {"name": "maint-state"}, "data": {"breaker": "x"}})];
    assert_eq!(leader.poll_times(2, enabled), "uu");
    assert_eq!((leader.poll().breaker, leader.open()), (None, vec!["warning"]));
}

//! Tests of the node conditions.

use super::*;
use crate::config::Mode;
use crate::monitor::NodeCondition::{DrainInProgress, Drained, MaintenanceInProgress, MaintenancePlanned};

/// The conditions that the next poll sets and removes.
fn change(leader: &mut Leader) -> (Vec<NodeCondition>, Vec<NodeCondition>) {
    let mut changes = leader.poll().conditions;
    assert!(changes.iter().all(|change| change.node == "worker2"), "{changes:?}");
    changes.pop().map_or_default(|change| (change.set, change.remove))
}

fn leader(phase: &str, drained: &str) -> Leader {
    let mut leader = Leader::new();
    leader.mutate = |case| case.settings.mode = Mode::Auto;
    leader.run(phase, 10);
    leader.world.of(SourceId::Maintenances)[0]["status"]["conditions"] =
        json!([{"type": "Drained", "status": drained}]);
    leader
}

fn add(leader: &mut Leader, kind: NodeCondition, reason: &str) {
    let conditions = leader.node("worker2")["status"]["conditions"].as_array_mut().expect("conditions");
    conditions.push(json!({"type": kind, "status": "True", "reason": reason}));
}

#[test]
fn conditions_follow_the_run() {
    // The phase, the run's condition `Drained`, whether the node is cordoned, and the node's conditions.
    let rows: [(&str, &str, bool, &[NodeCondition]); 7] = [
        ("Pending", "False", false, &[MaintenancePlanned]),
        ("Draining", "False", true, &[MaintenanceInProgress, DrainInProgress]),
        ("Draining", "Unknown", true, &[MaintenanceInProgress]),
        ("Returning", "True", true, &[MaintenanceInProgress, Drained]),
        ("Verifying", "False", true, &[MaintenanceInProgress]),
        ("Settling", "True", false, &[MaintenanceInProgress]),
        ("Succeeded", "True", true, &[]),
    ];
    for (phase, drained, cordoned, expected) in rows {
        let mut leader = leader(phase, drained);
        leader.node("worker2")["spec"]["unschedulable"] = json!(cordoned);
        assert_eq!(change(&mut leader), (expected.to_vec(), Vec::new()), "{phase} {drained}");
        for kind in expected {
            add(&mut leader, *kind, CONDITION_REASON);
        }
        assert_eq!(change(&mut leader), (Vec::new(), Vec::new()), "{phase}: written once");
        leader.mutate = |case| case.facts.maintenances = Observation::NotQueried;
        assert_eq!(change(&mut leader), (Vec::new(), Vec::new()), "{phase}: the runs are unknown");
        leader.mutate = |case| case.settings.monitor.node_conditions = false;
        assert_eq!(change(&mut leader), (Vec::new(), expected.to_vec()), "{phase}: turned off");
    }
}

#[test]
fn conditions_of_other_clients_stay() {
    let mut leader = leader("Pending", "False");
    add(&mut leader, MaintenancePlanned, "Firmware");
    add(&mut leader, Drained, "Firmware");
    assert_eq!(change(&mut leader), (Vec::new(), Vec::new()));
}

#[test]
fn nothing_is_planned_in_mode_observe() {
    let mut leader = leader("Pending", "False");
    leader.mutate = |case| case.settings.mode = Mode::Observe;
    assert_eq!(change(&mut leader), (Vec::new(), Vec::new()));
}

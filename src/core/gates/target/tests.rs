//! Tests for gate `target`.

use super::GATE;
use crate::gates::testing::prelude::*;

fn run() -> RunContext {
    RunContext {
        maintenance_uid: "u-1".into(),
        term: 3,
        boot_id_before: Some("boot-before".into()),
        ..RunContext::default()
    }
}

/// `worker2`, cordoned for run `u-1` by maint.
fn cordoned_by_maint() -> Value {
    let mut document = node("worker2");
    document["spec"]["unschedulable"] = json!(true);
    document["metadata"]["annotations"] = json!({"maint.dev/owner": r#"{"maintenance":"u-1","term":3}"#});
    document["metadata"]["managedFields"] =
        json!([{"manager": "maint", "operation": "Update", "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
    document
}

#[test]
fn cordon_ownership_requires_every_marker() {
    // This fixture passes. Every mutation of a cordon marker must block the hand-over.
    for (what, document) in mutations(&cordoned_by_maint()) {
        let is_marker =
            ["spec", "metadata.annotations", "metadata.managedFields"].iter().any(|path| what.starts_with(path));
        if is_marker && !what.contains(".operation") && !what.contains(".term") {
            let mut case = Case { moment: Handover, run: Some(run()), ..Case::default() };
            case.facts.nodes = known(&[node("worker1"), document, node("worker3")]);
            assert!(case.evaluate(&GATE).blocks(), "{what}");
        }
    }
}

#[test]
fn a_cordon_needs_no_user_only_if_its_own_run_is_at_work() {
    let rows = [
        ("Returning", "maint", false),
        ("Held", "maint", true),
        ("Failed", "maint", true),
        // A manual run leaves an earlier cordon in place.
        ("Returning", "kubectl-cordon", true),
    ];
    for (phase, manager, needs_user) in rows {
        let mut cordoned = cordoned_by_maint();
        cordoned["metadata"]["managedFields"][0]["manager"] = json!(manager);
        let run = json!({
            "metadata": {"name": "worker2-a", "uid": "u-1", "creationTimestamp": crate::testing::ago(60)},
            "spec": {"nodeName": "worker2", "scope": "reboot", "trigger": "manual", "action": "kured"},
            "status": {"phase": phase},
        });
        let mut case = Case { trigger: crate::api::Trigger::Unattended, ..Case::default() };
        case.facts.nodes = known(&[node("worker1"), cordoned, node("worker3")]);
        case.facts.maintenances = crate::testing::valid(&[run]);

        let finding = case.evaluate(&GATE);
        assert_eq!(finding.reason, crate::api::Reason::TargetCordonedByOther, "{phase}");
        assert_eq!(finding.standing().needs_fix(), needs_user, "{phase} {manager}");

        case.trigger = crate::api::Trigger::Manual;
        let warning = case.evaluate(&GATE);
        assert_eq!(warning.message.contains("leaves this cordon in place"), needs_user, "{phase} {manager}");
    }
}

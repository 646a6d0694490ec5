//! The rows for kured's `--blocking-pod-selector`.

use super::*;

fn selector(world: &mut World, text: &str) {
    let container = &mut world.named(DaemonSets, "kured")["spec"]["template"]["spec"]["containers"][0];
    container["args"].as_array_mut().expect("arguments").push(json!(format!("--blocking-pod-selector={text}")));
}

fn backup(world: &mut World, phase: &str) {
    selector(world, "reboot in (never)");
    world.of(TargetPods).push(json!({
        "metadata": {"name": "backup", "namespace": "shop", "labels": {"reboot": "never"}},
        "spec": {"nodeName": "worker2"}, "status": {"phase": phase},
    }));
}

#[test]
fn a_matching_pod_blocks_until_it_has_finished() {
    use crate::api::{Moment, Trigger};

    let rows = [
        ("Running", Moment::Start, Trigger::Unattended, Action::Kured, Block),
        ("Pending", Moment::Cordoned, Trigger::Unattended, Action::Pod, Block),
        ("Succeeded", Moment::Cordoned, Trigger::Unattended, Action::Kured, Pass),
        ("Running", Moment::Start, Trigger::Manual, Action::Kured, Warn),
        ("Running", Moment::Handover, Trigger::Manual, Action::Pod, Warn),
        ("Running", Moment::Handover, Trigger::Manual, Action::Kured, Block),
    ];
    for (phase, moment, trigger, action, expected) in rows {
        let mut world = world();
        backup(&mut world, phase);
        let mut case = world.case();
        run(&mut case, "uid", action);
        (case.moment, case.trigger) = (moment, trigger);
        let finding = case.evaluate(&GATE);
        assert_eq!(finding.status, expected, "{phase} {moment} {trigger} {action}: {}", finding.message);
        assert_eq!(finding.evidence.iter().any(|evidence| evidence.object == "Pod shop/backup"), expected != Pass);
    }
}

#[test]
fn an_invalid_selector_blocks_as_it_does_in_kured() {
    let finding = evaluate(|world| selector(world, "a in b"), |case| case.moment = crate::api::Moment::Cordoned);
    assert_eq!((finding.status, finding.reason), (Unknown, KuredSettingUnreadable));
}

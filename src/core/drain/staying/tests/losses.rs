//! Which losses block which runs, and how they are named.

use super::*;

#[test]
fn a_certain_loss_blocks_every_manual_run_and_names_its_rule() {
    let rows: [(&[Change], &str); 4] = [
        (&[empty_dir], "power-off"),
        (&[empty_dir, graceful], "reboot"),
        (&[member, empty_dir, receiver], "reboot"),
        (&[attached, read_only, empty_dir], "reboot"),
    ];
    for (changes, scope) in rows {
        let mut case = Case { trigger: Trigger::Manual, ..cluster(changes).case() };
        case.scope = Scope::find(&case.settings, scope).unwrap();
        assert_eq!(outcome(&case), "leaves, block EmptyDirDataLost");

        let message = finding(&case, GateId::Workloads).message;
        assert!(message.contains("a drain rule with namespaces = [\"shop\"], pods = \""), "{message}");
    }

    let mut doubtful = Case { trigger: Trigger::Manual, ..cluster(&[empty_dir, nas]).case() };
    doubtful.scope = Scope::find(&doubtful.settings, "power-off").unwrap();
    assert_eq!(outcome(&doubtful), "leaves, warn EmptyDirDataLost");
}

#[test]
fn the_plan_names_only_the_erased_volumes_that_may_have_state() {
    assert_eq!(noted(&[empty_dir, attached], NoteKind::EmptyDir), ["shop/web (db)"]);
    assert_eq!(noted(&[empty_dir, in_kube_system], NoteKind::EmptyDir), [""; 0]);
    assert_eq!(noted(&[scratch], NoteKind::EmptyDir), [""; 0]);
}

#[test]
fn a_pod_that_no_node_could_start_again_blocks_only_an_unattended_run() {
    fn lost_label(world: &mut World) {
        spec(world)["nodeSelector"] = json!({"disk": "ssd"});
    }
    fn renamed_device(world: &mut World) {
        spec(world)["containers"][0]["resources"] = json!({"limits": {"gpu.intel.com/i915": "1"}});
    }

    let rows: [(&[Change], Option<&str>); 6] = [
        (&[lost_label], Some("the label disk=ssd")),
        (&[lost_label, empty_dir], Some("the label disk=ssd")),
        (&[renamed_device], Some("gpu.intel.com/i915")),
        (&[lost_label, |w| owned_by(w, "Job", "OnFailure")], None),
        (&[lost_label, |w| w.of(TargetPods)[0]["status"]["conditions"] = json!([])], None),
        (&[pinned, tainted], None),
    ];
    for (row, (changes, missing)) in rows.into_iter().enumerate() {
        for (trigger, status) in [(Trigger::Unattended, Block), (Trigger::Manual, Warn)] {
            let parts = finding(&Case { trigger, ..cluster(changes).case() }, GateId::Workloads).problems;
            let found = parts.iter().find(|part| part.reason == crate::api::Reason::PodMatchesNoNode);
            assert_eq!(found.map(|part| part.status), missing.map(|_| status), "row {row}");
            assert!(found.zip(missing).is_none_or(|(part, missing)| part.message.contains(missing)), "{found:?}");
        }
    }
}

#[test]
fn a_short_toleration_of_either_kind_keeps_a_pod_from_staying() {
    for taint in ["node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready"] {
        let mut world = cluster(&[host_path]);
        spec(&mut world)["tolerations"] = json!([{"key": taint, "effect": "NoExecute", "tolerationSeconds": 30}]);
        assert_eq!(outcome(&world.case()), "leaves, block HostPathDataLeftBehind", "{taint}");
    }
}

#[test]
fn the_advice_to_pin_says_that_it_erases_an_empty_dir() {
    let rows: [(&[Change], bool); 2] = [(&[host_path, graceful], false), (&[host_path, empty_dir, graceful], true)];
    for (changes, warns) in rows {
        let message = finding(&cluster(changes).case(), GateId::Workloads).message;
        assert_eq!(message.contains("erases its emptyDir"), warns, "{message}");
    }
}

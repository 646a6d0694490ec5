//! Actions that fail: before the cordon, and after commit.

use serde_json::{Value, json};

use super::simulation::Simulation;
use super::table::*;
use crate::api::Phase::{Acting, Held, Returning};
use crate::api::v1alpha1::OperatorCommand;
use crate::api::{SourceId, Time};
use crate::run::{is_retry_due, overlap_sources, required_facts};
use crate::scheduling::fleet;

fn exited(code: i64) -> Value {
    let terminated = json!({"exitCode": code, "reason": "Error", "message": "access\ndenied\n"});
    json!({"phase": "Failed", "containerStatuses": [{"restartCount": 0, "state": {"terminated": terminated}}]})
}

fn cannot_pull() -> Value {
    json!({"phase": "Pending", "containerStatuses": [{"name": "a", "restartCount": 0, "state": {"waiting": {"reason": "ErrImagePull"}}}]})
}

fn failing_with(status: Value) -> Simulation {
    let mut sim = Simulation::new(manual());
    does_not_reboot(&mut sim.scene);
    (sim.scene.cluster.action_fails, sim.scene.cluster.failed_status) = (true, status);
    sim
}

fn assert_ends(sim: &mut Simulation, end: &str) {
    sim.run();
    assert_eq!(format!("{} {}", sim.phase(), sim.status().outcome), end, "{}", sim.describe());
    assert_eq!(sim.scene.node_line(), "schedulable");
    sim.assert_nothing_left(end);
}

#[test]
fn a_failed_preflight_check_ends_the_run_without_a_cordon() {
    let rows = [
        (Some(exited(1)), "exit code 1 (access denied)"),
        (Some(cannot_pull()), "ErrImagePull"),
        (Some(json!({"phase": "Pending"})), "did not finish in time"),
        (None, "Rejected (violates PodSecurity)"),
    ];
    for (status, cause) in rows {
        for spec in [reboot, manual_by_kured] {
            let mut sim = Simulation::new(spec());
            quiet_kured(&mut sim.scene);
            sim.scene.cluster.rejects_pods = status.is_none();
            sim.scene.cluster.preflight_status = status.clone().unwrap_or_default();
            assert_ends(&mut sim, "Failed ActionNotStarted");
            assert!(sim.status().ends_because.contains(cause), "{}", sim.describe());
            assert!(!sim.effect_line().contains("cordon"), "{:?}", sim.effects);
        }
    }
}

#[test]
fn a_preflight_check_that_fails_on_the_node_names_another_way() {
    let rows = [
        (reboot(), ["[action.pod] command", "[\"reboot\"]"]),
        (manual_by_kured(), ["maint reboot worker2 --action pod", "[requests] action"]),
    ];
    for (spec, parts) in rows {
        let mut sim = Simulation::new(spec);
        quiet_kured(&mut sim.scene);
        sim.scene.cluster.preflight_status = exited(1);
        assert_ends(&mut sim, "Failed ActionNotStarted");
        let why = sim.status().ends_because;
        assert!(parts.iter().all(|part| why.contains(part)) && !why.contains("doctor"), "{why}");
    }
}

#[test]
fn the_preflight_pods_run_together() {
    let mut sim = Simulation::new(reboot());
    sim.scene.settings.canary.enabled = true;
    sim.scene.cluster.preflight_status = json!({"phase": "Running"});
    assert_ends(&mut sim, "Failed ActionNotStarted");
    let created = sim.effects.iter().filter(|effect| **effect == "create-preflight");
    assert_eq!(created.count(), 2, "{:?}", sim.effects);
}

#[test]
fn an_image_that_the_node_cannot_get_is_found_before_the_cordon_with_its_remedy() {
    let rows = [
        (reboot(), "scp target/maint-image.tar worker2:maint-a.tar && ssh -t worker2 sudo "),
        (manual_by_kured(), "maint-a.tar"),
    ];
    for (spec, remedy) in rows {
        let mut sim = Simulation::new(spec);
        quiet_kured(&mut sim.scene);
        let settings = &mut sim.scene.settings;
        settings.action.pod.image = "maint.invalid/maint:a".to_owned();
        settings.kured.sentinel.image = "maint.invalid/maint:a".to_owned();
        settings.image = Some("maint.invalid/maint:a".to_owned());
        sim.scene.cluster.preflight_status = cannot_pull();
        assert_ends(&mut sim, "Failed ActionNotStarted");
        let why = crate::text::command::plain(&sim.status().ends_because).into_owned();
        assert!(why.starts_with("the preflight check of the action failed") && why.contains(remedy), "{why}");
        assert!(!sim.effect_line().contains("cordon"), "{:?}", sim.effects);
    }
}

#[test]
fn the_remedy_for_a_failed_sentinel_keeps_the_scope() {
    let rows = [
        ("reboot", "`maint reboot worker2 --action pod`"),
        ("power-off", "`maint reboot worker2 --scope power-off --action external`"),
    ];
    for (scope, remedy) in rows {
        let mut spec = manual_by_kured();
        spec.scope = scope.into();
        let mut sim = Simulation::new(spec);
        quiet_kured(&mut sim.scene);
        sim.scene.cluster.preflight_status = serde_json::json!({"phase": "Failed"});

        assert_ends(&mut sim, "Failed ActionNotStarted");
        let why = crate::text::command::plain(&sim.status().ends_because).into_owned();
        assert!(why.contains(remedy), "{why}");
    }
}

#[test]
fn the_canary_is_checked_after_the_action_and_both_pods_are_deleted() {
    let mut sim = Simulation::new(reboot());
    sim.scene.settings.canary.enabled = true;
    assert_ends(&mut sim, "Succeeded Proven");

    let mut sim = Simulation::new(reboot());
    sim.scene.settings.canary.enabled = true;
    sim.run_until(crate::api::Phase::Draining, 0);
    for source in [SourceId::ActionPods, SourceId::CanaryPods] {
        assert_eq!(sim.scene.world.of(source).len(), 1, "{source}");
    }
}

#[test]
fn a_rejected_action_pod_is_reported_with_the_api_servers_message() {
    let mut sim = Simulation::new(reboot());
    sim.run_until(Acting, 0);
    sim.scene.cluster.rejects_pods = true;
    assert_ends(&mut sim, "Failed ActionNotStarted");
    assert_eq!(sim.status().action_failure.unwrap().output, "violates PodSecurity");
}

#[test]
fn a_failure_is_reported_within_30_seconds_and_outlives_its_pod() {
    for (status, code, output) in [(exited(127), Some(127), "access\ndenied"), (cannot_pull(), None, "")] {
        let mut sim = failing_with(status);
        sim.run_until(Held, 0);
        let [committed, held] =
            [sim.status().committed_at, sim.status().held_at].map(|at| at.as_ref().and_then(Time::instant).unwrap());
        assert!(held.duration_since(committed).as_secs() <= 30, "{}", sim.describe());
        assert_eq!(sim.messages(), "started:info held:critical");
        cancel_accept(&mut sim);
        assert_ends(&mut sim, "Cancelled AcceptedUnproven");
        let saved = sim.status().action_failure.unwrap();
        assert_eq!((saved.exit_code, saved.output.as_str()), (code, output));
        // A pod that has not started must not reboot the node after the uncordon.
        assert_eq!(sim.effect_line().contains("delete-action-pod uncordon"), code.is_none());
    }
}

#[test]
fn an_unfinished_action_pod_is_deleted_before_the_uncordon() {
    let accepts: [fn(&mut Simulation); 2] = [cancel_accept, resume_accept];
    for phase in ["Pending", "Running"] {
        for accept in accepts {
            let mut sim = failing_with(json!({"phase": phase}));
            sim.run_until(Held, 0);
            accept(&mut sim);
            sim.run();
            assert!(sim.effect_line().contains("delete-action-pod uncordon"), "{phase}: {}", sim.effect_line());
        }
    }
}

#[test]
fn a_halt_does_not_keep_the_pending_pod_of_a_held_run() {
    let mut sim = failing_with(cannot_pull());
    sim.run_until(Returning, 0);
    halt(&mut sim);
    sim.run_until(Held, 1);
    assert!(sim.effect_line().ends_with("delete-action-pod"), "{}", sim.effect_line());
}

#[test]
fn resume_retries_a_failed_reboot() {
    let mut sim = failing_with(exited(1));
    sim.run_until(Held, 3);
    assert_eq!(std::mem::take(&mut sim.scene.pods_created), ["boot-worker2"]);
    sim.scene.cluster = super::world::Cluster::default();
    resume(&mut sim);
    assert_ends(&mut sim, "Succeeded Proven");
    assert_eq!(sim.scene.pods_created, ["boot-worker2"]);
}

#[test]
fn resume_gives_kured_another_grant_after_its_restart() {
    use super::kured::kured_restarts;
    let orders: [[fn(&mut Simulation); 2]; 2] = [[kured_restarts, resume], [resume, kured_restarts]];
    for (failed, events) in [0, 1].into_iter().zip(orders) {
        let mut sim = Simulation::new(by_kured());
        sim.scene.install(|kured| (kured.commands_fail, kured.commands_do_nothing) = (failed, 1));
        sim.run_until(Held, 1);
        assert!(sim.status().outbox[1].text.contains("restart kured's pod"), "{}", sim.describe());
        for event in events {
            event(&mut sim);
            for _ in 0..5 {
                sim.advance();
            }
        }
        assert_ends(&mut sim, "Succeeded Proven");
        assert_eq!(sim.messages(), "started:info held:critical finished:info");
    }
}

#[test]
fn a_retry_is_subject_to_the_gates_and_to_the_boot_id() {
    let rows: [(fn(&mut Simulation), &str); 2] =
        [(other_down, "Failed OtherNodeUnavailable"), (power_loss, "Succeeded Proven")];
    for (event, end) in rows {
        let mut sim = failing_with(exited(1));
        sim.run_until(Held, 1);
        event(&mut sim);
        resume(&mut sim);
        assert_ends(&mut sim, end);
        assert_eq!(sim.scene.pods_created.len(), 1);
    }
}

/// Resumes the held run of a server, with a limit of 2, while the run of a worker is in a phase.
fn resumed_beside(mut sim: Simulation, phase: &str) -> Simulation {
    sim.run_until(Held, 1);
    sim.scene.settings.limits.max_unavailable = 2;
    sim.scene.world.of(SourceId::Nodes).push(fleet::testing::worker("a1"));
    sim.scene.others = vec![fleet::testing::run("a1", phase, 10)];
    resume(&mut sim);
    sim
}

#[test]
fn a_retry_waits_for_a_run_that_it_may_not_overlap_with() {
    let mut with_kured = Simulation::new(by_kured());
    with_kured.scene.install(|kured| kured.commands_do_nothing = 1);
    for (sim, next) in [(Box::new(failing_with(exited(1))), Acting), (Box::new(with_kured), Returning)] {
        let mut sim = resumed_beside(*sim, "Returning");
        let (maintenance, settings) = (sim.scene.maintenance.as_ref().unwrap(), &sim.scene.settings);
        assert!(is_retry_due(maintenance, settings));
        assert!(required_facts(maintenance, settings, None).sources.is_superset(&overlap_sources()));
        sim.run_until(Held, 5);
        assert_eq!((sim.phase(), sim.status().blocked_since.is_some()), (Held, true), "{}", sim.describe());
        assert!(sim.status().message.contains("a1 is under maintenance, and a control-plane"), "{}", sim.describe());
        // Two runs that wait to retry do not wait for each other.
        let since = json!(sim.status().blocked_since);
        sim.scene.others[0]["status"] = json!({"phase": "Held", "blockedSince": since});
        sim.run_until(next, 0);
        assert_eq!(sim.status().heard_resume, sim.scene.maintenance.unwrap().spec.resume);
    }
}

#[test]
fn a_withdrawn_resume_no_longer_waits() {
    let mut sim = resumed_beside(failing_with(exited(1)), "Returning");
    sim.advance();
    assert!(sim.status().blocked_since.is_some(), "{}", sim.describe());
    sim.edit_spec(|spec| spec.resume = None);
    sim.advance();
    assert_eq!((sim.phase(), sim.status().blocked_since), (Held, None));
}

#[test]
fn a_retry_that_cannot_start_is_dropped() {
    let rows: [(&str, fn(&mut Simulation)); 2] =
        [("Returning", |_| {}), ("Succeeded", |sim| sim.scene.cluster.unreadable = [SourceId::Maintenances].into())];
    for (phase, change) in rows {
        let mut sim = resumed_beside(failing_with(exited(1)), phase);
        change(&mut sim);
        sim.advance();
        sim.scene.now = super::world::later(sim.scene.now, 480);
        sim.advance();
        assert!(sim.status().message.ends_with("the retry could not start within 8m"), "{}", sim.describe());
        sim.scene.others.clear();
        sim.scene.cluster.unreadable.clear();
        sim.run_until(Held, 3);
        assert_eq!((sim.phase(), sim.status().blocked_since, sim.scene.pods_created.len()), (Held, None, 1));
    }
}

#[test]
fn an_exit_that_a_reboot_also_causes_keeps_waiting() {
    let rows: [(i64, fn(&mut Simulation), &str); 2] =
        [(137, power_loss, "Succeeded Proven"), (255, cancel_accept, "Cancelled AcceptedUnproven")];
    for (code, event, end) in rows {
        let mut sim = failing_with(exited(code));
        sim.run_until(Returning, 20);
        assert_eq!((sim.phase(), sim.messages().as_str()), (Returning, "started:info"));
        assert!(sim.status().message.contains("which a reboot also causes: waiting"), "{}", sim.describe());
        event(&mut sim);
        assert_ends(&mut sim, end);
    }
}

#[test]
fn external_command_is_evaluated_by_exit_code() {
    for (exit_code, phase) in [(Some(1), Held), (Some(255), Returning), (None, Returning)] {
        let mut sim = Simulation::new(program());
        does_not_reboot(&mut sim.scene);
        sim.run_until(Returning, 0);
        sim.edit_spec(|spec| {
            spec.action_done = Some(OperatorCommand { failed: true, exit_code, ..OperatorCommand::default() });
        });
        sim.advance();
        assert_eq!((sim.phase(), sim.status().action_failure.unwrap().exit_code), (phase, exit_code));
    }
}

#[test]
fn a_fatal_exit_of_kured_is_reported_once_unless_it_is_old() {
    for (age, messages) in [(0, "started:info incident:warning"), (3600, "started:info")] {
        let mut sim = Simulation::new(by_kured());
        with_kured(&mut sim.scene);
        sim.run_until(Returning, 0);
        let exit = json!({"terminated": {"exitCode": 1, "finishedAt": super::world::later(sim.scene.now, -age)}});
        sim.scene.world.named(SourceId::TargetPods, "kured-x")["status"]["containerStatuses"][0]["lastState"] = exit;
        sim.run_until(Returning, 2);
        assert_eq!(sim.messages(), messages);
    }
}

//! Actions that fail: before the cordon, and after commit.

use serde_json::{Value, json};

use super::play::Play;
use super::table::*;
use crate::api::Phase::{Acting, Held, Returning};
use crate::api::record::Word;
use crate::api::{SourceId, Time};

fn exited(code: i64) -> Value {
    let terminated = json!({"exitCode": code, "reason": "Error", "message": "access\ndenied\n"});
    json!({"phase": "Failed", "containerStatuses": [{"restartCount": 0, "state": {"terminated": terminated}}]})
}

fn cannot_pull() -> Value {
    json!({"phase": "Pending", "containerStatuses": [{"restartCount": 0, "state": {"waiting": {"reason": "ErrImagePull"}}}]})
}

fn failing_with(status: Value) -> Play {
    let mut play = Play::new(by_hand());
    does_not_reboot(&mut play.scene);
    (play.scene.cluster.action_fails, play.scene.cluster.failed_status) = (true, status);
    play
}

fn assert_ends(play: &mut Play, end: &str) {
    play.run();
    assert_eq!(format!("{} {}", play.phase(), play.status().outcome), end, "{}", play.told());
    assert_eq!(play.scene.node_line(), "schedulable");
    play.assert_nothing_left(end);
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
        for spec in [reboot, by_kured_by_hand] {
            let mut play = Play::new(spec());
            quiet_kured(&mut play.scene);
            play.scene.cluster.rejects_pods = status.is_none();
            play.scene.cluster.preflight_status = status.clone().unwrap_or_default();
            assert_ends(&mut play, "Failed ActionNotStarted");
            assert!(play.status().ends_because.contains(cause), "{}", play.told());
            assert!(!play.act_line().contains("cordon"), "{:?}", play.acts);
        }
    }
}

#[test]
fn a_rejected_action_pod_is_reported_with_the_api_servers_message() {
    let mut play = Play::new(reboot());
    play.run_until(Acting, 0);
    play.scene.cluster.rejects_pods = true;
    assert_ends(&mut play, "Failed ActionNotStarted");
    assert_eq!(play.status().action_failure.unwrap().output, "violates PodSecurity");
}

#[test]
fn a_failure_is_reported_within_30_seconds_and_outlives_its_pod() {
    for (status, code, output) in [(exited(127), Some(127), "access\ndenied"), (cannot_pull(), None, "")] {
        let mut play = failing_with(status);
        play.run_until(Held, 0);
        let [committed, held] =
            [play.status().committed_at, play.status().held_at].map(|at| at.as_ref().and_then(Time::instant).unwrap());
        assert!(held.duration_since(committed).as_secs() <= 30, "{}", play.told());
        assert_eq!(play.messages(), "started:info held:critical");
        cancel_accept(&mut play);
        assert_ends(&mut play, "Cancelled AcceptedUnproven");
        let saved = play.status().action_failure.unwrap();
        assert_eq!((saved.exit_code, saved.output.as_str()), (code, output));
        // A pod that has not started must not reboot the node after the uncordon.
        assert_eq!(play.act_line().contains("delete-action-pod uncordon"), code.is_none());
    }
}

#[test]
fn resume_retries_a_failed_reboot() {
    let mut play = failing_with(exited(1));
    play.run_until(Held, 3);
    assert_eq!(std::mem::take(&mut play.scene.pods_created), ["boot-worker2"]);
    play.scene.cluster = super::world::Cluster::default();
    resume(&mut play);
    assert_ends(&mut play, "Succeeded Proven");
    assert_eq!(play.scene.pods_created, ["boot-worker2"]);
}

#[test]
fn a_retry_is_subject_to_the_gates_and_to_the_boot_id() {
    let rows: [(fn(&mut Play), &str); 2] =
        [(other_down, "Failed OtherNodeUnavailable"), (power_loss, "Succeeded Proven")];
    for (event, end) in rows {
        let mut play = failing_with(exited(1));
        play.run_until(Held, 1);
        event(&mut play);
        resume(&mut play);
        assert_ends(&mut play, end);
        assert_eq!(play.scene.pods_created.len(), 1);
    }
}

#[test]
fn an_exit_that_a_reboot_also_causes_keeps_waiting() {
    let rows: [(i64, fn(&mut Play), &str); 2] =
        [(137, power_loss, "Succeeded Proven"), (255, cancel_accept, "Cancelled AcceptedUnproven")];
    for (code, event, end) in rows {
        let mut play = failing_with(exited(code));
        play.run_until(Returning, 20);
        assert_eq!((play.phase(), play.messages().as_str()), (Returning, "started:info"));
        assert!(play.status().message.contains("which a reboot also causes: waiting"), "{}", play.told());
        event(&mut play);
        assert_ends(&mut play, end);
    }
}

#[test]
fn an_external_command_is_judged_by_its_exit_code() {
    for (exit_code, phase) in [(Some(1), Held), (Some(255), Returning), (None, Returning)] {
        let mut play = Play::new(program());
        does_not_reboot(&mut play.scene);
        play.run_until(Returning, 0);
        play.say(|spec| spec.action_done = Some(Word { failed: true, exit_code, ..Word::default() }));
        play.turn();
        assert_eq!((play.phase(), play.status().action_failure.unwrap().exit_code), (phase, exit_code));
    }
}

#[test]
fn a_fatal_exit_of_kured_is_reported_once_unless_it_is_old() {
    for (age, messages) in [(0, "started:info incident:warning"), (3600, "started:info")] {
        let mut play = Play::new(by_kured());
        with_kured(&mut play.scene);
        play.run_until(Returning, 0);
        let exit = json!({"terminated": {"exitCode": 1, "finishedAt": super::world::later(play.scene.now, -age)}});
        play.scene.world.named(SourceId::TargetPods, "kured-x")["status"]["containerStatuses"][0]["lastState"] = exit;
        play.run_until(Returning, 2);
        assert_eq!(play.messages(), messages);
    }
}

//! After commit nothing is rolled back: the node is verified or the run is Held.

use serde_json::json;

use super::simulation::{Simulation, operator_command};
use super::table::*;
use super::world::Scene;
use crate::api::Phase::{Held, Returning, Settling, Uncordoning, Verifying};
use crate::api::SourceId;

const UNCORDONED: &str = "add-finalizer cordon evict create-action-pod uncordon";

/// Installs Longhorn. With `rebuilt`, `pvc-a` is degraded and its replica on the target is rebuilt to that percentage.
fn longhorn(scene: &mut Scene, rebuilt: Option<i64>) {
    scene.world.install_longhorn();
    let Some(percent) = rebuilt else { return };
    scene.world.of(SourceId::LonghornVolumes)[0]["status"]["robustness"] = json!("degraded");
    let engine = &mut scene.world.of(SourceId::LonghornEngines)[0]["status"];
    engine["replicaModeMap"]["pvc-a-r-worker2"] = json!("WO");
    engine["rebuildStatus"] = json!({
        "tcp://worker2:10000": {"isRebuilding": true, "progress": percent, "state": "in_progress", "error": ""},
    });
}

fn storage_healthy(sim: &mut Simulation) {
    longhorn(&mut sim.scene, None);
}

fn rebuilt<const PERCENT: i64>(sim: &mut Simulation) {
    longhorn(&mut sim.scene, Some(PERCENT));
}

pub(super) fn not_ready(sim: &mut Simulation) {
    sim.scene.set_ready(super::world::TARGET, false);
}

fn boot_without_daemon_pod(sim: &mut Simulation) {
    sim.scene.world.of(SourceId::DaemonSets).push(json!({
        "metadata": {"name": "web", "namespace": "kube-system"},
        "spec": {"template": {"spec": {}}},
        "status": {"desiredNumberScheduled": 3, "numberReady": 2},
    }));
    sim.scene.world.of(SourceId::TargetPods).clear();
    power_loss(sim);
}

fn ready(sim: &mut Simulation) {
    sim.scene.set_ready(super::world::TARGET, true);
}

const RETURN: &[Row] = &[
    case("not back by its deadline").setup(stays_down).is_held("NodeNotBack").says(
        "worker2 did not come back\nAction needed\n- Cause: the node is not Ready 1m40s after the action \
             started.\n- Effect: worker2 stays cordoned. No other node reboots",
    ),
    case("back while held")
        .setup(stays_down)
        .events(&[(Held, 2, power_loss)])
        .succeeds()
        .messages("started:info held:critical finished:info")
        .says(" and verified"),
    case("Ready with an unchanged boot ID")
        .setup(does_not_reboot)
        .is_held("NodeDidNotReboot")
        .says("the node is Ready, but its boot ID is unchanged after 1m40s"),
    case("the action failed, and no reboot came")
        .setup(|scene| {
            does_not_reboot(scene);
            scene.cluster.action_fails = true;
        })
        .is_held("ActionFailed")
        .says("the action reported failure and the boot ID is unchanged"),
    case("the action failed, no reboot wanted: held at once")
        .spec(restart)
        .setup(|scene| {
            no_reboot_needed(scene);
            scene.cluster.action_fails = true;
        })
        .is_held("ActionFailed")
        .effects("add-finalizer cordon create-action-pod")
        .says("the action reported failure"),
    case("a program's command failed")
        .spec(program_restart)
        .setup(|scene| {
            no_reboot_needed(scene);
            scene.cluster.action_fails = true;
        })
        .is_held("ActionFailed")
        .effects("add-finalizer cordon")
        .says("the action reported failure"),
    case("a command that its own reboot cut off")
        .spec(program)
        .setup(|scene| scene.cluster.action_fails = true)
        .succeeds()
        .effects("add-finalizer cordon evict uncordon mark-proven remove-finalizer")
        .says(" and verified"),
    case("the operator does not act")
        .spec(idle_operator)
        .is_held("NodeDidNotReboot")
        .effects("add-finalizer cordon evict")
        .messages("started:info go:info held:critical")
        .says("the node is Ready, but its boot ID is unchanged after 1m40s"),
    case("an empty boot ID is not a reboot")
        .setup(does_not_reboot)
        .events(&[(Returning, 1, |sim| {
            sim.scene.find(super::world::TARGET).expect("a node")["status"]["nodeInfo"]["bootID"] = json!("");
        })])
        .is_held("NodeDidNotReboot")
        .says("the node is Ready, but its boot ID is unchanged after 1m40s"),
    case("another Node object")
        .setup(stays_down)
        .events(&[(Returning, 1, replace_node)])
        .rolls_back("NodeReplaced")
        .effects("add-finalizer cordon evict create-action-pod delete-action-pod remove-finalizer")
        .says("the Node object was deleted or replaced"),
    case("no Node object while held")
        .setup(stays_down)
        .events(&[(Held, 1, remove_node)])
        .rolls_back("NodeReplaced")
        .effects("add-finalizer cordon evict create-action-pod delete-action-pod remove-finalizer")
        .node("gone")
        .messages("started:info held:critical backed-out:warning")
        .says("the Node object was deleted or replaced"),
    case("all is unreadable for a while")
        .events(&[(Returning, 1, reads_fail), (Returning, 9, reads_recover)])
        .succeeds()
        .says(" and verified"),
    case("all is unreadable past the deadline, and the node is back: observed again")
        .events(&[(Returning, 1, reads_fail), (Returning, 9, minutes), (Returning, 1, reads_recover)])
        .succeeds()
        .says(" and verified"),
];

const VERIFY: &[Row] = &[
    case("a path stays broken")
        .events(&[(Returning, 0, break_path)])
        .is_held("KubeletUnreachable")
        .says("- Cause: API server "),
    case("a path stays broken, and volumes wait")
        .events(&[(Returning, 0, break_path), (Returning, 0, rebuilt::<1>)])
        .is_held("KubeletUnreachable")
        .says(". 1 volume cannot rebuild meanwhile"),
    case("a path recovers in time")
        .events(&[(Returning, 0, break_path), (Verifying, 5, repair_path)])
        .succeeds()
        .says(" and verified"),
    case("a path recovers while held")
        .events(&[(Returning, 0, break_path), (Held, 3, repair_path)])
        .succeeds()
        .messages("started:info held:critical finished:info")
        .says(" and verified"),
    case("another client uncordons: verified with a warning")
        .events(&[(Returning, 1, uncordon)])
        .succeeds()
        .effects(
            "add-finalizer cordon evict create-action-pod drop-owner mark-proven delete-action-pod \
             remove-finalizer",
        )
        .messages(WARNED)
        .says("another client uncordoned the node before verification"),
    case("another client uncordons and the leader changes: not cordoned again")
        .events(&[(Verifying, 0, uncordon), (Verifying, 0, new_leader)])
        .succeeds()
        .effects(
            "add-finalizer cordon evict create-action-pod drop-owner mark-proven delete-action-pod \
             remove-finalizer",
        )
        .messages(WARNED)
        .says("another client uncordoned the node"),
    case("another client uncordons and a gate fails")
        .events(&[(Returning, 0, break_path), (Returning, 1, uncordon)])
        .is_held("KubeletUnreachable")
        .node("schedulable, owned")
        .says("worker2 is not cordoned by maint"),
    case("another client takes over the cordon")
        .events(&[(Verifying, 0, recordon)])
        .succeeds()
        .effects(
            "add-finalizer cordon evict create-action-pod drop-owner mark-proven delete-action-pod \
             remove-finalizer",
        )
        .node("cordoned by kubectl")
        .messages(WARNED)
        .says("the node stays cordoned because another client cordoned it"),
    case("manual: the operator removes the existing cordon")
        .spec(manual)
        .setup(foreign_cordon)
        .events(&[(Returning, 1, uncordon)])
        .succeeds()
        .effects(
            "add-finalizer cordon evict create-action-pod mark-proven drop-owner delete-action-pod \
             remove-finalizer",
        )
        .messages(WARNED)
        .says("the node's existing cordon was removed"),
    case("another node fails: the run still finishes")
        .events(&[(Returning, 1, other_down), (Settling, 1, other_up)])
        .succeeds()
        .messages("started:info incident:critical incident:info finished:warning")
        .says("worker3 became NotReady during the run"),
    case("another API server fails: uncordoned, and the queue stays frozen")
        .events(&[(Returning, 1, |sim| sim.scene.cluster.server_down = true)])
        .is_held("NotSettled")
        .effects(UNCORDONED)
        .node("schedulable")
        .messages("started:info incident:critical held:critical")
        .says("API server worker3 failed during the run on worker2"),
    case("another API server fails and returns")
        .events(&[
            (Returning, 1, |sim| sim.scene.cluster.server_down = true),
            (Settling, 1, |sim| sim.scene.cluster.server_down = false),
        ])
        .succeeds()
        .messages("started:info incident:critical incident:info finished:warning")
        .says("API server worker3 failed during the run"),
    case("another reboot during verification")
        .events(&[(Verifying, 1, power_loss)])
        .succeeds()
        .messages(WARNED)
        .says("the node rebooted again during verification"),
    case("another reboot before the uncordon")
        .events(&[(Uncordoning, 0, power_loss)])
        .succeeds()
        .messages(WARNED)
        .says("the node rebooted again during verification"),
    case("the node fails before the uncordon: verified again")
        .events(&[(Uncordoning, 0, not_ready), (Verifying, 3, ready)])
        .succeeds()
        .says(" and verified"),
    case("the node goes down during verification")
        .events(&[(Verifying, 0, not_ready)])
        .is_held("TargetNotReady")
        .says("worker2 rebooted, but the node is not Ready"),
];

#[test]
fn only_a_lasting_failure_of_a_read_is_a_cause_of_the_hold() {
    for recovers in [true, false] {
        let mut sim = Simulation::new(reboot());
        sim.run_until(Settling, 0);
        rebuilt::<10>(&mut sim);
        sim.advance();

        let deadline = sim.status().deadline.and_then(|deadline| deadline.instant()).unwrap();
        no_dns(&mut sim);
        while sim.scene.now <= deadline {
            sim.advance();
        }
        assert_eq!(sim.phase(), Settling);

        if recovers {
            reads_recover(&mut sim);
        }
        sim.run_until(Held, 0);
        assert_eq!(
            sim.status().findings.iter().any(|finding| finding.status == crate::api::Status::Unknown),
            !recovers
        );
    }
}

const SETTLE: &[Row] = &[
    case("no progress")
        .events(&[(Settling, 0, rebuilt::<10>)])
        .is_held("NotSettled")
        .effects(UNCORDONED)
        .node("schedulable")
        .says("worker2 is not cordoned by maint. No other node reboots"),
    case("settles while held: verified again, without a cordon warning")
        .events(&[(Settling, 0, rebuilt::<10>), (Held, 3, storage_healthy)])
        .succeeds()
        .messages("started:info held:critical finished:info")
        .says(" and verified"),
    case("progress moves the deadline")
        .events(&[
            (Settling, 0, rebuilt::<10>),
            (Settling, 9, rebuilt::<40>),
            (Settling, 9, rebuilt::<70>),
            (Settling, 9, rebuilt::<90>),
            (Settling, 9, storage_healthy),
        ])
        .succeeds()
        .says(" and verified"),
    case("a restarted rebuild is not progress")
        .events(&[(Settling, 0, rebuilt::<40>), (Settling, 5, rebuilt::<10>), (Settling, 4, rebuilt::<30>)])
        .is_held("NotSettled")
        .effects(UNCORDONED)
        .node("schedulable")
        .says("longhorn-volumes (LonghornVolumeRebuilding)"),
    case("flapping is not progress")
        .events(&[
            (Settling, 0, rebuilt::<10>),
            (Settling, 3, no_dns),
            (Settling, 3, reads_recover),
            (Settling, 3, no_dns),
            (Settling, 1, reads_recover),
        ])
        .is_held("NotSettled")
        .effects(UNCORDONED)
        .node("schedulable")
        .says("longhorn-volumes (LonghornVolumeRebuilding)"),
    case("accepted unsettled")
        .events(&[(Settling, 0, rebuilt::<10>), (Held, 1, resume_accept)])
        .succeeds_as("AcceptedUnproven")
        .effects("add-finalizer cordon evict create-action-pod uncordon delete-action-pod remove-finalizer")
        .messages("started:info held:critical finished:warning")
        .says("anna accepted the run before the cluster settled"),
    case("resumed unsettled: held again")
        .events(&[(Settling, 0, rebuilt::<10>), (Held, 1, resume)])
        .is_held("NotSettled")
        .effects(UNCORDONED)
        .node("schedulable")
        .messages("started:info held:critical held:critical")
        .says("longhorn-volumes"),
    case("another node fails while settling")
        .events(&[(Settling, 0, other_down)])
        .is_held("NotSettled")
        .effects(UNCORDONED)
        .node("schedulable")
        .messages("started:info incident:critical held:critical")
        .says("nodes-ready (NodeNotReady)"),
    case("another reboot while settling")
        .events(&[(Settling, 1, power_loss)])
        .succeeds()
        .messages(WARNED)
        .says("the node rebooted again during verification"),
    case("two more reboots")
        .events(&[(Settling, 1, power_loss), (Verifying, 1, power_loss)])
        .succeeds()
        .messages(WARNED)
        .says("the node rebooted again during verification"),
    case("another reboot before maint has seen its uncordon")
        .events(&[(Uncordoning, 1, boot_without_daemon_pod)])
        .is_held("DaemonSetPodNotReady")
        .effects(UNCORDONED)
        .node("schedulable")
        .says("worker2 is not cordoned by maint"),
    case("another reboot while settling breaks a DaemonSet")
        .events(&[(Settling, 1, boot_without_daemon_pod)])
        .is_held("DaemonSetPodNotReady")
        .effects(UNCORDONED)
        .node("schedulable")
        .says("DaemonSet kube-system/web had a Ready pod on worker2"),
    case("unreadable for a while")
        .events(&[(Settling, 0, reads_fail), (Settling, 4, reads_recover)])
        .succeeds()
        .says(" and verified"),
];

#[test]
fn returning() {
    check(RETURN);
}

#[test]
fn verifying() {
    check(VERIFY);
}

#[test]
fn settling() {
    check(SETTLE);
}

#[test]
fn a_held_run_names_the_gate_that_blocks_now() {
    let held_by = |sim: &mut Simulation| {
        sim.run_until(Held, 1);
        let status = sim.status();
        (status.stopped_by.map_or_default(|by| by.reason), status.explanation.unwrap_or_default().cause)
    };
    let mut sim = Simulation::new(reboot());
    sim.run_until(Verifying, 0);
    not_ready(&mut sim);
    assert_eq!(held_by(&mut sim).0, "TargetNotReady");
    ready(&mut sim);
    break_path(&mut sim);
    sim.run_until(Verifying, 0);
    let (reason, cause) = held_by(&mut sim);
    assert!(reason == "KubeletUnreachable" && cause.contains("API server"), "{reason}: {cause}");

    let mut sim = Simulation::new(reboot());
    sim.run_until(Settling, 0);
    rebuilt::<10>(&mut sim);
    assert_eq!(held_by(&mut sim).0, "LonghornVolumeRebuilding");
    storage_healthy(&mut sim);
    other_down(&mut sim);
    sim.run_until(Settling, 0);
    let (reason, cause) = held_by(&mut sim);
    assert!(reason == "NodeNotReady" && cause.contains("worker3"), "{reason}: {cause}");
}

#[test]
fn the_stored_finding_follows_a_rebuild() {
    let mut sim = Simulation::new(super::simulation::spec("reboot", "pod"));
    assert!((0..200).any(|_| sim.advance() && sim.phase() == Settling), "{}", sim.describe());
    for percent in [10, 40] {
        longhorn(&mut sim.scene, Some(percent));
        sim.advance();
        let findings = sim.status().findings;
        assert!(findings.iter().any(|finding| finding.message.contains(&format!("at {percent}%"))), "{findings:?}");
    }
}

#[test]
fn times_from_a_clock_that_was_ahead_do_not_delay_the_run() {
    for phase in [Verifying, Settling] {
        let mut sim = Simulation::new(reboot());
        sim.run_until(phase, 0);
        let ahead = crate::api::after(sim.scene.now, 7200);
        let status = sim.scene.maintenance.as_mut().and_then(|run| run.status.as_mut()).expect("a status");
        for time in [&mut status.returned_at, &mut status.last_sweep, &mut status.healthy_since, &mut status.deadline] {
            *time = Some(ahead.into());
        }
        status.timeline.last_mut().expect("an entry").at = ahead.into();

        sim.run_until(crate::api::Phase::Succeeded, 0);
        assert!(sim.scene.now < crate::api::after(ahead, -6000), "{}", sim.describe());
        assert!(sim.status().warnings.iter().any(|warning| warning.contains("clock went back")), "{}", sim.describe());
    }
}

#[test]
fn a_shutdown_pauses_the_deadline_until_it_ends() {
    let rows: [(crate::api::Phase, fn(&mut Simulation)); 3] =
        [(Returning, |sim| sim.scene.set_ready("worker2", false)), (Verifying, break_path), (Settling, no_dns)];
    for (phase, fail) in rows {
        let mut sim = Simulation::new(reboot());
        if phase == Returning {
            stays_down(&mut sim.scene);
        }
        sim.run_until(phase, 0);
        fail(&mut sim);
        let shutdown = json!({"by": "anna", "since": "2026-11-30T00:00:00Z", "boots": {}}).to_string();
        *sim.scene.world.of(SourceId::ConfigMaps) =
            vec![json!({"metadata": {"name": "maint-control", "namespace": "maint"}, "data": {"shutdown": shutdown}})];

        for _ in 0..3 {
            sim.advance();
            sim.scene.now = super::world::later(sim.scene.now, 8 * 3_600);
        }
        sim.advance();
        unhalt(&mut sim);
        sim.advance();
        assert_eq!(sim.phase(), phase, "{}", sim.describe());

        sim.scene.now = super::world::later(sim.scene.now, 8 * 3_600);
        sim.run_until(Held, 0);
    }
}

#[test]
fn a_failed_read_at_the_deadline_of_verification_is_repeated() {
    let mut sim = Simulation::new(reboot());
    sim.run_until(Verifying, 0);
    sim.scene.cluster.unreadable.insert(crate::api::SourceId::TargetPods);
    sim.scene.now = sim.status().deadline.and_then(|deadline| deadline.instant()).unwrap();

    sim.advance();
    assert_eq!(sim.phase(), Verifying, "{}", sim.describe());
    sim.run_until(Held, 0);
}

#[test]
fn a_node_that_keeps_rebooting_holds_its_run() {
    for (phase, is_cordoned) in [(Verifying, true), (Settling, false)] {
        let mut sim = Simulation::new(reboot());
        for _ in 0..3 {
            sim.run_until(phase, 1);
            power_loss(&mut sim);
            sim.advance();
        }

        let status = sim.status();
        assert_eq!((sim.phase(), status.outcome.as_str()), (Held, "NotVerified"), "{}", sim.describe());
        assert_eq!(sim.messages(), "started:info held:critical");
        let alert = &status.outbox.last().unwrap().text;
        assert!(alert.contains("worker2 keeps rebooting"), "{alert}");
        assert_eq!(alert.contains("worker2 is not cordoned by maint"), !is_cordoned, "{alert}");

        // A reboot for the repair starts a new count.
        power_loss(&mut sim);
        sim.edit_spec(|spec| spec.resume = operator_command(false));
        sim.run();
        assert_eq!(sim.status().outcome.as_str(), "Proven", "{}", sim.describe());
        assert_eq!(sim.messages().matches("held").count(), 1);
        assert!(!sim.status().warnings.iter().any(|warning| warning.contains("another client")));
    }
}

//! After commit nothing is rolled back: the node is verified or the run is Held.

use serde_json::json;

use super::simulation::Simulation;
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

fn ready(sim: &mut Simulation) {
    sim.scene.set_ready(super::world::TARGET, true);
}

#[rustfmt::skip]
const RETURN: &[Row] = &[
    Row { name: "not back by its deadline", spec: reboot, setup: stays_down, events: &[], end: "Held NodeNotBack", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: HELD, text: "worker2 did not come back\nAction needed\n- Cause: the node is not Ready 1m40s after \
         the action started.\n- Effect: worker2 stays cordoned, and its evicted pods can run only on other nodes. No other node reboots" },
    Row { name: "back while held", spec: reboot, setup: stays_down, events: &[(Held, 2, power_loss)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info held:critical finished:info", text: " and verified" },
    Row { name: "Ready with an unchanged boot ID", spec: reboot, setup: does_not_reboot, events: &[], end: "Held NodeDidNotReboot", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: HELD, text: "the node is Ready, but its boot ID is unchanged after 1m40s" },
    Row { name: "the action failed, and no reboot came", spec: reboot, setup: |scene| { does_not_reboot(scene); scene.cluster.action_fails = true; }, events: &[], end: "Held ActionFailed", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: HELD, text: "the action reported failure and the boot ID is unchanged" },
    Row { name: "the action failed, no reboot wanted: held at once", spec: restart, setup: |scene| { no_reboot_needed(scene); scene.cluster.action_fails = true; }, events: &[], end: "Held ActionFailed", effects: "add-finalizer cordon create-action-pod", node: "cordoned by maint, owned", messages: HELD, text: "the action reported failure" },
    Row { name: "a program's command failed", spec: program_restart, setup: |scene| { no_reboot_needed(scene); scene.cluster.action_fails = true; }, events: &[], end: "Held ActionFailed", effects: "add-finalizer cordon", node: "cordoned by maint, owned", messages: HELD, text: "the action reported failure" },
    Row { name: "a command that its own reboot cut off", spec: program, setup: |scene| scene.cluster.action_fails = true, events: &[], end: "Succeeded Proven", effects: "add-finalizer cordon evict uncordon mark-proven remove-finalizer", node: "schedulable", messages: "started:info finished:info", text: " and verified" },
    Row { name: "the operator does not act", spec: idle_operator, setup: healthy, events: &[], end: "Held NodeDidNotReboot", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: "started:info go:info held:critical", text: "the node is Ready, but its boot ID is unchanged after 1m40s" },
    Row { name: "an empty boot ID is not a reboot", spec: reboot, setup: does_not_reboot, events: &[(Returning, 1, |sim| sim.scene.find(super::world::TARGET).expect("a node")["status"]["nodeInfo"]["bootID"] = json!(""))], end: "Held NodeDidNotReboot", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: HELD, text: "the node is Ready, but its boot ID is unchanged after 1m40s" },
    Row { name: "another Node object", spec: reboot, setup: stays_down, events: &[(Returning, 1, replace_node)], end: "Failed NodeReplaced", effects: "add-finalizer cordon evict create-action-pod delete-action-pod remove-finalizer", node: "schedulable", messages: "started:info backed-out:warning", text: "the Node object was deleted or replaced" },
    Row { name: "no Node object while held", spec: reboot, setup: stays_down, events: &[(Held, 1, remove_node)], end: "Failed NodeReplaced", effects: "add-finalizer cordon evict create-action-pod delete-action-pod remove-finalizer", node: "gone", messages: "started:info held:critical backed-out:warning", text: "the Node object was deleted or replaced" },
    Row { name: "all is unreadable for a while", spec: reboot, setup: healthy, events: &[(Returning, 1, reads_fail), (Returning, 9, reads_recover)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info finished:info", text: " and verified" },
    Row { name: "all is unreadable past the deadline, and the node is back: observed again", spec: reboot, setup: healthy, events: &[(Returning, 1, reads_fail), (Returning, 9, minutes), (Returning, 1, reads_recover)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info finished:info", text: " and verified" },
];

#[rustfmt::skip]
const VERIFY: &[Row] = &[
    Row { name: "a path stays broken", spec: reboot, setup: healthy, events: &[(Returning, 0, break_path)], end: "Held KubeletUnreachable", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: HELD, text: "- Cause: API server " },
    Row { name: "a path stays broken, and volumes wait", spec: reboot, setup: healthy, events: &[(Returning, 0, break_path), (Returning, 0, rebuilt::<1>)], end: "Held KubeletUnreachable", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: HELD, text: ". 1 volume cannot rebuild meanwhile" },
    Row { name: "a path recovers in time", spec: reboot, setup: healthy, events: &[(Returning, 0, break_path), (Verifying, 5, repair_path)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info finished:info", text: " and verified" },
    Row { name: "a path recovers while held", spec: reboot, setup: healthy, events: &[(Returning, 0, break_path), (Held, 3, repair_path)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info held:critical finished:info", text: " and verified" },
    Row { name: "another client uncordons: verified with a warning", spec: reboot, setup: healthy, events: &[(Returning, 1, uncordon)], end: "Succeeded Proven", effects: "add-finalizer cordon evict create-action-pod drop-owner mark-proven delete-action-pod remove-finalizer", node: "schedulable", messages: WARNED, text: "another client uncordoned the node before verification" },
    Row { name: "another client uncordons and the leader changes: not cordoned again", spec: reboot, setup: healthy, events: &[(Verifying, 0, uncordon), (Verifying, 0, new_leader)], end: "Succeeded Proven", effects: "add-finalizer cordon evict create-action-pod drop-owner mark-proven delete-action-pod remove-finalizer", node: "schedulable", messages: WARNED, text: "another client uncordoned the node" },
    Row { name: "another client uncordons and a gate fails", spec: reboot, setup: healthy, events: &[(Returning, 0, break_path), (Returning, 1, uncordon)], end: "Held KubeletUnreachable", effects: UP_TO_ACTION, node: "schedulable, owned", messages: HELD, text: "worker2 is not cordoned by maint" },
    Row { name: "another client takes over the cordon", spec: reboot, setup: healthy, events: &[(Verifying, 0, recordon)], end: "Succeeded Proven", effects: "add-finalizer cordon evict create-action-pod drop-owner mark-proven delete-action-pod remove-finalizer", node: "cordoned by kubectl", messages: WARNED, text: "the node stays cordoned because another client cordoned it" },
    Row { name: "manual: the operator removes the existing cordon", spec: manual, setup: foreign_cordon, events: &[(Returning, 1, uncordon)], end: "Succeeded Proven", effects: "add-finalizer cordon evict create-action-pod mark-proven drop-owner delete-action-pod remove-finalizer", node: "schedulable", messages: WARNED, text: "the node's existing cordon was removed" },
    Row { name: "another node fails: the run still finishes", spec: reboot, setup: healthy, events: &[(Returning, 1, other_down), (Settling, 1, other_up)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info incident:critical incident:info finished:warning", text: "worker3 became NotReady during the run" },
    Row { name: "another API server fails: uncordoned, and the queue stays frozen", spec: reboot, setup: healthy, events: &[(Returning, 1, |sim| sim.scene.cluster.server_down = true)], end: "Held NotSettled", effects: UNCORDONED, node: "schedulable", messages: "started:info incident:critical held:critical", text: "API server worker3 failed during the run on worker2" },
    Row { name: "another API server fails and returns", spec: reboot, setup: healthy, events: &[(Returning, 1, |sim| sim.scene.cluster.server_down = true), (Settling, 1, |sim| sim.scene.cluster.server_down = false)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info incident:critical incident:info finished:warning", text: "API server worker3 failed during the run" },
    Row { name: "another reboot during verification", spec: reboot, setup: healthy, events: &[(Verifying, 1, power_loss)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: WARNED, text: "the node rebooted again during verification" },
    Row { name: "another reboot before the uncordon", spec: reboot, setup: healthy, events: &[(Uncordoning, 0, power_loss)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: WARNED, text: "the node rebooted again during verification" },
    Row { name: "the node fails before the uncordon: verified again", spec: reboot, setup: healthy, events: &[(Uncordoning, 0, not_ready), (Verifying, 3, ready)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info finished:info", text: " and verified" },
    Row { name: "the node goes down during verification", spec: reboot, setup: healthy, events: &[(Verifying, 0, not_ready)], end: "Held TargetNotReady", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: HELD, text: "worker2 rebooted, but the node is not Ready" },
];

#[rustfmt::skip]
const SETTLE: &[Row] = &[
    Row { name: "no progress", spec: reboot, setup: healthy, events: &[(Settling, 0, rebuilt::<10>)], end: "Held NotSettled", effects: UNCORDONED, node: "schedulable", messages: HELD, text: "worker2 is not cordoned by maint. No other node reboots" },
    Row { name: "settles while held: verified again, without a cordon warning", spec: reboot, setup: healthy, events: &[(Settling, 0, rebuilt::<10>), (Held, 3, storage_healthy)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info held:critical finished:info", text: " and verified" },
    Row { name: "progress moves the deadline", spec: reboot, setup: healthy, events: &[(Settling, 0, rebuilt::<10>), (Settling, 9, rebuilt::<40>), (Settling, 9, rebuilt::<70>), (Settling, 9, rebuilt::<90>), (Settling, 9, storage_healthy)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info finished:info", text: " and verified" },
    Row { name: "a restarted rebuild is not progress", spec: reboot, setup: healthy, events: &[(Settling, 0, rebuilt::<40>), (Settling, 5, rebuilt::<10>), (Settling, 4, rebuilt::<30>)], end: "Held NotSettled", effects: UNCORDONED, node: "schedulable", messages: HELD, text: "longhorn-volumes (LonghornVolumeRebuilding)" },
    Row { name: "flapping is not progress", spec: reboot, setup: healthy, events: &[(Settling, 0, rebuilt::<10>), (Settling, 3, no_dns), (Settling, 3, reads_recover), (Settling, 3, no_dns), (Settling, 1, reads_recover)], end: "Held NotSettled", effects: UNCORDONED, node: "schedulable", messages: HELD, text: "longhorn-volumes (LonghornVolumeRebuilding)" },
    Row { name: "accepted unsettled", spec: reboot, setup: healthy, events: &[(Settling, 0, rebuilt::<10>), (Held, 1, resume_accept)], end: "Succeeded AcceptedUnproven", effects: "add-finalizer cordon evict create-action-pod uncordon delete-action-pod remove-finalizer", node: "schedulable", messages: "started:info held:critical finished:warning", text: "anna accepted the run before the cluster settled" },
    Row { name: "resumed unsettled: held again", spec: reboot, setup: healthy, events: &[(Settling, 0, rebuilt::<10>), (Held, 1, resume)], end: "Held NotSettled", effects: UNCORDONED, node: "schedulable", messages: "started:info held:critical held:critical", text: "longhorn-volumes" },
    Row { name: "another node fails while settling", spec: reboot, setup: healthy, events: &[(Settling, 0, other_down)], end: "Held NotSettled", effects: UNCORDONED, node: "schedulable", messages: "started:info incident:critical held:critical", text: "nodes-ready (NodeNotReady)" },
    Row { name: "another reboot while settling", spec: reboot, setup: healthy, events: &[(Settling, 1, power_loss)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: WARNED, text: "the node rebooted again while the cluster was settling" },
    Row { name: "unreadable for a while", spec: reboot, setup: healthy, events: &[(Settling, 0, reads_fail), (Settling, 4, reads_recover)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info finished:info", text: " and verified" },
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
        (status.stopped_by.map(|by| by.reason).unwrap_or_default(), status.explanation.unwrap_or_default().cause)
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

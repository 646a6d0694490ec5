//! Tests of kured's grant (given, used, withdrawn, closed), its failed drains, and other actions alongside kured.

use serde_json::json;

use super::kured::*;
use super::simulation::Simulation;
use super::table::*;
use super::world::{Scene, TARGET, later};
use crate::api::Phase::{
    Acting, BackingOut, Cancelled, Cordoning, Draining, Failed, Held, Pending, Returning, Settling, Verifying,
};
use crate::api::SourceId;
use crate::api::v1alpha1::MaintenanceSpec;

const SUCCEEDED: &str = "add-finalizer cordon evict uncordon mark-proven remove-finalizer";
const CLOSED: &str = "add-finalizer cordon evict take-kured-lock uncordon release-kured-lock remove-finalizer";
const WITH_LOCK: &str = "add-finalizer take-kured-lock cordon evict create-action-pod uncordon mark-proven delete-action-pod release-kured-lock remove-finalizer";

// --- clusters ---

/// kured takes its lock 90s after the `go`.
fn slow(scene: &mut Scene) {
    scene.install(|kured| kured.slow = 90);
}

fn very_slow(scene: &mut Scene) {
    scene.install(|kured| kured.slow = 9000);
}

fn from_elsewhere(scene: &mut Scene) {
    scene.install(|kured| (kured.slow, kured.elsewhere) = (90, true));
}

fn no_reboot_request(scene: &mut Scene) {
    scene.install(|kured| kured.needs_reboot = false);
}

fn not_gated(scene: &mut Scene) {
    scene.install(|kured| kured.gated = false);
    pods_stay(scene);
}

fn drain_fails(scene: &mut Scene) {
    scene.install(|kured| kured.drains_fail = 1);
}

fn loses_response(scene: &mut Scene) {
    scene.install(|kured| kured.loses_response = true);
}

fn other_is_down(scene: &mut Scene) {
    scene.install(|_| {});
    scene.set_ready("worker3", false);
}

// --- events ---

/// Runs until kured has received `go` and is about to take its lock.
fn until_go(sim: &mut Simulation) {
    for _ in 0..200 {
        if sim.scene.is_under_way() {
            return;
        }
        sim.advance();
    }
    panic!("kured never received go: {}", sim.describe());
}

fn until_grant(sim: &mut Simulation) {
    sim.until_granted();
}

fn acquires(sim: &mut Simulation) {
    sim.scene.acquires_now();
}

fn lock_says_false(sim: &mut Simulation) {
    let mut lock = sim.scene.lock_value();
    assert_eq!(lock["nodeID"], TARGET, "{}", sim.describe());
    lock["metadata"]["unschedulable"] = json!(false);
    sim.scene.set_lock(Some(lock.to_string()));
}

fn lock_of_deleted_node(sim: &mut Simulation) {
    sim.scene.set_lock(Some(json!({"nodeID": "worker9", "created": "2026-11-01T00:00:00Z", "TTL": 0}).to_string()));
}

fn names_target(sim: &mut Simulation) {
    let entry =
        json!({"nodeID": TARGET, "metadata": {"unschedulable": false}, "created": "2026-11-30T00:59:00Z", "TTL": 0});
    sim.scene.set_lock(Some(entry.to_string()));
}

/// An ungated kured starts a reboot.
fn acts_without_grant(sim: &mut Simulation) {
    sim.scene.kured().gated = false;
    sim.scene.kured().needs_reboot = true;
    sim.scene.kured_checks_now();
}

fn uninstall(sim: &mut Simulation) {
    sim.scene.world.of(SourceId::DaemonSets).clear();
}

fn in_progress(sim: &mut Simulation) {
    sim.scene.annotate(TARGET, "weave.works/kured-reboot-in-progress", Some("2026-11-30T01:00:00Z".into()));
}

#[rustfmt::skip]
const TAKEN: &[Row] = &[
    Row { name: "kured remembered no cordon: its lock is corrected", spec: by_kured, setup: with_kured, events: &[(Returning, 0, lock_says_false)], end: "Succeeded Proven", effects: "add-finalizer cordon evict keep-cordon-in-kured-lock uncordon mark-proven remove-finalizer", node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "kured is slow to take its lock", spec: by_kured, setup: slow, events: &[], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "kured queries from an address that is not its own", spec: by_kured, setup: |scene| scene.install(|kured| kured.elsewhere = true), events: &[], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "kured does not query", spec: by_kured, setup: no_reboot_request, events: &[], end: "Failed ActionNotStarted", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "kured did not query maint within 2m30s after the cordon" },
    Row { name: "kured queries late", spec: by_kured, setup: no_reboot_request, events: &[(Acting, 9, kured_needs_reboot)], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "a new leader between go and lock", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 1, new_leader)], end: "Succeeded Proven", effects: "add-finalizer cordon evict cordon uncordon mark-proven remove-finalizer", node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "no leader while kured reboots", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, minutes), (Acting, 0, new_leader)], end: "Succeeded Proven", effects: "add-finalizer cordon evict cordon uncordon mark-proven remove-finalizer", node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "power loss while kured has the grant", spec: by_kured, setup: very_slow, events: &[(Acting, 0, until_go), (Acting, 0, power_loss)], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "power loss before the grant", spec: by_kured, setup: |scene| { with_kured(scene); pods_stay(scene); }, events: &[(Draining, 1, power_loss)], end: "Succeeded RebootedElsewhere", effects: SUCCEEDED, node: "schedulable", messages: WARNED, text: "the node rebooted before the action started" },
    Row { name: "kured's annotation is left", spec: by_kured, setup: with_kured, events: &[(Settling, 0, in_progress)], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: WARNED, text: "kubectl annotate node worker2 weave.works/kured-reboot-in-progress-" },
    Row { name: "manual, on a node that was already cordoned", spec: manual_by_kured, setup: |scene| { with_kured(scene); foreign_cordon(scene); scene.settings.kured.sentinel.image = "busybox@sha256:00".into(); }, events: &[], end: "Succeeded Proven", effects: "add-finalizer cordon evict mark-proven drop-owner remove-finalizer", node: "cordoned by kubectl", messages: WARNED, text: "was cordoned before the run and stays cordoned" },
];

/// Slow and failing runs that need no events. The crash test reuses them.
#[rustfmt::skip]
pub(super) const WITHOUT_EVENTS: &[Row] = &[
    Row { name: "kured does not act on its grant", spec: by_kured, setup: |scene| scene.install(|kured| kured.slow = 220), events: &[], end: "Failed ActionNotStarted", effects: CLOSED, node: "schedulable", messages: BACKED_OUT, text: "kured was granted the reboot but did not take its lock within 2m30s" },
    Row { name: "kured's reboot command fails once", spec: by_kured, setup: |scene| scene.install(|kured| kured.commands_fail = 1), events: &[], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: FINISHED, text: " and verified" },
];

#[rustfmt::skip]
const WITHOUT_GRANT: &[Row] = &[
    Row { name: "kured acts while draining: committed with a warning", spec: by_kured, setup: not_gated, events: &[], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: WARNED, text: "kured took its lock for the node without a grant" },
    Row { name: "before the cordon is written: kured removes its own cordon", spec: by_kured, setup: |scene| { no_reboot_request(scene); scene.settings.run.settle_for_seconds = 40; }, events: &[(Cordoning, 0, acts_without_grant)], end: "Succeeded Proven", effects: "add-finalizer mark-proven remove-finalizer", node: "schedulable", messages: WARNED, text: "kured took its lock for the node without a grant" },
    Row { name: "at hand-over, before any grant", spec: by_kured, setup: no_reboot_request, events: &[(Acting, 1, acts_without_grant)], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: WARNED, text: "kured took its lock for the node without a grant" },
    Row { name: "during the rollback", spec: by_kured, setup: no_reboot_request, events: &[(Acting, 1, cancel), (BackingOut, 0, acts_without_grant)], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: WARNED, text: "anna cancelled the run after commit" },
    Row { name: "a stale lock: the run does not start", spec: by_kured, setup: no_reboot_request, events: &[(Pending, 0, names_target)], end: "Pending ", effects: "", node: "schedulable", messages: "", text: "kured's lock already names the node: kured is rebooting it or left a stale lock (see: maint lock show)" },
    Row { name: "a manual run times out", spec: manual, setup: no_reboot_request, events: &[(Pending, 0, names_target)], end: "Cancelled StartTimeout", effects: "", node: "schedulable", messages: "backed-out:warning", text: "could not start within 1m: kured's lock already names the node" },
    Row { name: "another client writes the lock, and nothing reboots", spec: by_kured, setup: no_reboot_request, events: &[(Acting, 1, names_target)], end: "Held NodeDidNotReboot", effects: "add-finalizer cordon evict keep-cordon-in-kured-lock", node: "cordoned by maint, owned", messages: "started:info held:critical", text: "kured took its lock for the node without a grant" },
    Row { name: "and then removes it", spec: by_kured, setup: no_reboot_request, events: &[(Acting, 1, names_target), (Returning, 3, wipe_lock)], end: "Failed ActionFailed", effects: "add-finalizer cordon evict keep-cordon-in-kured-lock uncordon remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "kured released its lock without a reboot" },
];

#[rustfmt::skip]
const VOID: &[Row] = &[
    Row { name: "its drain fails: it has uncordoned", spec: by_kured, setup: drain_fails, events: &[], end: "Failed KuredDrainFailed", effects: "add-finalizer cordon evict take-kured-lock drop-owner release-kured-lock remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "kured's drain failed: it released its lock and uncordoned the node" },
    Row { name: "it restarts while draining: one more grant", spec: by_kured, setup: |scene| scene.install(|kured| kured.restarts_draining = 1), events: &[], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "its reboot command fails again: rolled back", spec: by_kured, setup: |scene| scene.install(|kured| kured.commands_fail = 9), events: &[], end: "Failed ActionFailed", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "kured released its lock for the second time without a reboot" },
    Row { name: "it restarted, and its drain fails", spec: by_kured, setup: |scene| scene.install(|kured| (kured.restarts_draining, kured.drains_fail) = (1, 0)), events: &[(Returning, 0, |_| {}), (Acting, 0, |sim| sim.scene.kured().drains_fail = 1)], end: "Failed KuredDrainFailed", effects: "add-finalizer cordon evict take-kured-lock drop-owner release-kured-lock remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "uncordoned the node" },
    Row { name: "cancelled meanwhile: not granted again", spec: by_kured, setup: |scene| scene.install(|kured| kured.restarts_draining = 1), events: &[(Returning, 0, cancel)], end: "Cancelled Cancelled", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "the lock is cleared, and kured continues", spec: by_kured, setup: |scene| scene.install(|kured| kured.drain_for = 30), events: &[(Returning, 1, wipe_lock)], end: "Succeeded Proven", effects: "add-finalizer cordon evict take-kured-lock uncordon mark-proven release-kured-lock remove-finalizer", node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "the lock is cleared, and the node does not come back", spec: by_kured, setup: |scene| { scene.install(|kured| kured.drain_for = 30); stays_down(scene); }, events: &[(Returning, 1, wipe_lock)], end: "Held NodeNotBack", effects: "add-finalizer cordon evict take-kured-lock", node: "cordoned by maint, owned", messages: HELD, text: "worker2 did not come back" },
    Row { name: "the lock disappears while the node is down: ignored", spec: by_kured, setup: with_kured, events: &[(Returning, 8, wipe_lock)], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "kured is uninstalled while its node is away", spec: by_kured, setup: with_kured, events: &[(Returning, 8, uninstall)], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "the lock cannot be read for a while", spec: by_kured, setup: with_kured, events: &[(Returning, 0, |sim| { sim.scene.cluster.unreadable.insert(SourceId::DaemonSets); }), (Returning, 4, reads_recover)], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: FINISHED, text: " and verified" },
];

#[rustfmt::skip]
const CLOSING: &[Row] = &[
    Row { name: "cancelled with the go under way", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, cancel)], end: "Cancelled Cancelled", effects: CLOSED, node: "schedulable", messages: BACKED_OUT, text: "maint holds kured's lock until kured on worker2 queries maint again, or its pod is replaced: kubectl \
         -n kube-system delete pod kured-x" },
    Row { name: "cancelled with a grant that kured never received", spec: by_kured, setup: with_kured, events: &[(Acting, 0, until_grant), (Acting, 0, kured_needs_no_reboot), (Acting, 0, cancel), (Cancelled, 1, kured_needs_reboot)], end: "Cancelled Cancelled", effects: CLOSED, node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "kured is faster than the cancel: committed", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, cancel), (BackingOut, 0, acquires)], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: WARNED, text: "anna cancelled the run after commit: maint still verifies the node" },
    Row { name: "deleted with the go under way", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, delete)], end: "Cancelled deleted", effects: CLOSED, node: "schedulable", messages: "", text: "" },
    Row { name: "hold with the go under way: the cordon stays", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, hold)], end: "Cancelled NodeOnHold", effects: "add-finalizer cordon evict take-kured-lock drop-owner release-kured-lock remove-finalizer", node: "cordoned by maint", messages: BACKED_OUT, text: "anna put the node on hold" },
    Row { name: "another node fails with the go under way", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, other_down)], end: "Failed OtherNodeUnavailable", effects: CLOSED, node: "schedulable", messages: BACKED_OUT, text: "worker3" },
    Row { name: "another client uncordons with the go under way", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, uncordon)], end: "Failed CordonRemoved", effects: "add-finalizer cordon evict take-kured-lock drop-owner release-kured-lock remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "another client uncordoned the node" },
    Row { name: "halt with the go under way: closed, node unchanged", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, halt)], end: "Acting ", effects: "add-finalizer cordon evict take-kured-lock", node: "cordoned by maint, owned", messages: "started:info", text: "halted by anna: the node is left unchanged until unhalt or cancel" },
    Row { name: "and continues after it with a new grant", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, halt), (Acting, 4, |sim| { unhalt(sim); sim.scene.kured().slow = 0; })], end: "Succeeded Proven", effects: "add-finalizer cordon evict take-kured-lock release-kured-lock uncordon mark-proven remove-finalizer", node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "halt while closing: closing continues, the rollback waits", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, other_down), (BackingOut, 0, halt)], end: "BackingOut OtherNodeUnavailable", effects: "add-finalizer cordon evict take-kured-lock", node: "cordoned by maint, owned", messages: "started:info", text: "waiting for unhalt or cancel: " },
    Row { name: "halt when only the lock is left", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, cancel), (Cancelled, 0, halt), (Cancelled, 30, unhalt)], end: "Cancelled Cancelled", effects: CLOSED, node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "a gate blocks for a while: closed, then granted again", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, no_dns), (Acting, 3, |sim| { reads_recover(sim); sim.scene.kured().slow = 0; })], end: "Succeeded Proven", effects: "add-finalizer cordon evict take-kured-lock release-kured-lock uncordon mark-proven remove-finalizer", node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "a gate blocks: closed, then rolled back", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, no_dns)], end: "Failed HandoverTimeout", effects: CLOSED, node: "schedulable", messages: BACKED_OUT, text: "gates did not pass within 2m30s" },
    Row { name: "another holder: it waits until the go is spent", spec: by_kured, setup: slow, events: &[(Acting, 0, until_go), (Acting, 0, foreign_lock), (Acting, 0, cancel)], end: "Cancelled Cancelled", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "another holder, and kured is silent", spec: by_kured, setup: very_slow, events: &[(Acting, 0, until_go), (Acting, 0, foreign_lock), (Acting, 0, cancel)], end: "BackingOut Cancelled", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: "started:info held:critical", text: "closing kured's grant; the node stays cordoned until then: worker3 holds kured's lock on DaemonSet \
         kube-system/kured (see: maint lock show)" },
    Row { name: "another holder releases the lock", spec: by_kured, setup: very_slow, events: &[(Acting, 0, until_go), (Acting, 0, foreign_lock), (Acting, 0, cancel), (BackingOut, 3, no_lock), (BackingOut, 0, |_| {}), (Cancelled, 3, kured_restarts)], end: "Cancelled Cancelled", effects: CLOSED, node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "a malformed lock is left alone", spec: by_kured, setup: very_slow, events: &[(Acting, 0, until_go), (Acting, 0, garble_lock), (Acting, 0, cancel)], end: "BackingOut Cancelled", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: "started:info held:critical", text: "kured's lock is not valid JSON" },
    Row { name: "the lock cannot be read: it waits", spec: by_kured, setup: very_slow, events: &[(Acting, 0, until_go), (Acting, 0, |sim| { sim.scene.cluster.unreadable.insert(SourceId::DaemonSets); }), (Acting, 0, cancel)], end: "BackingOut Cancelled", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: "started:info held:critical", text: "cannot read DaemonSets: 5 s" },
    Row { name: "kured is uninstalled: nothing is left to close", spec: by_kured, setup: very_slow, events: &[(Acting, 0, until_go), (Acting, 0, uninstall), (Acting, 0, cancel)], end: "Cancelled Cancelled", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "kured's process was replaced: spent", spec: by_kured, setup: very_slow, events: &[(Acting, 0, until_go), (Acting, 0, cancel), (Cancelled, 5, |sim| { kured_restarts(sim); kured_needs_no_reboot(sim); })], end: "Cancelled Cancelled", effects: CLOSED, node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "the node boots: spent", spec: by_kured, setup: very_slow, events: &[(Acting, 0, until_go), (Acting, 0, cancel), (Cancelled, 5, power_loss)], end: "Cancelled Cancelled", effects: CLOSED, node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "the node reboots before maint has the lock: kured may have done it", spec: by_kured, setup: very_slow, events: &[(Acting, 0, until_go), (Acting, 0, foreign_lock), (Acting, 0, cancel), (BackingOut, 2, power_loss), (Verifying, 1, no_lock)], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: WARNED, text: "anna cancelled the run after commit" },
    Row { name: "another Node object: spent", spec: by_kured, setup: very_slow, events: &[(Acting, 0, until_go), (Acting, 0, cancel), (Cancelled, 5, replace_node)], end: "Cancelled Cancelled", effects: CLOSED, node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "a query from another address counts after 15 minutes", spec: by_kured, setup: from_elsewhere, events: &[(Acting, 0, until_go), (Acting, 0, cancel), (Cancelled, 20, minutes), (Cancelled, 2, minutes), (Cancelled, 2, minutes), (Cancelled, 2, minutes)], end: "Cancelled Cancelled", effects: CLOSED, node: "schedulable", messages: "started:info backed-out:warning backed-out:warning backed-out:info", text: "worker2 no longer blocks other runs" },
    Row { name: "maint's lock entry vanishes before the go is spent: taken again", spec: by_kured, setup: very_slow, events: &[(Acting, 0, until_go), (Acting, 0, cancel), (Cancelled, 2, wipe_lock), (Cancelled, 2, kured_restarts)], end: "Cancelled Cancelled", effects: "add-finalizer cordon evict take-kured-lock uncordon take-kured-lock release-kured-lock remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
];

#[rustfmt::skip]
const ALONGSIDE_KURED: &[Row] = &[
    Row { name: "maint's lock entry vanishes while draining: taken again before anything else", spec: reboot, setup: |scene| { with_kured(scene); scene.cluster.pods = super::world::Pods::GoAfter(20); }, events: &[(Draining, 1, wipe_lock)], end: "Succeeded Proven", effects: "add-finalizer take-kured-lock cordon evict take-kured-lock create-action-pod uncordon mark-proven delete-action-pod release-kured-lock remove-finalizer", node: "schedulable", messages: WARNED, text: "maint lost kured's lock during the run and is taking it again" },
    Row { name: "maint's lock entry vanishes after commit", spec: reboot, setup: no_reboot_request, events: &[(Returning, 1, wipe_lock)], end: "Succeeded Proven", effects: "add-finalizer take-kured-lock cordon evict create-action-pod take-kured-lock uncordon mark-proven delete-action-pod release-kured-lock remove-finalizer", node: "schedulable", messages: WARNED, text: "maint lost kured's lock" },
    Row { name: "another takes it after commit: warned, and finished", spec: reboot, setup: no_reboot_request, events: &[(Returning, 1, |sim| { wipe_lock(sim); foreign_lock(sim); }), (Settling, 1, no_lock)], end: "Succeeded Proven", effects: "add-finalizer take-kured-lock cordon evict create-action-pod uncordon mark-proven take-kured-lock delete-action-pod release-kured-lock remove-finalizer", node: "schedulable", messages: WARNED, text: "and cannot take it again: worker3 holds kured's lock on DaemonSet kube-system/kured" },
    Row { name: "a deleted node's lock cannot be taken", spec: reboot, setup: no_reboot_request, events: &[(Pending, 0, lock_of_deleted_node)], end: "Failed HandoverTimeout", effects: "add-finalizer remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "cannot take kured's lock: worker9 holds kured's lock on DaemonSet kube-system/kured (see: maint lock show)" },
    Row { name: "cancelled: released", spec: reboot, setup: |scene| { no_reboot_request(scene); pods_stay(scene); }, events: &[(Draining, 1, cancel)], end: "Cancelled Cancelled", effects: "add-finalizer take-kured-lock cordon evict uncordon release-kured-lock remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "released after unhalt", spec: reboot, setup: |scene| { no_reboot_request(scene); pods_stay(scene); }, events: &[(Draining, 1, cancel), (Cancelled, 0, halt), (Cancelled, 3, unhalt)], end: "Cancelled Cancelled", effects: "add-finalizer take-kured-lock cordon evict uncordon release-kured-lock remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "held: maint keeps the lock", spec: reboot, setup: |scene| { no_reboot_request(scene); stays_down(scene); }, events: &[(Held, 1, wipe_lock)], end: "Held NodeNotBack", effects: "add-finalizer take-kured-lock cordon evict create-action-pod take-kured-lock", node: "cordoned by maint, owned", messages: "started:info held:critical", text: "maint lost kured's lock" },
    Row { name: "held and accepted: released", spec: reboot, setup: |scene| { no_reboot_request(scene); stays_down(scene); }, events: &[(Held, 1, cancel_accept)], end: "Cancelled AcceptedUnproven", effects: "add-finalizer take-kured-lock cordon evict create-action-pod uncordon delete-action-pod release-kured-lock remove-finalizer", node: "schedulable", messages: "started:info held:critical backed-out:warning", text: "accepted the node without verification" },
    Row { name: "kured with two slots: maint takes both", spec: reboot, setup: two_slots, events: &[], end: "Succeeded Proven", effects: WITH_LOCK, node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "an operator acts", spec: operator, setup: no_reboot_request, events: &[], end: "Succeeded Proven", effects: "add-finalizer take-kured-lock cordon evict uncordon mark-proven release-kured-lock remove-finalizer", node: "schedulable", messages: "started:info go:info finished:info", text: " and verified" },
    Row { name: "kured wants a reboot meanwhile, and cannot", spec: reboot, setup: |scene| scene.install(|kured| kured.gated = false), events: &[(Pending, 0, kured_needs_no_reboot), (Draining, 0, kured_needs_reboot)], end: "Succeeded Proven", effects: WITH_LOCK, node: "schedulable", messages: FINISHED, text: " and verified" },
];

#[rustfmt::skip]
const REQUESTS: &[Row] = &[
    Row { name: "the node booted since", spec: || MaintenanceSpec { boot_id: Some("boot-old".into()), ..by_kured() }, setup: with_kured, events: &[], end: "Cancelled WishWithdrawn", effects: "", node: "schedulable", messages: "backed-out:info", text: "the node rebooted after the request (boot boot-old then, boot-worker2 now)" },
    Row { name: "the same boot", spec: || MaintenanceSpec { boot_id: Some("boot-worker2".into()), ..by_kured() }, setup: with_kured, events: &[], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "kured no longer queries", spec: by_kured, setup: other_is_down, events: &[(Pending, 9, kured_needs_no_reboot), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 1, minutes)], end: "Cancelled WishWithdrawn", effects: "", node: "schedulable", messages: "backed-out:info", text: "kured has not queried maint since 2026-11-30T01:00:07Z, although it checks every 20s" },
    Row { name: "a new leader restarts the silence timer", spec: by_kured, setup: other_is_down, events: &[(Pending, 9, kured_needs_no_reboot), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 0, new_leader), (Pending, 1, minutes)], end: "Pending ", effects: "", node: "schedulable", messages: "", text: "waits: exclusive" },
    Row { name: "kured keeps querying", spec: by_kured, setup: other_is_down, events: &[(Pending, 9, minutes), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 1, minutes), (Pending, 1, minutes)], end: "Pending ", effects: "", node: "schedulable", messages: "", text: "waits: exclusive" },
    Row { name: "kured is not installed", spec: by_kured, setup: healthy, events: &[], end: "Failed ActionNotStarted", effects: "", node: "schedulable", messages: "backed-out:warning", text: "kured is not installed: no DaemonSet runs it" },
    Row { name: "kured only reboots", spec: || MaintenanceSpec { scope: "service-restart".into(), ..by_kured() }, setup: with_kured, events: &[], end: "Failed ActionNotStarted", effects: "", node: "schedulable", messages: "backed-out:warning", text: "kured can only reboot, and scope service-restart does not reboot" },
];

fn two_slots(scene: &mut Scene) {
    no_reboot_request(scene);
    let args = &mut scene.world.of(SourceId::DaemonSets)[0]["spec"]["template"]["spec"]["containers"][0]["args"];
    args.as_array_mut().expect("args").push(json!("--concurrency=2"));
}

fn with_command(scene: &mut Scene) {
    quiet_kured(scene);
    let args = &mut scene.world.of(SourceId::DaemonSets)[0]["spec"]["template"]["spec"]["containers"][0]["args"];
    args.as_array_mut().expect("args").push(json!("--reboot-sentinel-command=needs-restart"));
}

/// The node has kured's annotation, but no query has been recorded.
fn marked_and_silent(scene: &mut Scene) {
    no_reboot_request(scene);
    scene.annotate(TARGET, "weave.works/kured-reboot-in-progress", Some("2026-11-30T00:50:00Z".into()));
}

#[rustfmt::skip]
const MANUAL: &[Row] = &[
    Row { name: "kured requests the reboot itself and queries later: no sentinel pod is needed", spec: manual_by_kured, setup: marked_and_silent, events: &[(Pending, 2, kured_needs_reboot)], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: WARNED, text: "weave.works/kured-reboot-in-progress is still on the node" },
    Row { name: "kured's annotation is stale: nothing is drained", spec: manual_by_kured, setup: marked_and_silent, events: &[], end: "Cancelled StartTimeout", effects: "", node: "schedulable", messages: "backed-out:warning", text: "no query has confirmed kured's annotation" },
    Row { name: "the sentinel pod is not enabled", spec: manual_by_kured, setup: no_reboot_request, events: &[], end: "Failed ActionNotStarted", effects: "", node: "schedulable", messages: "backed-out:warning", text: "set [kured.sentinel] enabled = true, or choose another action" },
    Row { name: "kured uses a sentinel command", spec: manual_by_kured, setup: with_command, events: &[], end: "Failed ActionNotStarted", effects: "", node: "schedulable", messages: "backed-out:warning", text: "kured runs the command `needs-restart` (--reboot-sentinel-command) and reads no sentinel file" },
    Row { name: "kured requests the reboot itself: no sentinel is created", spec: manual_by_kured, setup: |scene| { quiet_kured(scene); scene.kured().needs_reboot = true; }, events: &[], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "the sentinel can be neither created nor removed", spec: manual_by_kured, setup: |scene| { quiet_kured(scene); scene.cluster.action_fails = true; }, events: &[], end: "Failed ActionNotStarted", effects: "add-finalizer cordon evict create-sentinel uncordon delete-sentinel-pod remove-sentinel delete-sentinel-pod remove-finalizer", node: "schedulable", messages: "started:info backed-out:warning backed-out:warning", text: "kured's sentinel could not be created" },
    Row { name: "cancelled before the grant: the file is removed", spec: manual_by_kured, setup: quiet_kured, events: &[(Acting, 5, cancel)], end: "Cancelled Cancelled", effects: "add-finalizer cordon evict create-sentinel uncordon delete-sentinel-pod remove-sentinel delete-sentinel-pod remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "cancelled with the go under way: kured is refused, then the file is removed, then the lock", spec: manual_by_kured, setup: |scene| { quiet_kured(scene); scene.kured().slow = 90; }, events: &[(Acting, 0, until_go), (Acting, 0, cancel)], end: "Cancelled Cancelled", effects: "add-finalizer cordon evict create-sentinel take-kured-lock uncordon delete-sentinel-pod remove-sentinel delete-sentinel-pod release-kured-lock remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "the reboot fails: the file is removed", spec: manual_by_kured, setup: |scene| { quiet_kured(scene); scene.kured().drains_fail = 1; }, events: &[], end: "Failed KuredDrainFailed", effects: "add-finalizer cordon evict create-sentinel take-kured-lock drop-owner delete-sentinel-pod remove-sentinel delete-sentinel-pod release-kured-lock remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "kured's drain failed" },
    Row { name: "power loss before kured queries: nothing is left of the file", spec: manual_by_kured, setup: quiet_kured, events: &[(Acting, 4, power_loss)], end: "Succeeded RebootedElsewhere", effects: "add-finalizer cordon evict create-sentinel uncordon mark-proven delete-sentinel-pod remove-finalizer", node: "schedulable", messages: WARNED, text: "rebooted before the action started" },
    Row { name: "halted: no sentinel", spec: manual_by_kured, setup: |scene| { quiet_kured(scene); pods_stay(scene); }, events: &[(Draining, 1, halt)], end: "Draining ", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: "started:info", text: "halted by anna" },
];

#[test]
fn grant_is_used() {
    check(TAKEN);
    check(WITHOUT_EVENTS);
}

#[test]
fn kured_acts_without_a_grant() {
    check(WITHOUT_GRANT);
}

#[test]
fn lock_is_released_without_a_reboot() {
    check(VOID);
}

#[test]
fn grant_is_withdrawn() {
    check(CLOSING);
}

#[test]
fn other_actions_alongside_kured() {
    check(ALONGSIDE_KURED);
}

#[test]
fn reboot_requests() {
    check(REQUESTS);
}

#[test]
fn sentinel_file() {
    check(MANUAL);
}

#[test]
fn second_grant_is_recorded_and_is_the_last() {
    let mut sim = Simulation::new(by_kured());
    sim.scene.install(|kured| kured.commands_fail = 9);
    sim.run();
    let status = sim.status();
    assert_eq!(status.kured.map(|kured| kured.grants), Some(2), "{}", sim.describe());
    assert!(status.timeline.iter().any(|entry| entry.message.ends_with("one more grant")), "{}", sim.describe());
    assert_eq!(sim.scene.kured().acquired, 2);
}

#[test]
fn forged_query_does_not_release_the_lock() {
    let mut sim = Simulation::new(by_kured());
    very_slow(&mut sim.scene);
    sim.run_until(Acting, 0);
    until_go(&mut sim);
    cancel(&mut sim);
    sim.run_until(Cancelled, 4);
    sim.scene.forge_query();
    for _ in 0..40 {
        sim.advance();
    }
    assert!(!sim.done && !sim.scene.lock_value()["maint"].is_null(), "{}", sim.describe());
    let message = sim.status().message;
    assert!(
        message.ends_with(
            "; still: maint holds kured's lock until kured on worker2 queries maint again, or its pod is replaced: \
         kubectl -n kube-system delete pod kured-x"
        ),
        "{message}"
    );
    sim.scene.now = later(sim.scene.now, 900);
    sim.run();
    assert!(sim.done, "{}", sim.describe());
    assert_eq!(sim.status().message, "cancelled by anna");
    sim.assert_nothing_left("forged");
}

#[test]
fn existing_sentinel_is_left_in_place() {
    let mut sim = Simulation::new(manual_by_kured());
    quiet_kured(&mut sim.scene);
    sim.run_until(Acting, 0);
    while !sim.effects.iter().any(|act| act == "create-sentinel") {
        sim.advance();
    }
    // The node requests a reboot itself before the pod runs.
    sim.scene.kured().needs_reboot = true;
    sim.advance();
    cancel(&mut sim);
    sim.run();
    assert_eq!(sim.phase(), Cancelled, "{}", sim.describe());
    assert!(sim.done && sim.scene.kured().needs_reboot && !sim.scene.kured().sentinel_by_maint, "{}", sim.describe());
    assert_ne!(sim.phase(), Failed);
}

#[rustfmt::skip]
const REPEATED: &[Row] = &[
    Row { name: "healthy", spec: by_kured, setup: loses_response, events: &[], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "a gate blocks for a while", spec: by_kured, setup: loses_response, events: &[(Returning, 0, garble_halt), (Returning, 6, unhalt)], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: FINISHED, text: " and verified" },
    Row { name: "another node is cordoned", spec: by_kured, setup: loses_response, events: &[(Returning, 0, other_cordoned)], end: "Held NodeDidNotReboot", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: HELD, text: "its boot ID is unchanged" },
    Row { name: "DNS is down", spec: by_kured, setup: loses_response, events: &[(Returning, 0, no_dns)], end: "Held NodeDidNotReboot", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: HELD, text: "its boot ID is unchanged" },
    Row { name: "a gate blocks after the grant", spec: by_kured, setup: loses_response, events: &[(Returning, 0, until_grant), (Returning, 0, other_cordoned)], end: "Held NodeDidNotReboot", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: HELD, text: "its boot ID is unchanged" },
    Row { name: "cancelled", spec: by_kured, setup: loses_response, events: &[(Returning, 0, cancel)], end: "Held NodeDidNotReboot", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: HELD, text: "its boot ID is unchanged" },
    Row { name: "resumed after the gates recovered", spec: by_kured, setup: loses_response, events: &[(Returning, 0, garble_halt), (Held, 1, unhalt), (Held, 1, resume)], end: "Succeeded Proven", effects: SUCCEEDED, node: "schedulable", messages: "started:info held:critical finished:info", text: " and verified" },
    Row { name: "grants end if the command does nothing", spec: by_kured, setup: |scene| { loses_response(scene); scene.kured().commands_do_nothing = 1; }, events: &[], end: "Held NodeDidNotReboot", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: HELD, text: "its boot ID is unchanged" },
    Row { name: "on hold", spec: by_kured, setup: loses_response, events: &[(Returning, 0, hold)], end: "Held NodeDidNotReboot", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: HELD, text: "its boot ID is unchanged" },
];

#[test]
fn kured_that_missed_its_own_lock_is_granted_again_if_the_gates_pass() {
    check(REPEATED);
}

#[test]
fn the_only_node_is_uncordoned_if_kured_drains_it_and_does_not_reboot() {
    for is_halted in [false, true] {
        let mut sim = Simulation::new(by_kured());
        sim.scene.install(|kured| kured.commands_do_nothing = 1);
        sim.run_until(Returning, 0);
        sim.scene.world.of(SourceId::Nodes).retain(|node| node["metadata"]["name"] == TARGET);
        if is_halted {
            halt(&mut sim);
        }
        sim.run_until(Held, 3);
        let (node, said) = match is_halted {
            true => ("cordoned by maint, owned", "stays cordoned"),
            false => ("schedulable", "is not cordoned by maint"),
        };
        assert_eq!(sim.scene.node_line(), node, "{}", sim.describe());
        assert!(sim.status().outbox[1].text.contains(said), "{}", sim.describe());
        unhalt(&mut sim);
        for _ in 0..3 {
            sim.advance();
        }
        assert_eq!((sim.scene.node_line().as_str(), sim.phase()), ("schedulable", Held), "{}", sim.describe());
        kured_restarts(&mut sim);
        resume(&mut sim);
        sim.run();
        let status = sim.status();
        assert_eq!((sim.phase(), status.outcome.as_str()), (Failed, "ActionFailed"), "{}", sim.describe());
        assert_eq!(sim.scene.kured().acquired, 1, "a node that is not drained gets no grant");
    }
}

#[test]
fn the_soak_overlaps_the_wait_for_the_lock() {
    for (soak, held) in [(60, 30), (20, 60)] {
        let mut sim = Simulation::new(manual_by_kured());
        quiet_kured(&mut sim.scene);
        sim.scene.settings.run.settle_for_seconds = soak;
        sim.run_until(Settling, 0);
        sim.scene.kured_goes_down();
        sim.scene.settings.gates.remove(&crate::api::GateId::Kured);
        let uncordoned = sim.scene.now;
        while sim.scene.now < later(uncordoned, held) {
            names_target(&mut sim);
            sim.advance();
            assert_eq!(sim.phase(), Settling, "{}", sim.describe());
        }
        sim.scene.set_lock(None);
        sim.run_until(crate::api::Phase::Succeeded, 0);
        let took = sim.scene.now.duration_since(uncordoned).as_secs();
        assert!((60..75).contains(&took), "{took}s: {}", sim.describe());
    }
}

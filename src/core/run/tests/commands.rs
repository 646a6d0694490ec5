//! Halt, hold, release, cancel, resume and deletion in every phase.

use super::simulation::{Crash, Simulation};
use super::table::*;
use crate::api::Phase::{Acting, BackingOut, Cordoning, Draining, Held, Pending, Returning, Settling, Verifying};

#[rustfmt::skip]
const HALT: &[Row] = &[
    Row { name: "before it starts", spec: reboot, setup: healthy, events: &[(Pending, 0, halt)], end: "Pending ", effects: "", node: "schedulable", messages: "", text: "control (Halted): anna halted maint" },
    Row { name: "while draining: the node is left unchanged, no deadline passes", spec: reboot, setup: pods_stay, events: &[(Draining, 1, halt)], end: "Draining ", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: "started:info", text: "halted by anna: the node is left unchanged until unhalt or cancel" },
    Row { name: "and continues after it", spec: reboot, setup: pods_stay, events: &[(Draining, 1, halt), (Draining, 3, minutes), (Draining, 3, unhalt), (Draining, 1, |sim| sim.scene.cluster.pods = super::world::Pods::GoAtOnce)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info finished:info", text: " and verified" },
    Row { name: "and cancel", spec: reboot, setup: pods_stay, events: &[(Draining, 1, halt), (Draining, 3, cancel)], end: "Cancelled Cancelled", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "a go is withdrawn", spec: unclaimed, setup: healthy, events: &[(Acting, 1, halt)], end: "Acting ", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: "started:info", text: "halted by anna" },
    Row { name: "the rollback waits too", spec: reboot, setup: pods_stay, events: &[(Draining, 0, other_down), (BackingOut, 0, halt)], end: "BackingOut OtherNodeUnavailable", effects: "add-finalizer cordon", node: "cordoned by maint, owned", messages: "started:info", text: "waiting for unhalt or cancel: " },
    Row { name: "the rollback continues after unhalt", spec: reboot, setup: pods_stay, events: &[(Draining, 0, other_down), (BackingOut, 0, halt), (BackingOut, 5, unhalt)], end: "Failed OtherNodeUnavailable", effects: "add-finalizer cordon uncordon remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "was not maintained: another node is unavailable\nAction needed\n- Cause: 1 other node is unavailable" },
    Row { name: "the rollback continues after a cancel", spec: reboot, setup: pods_stay, events: &[(Draining, 0, other_down), (BackingOut, 0, halt), (BackingOut, 5, cancel)], end: "Failed OtherNodeUnavailable", effects: "add-finalizer cordon uncordon remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "1 other node is unavailable" },
    Row { name: "an unreadable halt blocks the run and the rollback", spec: reboot, setup: pods_stay, events: &[(Draining, 1, garble_halt)], end: "BackingOut HandoverTimeout", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: "started:info", text: "waiting for unhalt or cancel: gates did not pass within 1m: control (ObservationMalformed)" },
    Row { name: "a new leader writes nothing under a halt that cannot be read", spec: reboot, setup: pods_stay, events: &[(Draining, 1, garble_halt), (Draining, 1, new_leader)], end: "BackingOut HandoverTimeout", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: "started:info", text: "waiting for unhalt or cancel: gates did not pass within 1m: control (ObservationMalformed)" },
    Row { name: "the cordon is gone under a halt: evaluated after it", spec: reboot, setup: pods_stay, events: &[(Draining, 1, halt), (Draining, 1, uncordon), (Draining, 2, unhalt)], end: "Failed CordonRemoved", effects: CORDON_KEPT, node: "schedulable", messages: BACKED_OUT, text: "another client uncordoned the node" },
    Row { name: "after commit: it observes, the uncordon waits", spec: reboot, setup: healthy, events: &[(Returning, 1, halt)], end: "Verifying ", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: "started:info", text: "verified; halted by anna: paused until unhalt" },
    Row { name: "after commit, unreadable: the same", spec: reboot, setup: healthy, events: &[(Returning, 1, garble_halt)], end: "Verifying ", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: "started:info", text: "verified; paused: the halt is not a valid halt document" },
    Row { name: "after commit, and unhalt", spec: reboot, setup: healthy, events: &[(Returning, 1, halt), (Verifying, 9, unhalt)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info finished:info", text: " and verified" },
    Row { name: "after commit a new leader writes nothing under a halt", spec: reboot, setup: healthy, events: &[(Returning, 1, halt), (Verifying, 1, new_leader)], end: "Verifying ", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: "started:info", text: "verified; halted by anna" },
    Row { name: "while settling: nothing is written", spec: reboot, setup: healthy, events: &[(Settling, 0, halt)], end: "Settling ", effects: "add-finalizer cordon evict create-action-pod uncordon", node: "schedulable", messages: "started:info", text: "settled; halted by anna: paused until unhalt" },
    Row { name: "while held: paused", spec: reboot, setup: stays_down, events: &[(Held, 0, halt), (Held, 1, cancel_accept)], end: "Held NodeNotBack", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: "started:info held:critical", text: "held; halted by anna: paused until unhalt" },
    Row { name: "while held, and unhalt", spec: reboot, setup: stays_down, events: &[(Held, 0, halt), (Held, 1, cancel_accept), (Held, 3, unhalt)], end: "Cancelled AcceptedUnproven", effects: "add-finalizer cordon evict create-action-pod uncordon delete-action-pod remove-finalizer", node: "schedulable", messages: "started:info held:critical backed-out:warning", text: "anna cancelled the run and accepted the node without verification" },
];

#[rustfmt::skip]
const HOLD: &[Row] = &[
    Row { name: "while draining: the cordon is left", spec: reboot, setup: pods_stay, events: &[(Draining, 1, hold)], end: "Cancelled NodeOnHold", effects: CORDON_KEPT, node: "cordoned by maint", messages: BACKED_OUT, text: "the node stays cordoned because of a hold" },
    Row { name: "while cordoning", spec: reboot, setup: healthy, events: &[(Cordoning, 0, hold)], end: "Cancelled NodeOnHold", effects: "add-finalizer remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "anna put the node on hold" },
    Row { name: "at hand-over", spec: unclaimed, setup: healthy, events: &[(Acting, 1, hold)], end: "Cancelled NodeOnHold", effects: CORDON_KEPT, node: "cordoned by maint", messages: BACKED_OUT, text: "anna put the node on hold" },
    Row { name: "during the rollback: the cordon is left", spec: reboot, setup: pods_stay, events: &[(Draining, 1, cancel), (BackingOut, 0, hold)], end: "Cancelled Cancelled", effects: CORDON_KEPT, node: "cordoned by maint", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "unreadable: waits, then the cordon is left", spec: reboot, setup: pods_stay, events: &[(Draining, 1, garble_hold)], end: "Failed HandoverTimeout", effects: CORDON_KEPT, node: "cordoned by maint", messages: BACKED_OUT, text: "the node stays cordoned: the hold is not a valid hold document" },
    Row { name: "after commit: verified, then held", spec: reboot, setup: healthy, events: &[(Returning, 1, hold)], end: "Held NodeOnHold", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: "started:info held:warning", text: "- Cause: verified, but anna put the node on hold until `maint release worker2`.\n- Effect: worker2 stays \
         cordoned, and its evicted pods can run only on other nodes. No other node reboots until this is resolved.\n- Fix: when \
         the node may be used again: `maint release worker2`.\n- Details: `maint show worker2-1` (NodeOnHold)\nmaint \
         release worker2" },
    Row { name: "after commit, and release", spec: reboot, setup: healthy, events: &[(Returning, 1, hold), (Held, 3, release)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info held:warning finished:info", text: " and verified" },
    Row { name: "after commit, release with when_healed = wait", spec: reboot, setup: |scene| scene.settings.run.when_healed = crate::config::WhenHealed::Wait, events: &[(Returning, 1, hold), (Held, 3, release)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info held:warning finished:info", text: " and verified" },
    Row { name: "after commit, unreadable", spec: reboot, setup: healthy, events: &[(Returning, 1, garble_hold)], end: "Held NodeOnHold", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: "started:info held:warning", text: "verified, but cannot determine whether the node is on hold: the hold is not a valid hold document" },
    Row { name: "resume comes after release", spec: reboot, setup: healthy, events: &[(Returning, 1, hold), (Held, 1, resume_accept)], end: "Held NodeOnHold", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: "started:info held:warning", text: "anna resumed the run while the node is on hold: run `maint release worker2` first" },
    Row { name: "cancel --accept leaves the cordon of a node on hold", spec: reboot, setup: healthy, events: &[(Returning, 1, hold), (Held, 1, cancel_accept)], end: "Cancelled AcceptedUnproven", effects: "add-finalizer cordon evict create-action-pod drop-owner delete-action-pod remove-finalizer", node: "cordoned by maint", messages: "started:info held:warning backed-out:warning", text: "accepted the node without verification; the node stays cordoned" },
];

#[rustfmt::skip]
const CANCEL: &[Row] = &[
    Row { name: "while draining", spec: reboot, setup: pods_stay, events: &[(Draining, 1, cancel)], end: "Cancelled Cancelled", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "worker2 was not maintained (Cancelled)\n- cancelled by anna" },
    Row { name: "at hand-over, the go is withdrawn", spec: unclaimed, setup: healthy, events: &[(Acting, 1, cancel)], end: "Cancelled Cancelled", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "the command was claimed first", spec: program, setup: healthy, events: &[(Acting, 1, |sim| { claim(sim); cancel(sim); sim.scene.start_action(); })], end: "Succeeded Proven", effects: "add-finalizer cordon evict uncordon mark-proven remove-finalizer", node: "schedulable", messages: WARNED, text: "anna cancelled the run after commit: maint still verifies the node" },
    Row { name: "the claim came during the rollback", spec: unclaimed, setup: healthy, events: &[(Acting, 1, cancel), (BackingOut, 0, |sim| { claim(sim); sim.scene.start_action(); })], end: "Succeeded Proven", effects: "add-finalizer cordon evict uncordon mark-proven remove-finalizer", node: "schedulable", messages: WARNED, text: "anna cancelled the run after commit" },
    Row { name: "the pod came during the rollback", spec: reboot, setup: healthy, events: &[(Acting, 1, offer_without_pod), (Acting, 0, cancel), (BackingOut, 3, late_pod)], end: "Succeeded Proven", effects: "add-finalizer cordon evict uncordon mark-proven delete-action-pod remove-finalizer", node: "schedulable", messages: WARNED, text: "anna cancelled the run after commit" },
    Row { name: "no pod came", spec: reboot, setup: healthy, events: &[(Acting, 1, offer_without_pod), (Acting, 0, cancel)], end: "Cancelled Cancelled", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "after commit", spec: reboot, setup: healthy, events: &[(Returning, 1, cancel)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: WARNED, text: "anna cancelled the run after commit: maint still verifies the node" },
    Row { name: "after the go: the operator is notified", spec: idle_operator, setup: healthy, events: &[(Returning, 1, cancel)], end: "Held NodeDidNotReboot", effects: "add-finalizer cordon evict", node: "cordoned by maint, owned", messages: "started:info go:info go:warning held:critical", text: "anna asked to cancel, but the run continues in case someone has acted" },
    Row { name: "after the go, with --accept", spec: idle_operator, setup: healthy, events: &[(Returning, 1, cancel_accept)], end: "Cancelled AcceptedUnproven", effects: ROLLED_BACK, node: "schedulable", messages: "started:info go:info backed-out:warning", text: "anna cancelled the run and accepted the node without verification" },
    Row { name: "after a `done` without a reboot, with --accept", spec: idle_operator, setup: healthy, events: &[(Returning, 1, report_done), (Returning, 1, cancel_accept)], end: "Cancelled AcceptedUnproven", effects: ROLLED_BACK, node: "schedulable", messages: "started:info go:info backed-out:warning", text: "anna cancelled the run and accepted" },
    Row { name: "after the go, with --accept during a halt", spec: idle_operator, setup: healthy, events: &[(Returning, 1, halt), (Returning, 1, cancel_accept), (Held, 2, unhalt)], end: "Cancelled AcceptedUnproven", effects: ROLLED_BACK, node: "schedulable", messages: "started:info go:info held:warning backed-out:warning", text: "the run ends after `maint unhalt`" },
    Row { name: "while verifying, --accept does not count", spec: reboot, setup: healthy, events: &[(Returning, 0, break_path), (Verifying, 1, cancel_accept)], end: "Held KubeletUnreachable", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: "started:info held:critical", text: "cancelled the run after commit" },
    Row { name: "while held", spec: reboot, setup: stays_down, events: &[(Held, 1, cancel)], end: "Held NodeNotBack", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: "started:info held:critical", text: "anna cancelled the run while it was held: the node is left unchanged until `maint cancel worker2-1 \
         --accept`" },
    Row { name: "while held, with --accept", spec: reboot, setup: stays_down, events: &[(Held, 1, cancel_accept)], end: "Cancelled AcceptedUnproven", effects: "add-finalizer cordon evict create-action-pod uncordon delete-action-pod remove-finalizer", node: "schedulable", messages: "started:info held:critical backed-out:warning", text: "anna cancelled the run and accepted the node without verification" },
    Row { name: "deleted while draining", spec: reboot, setup: pods_stay, events: &[(Draining, 1, delete)], end: "Cancelled deleted", effects: ROLLED_BACK, node: "schedulable", messages: "", text: "" },
    Row { name: "deleted after commit: retained until verified", spec: reboot, setup: healthy, events: &[(Returning, 1, delete)], end: "Succeeded deleted", effects: POD, node: "schedulable", messages: "", text: "" },
    Row { name: "deleted while held: kept", spec: reboot, setup: stays_down, events: &[(Held, 1, delete)], end: "Held NodeNotBack", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: "started:info held:critical", text: "the Maintenance was deleted after commit" },
];

/// The leader stores the offer, and its request for the pod stays in transit.
fn offer_without_pod(sim: &mut Simulation) {
    let (term, now) = (sim.scene.term, sim.scene.now);
    sim.crash = Some(Crash { effects_done: 0, before_write: false });
    sim.advance();
    (sim.scene.term, sim.scene.now) = (term, now);
}

fn late_pod(sim: &mut Simulation) {
    let effect = crate::run::Effect::CreateActionPod {
        name: "maint-worker2-1".into(),
        node: "worker2".into(),
        boot_id: "boot-worker2".into(),
    };
    sim.scene.perform(&effect).expect("created");
}

#[rustfmt::skip]
const RESUME: &[Row] = &[
    Row { name: "an early resume has no later effect", spec: reboot, setup: does_not_reboot, events: &[(Draining, 0, resume_accept)], end: "Held NodeDidNotReboot", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: "started:info held:critical", text: "the node is Ready, but its boot ID is unchanged after 1m40s" },
    Row { name: "retried and still broken: held again", spec: reboot, setup: does_not_reboot, events: &[(Held, 1, |sim| { sim.scene.pods_created.clear(); resume(sim); })], end: "Held NodeDidNotReboot", effects: "add-finalizer cordon evict create-action-pod delete-action-pod create-action-pod", node: "cordoned by maint, owned", messages: "started:info held:critical held:critical", text: "then retry: `maint resume" },
    Row { name: "--accept continues without verification", spec: reboot, setup: does_not_reboot, events: &[(Held, 1, resume_accept)], end: "Succeeded AcceptedUnproven", effects: "add-finalizer cordon evict create-action-pod uncordon delete-action-pod remove-finalizer", node: "schedulable", messages: "started:info held:critical finished:warning", text: "anna accepted the node without verification" },
    Row { name: "--accept while verifying", spec: reboot, setup: healthy, events: &[(Returning, 0, break_path), (Verifying, 1, resume_accept), (Settling, 1, repair_path)], end: "Succeeded AcceptedUnproven", effects: "add-finalizer cordon evict create-action-pod uncordon delete-action-pod remove-finalizer", node: "schedulable", messages: WARNED, text: "anna accepted the node without verification" },
    Row { name: "--accept twice: unverified, then unsettled", spec: reboot, setup: healthy, events: &[(Returning, 0, break_path), (Held, 1, resume_accept), (Held, 0, |_| {}), (Settling, 0, |_| {}), (Held, 1, |sim| sim.edit_spec(|spec| spec.resume = super::simulation::operator_command(true).map(|command| crate::api::v1alpha1::OperatorCommand { by: "bert".into(), ..command })))], end: "Succeeded AcceptedUnproven", effects: "add-finalizer cordon evict create-action-pod uncordon delete-action-pod remove-finalizer", node: "schedulable", messages: "started:info held:critical held:critical finished:warning", text: "anna (as bert) accepted the run before the cluster settled" },
    Row { name: "--accept leaves an existing cordon", spec: manual, setup: |scene| { foreign_cordon(scene); does_not_reboot(scene); }, events: &[(Held, 1, resume_accept)], end: "Succeeded AcceptedUnproven", effects: "add-finalizer cordon evict create-action-pod drop-owner delete-action-pod remove-finalizer", node: "cordoned by kubectl", messages: "started:info held:critical finished:warning", text: "was cordoned before the run and stays cordoned" },
    Row { name: "when_healed = wait stays held", spec: reboot, setup: |scene| scene.settings.run.when_healed = crate::config::WhenHealed::Wait, events: &[(Returning, 0, break_path), (Held, 2, repair_path)], end: "Held KubeletUnreachable", effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: "started:info held:critical", text: "\nmaint explain KubeletUnreachable" },
    Row { name: "until the operator resumes", spec: reboot, setup: |scene| scene.settings.run.when_healed = crate::config::WhenHealed::Wait, events: &[(Returning, 0, break_path), (Held, 2, repair_path), (Held, 2, resume)], end: "Succeeded Proven", effects: POD, node: "schedulable", messages: "started:info held:critical finished:info", text: " and verified" },
];

#[test]
fn halts() {
    check(HALT);
}

#[test]
fn holds() {
    check(HOLD);
}

#[test]
fn cancels_and_deletions() {
    check(CANCEL);
}

#[test]
fn resumes() {
    check(RESUME);
}

#[test]
fn a_run_still_waits_for_the_user_after_a_done_without_a_reboot() {
    let mut sim = Simulation::new(idle_operator());
    sim.run_until(Returning, 1);
    report_done(&mut sim);
    sim.advance();
    let step = sim.scene.maintenance.expect("a Maintenance").next_steps().remove(0);
    assert_eq!((step.required, step.command.as_str()), (true, "maint cancel worker2-1 --accept"));
}

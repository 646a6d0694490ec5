//! Halt, hold, release, cancel, resume and deletion in every phase.

use super::simulation::{Crash, Simulation};
use super::table::*;
use crate::api::Phase::{Acting, BackingOut, Cordoning, Draining, Held, Pending, Returning, Settling, Verifying};

const HALT: &[Row] = &[
    case("before it starts").events(&[(Pending, 0, halt)]).stays_pending().says("control (Halted): anna halted maint"),
    case("while draining: the node is left unchanged, no deadline passes")
        .setup(pods_stay)
        .events(&[(Draining, 1, halt)])
        .ends_in("Draining", "")
        .effects("add-finalizer cordon evict")
        .node("cordoned by maint, owned")
        .messages("started:info")
        .says("halted by anna: the node is left unchanged until unhalt or cancel"),
    case("and continues after it")
        .setup(pods_stay)
        .events(&[
            (Draining, 1, halt),
            (Draining, 3, minutes),
            (Draining, 3, unhalt),
            (Draining, 1, |sim| sim.scene.cluster.pods = super::world::Pods::GoAtOnce),
        ])
        .succeeds()
        .says(" and verified"),
    case("and cancel")
        .setup(pods_stay)
        .events(&[(Draining, 1, halt), (Draining, 3, cancel)])
        .is_cancelled("Cancelled")
        .says("cancelled by anna"),
    case("a go is withdrawn")
        .spec(unclaimed)
        .events(&[(Acting, 1, halt)])
        .ends_in("Acting", "")
        .effects("add-finalizer cordon evict")
        .node("cordoned by maint, owned")
        .messages("started:info")
        .says("halted by anna"),
    case("the rollback waits too")
        .setup(pods_stay)
        .events(&[(Draining, 0, other_down), (BackingOut, 0, halt)])
        .ends_in("BackingOut", "OtherNodeUnavailable")
        .effects("add-finalizer cordon")
        .node("cordoned by maint, owned")
        .messages("started:info")
        .says("waiting for unhalt or cancel: "),
    case("the rollback continues after unhalt")
        .setup(pods_stay)
        .events(&[(Draining, 0, other_down), (BackingOut, 0, halt), (BackingOut, 5, unhalt)])
        .rolls_back("OtherNodeUnavailable")
        .effects("add-finalizer cordon uncordon remove-finalizer")
        .says(
            "was not maintained: another node is unavailable\nAction needed\n- Cause: 1 other node is \
             unavailable",
        ),
    case("the rollback continues after a cancel")
        .setup(pods_stay)
        .events(&[(Draining, 0, other_down), (BackingOut, 0, halt), (BackingOut, 5, cancel)])
        .rolls_back("OtherNodeUnavailable")
        .effects("add-finalizer cordon uncordon remove-finalizer")
        .says("1 other node is unavailable"),
    case("an unreadable halt blocks the run and the rollback")
        .setup(pods_stay)
        .events(&[(Draining, 1, garble_halt)])
        .ends_in("BackingOut", "HandoverTimeout")
        .effects("add-finalizer cordon evict")
        .node("cordoned by maint, owned")
        .messages("started:info")
        .says("waiting for unhalt or cancel: gates did not pass within 1m: control (ObservationMalformed)"),
    case("a new leader writes nothing under a halt that cannot be read")
        .setup(pods_stay)
        .events(&[(Draining, 1, garble_halt), (Draining, 1, new_leader)])
        .ends_in("BackingOut", "HandoverTimeout")
        .effects("add-finalizer cordon evict")
        .node("cordoned by maint, owned")
        .messages("started:info")
        .says("waiting for unhalt or cancel: gates did not pass within 1m: control (ObservationMalformed)"),
    case("the cordon is gone under a halt: evaluated after it")
        .setup(pods_stay)
        .events(&[(Draining, 1, halt), (Draining, 1, uncordon), (Draining, 2, unhalt)])
        .rolls_back("CordonRemoved")
        .effects(CORDON_KEPT)
        .says("another client uncordoned the node"),
    case("after commit: it observes, the uncordon waits")
        .events(&[(Returning, 1, halt)])
        .ends_in("Verifying", "")
        .effects(UP_TO_ACTION)
        .node("cordoned by maint, owned")
        .messages("started:info")
        .says("verified; halted by anna: paused until unhalt"),
    case("after commit, unreadable: the same")
        .events(&[(Returning, 1, garble_halt)])
        .ends_in("Verifying", "")
        .effects(UP_TO_ACTION)
        .node("cordoned by maint, owned")
        .messages("started:info")
        .says("verified; paused: the halt is not a valid halt document"),
    case("after commit, and unhalt")
        .events(&[(Returning, 1, halt), (Verifying, 9, unhalt)])
        .succeeds()
        .says(" and verified"),
    case("after commit a new leader writes nothing under a halt")
        .events(&[(Returning, 1, halt), (Verifying, 1, new_leader)])
        .ends_in("Verifying", "")
        .effects(UP_TO_ACTION)
        .node("cordoned by maint, owned")
        .messages("started:info")
        .says("verified; halted by anna"),
    case("while settling: nothing is written")
        .events(&[(Settling, 0, halt)])
        .ends_in("Settling", "")
        .effects("add-finalizer cordon evict create-action-pod uncordon")
        .messages("started:info")
        .says("settled; halted by anna: paused until unhalt"),
    case("while held: paused")
        .setup(stays_down)
        .events(&[(Held, 0, halt), (Held, 1, cancel_accept)])
        .is_held("NodeNotBack")
        .says("held; halted by anna: paused until unhalt"),
    case("while held, and unhalt")
        .setup(stays_down)
        .events(&[(Held, 0, halt), (Held, 1, cancel_accept), (Held, 3, unhalt)])
        .is_cancelled("AcceptedUnproven")
        .effects("add-finalizer cordon evict create-action-pod uncordon delete-action-pod remove-finalizer")
        .messages("started:info held:critical backed-out:warning")
        .says("anna cancelled the run and accepted the node without verification"),
];

const HOLD: &[Row] = &[
    case("while draining: the cordon is left")
        .setup(pods_stay)
        .events(&[(Draining, 1, hold)])
        .is_cancelled("NodeOnHold")
        .effects(CORDON_KEPT)
        .node("cordoned by maint")
        .says("the node stays cordoned because of a hold"),
    case("while cordoning")
        .events(&[(Cordoning, 0, hold)])
        .is_cancelled("NodeOnHold")
        .effects("add-finalizer remove-finalizer")
        .says("anna put the node on hold"),
    case("at hand-over")
        .spec(unclaimed)
        .events(&[(Acting, 1, hold)])
        .is_cancelled("NodeOnHold")
        .effects(CORDON_KEPT)
        .node("cordoned by maint")
        .says("anna put the node on hold"),
    case("during the rollback: the cordon is left")
        .setup(pods_stay)
        .events(&[(Draining, 1, cancel), (BackingOut, 0, hold)])
        .is_cancelled("Cancelled")
        .effects(CORDON_KEPT)
        .node("cordoned by maint")
        .says("cancelled by anna"),
    case("unreadable: waits, then the cordon is left")
        .setup(pods_stay)
        .events(&[(Draining, 1, garble_hold)])
        .rolls_back("HandoverTimeout")
        .effects(CORDON_KEPT)
        .node("cordoned by maint")
        .says("the node stays cordoned: the hold is not a valid hold document"),
    case("after commit: verified, then held")
        .events(&[(Returning, 1, hold)])
        .is_held("NodeOnHold")
        .messages("started:info held:warning")
        .says(
            "- Cause: verified, but anna put the node on hold until `maint release worker2`.\n- Effect: \
             worker2 stays cordoned. No other node reboots \
             until this is resolved.\n- Fix: when the node may be used again: `maint release worker2`.\n- \
             Details: `maint show worker2-1` (NodeOnHold)\nmaint release worker2",
        ),
    case("after commit, and release")
        .events(&[(Returning, 1, hold), (Held, 3, release)])
        .succeeds()
        .messages("started:info held:warning finished:info")
        .says(" and verified"),
    case("after commit, release with when_healed = wait")
        .setup(|scene| scene.settings.run.when_healed = crate::config::WhenHealed::Wait)
        .events(&[(Returning, 1, hold), (Held, 3, release)])
        .succeeds()
        .messages("started:info held:warning finished:info")
        .says(" and verified"),
    case("after commit, unreadable")
        .events(&[(Returning, 1, garble_hold)])
        .is_held("NodeOnHold")
        .messages("started:info held:warning")
        .says(
            "verified, but cannot determine whether the node is on hold: the hold is not a valid hold \
             document",
        ),
    case("resume comes after release")
        .events(&[(Returning, 1, hold), (Held, 1, resume_accept)])
        .is_held("NodeOnHold")
        .messages("started:info held:warning")
        .says("anna resumed the run while the node is on hold: run `maint release worker2` first"),
    case("cancel --accept leaves the cordon of a node on hold")
        .events(&[(Returning, 1, hold), (Held, 1, cancel_accept)])
        .is_cancelled("AcceptedUnproven")
        .effects("add-finalizer cordon evict create-action-pod drop-owner delete-action-pod remove-finalizer")
        .node("cordoned by maint")
        .messages("started:info held:warning backed-out:warning")
        .says("accepted the node without verification; the node stays cordoned"),
];

const CANCEL: &[Row] = &[
    case("while draining")
        .setup(pods_stay)
        .events(&[(Draining, 1, cancel)])
        .is_cancelled("Cancelled")
        .says("worker2 was not maintained (Cancelled)\n- cancelled by anna"),
    case("at hand-over, the go is withdrawn")
        .spec(unclaimed)
        .events(&[(Acting, 1, cancel)])
        .is_cancelled("Cancelled")
        .says("cancelled by anna"),
    case("the command was claimed first")
        .spec(program)
        .events(&[(Acting, 1, |sim| {
            claim(sim);
            cancel(sim);
            sim.scene.start_action();
        })])
        .succeeds()
        .effects("add-finalizer cordon evict uncordon mark-proven remove-finalizer")
        .messages(WARNED)
        .says("anna asked to cancel the run too late: maint still verifies the node"),
    case("the claim came during the rollback")
        .spec(unclaimed)
        .events(&[
            (Acting, 1, cancel),
            (BackingOut, 0, |sim| {
                claim(sim);
                sim.scene.start_action();
            }),
        ])
        .succeeds()
        .effects("add-finalizer cordon evict uncordon mark-proven remove-finalizer")
        .messages(WARNED)
        .says("anna asked to cancel the run too late"),
    case("the pod came during the rollback")
        .events(&[(Acting, 1, offer_without_pod), (Acting, 0, cancel), (BackingOut, 3, late_pod)])
        .succeeds()
        .effects("add-finalizer cordon evict uncordon mark-proven delete-action-pod remove-finalizer")
        .messages(WARNED)
        .says("anna asked to cancel the run too late"),
    case("no pod came")
        .events(&[(Acting, 1, offer_without_pod), (Acting, 0, cancel)])
        .is_cancelled("Cancelled")
        .says("cancelled by anna"),
    case("after commit")
        .events(&[(Returning, 1, cancel)])
        .succeeds()
        .messages(WARNED)
        .says("anna asked to cancel the run too late: maint still verifies the node"),
    case("after the go: the operator is notified")
        .spec(idle_operator)
        .events(&[(Returning, 1, cancel)])
        .is_held("NodeDidNotReboot")
        .effects("add-finalizer cordon evict")
        .messages("started:info go:info go:warning held:critical")
        .says("anna asked to cancel, but the run continues in case someone has acted"),
    case("after the go, with --accept")
        .spec(idle_operator)
        .events(&[(Returning, 1, cancel_accept)])
        .is_cancelled("AcceptedUnproven")
        .messages("started:info go:info backed-out:warning")
        .says("anna cancelled the run and accepted the node without verification"),
    case("after a `done` without a reboot, with --accept")
        .spec(idle_operator)
        .events(&[(Returning, 1, report_done), (Returning, 1, cancel_accept)])
        .is_cancelled("AcceptedUnproven")
        .messages("started:info go:info backed-out:warning")
        .says("anna cancelled the run and accepted"),
    case("after the go, with --accept during a halt")
        .spec(idle_operator)
        .events(&[(Returning, 1, halt), (Returning, 1, cancel_accept), (Held, 2, unhalt)])
        .is_cancelled("AcceptedUnproven")
        .messages("started:info go:info held:warning backed-out:warning")
        .says("the run ends after `maint unhalt`"),
    case("while verifying, --accept does not count")
        .events(&[(Returning, 0, break_path), (Verifying, 1, cancel_accept)])
        .is_held("KubeletUnreachable")
        .says("asked to cancel the run too late"),
    case("while held").setup(stays_down).events(&[(Held, 1, cancel)]).is_held("NodeNotBack").says(
        "anna cancelled the run while it was held: the node is left unchanged until `maint cancel \
             worker2-1 --accept`",
    ),
    case("while held, with --accept")
        .setup(stays_down)
        .events(&[(Held, 1, cancel_accept)])
        .is_cancelled("AcceptedUnproven")
        .effects("add-finalizer cordon evict create-action-pod uncordon delete-action-pod remove-finalizer")
        .messages("started:info held:critical backed-out:warning")
        .says("anna cancelled the run and accepted the node without verification"),
    case("deleted while draining")
        .setup(pods_stay)
        .events(&[(Draining, 1, delete)])
        .is_cancelled("deleted")
        .messages(""),
    case("deleted after commit: retained until verified")
        .events(&[(Returning, 1, delete)])
        .succeeds_as("deleted")
        .messages(""),
    case("deleted while held: kept")
        .setup(stays_down)
        .events(&[(Held, 1, delete)])
        .is_held("NodeNotBack")
        .says("the Maintenance was deleted after commit"),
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

const RESUME: &[Row] = &[
    case("an early resume has no later effect")
        .setup(does_not_reboot)
        .events(&[(Draining, 0, resume_accept)])
        .is_held("NodeDidNotReboot")
        .says("the node is Ready, but its boot ID is unchanged after 1m40s"),
    case("retried and still broken: held again")
        .setup(does_not_reboot)
        .events(&[(Held, 1, |sim| {
            sim.scene.pods_created.clear();
            resume(sim);
        })])
        .is_held("NodeDidNotReboot")
        .effects("add-finalizer cordon evict create-action-pod delete-action-pod create-action-pod")
        .messages("started:info held:critical held:critical")
        .says("then retry: `maint resume"),
    case("--accept continues without verification")
        .setup(does_not_reboot)
        .events(&[(Held, 1, resume_accept)])
        .succeeds_as("AcceptedUnproven")
        .effects("add-finalizer cordon evict create-action-pod uncordon delete-action-pod remove-finalizer")
        .messages("started:info held:critical finished:warning")
        .says("anna accepted the node without verification"),
    case("--accept while verifying")
        .events(&[(Returning, 0, break_path), (Verifying, 1, resume_accept), (Settling, 1, repair_path)])
        .succeeds_as("AcceptedUnproven")
        .effects("add-finalizer cordon evict create-action-pod uncordon delete-action-pod remove-finalizer")
        .messages(WARNED)
        .says("anna accepted the node without verification"),
    case("--accept twice: unverified, then unsettled")
        .events(&[
            (Returning, 0, break_path),
            (Held, 1, resume_accept),
            (Held, 0, |_| {}),
            (Settling, 0, |_| {}),
            (Held, 1, |sim| {
                sim.edit_spec(|spec| {
                    spec.resume = super::simulation::operator_command(true)
                        .map(|command| crate::api::v1alpha1::OperatorCommand { by: "bert".into(), ..command });
                });
            }),
        ])
        .succeeds_as("AcceptedUnproven")
        .effects("add-finalizer cordon evict create-action-pod uncordon delete-action-pod remove-finalizer")
        .messages("started:info held:critical held:critical finished:warning")
        .says("anna (as bert) accepted the run before the cluster settled"),
    case("--accept leaves an existing cordon")
        .spec(manual)
        .setup(|scene| {
            foreign_cordon(scene);
            does_not_reboot(scene);
        })
        .events(&[(Held, 1, resume_accept)])
        .succeeds_as("AcceptedUnproven")
        .effects("add-finalizer cordon evict create-action-pod drop-owner delete-action-pod remove-finalizer")
        .node("cordoned by kubectl")
        .messages("started:info held:critical finished:warning")
        .says("was cordoned before the run and stays cordoned"),
    case("when_healed = wait stays held")
        .setup(|scene| scene.settings.run.when_healed = crate::config::WhenHealed::Wait)
        .events(&[(Returning, 0, break_path), (Held, 2, repair_path)])
        .is_held("KubeletUnreachable")
        .says("\nmaint explain KubeletUnreachable"),
    case("until the operator resumes")
        .setup(|scene| scene.settings.run.when_healed = crate::config::WhenHealed::Wait)
        .events(&[(Returning, 0, break_path), (Held, 2, repair_path), (Held, 2, resume)])
        .succeeds()
        .messages("started:info held:critical finished:info")
        .says(" and verified"),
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
    assert_eq!((step.required, step.command.line()), (true, "maint cancel worker2-1 --accept"));
}

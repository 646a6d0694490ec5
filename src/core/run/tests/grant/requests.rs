//! Requests by kured and by a user, and other actions beside kured.

use super::*;

const ALONGSIDE_KURED: &[Row] = &[
    case("maint's lock entry vanishes while draining: taken again before anything else")
        .setup(|scene| {
            with_kured(scene);
            scene.cluster.pods = crate::run::tests::world::Pods::GoAfter(20);
        })
        .events(&[(Draining, 1, wipe_lock)])
        .succeeds()
        .effects(
            "add-finalizer take-kured-lock cordon evict take-kured-lock create-action-pod uncordon \
             mark-proven delete-action-pod release-kured-lock remove-finalizer",
        )
        .messages(WARNED)
        .says("maint lost kured's lock during the run and is taking it again"),
    case("maint's lock entry vanishes after commit")
        .setup(no_reboot_request)
        .events(&[(Returning, 1, wipe_lock)])
        .succeeds()
        .effects(
            "add-finalizer take-kured-lock cordon evict create-action-pod take-kured-lock uncordon \
             mark-proven delete-action-pod release-kured-lock remove-finalizer",
        )
        .messages(WARNED)
        .says("maint lost kured's lock"),
    case("another takes it after commit: warned, and finished")
        .setup(no_reboot_request)
        .events(&[
            (Returning, 1, |sim| {
                wipe_lock(sim);
                foreign_lock(sim);
            }),
            (Settling, 1, no_lock),
        ])
        .succeeds()
        .effects(
            "add-finalizer take-kured-lock cordon evict create-action-pod uncordon mark-proven \
             take-kured-lock delete-action-pod release-kured-lock remove-finalizer",
        )
        .messages(WARNED)
        .says("and cannot take it again: worker3 holds kured's lock on DaemonSet kube-system/kured"),
    case("a deleted node's lock cannot be taken")
        .setup(no_reboot_request)
        .events(&[(Pending, 0, lock_of_deleted_node)])
        .rolls_back("HandoverTimeout")
        .effects("add-finalizer remove-finalizer")
        .says(
            "cannot take kured's lock: worker9 holds kured's lock on DaemonSet kube-system/kured (see `maint \
             lock show`)",
        ),
    case("cancelled: released")
        .setup(|scene| {
            no_reboot_request(scene);
            pods_stay(scene);
        })
        .events(&[(Draining, 1, cancel)])
        .is_cancelled("Cancelled")
        .effects("add-finalizer take-kured-lock cordon evict uncordon release-kured-lock remove-finalizer")
        .says("cancelled by anna"),
    case("released after unhalt")
        .setup(|scene| {
            no_reboot_request(scene);
            pods_stay(scene);
        })
        .events(&[(Draining, 1, cancel), (Cancelled, 0, halt), (Cancelled, 3, unhalt)])
        .is_cancelled("Cancelled")
        .effects("add-finalizer take-kured-lock cordon evict uncordon release-kured-lock remove-finalizer")
        .says("cancelled by anna"),
    case("held: maint keeps the lock")
        .setup(|scene| {
            no_reboot_request(scene);
            stays_down(scene);
        })
        .events(&[(Held, 1, wipe_lock)])
        .is_held("NodeNotBack")
        .effects("add-finalizer take-kured-lock cordon evict create-action-pod take-kured-lock")
        .says("maint lost kured's lock"),
    case("held and accepted: released")
        .setup(|scene| {
            no_reboot_request(scene);
            stays_down(scene);
        })
        .events(&[(Held, 1, cancel_accept)])
        .is_cancelled("AcceptedUnproven")
        .effects(
            "add-finalizer take-kured-lock cordon evict create-action-pod uncordon delete-action-pod \
             release-kured-lock remove-finalizer",
        )
        .messages("started:info held:critical backed-out:warning")
        .says("accepted the node without verification"),
    case("kured with two slots: maint takes both").setup(two_slots).succeeds().effects(WITH_LOCK).says(" and verified"),
    case("an operator acts")
        .spec(operator)
        .setup(no_reboot_request)
        .succeeds()
        .effects(
            "add-finalizer take-kured-lock cordon evict uncordon mark-proven release-kured-lock \
             remove-finalizer",
        )
        .messages("started:info go:info finished:info")
        .says(" and verified"),
    case("kured wants a reboot meanwhile, and cannot")
        .setup(|scene| scene.install(|kured| kured.gated = false))
        .events(&[(Pending, 0, kured_needs_no_reboot), (Draining, 0, kured_needs_reboot)])
        .succeeds()
        .effects(WITH_LOCK)
        .says(" and verified"),
];

const REQUESTS: &[Row] = &[
    case("the node booted since")
        .spec(|| MaintenanceSpec { boot_id: Some("boot-old".into()), ..by_kured() })
        .setup(with_kured)
        .is_cancelled("WishWithdrawn")
        .effects("")
        .messages("backed-out:info")
        .says("the node rebooted after the request"),
    case("the same boot")
        .spec(|| MaintenanceSpec { boot_id: Some("boot-worker2".into()), ..by_kured() })
        .setup(with_kured)
        .succeeds()
        .effects(SUCCEEDED)
        .says(" and verified"),
    case("kured no longer queries")
        .spec(by_kured)
        .setup(other_is_down)
        .events(&[
            (Pending, 9, kured_needs_no_reboot),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
        ])
        .is_cancelled("WishWithdrawn")
        .effects("")
        .messages("backed-out:info")
        .says("kured has not queried maint since 2026-11-30T01:00:07Z, although it checks every 20s"),
    case("a new leader restarts the silence timer")
        .spec(by_kured)
        .setup(other_is_down)
        .events(&[
            (Pending, 9, kured_needs_no_reboot),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 0, new_leader),
            (Pending, 1, minutes),
        ])
        .stays_pending()
        .says("waits: exclusive"),
    case("kured keeps querying")
        .spec(by_kured)
        .setup(other_is_down)
        .events(&[
            (Pending, 9, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
            (Pending, 1, minutes),
        ])
        .stays_pending()
        .says("waits: exclusive"),
    case("kured is not installed")
        .spec(by_kured)
        .rolls_back("ActionNotStarted")
        .effects("")
        .messages("backed-out:warning")
        .says("kured is not installed: no DaemonSet runs it"),
    case("kured only reboots")
        .spec(|| MaintenanceSpec { scope: "service-restart".into(), ..by_kured() })
        .setup(with_kured)
        .rolls_back("ActionNotStarted")
        .effects("")
        .messages("backed-out:warning")
        .says("kured can only reboot, and scope service-restart does not reboot"),
];

const MANUAL: &[Row] = &[
    case("kured requests the reboot itself and queries later: no sentinel pod is needed")
        .spec(manual_by_kured)
        .setup(marked_and_silent)
        .events(&[(Pending, 2, kured_needs_reboot)])
        .succeeds()
        .effects(SUCCEEDED)
        .messages(WARNED)
        .says("weave.works/kured-reboot-in-progress is still on the node"),
    case("kured's annotation is stale: nothing is drained")
        .spec(manual_by_kured)
        .setup(marked_and_silent)
        .is_cancelled("StartTimeout")
        .effects("")
        .messages("backed-out:warning")
        .says("no query has confirmed kured's annotation"),
    case("the sentinel pod is not enabled")
        .spec(manual_by_kured)
        .setup(no_reboot_request)
        .rolls_back("ActionNotStarted")
        .effects("")
        .messages("backed-out:warning")
        .says("set [kured.sentinel] enabled = true, or choose another action"),
    case("kured uses a sentinel command")
        .spec(manual_by_kured)
        .setup(with_command)
        .rolls_back("ActionNotStarted")
        .effects("")
        .messages("backed-out:warning")
        .says("kured runs the command `needs-restart` (--reboot-sentinel-command) and reads no sentinel file"),
    case("kured requests the reboot itself: no sentinel is created")
        .spec(manual_by_kured)
        .setup(|scene| {
            quiet_kured(scene);
            scene.kured().needs_reboot = true;
        })
        .succeeds()
        .effects(SUCCEEDED)
        .says(" and verified"),
    case("the sentinel can be neither created nor removed")
        .spec(manual_by_kured)
        .setup(|scene| {
            quiet_kured(scene);
            scene.cluster.action_fails = true;
        })
        .rolls_back("ActionNotStarted")
        .effects(
            "add-finalizer cordon evict create-sentinel uncordon delete-sentinel-pod remove-sentinel \
             delete-sentinel-pod remove-finalizer",
        )
        .messages("started:info backed-out:warning backed-out:warning")
        .says("kured's sentinel could not be created"),
    case("cancelled before the grant: the file is removed")
        .spec(manual_by_kured)
        .setup(quiet_kured)
        .events(&[(Acting, 5, cancel)])
        .is_cancelled("Cancelled")
        .effects(
            "add-finalizer cordon evict create-sentinel uncordon delete-sentinel-pod remove-sentinel \
             delete-sentinel-pod remove-finalizer",
        )
        .says("cancelled by anna"),
    case("cancelled with the go under way: kured is refused, then the file is removed, then the lock")
        .spec(manual_by_kured)
        .setup(|scene| {
            quiet_kured(scene);
            scene.kured().slow = 90;
        })
        .events(&[(Acting, 0, until_go), (Acting, 0, cancel)])
        .is_cancelled("Cancelled")
        .effects(
            "add-finalizer cordon evict create-sentinel take-kured-lock uncordon delete-sentinel-pod \
             remove-sentinel delete-sentinel-pod release-kured-lock remove-finalizer",
        )
        .says("cancelled by anna"),
    case("the reboot fails: the file is removed")
        .spec(manual_by_kured)
        .setup(|scene| {
            quiet_kured(scene);
            scene.kured().drains_fail = 1;
        })
        .rolls_back("KuredDrainFailed")
        .effects(
            "add-finalizer cordon evict create-sentinel take-kured-lock drop-owner delete-sentinel-pod \
             remove-sentinel delete-sentinel-pod release-kured-lock remove-finalizer",
        )
        .says("kured's drain failed"),
    case("power loss before kured queries: nothing is left of the file")
        .spec(manual_by_kured)
        .setup(quiet_kured)
        .events(&[(Acting, 4, power_loss)])
        .succeeds_as("RebootedElsewhere")
        .effects(
            "add-finalizer cordon evict create-sentinel uncordon mark-proven delete-sentinel-pod \
             remove-finalizer",
        )
        .messages(WARNED)
        .says("rebooted before the action started"),
    case("halted: no sentinel")
        .spec(manual_by_kured)
        .setup(|scene| {
            quiet_kured(scene);
            pods_stay(scene);
        })
        .events(&[(Draining, 1, halt)])
        .ends_in("Draining", "")
        .effects("add-finalizer cordon evict")
        .node("cordoned by maint, owned")
        .messages("started:info")
        .says("halted by anna"),
];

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

//! A commit that is void, and the closing of a withdrawn grant.

use super::*;

fn show_restarts(sim: &mut Simulation, restarts: u32) {
    let pod = sim.scene.world.named(SourceId::TargetPods, "kured-x");
    pod["status"]["containerStatuses"][0]["restartCount"] = restarts.into();
}

const VOID: &[Row] = &[
    case("its drain fails: it has uncordoned")
        .spec(by_kured)
        .setup(drain_fails)
        .rolls_back("KuredDrainFailed")
        .effects("add-finalizer cordon evict take-kured-lock drop-owner release-kured-lock remove-finalizer")
        .says("kured's drain failed: it released its lock and uncordoned the node"),
    case("it restarts while draining: one more grant")
        .spec(by_kured)
        .setup(|scene| scene.install(|kured| kured.restarts_draining = 1))
        .succeeds()
        .effects(SUCCEEDED)
        .says(" and verified"),
    case("its reboot command fails again: rolled back")
        .spec(by_kured)
        .setup(|scene| scene.install(|kured| kured.commands_fail = 9))
        .rolls_back("ActionFailed")
        .says("kured released its lock for the second time without a reboot"),
    case("it restarted, and its drain fails")
        .spec(by_kured)
        .setup(|scene| scene.install(|kured| (kured.restarts_draining, kured.drains_fail) = (1, 0)))
        .events(&[(Returning, 0, |_| {}), (Acting, 0, |sim| sim.scene.kured().drains_fail = 1)])
        .rolls_back("KuredDrainFailed")
        .effects("add-finalizer cordon evict take-kured-lock drop-owner release-kured-lock remove-finalizer")
        .says("uncordoned the node"),
    case("cancelled meanwhile: not granted again")
        .spec(by_kured)
        .setup(|scene| scene.install(|kured| kured.restarts_draining = 1))
        .events(&[(Returning, 0, cancel)])
        .is_cancelled("Cancelled")
        .says("cancelled by anna"),
    case("the lock is cleared, and kured continues")
        .spec(by_kured)
        .setup(|scene| scene.install(|kured| kured.drain_for = 30))
        .events(&[(Returning, 1, wipe_lock)])
        .succeeds()
        .effects(
            "add-finalizer cordon evict take-kured-lock uncordon mark-proven release-kured-lock \
             remove-finalizer",
        )
        .says(" and verified"),
    case("the lock is cleared, and the node does not come back")
        .spec(by_kured)
        .setup(|scene| {
            scene.install(|kured| kured.drain_for = 30);
            stays_down(scene);
        })
        .events(&[(Returning, 1, wipe_lock)])
        .is_held("NodeNotBack")
        .effects("add-finalizer cordon evict take-kured-lock")
        .says("worker2 did not come back"),
    case("the lock disappears while the node is down: ignored")
        .spec(by_kured)
        .setup(with_kured)
        .events(&[(Returning, 8, wipe_lock)])
        .succeeds()
        .effects(SUCCEEDED)
        .says(" and verified"),
    case("kured is uninstalled while its node is away")
        .spec(by_kured)
        .setup(with_kured)
        .events(&[(Returning, 8, uninstall)])
        .succeeds()
        .effects(SUCCEEDED)
        .says(" and verified"),
    case("the lock cannot be read for a while")
        .spec(by_kured)
        .setup(with_kured)
        .events(&[
            (Returning, 0, |sim| {
                sim.scene.cluster.unreadable.insert(SourceId::DaemonSets);
            }),
            (Returning, 4, reads_recover),
        ])
        .succeeds()
        .effects(SUCCEEDED)
        .says(" and verified"),
];

const CLOSING: &[Row] = &[
    case("cancelled with the go under way")
        .spec(by_kured)
        .setup(slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, cancel)])
        .is_cancelled("Cancelled")
        .effects(CLOSED)
        .says(
            "maint holds kured's lock until kured on worker2 queries maint again, or its pod is replaced: \
             kubectl -n kube-system delete pod kured-x",
        ),
    case("cancelled with a grant that kured never received")
        .spec(by_kured)
        .setup(with_kured)
        .events(&[
            (Acting, 0, until_grant),
            (Acting, 0, kured_needs_no_reboot),
            (Acting, 0, cancel),
            (Cancelled, 1, kured_needs_reboot),
        ])
        .is_cancelled("Cancelled")
        .effects(CLOSED)
        .says("cancelled by anna"),
    case("kured is faster than the cancel: committed")
        .spec(by_kured)
        .setup(slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, cancel), (BackingOut, 0, acquires)])
        .succeeds()
        .effects(SUCCEEDED)
        .messages(WARNED)
        .says("anna asked to cancel the run too late: maint still verifies the node"),
    case("deleted with the go under way")
        .spec(by_kured)
        .setup(slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, delete)])
        .is_cancelled("deleted")
        .effects(CLOSED)
        .messages(""),
    case("hold with the go under way: the cordon stays")
        .spec(by_kured)
        .setup(slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, hold)])
        .is_cancelled("NodeOnHold")
        .effects("add-finalizer cordon evict take-kured-lock drop-owner release-kured-lock remove-finalizer")
        .node("cordoned by maint")
        .says("anna put the node on hold"),
    case("another node fails with the go under way")
        .spec(by_kured)
        .setup(slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, other_down)])
        .rolls_back("OtherNodeUnavailable")
        .effects(CLOSED)
        .says("worker3"),
    case("another client uncordons with the go under way")
        .spec(by_kured)
        .setup(slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, uncordon)])
        .rolls_back("CordonRemoved")
        .effects("add-finalizer cordon evict take-kured-lock drop-owner release-kured-lock remove-finalizer")
        .says("another client uncordoned the node"),
    case("halt with the go under way: closed, node unchanged")
        .spec(by_kured)
        .setup(slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, halt)])
        .ends_in("Acting", "")
        .effects("add-finalizer cordon evict take-kured-lock")
        .node("cordoned by maint, owned")
        .messages("started:info")
        .says("halted by anna: the node is left unchanged until unhalt or cancel"),
    case("and continues after it with a new grant")
        .spec(by_kured)
        .setup(slow)
        .events(&[
            (Acting, 0, until_go),
            (Acting, 0, halt),
            (Acting, 4, |sim| {
                unhalt(sim);
                sim.scene.kured().slow = 0;
            }),
        ])
        .succeeds()
        .effects(
            "add-finalizer cordon evict take-kured-lock release-kured-lock uncordon mark-proven \
             remove-finalizer",
        )
        .says(" and verified"),
    case("halt while closing: closing continues, the rollback waits")
        .spec(by_kured)
        .setup(slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, other_down), (BackingOut, 0, halt)])
        .ends_in("BackingOut", "OtherNodeUnavailable")
        .effects("add-finalizer cordon evict take-kured-lock")
        .node("cordoned by maint, owned")
        .messages("started:info")
        .says("waiting for unhalt or cancel: "),
    case("halt when only the lock is left")
        .spec(by_kured)
        .setup(slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, cancel), (Cancelled, 0, halt), (Cancelled, 30, unhalt)])
        .is_cancelled("Cancelled")
        .effects(CLOSED)
        .says("cancelled by anna"),
    case("a gate blocks for a while: closed, then granted again")
        .spec(by_kured)
        .setup(slow)
        .events(&[
            (Acting, 0, until_go),
            (Acting, 0, no_dns),
            (Acting, 3, |sim| {
                reads_recover(sim);
                sim.scene.kured().slow = 0;
            }),
        ])
        .succeeds()
        .effects(
            "add-finalizer cordon evict take-kured-lock release-kured-lock uncordon mark-proven \
             remove-finalizer",
        )
        .says(" and verified"),
    case("a gate blocks: closed, then rolled back")
        .spec(by_kured)
        .setup(slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, no_dns)])
        .rolls_back("HandoverTimeout")
        .effects(CLOSED)
        .says("gates did not pass within 2m30s"),
    case("another holder: it waits until the go is spent")
        .spec(by_kured)
        .setup(slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, foreign_lock), (Acting, 0, cancel)])
        .is_cancelled("Cancelled")
        .says("cancelled by anna"),
    case("another holder, and kured is silent")
        .spec(by_kured)
        .setup(very_slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, foreign_lock), (Acting, 0, cancel)])
        .ends_in("BackingOut", "Cancelled")
        .effects("add-finalizer cordon evict")
        .node("cordoned by maint, owned")
        .messages("started:info held:critical")
        .says(
            "closing kured's grant; the node stays cordoned until then: worker3 holds kured's lock on \
             DaemonSet kube-system/kured (see `maint lock show`)",
        ),
    case("another holder releases the lock")
        .spec(by_kured)
        .setup(very_slow)
        .events(&[
            (Acting, 0, until_go),
            (Acting, 0, foreign_lock),
            (Acting, 0, cancel),
            (BackingOut, 3, no_lock),
            (BackingOut, 0, |_| {}),
            (Cancelled, 3, kured_restarts),
        ])
        .is_cancelled("Cancelled")
        .effects(CLOSED)
        .says("cancelled by anna"),
    case("a malformed lock is left alone")
        .spec(by_kured)
        .setup(very_slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, garble_lock), (Acting, 0, cancel)])
        .ends_in("BackingOut", "Cancelled")
        .effects("add-finalizer cordon evict")
        .node("cordoned by maint, owned")
        .messages("started:info held:critical")
        .says("kured's lock is not valid JSON"),
    case("the lock cannot be read: it waits")
        .spec(by_kured)
        .setup(very_slow)
        .events(&[
            (Acting, 0, until_go),
            (Acting, 0, |sim| {
                sim.scene.cluster.unreadable.insert(SourceId::DaemonSets);
            }),
            (Acting, 0, cancel),
        ])
        .ends_in("BackingOut", "Cancelled")
        .effects("add-finalizer cordon evict")
        .node("cordoned by maint, owned")
        .messages("started:info held:critical")
        .says("cannot read DaemonSets: 5 s"),
    case("kured is uninstalled: nothing is left to close")
        .spec(by_kured)
        .setup(very_slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, uninstall), (Acting, 0, cancel)])
        .is_cancelled("Cancelled")
        .says("cancelled by anna"),
    case("kured's process was replaced: spent")
        .spec(by_kured)
        .setup(very_slow)
        .events(&[
            (Acting, 0, until_go),
            (Acting, 0, cancel),
            (Cancelled, 5, |sim| {
                kured_restarts(sim);
                kured_needs_no_reboot(sim);
            }),
        ])
        .is_cancelled("Cancelled")
        .effects(CLOSED)
        .says("cancelled by anna"),
    case("kured restarted during the grant, and its new process has a go: not spent")
        .spec(by_kured)
        .setup(very_slow)
        .events(&[
            (Acting, 0, until_go),
            (Acting, 0, kured_restarts),
            (Acting, 0, until_go),
            (Acting, 0, cancel),
            (Cancelled, 3, kured_restarts),
        ])
        .is_cancelled("Cancelled")
        .effects(CLOSED)
        .says("cancelled by anna"),
    case("the same, and its pod shows the restart only after the withdrawal")
        .spec(by_kured)
        .setup(very_slow)
        .events(&[
            (Acting, 0, until_go),
            (Acting, 0, |sim| {
                kured_restarts(sim);
                show_restarts(sim, 0);
            }),
            (Acting, 0, until_go),
            (Acting, 0, cancel),
            (BackingOut, 0, |sim| show_restarts(sim, 1)),
            (Cancelled, 3, kured_restarts),
        ])
        .is_cancelled("Cancelled")
        .effects(CLOSED)
        .says("cancelled by anna"),
    case("the node boots: spent")
        .spec(by_kured)
        .setup(very_slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, cancel), (Cancelled, 5, power_loss)])
        .is_cancelled("Cancelled")
        .effects(CLOSED)
        .says("cancelled by anna"),
    case("the node reboots before maint has the lock: kured may have done it")
        .spec(by_kured)
        .setup(very_slow)
        .events(&[
            (Acting, 0, until_go),
            (Acting, 0, foreign_lock),
            (Acting, 0, cancel),
            (BackingOut, 2, power_loss),
            (Verifying, 1, no_lock),
        ])
        .succeeds()
        .effects(SUCCEEDED)
        .messages(WARNED)
        .says("anna asked to cancel the run too late"),
    case("another Node object: spent")
        .spec(by_kured)
        .setup(very_slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, cancel), (Cancelled, 5, replace_node)])
        .is_cancelled("Cancelled")
        .effects(CLOSED)
        .says("cancelled by anna"),
    case("a query from another address counts after 15 minutes")
        .spec(by_kured)
        .setup(from_elsewhere)
        .events(&[
            (Acting, 0, until_go),
            (Acting, 0, cancel),
            (Cancelled, 20, minutes),
            (Cancelled, 2, minutes),
            (Cancelled, 2, minutes),
            (Cancelled, 2, minutes),
        ])
        .is_cancelled("Cancelled")
        .effects(CLOSED)
        .messages("started:info backed-out:warning backed-out:warning backed-out:info")
        .says("worker2 no longer blocks other runs"),
    case("maint's lock entry vanishes before the go is spent: taken again")
        .spec(by_kured)
        .setup(very_slow)
        .events(&[
            (Acting, 0, until_go),
            (Acting, 0, cancel),
            (Cancelled, 2, wipe_lock),
            (Cancelled, 2, kured_restarts),
        ])
        .is_cancelled("Cancelled")
        .effects(
            "add-finalizer cordon evict take-kured-lock uncordon take-kured-lock release-kured-lock \
             remove-finalizer",
        )
        .says("cancelled by anna"),
];

#[test]
fn lock_is_released_without_a_reboot() {
    check(VOID);
}

#[test]
fn grant_is_withdrawn() {
    check(CLOSING);
}

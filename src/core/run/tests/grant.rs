//! Tests of kured's grant (given, used, withdrawn, closed), its failed drains, and other actions alongside kured.

mod closing;
mod requests;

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
use crate::text::command::plain;

const SUCCEEDED: &str = "add-finalizer cordon evict uncordon mark-proven remove-finalizer";
const CLOSED: &str = "add-finalizer cordon evict take-kured-lock uncordon release-kured-lock remove-finalizer";
const WITH_LOCK: &str = "add-finalizer take-kured-lock cordon evict create-action-pod uncordon mark-proven \
                         delete-action-pod release-kured-lock remove-finalizer";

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

const TAKEN: &[Row] = &[
    case("kured remembered no cordon: its lock is corrected")
        .spec(by_kured)
        .setup(with_kured)
        .events(&[(Returning, 0, lock_says_false)])
        .succeeds()
        .effects("add-finalizer cordon evict keep-cordon-in-kured-lock uncordon mark-proven remove-finalizer")
        .says(" and verified"),
    case("kured is slow to take its lock")
        .spec(by_kured)
        .setup(slow)
        .succeeds()
        .effects(SUCCEEDED)
        .says(" and verified"),
    case("kured queries from an address that is not its own")
        .spec(by_kured)
        .setup(|scene| scene.install(|kured| kured.elsewhere = true))
        .succeeds()
        .effects(SUCCEEDED)
        .says(" and verified"),
    case("kured does not query")
        .spec(by_kured)
        .setup(no_reboot_request)
        .rolls_back("ActionNotStarted")
        .says("kured did not query maint within 2m30s after the cordon"),
    case("kured queries late")
        .spec(by_kured)
        .setup(no_reboot_request)
        .events(&[(Acting, 9, kured_needs_reboot)])
        .succeeds()
        .effects(SUCCEEDED)
        .says(" and verified"),
    case("a new leader between go and lock")
        .spec(by_kured)
        .setup(slow)
        .events(&[(Acting, 0, until_go), (Acting, 1, new_leader)])
        .succeeds()
        .effects("add-finalizer cordon evict cordon uncordon mark-proven remove-finalizer")
        .says(" and verified"),
    case("no leader while kured reboots")
        .spec(by_kured)
        .setup(slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, minutes), (Acting, 0, new_leader)])
        .succeeds()
        .effects("add-finalizer cordon evict cordon uncordon mark-proven remove-finalizer")
        .says(" and verified"),
    case("power loss while kured has the grant")
        .spec(by_kured)
        .setup(very_slow)
        .events(&[(Acting, 0, until_go), (Acting, 0, power_loss)])
        .succeeds()
        .effects(SUCCEEDED)
        .says(" and verified"),
    case("power loss before the grant")
        .spec(by_kured)
        .setup(|scene| {
            with_kured(scene);
            pods_stay(scene);
        })
        .events(&[(Draining, 1, power_loss)])
        .succeeds_as("RebootedElsewhere")
        .effects(SUCCEEDED)
        .messages(WARNED)
        .says("the node rebooted before the action started"),
    case("kured's annotation is left")
        .spec(by_kured)
        .setup(with_kured)
        .events(&[(Settling, 0, in_progress)])
        .succeeds()
        .effects(SUCCEEDED)
        .messages(WARNED)
        .says("kubectl annotate node worker2 weave.works/kured-reboot-in-progress-"),
    case("manual, on a node that was already cordoned")
        .spec(manual_by_kured)
        .setup(|scene| {
            with_kured(scene);
            foreign_cordon(scene);
            scene.settings.kured.sentinel.image = "busybox@sha256:00".into();
        })
        .succeeds()
        .effects("add-finalizer cordon evict mark-proven drop-owner remove-finalizer")
        .node("cordoned by kubectl")
        .messages(WARNED)
        .says("was cordoned before the run and stays cordoned"),
];

/// Slow and failing runs that need no events. The crash test reuses them.
pub(super) const WITHOUT_EVENTS: &[Row] = &[
    case("kured does not act on its grant")
        .spec(by_kured)
        .setup(|scene| scene.install(|kured| kured.slow = 220))
        .rolls_back("ActionNotStarted")
        .effects(CLOSED)
        .says("kured was granted the reboot but did not take its lock within 2m30s"),
    case("kured's reboot command fails once")
        .spec(by_kured)
        .setup(|scene| scene.install(|kured| kured.commands_fail = 1))
        .succeeds()
        .effects(SUCCEEDED)
        .says(" and verified"),
];

const WITHOUT_GRANT: &[Row] = &[
    case("kured acts while draining: committed with a warning")
        .spec(by_kured)
        .setup(not_gated)
        .succeeds()
        .effects(SUCCEEDED)
        .messages(WARNED)
        .says("kured took its lock for the node without a grant"),
    case("before the cordon is written: kured removes its own cordon")
        .spec(by_kured)
        .setup(|scene| {
            no_reboot_request(scene);
            scene.settings.run.settle_for_seconds = 40;
        })
        .events(&[(Cordoning, 0, acts_without_grant)])
        .succeeds()
        .effects("add-finalizer mark-proven remove-finalizer")
        .messages(WARNED)
        .says("kured took its lock for the node without a grant"),
    case("at hand-over, before any grant")
        .spec(by_kured)
        .setup(no_reboot_request)
        .events(&[(Acting, 1, acts_without_grant)])
        .succeeds()
        .effects(SUCCEEDED)
        .messages(WARNED)
        .says("kured took its lock for the node without a grant"),
    case("during the rollback")
        .spec(by_kured)
        .setup(no_reboot_request)
        .events(&[(Acting, 1, cancel), (BackingOut, 0, acts_without_grant)])
        .succeeds()
        .effects(SUCCEEDED)
        .messages(WARNED)
        .says("anna asked to cancel the run too late"),
    case("a stale lock: the run does not start")
        .spec(by_kured)
        .setup(no_reboot_request)
        .events(&[(Pending, 0, names_target)])
        .stays_pending()
        .says(
            "kured's lock already names the node: kured is rebooting it or left a stale lock (see `maint \
             lock show`)",
        ),
    case("a manual run times out")
        .spec(manual)
        .setup(no_reboot_request)
        .events(&[(Pending, 0, names_target)])
        .is_cancelled("StartTimeout")
        .effects("")
        .messages("backed-out:warning")
        .says("could not start within 1m: kured's lock already names the node"),
    case("another client writes the lock, and nothing reboots")
        .spec(by_kured)
        .setup(no_reboot_request)
        .events(&[(Acting, 1, names_target)])
        .is_held("NodeDidNotReboot")
        .effects("add-finalizer cordon evict keep-cordon-in-kured-lock")
        .says("kured took its lock for the node without a grant"),
    case("and then removes it")
        .spec(by_kured)
        .setup(no_reboot_request)
        .events(&[(Acting, 1, names_target), (Returning, 3, wipe_lock)])
        .rolls_back("ActionFailed")
        .effects("add-finalizer cordon evict keep-cordon-in-kured-lock uncordon remove-finalizer")
        .says("kured released its lock without a reboot"),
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
        plain(&message).ends_with(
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

const REPEATED: &[Row] = &[
    case("healthy").spec(by_kured).setup(loses_response).succeeds().effects(SUCCEEDED).says(" and verified"),
    case("a gate blocks for a while")
        .spec(by_kured)
        .setup(loses_response)
        .events(&[(Returning, 0, garble_halt), (Returning, 6, unhalt)])
        .succeeds()
        .effects(SUCCEEDED)
        .says(" and verified"),
    case("another node is cordoned")
        .spec(by_kured)
        .setup(loses_response)
        .events(&[(Returning, 0, other_cordoned)])
        .is_held("NodeDidNotReboot")
        .effects("add-finalizer cordon evict")
        .says("its boot ID is unchanged"),
    case("DNS is down")
        .spec(by_kured)
        .setup(loses_response)
        .events(&[(Returning, 0, no_dns)])
        .is_held("NodeDidNotReboot")
        .effects("add-finalizer cordon evict")
        .says("its boot ID is unchanged"),
    case("a gate blocks after the grant")
        .spec(by_kured)
        .setup(loses_response)
        .events(&[(Returning, 0, until_grant), (Returning, 0, other_cordoned)])
        .is_held("NodeDidNotReboot")
        .effects("add-finalizer cordon evict")
        .says("its boot ID is unchanged"),
    case("cancelled")
        .spec(by_kured)
        .setup(loses_response)
        .events(&[(Returning, 0, cancel)])
        .is_held("NodeDidNotReboot")
        .effects("add-finalizer cordon evict")
        .says("its boot ID is unchanged"),
    case("resumed after the gates recovered")
        .spec(by_kured)
        .setup(loses_response)
        .events(&[(Returning, 0, garble_halt), (Held, 1, unhalt), (Held, 1, resume)])
        .succeeds()
        .effects(SUCCEEDED)
        .messages("started:info held:critical finished:info")
        .says(" and verified"),
    case("grants end if the command does nothing")
        .spec(by_kured)
        .setup(|scene| {
            loses_response(scene);
            scene.kured().commands_do_nothing = 1;
        })
        .is_held("NodeDidNotReboot")
        .effects("add-finalizer cordon evict")
        .says("its boot ID is unchanged"),
    case("on hold")
        .spec(by_kured)
        .setup(loses_response)
        .events(&[(Returning, 0, hold)])
        .is_held("NodeDidNotReboot")
        .effects("add-finalizer cordon evict")
        .says("its boot ID is unchanged"),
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
        let healthy = sim.status().healthy_since.and_then(|since| since.instant()).expect("a soak");
        while sim.scene.now < later(uncordoned, held) {
            names_target(&mut sim);
            sim.advance();
            assert_eq!(sim.phase(), Settling, "{}", sim.describe());
        }
        sim.scene.set_lock(None);
        sim.run_until(crate::api::Phase::Succeeded, 0);
        let late = sim.scene.now.duration_since(later(healthy, soak).max(later(uncordoned, held))).as_secs();
        assert!((0..15).contains(&late), "{late}s: {}", sim.describe());
    }
}

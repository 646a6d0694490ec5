//! Tests of unattended requests that do not come from kured.

use serde_json::json;

use super::simulation::Simulation;
use super::table::*;
use super::world::{Scene, TARGET};
use crate::api::v1alpha1::MaintenanceSpec;
use crate::api::{Phase, Phase::Pending, names};

fn requested(cause: &str, by: &str) -> MaintenanceSpec {
    let boot_id = Some("boot-worker2".to_owned());
    let requested_by_username = (cause == "user").then(|| by.to_owned());
    MaintenanceSpec {
        cause: Some(cause.into()),
        requested_by: by.to_owned(),
        requested_by_username,
        boot_id,
        ..by_kured()
    }
}

fn tonight() -> MaintenanceSpec {
    requested("user", "anna")
}

fn by_label() -> MaintenanceSpec {
    requested("label", "label reboot=true")
}

/// As release 0.1.0 stored it.
fn by_annotation() -> MaintenanceSpec {
    let stored = MaintenanceSpec { requested_by: "annotation".to_owned(), requested_by_username: None, ..reboot() };
    serde_json::from_value(json!(stored)).expect("a spec")
}

fn labeled(scene: &mut Scene) {
    quiet_kured(scene);
    scene.settings.requests.labels = vec!["reboot".to_owned()];
    scene.find(TARGET).expect("the node")["metadata"]["labels"]["reboot"] = json!("true");
}

fn labeled_and_blocked(scene: &mut Scene) {
    labeled(scene);
    scene.set_ready("worker3", false);
}

fn unlabel(sim: &mut Simulation) {
    sim.scene.find(TARGET).expect("the node")["metadata"]["labels"]["reboot"] = json!("false");
}

/// kured queried a day ago, and the node's sentinel has been removed since.
fn queried_long_ago(scene: &mut Scene) {
    quiet_kured(scene);
    let query = json!({"at": "2026-11-29T01:00:00Z", "answer": "no", "source": "kured"}).to_string();
    scene.maintenance.as_mut().expect("a record").metadata.annotations =
        Some([(names::ANNOTATION_LAST_QUERY.to_owned(), query)].into());
}

const WITH_SENTINEL: &str =
    "add-finalizer cordon evict create-sentinel uncordon mark-proven delete-sentinel-pod remove-finalizer";

const ROWS: &[Row] = &[
    case("the node has no sentinel")
        .spec(tonight)
        .setup(quiet_kured)
        .succeeds()
        .effects(WITH_SENTINEL)
        .says("requested by anna: kernel"),
    case("kured's silence withdraws nothing, and an old query is no sentinel")
        .spec(tonight)
        .setup(queried_long_ago)
        .succeeds()
        .effects(WITH_SENTINEL)
        .says(" and verified"),
    case("kured requests the same reboot")
        .spec(tonight)
        .setup(|scene| scene.install(|_| {}))
        .succeeds()
        .effects("add-finalizer cordon evict uncordon mark-proven remove-finalizer")
        .says(" and verified"),
    case("maint cannot create a sentinel: nothing is drained")
        .spec(tonight)
        .setup(|scene| scene.install(|kured| kured.needs_reboot = false))
        .stays_pending()
        .says("set [kured.sentinel] enabled = true"),
    case("a label")
        .spec(by_label)
        .setup(labeled)
        .succeeds()
        .effects(WITH_SENTINEL)
        .says("requested by label reboot=true"),
    case("the label is withdrawn")
        .spec(by_label)
        .setup(labeled_and_blocked)
        .events(&[(Pending, 2, unlabel)])
        .ends_in("Cancelled", "WishWithdrawn")
        .messages("backed-out:info")
        .says("its trigger no longer applies (label reboot=true)"),
    case("the label is withdrawn after the start")
        .spec(by_label)
        .setup(labeled)
        .events(&[(Phase::Draining, 0, unlabel)])
        .succeeds()
        .effects(WITH_SENTINEL)
        .says(" and verified"),
    case("rebooted otherwise")
        .spec(by_label)
        .setup(labeled_and_blocked)
        .events(&[(Pending, 2, |sim| sim.scene.boot())])
        .ends_in("Cancelled", "WishWithdrawn")
        .messages("backed-out:info")
        .says("the node rebooted after the request"),
    case("the annotation was removed")
        .spec(by_annotation)
        .setup(|_| {})
        .ends_in("Cancelled", "WishWithdrawn")
        .messages("backed-out:info")
        .says("its trigger no longer applies (annotation)"),
];

#[test]
fn own_requests_run_and_end_with_their_cause() {
    check(ROWS);
}

#[test]
fn a_request_outlasts_kureds_silence() {
    let mut sim = Simulation::new(tonight());
    queried_long_ago(&mut sim.scene);
    sim.scene.set_ready("worker3", false);
    for _ in 0..12 {
        minutes(&mut sim);
        sim.advance();
    }
    assert_eq!(sim.phase(), Pending);
}

//! Tests what `maint halt` and `maint cancel` report, depending on how the leader responds.

use maint_core::config::Settings;
use serde_json::{Value, json};

use super::cluster::{Cluster, status};
use super::steps;
use crate::cli::commands::{halt, operator};
use crate::cli::confirmation::confirm_stops;

const AT: &str = "2026-11-30T01:00:00Z";

/// A status with additional fields.
fn with(phase: &str, fields: &Value) -> Value {
    let mut status = status(phase, "");
    status.as_object_mut().expect("an object").extend(fields.as_object().cloned().expect("an object"));
    status
}

/// A run through kured whose status changes at each poll.
fn cluster(statuses: Vec<Value>) -> Cluster {
    let mut leader = steps(statuses);
    Cluster::new().maintenance("r", "Draining").leader(move |maintenance, poll| {
        maintenance["spec"]["action"] = json!("kured");
        leader(maintenance, poll);
    })
}

fn closing(fields: &Value) -> Value {
    json!({"offeredAt": AT, "haltedSince": AT, "kured": {"closing": fields}})
}

#[tokio::test(start_paused = true)]
async fn cancel_reports_what_the_leader_did() {
    let (open, closed) =
        (closing(&json!({"epoch": 1, "pod": "p"})), closing(&json!({"epoch": 1, "pod": "p", "takenAt": AT})));
    let draining = || status("Draining", "");
    let rows = [
        (
            true,
            vec![draining(), status("Cancelled", "Cancelled")],
            "confirmed by the leader: the run ended Cancelled",
            false,
        ),
        (
            true,
            vec![draining(), with("BackingOut", &closed)],
            "confirmed by the leader: the run is rolling back",
            false,
        ),
        (true, vec![with("BackingOut", &open)], "NOT confirmed: the action was already granted", true),
        (true, vec![with("BackingOut", &open), with("BackingOut", &closed)], "confirmed by the leader", false),
        (
            true,
            vec![with("Returning", &json!({"heardCancel": {"by": "anna", "at": AT}}))],
            "NOT cancelled: the run is already committed (Returning) and continues",
            false,
        ),
        (true, vec![draining()], "recorded, but not confirmed: the leader did not respond within 15s", false),
        (false, vec![draining()], "recorded, but not confirmed: no leader is running in namespace maint", false),
    ];
    for (leading, statuses, expected, may_reboot) in rows {
        let session = cluster(statuses).leading(leading).session(Settings::default());
        let run = session.unfinished().await.expect("a list").remove(0);
        let command = session.command(&session.author(Some("anna")).await, &run);
        let mut runs = [session.stops().cancel(&run, &command).await.expect("stored")];
        let confirmation = confirm_stops(&session, &mut runs).await;
        let (text, confirmed) = (operator::describe_cancel(&runs[0], &confirmation, "it ends"), confirmation.is_ok());
        assert!(text.starts_with(expected), "{expected}: {text}");
        assert_eq!(confirmed, !expected.contains("not confirmed"), "{text}");
        assert_eq!(text.contains("the reboot may still happen"), may_reboot, "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn halt_reports_what_the_leader_did() {
    let (paused, draining) = (with("Draining", &json!({"haltedSince": AT})), status("Draining", ""));
    let granted = with("Acting", &closing(&json!({"epoch": 1, "pod": "p"})));
    let rows = [
        (Cluster::new().leading(true), "a leader is running in namespace maint"),
        (Cluster::new(), "not confirmed: no leader is running in namespace maint"),
        (cluster(vec![draining.clone(), paused]).leading(true), "r (Draining): paused"),
        (cluster(vec![draining]).leading(true), "r (Draining): not paused yet"),
        (cluster(vec![granted]).leading(true), "the reboot may still happen"),
        (cluster(vec![status("Returning", "")]).leading(true), "r (Returning): already committed"),
    ];
    for (cluster, expected) in rows {
        let session = cluster.session(Settings::default());
        let mut maintenances = session.stops().after_halt().await.expect("a list");
        let confirmation = confirm_stops(&session, &mut maintenances).await;
        let text = halt::describe_effects(&maintenances, &confirmation, "maint");
        assert!(text.contains(expected), "{expected}: {text}");
        assert_eq!(confirmation.is_ok(), !expected.contains("not "), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancel_that_no_leader_has_handled_is_also_stored_in_the_request_that_it_ends() {
    let cluster = Cluster::new().superseded_request("earlier").maintenance("manual", "Pending");
    let session = cluster.session(Settings::default());
    let run = session.maintenance("manual").await.expect("a run");
    let command = session.command(&session.author(Some("anna")).await, &run);
    let stopped = session.stops().cancel(&run, &command).await.expect("stored");

    let facts = session.facts(operator::after_end::SOURCES).await;
    assert_eq!(operator::after_end::cancel_earlier_request(&session, &facts, &stopped.run).await, None);
    assert_eq!(session.maintenance("earlier").await.expect("a run").spec.cancel, Some(command));
}

//! What a chat gets of a night, and when.

use super::super::tests::{in_window, request, settings, span, started_run};
use super::super::window_report;
use super::*;
use crate::api::v1alpha1::{OutboxEntry, RemediationStatus};
use crate::config::Severity;
use crate::messages::Notification;
use crate::report::delivery::{self, Attempt, Next, Origin, Subscription, verbatim};
use crate::report::testing::at;

const CHAT: Subscription = Subscription::Chat(Severity::Info);

/// A run that queued its routine result at 01:20.
fn routine(node: &str) -> Maintenance {
    let mut run = in_window(started_run(node, "01:05:00", "Succeeded", "Proven"));
    run.spec.trigger = Trigger::Unattended.into();
    let status = run.status.get_or_insert_default();
    status.reboots = true;
    let mut result = Notification::new(MessageKind::Finished, Severity::Info, "verified");
    result.content.quiet = true;
    result.queue(&mut status.outbox, node, at("01:20:00"));
    run
}

fn blocked(reason: &str, heals: &str) -> Maintenance {
    let mut request = request("n3", Some(reason));
    let outlook = Some(RemediationStatus { heals: heals.into(), ..RemediationStatus::default() });
    let finding = FindingStatus { status: "block".into(), reason: reason.into(), outlook, ..FindingStatus::default() };
    request.status.get_or_insert_default().findings = vec![finding];
    request
}

fn night(maintenances: &[Maintenance], settings: &Settings, earlier: &[MaintenanceReport]) -> MaintenanceReport {
    let now = at("01:22:00");
    let night = Night::untold(maintenances, earlier, now).expect("untold results");
    let mut report = night.new_report();
    let input = WindowInput { span: &night.span, settings, maintenances, term: 1, now };
    report.status = Some(night.status(&input, &report, earlier, &Facts::default()));
    report
}

fn at_close(maintenances: &[Maintenance], earlier: &[MaintenanceReport]) -> MaintenanceReport {
    let input = WindowInput { span: &span(), settings: &settings("auto"), maintenances, term: 2, now: at("05:00:00") };
    let mut report = schedule::new_report(&span());
    report.status = Some(window_report(&input, &report, earlier, &Facts::default()));
    report
}

fn outbox(report: &mut MaintenanceReport) -> &mut Vec<OutboxEntry> {
    &mut report.status.get_or_insert_default().outbox
}

fn gets(outbox: &[OutboxEntry], receiver: &str, subscription: Subscription) -> bool {
    delivery::next(outbox, receiver, subscription, at("05:00:00")) == Next::Send(0)
}

#[test]
fn the_night_ends_when_no_request_can_still_start() {
    let mut held = routine("n2");
    held.status.get_or_insert_default().phase = Phase::Held.into();
    let mut draining = routine("n2");
    draining.status.get_or_insert_default().phase = Phase::Draining.into();
    let rows = vec![
        (request("n3", None), "02:00:00", true),
        (request("n3", None), "05:00:00", false),
        (blocked("LonghornVolumeRebuilding", "yes"), "02:00:00", true),
        (blocked("PodWithoutController", "no"), "02:00:00", false),
        (blocked("WindowFull", "yes"), "02:00:00", false),
        (blocked("WindowTooShort", "yes"), "04:45:00", false),
        (blocked("Halted", "yes"), "02:00:00", false),
        (draining, "05:10:00", true),
        (held, "02:00:00", false),
    ];
    for (index, (other, time, expected)) in rows.into_iter().enumerate() {
        assert_eq!(goes_on(&[routine("n1"), other], &settings("auto"), at(time)), expected, "row {index}");
    }

    let runs = [routine("n1"), blocked("WindowFull", "yes")];
    assert!(Night::untold(&runs[..1], &[], at("01:20:00")).expect("a result").is_due(false, at("01:20:00")));
    let night = Night::untold(&runs, &[], at("01:20:10")).expect("a result");
    assert_eq!([at("01:20:10"), at("01:21:00")].map(|now| night.is_due(false, now)), [false, true]);
    assert_eq!([at("13:00:00"), at("13:10:00")].map(|now| night.is_due(true, now)), [false, true]);
}

#[test]
fn a_chat_gets_one_message_and_the_other_receivers_what_they_did_before() {
    let runs = vec![routine("n1"), routine("n2"), blocked("WindowFull", "yes")];
    let result = &runs[0].status.as_ref().expect("a status").outbox;
    let webhook = Subscription::Messages(Severity::Info);
    assert!(!gets(result, "chat", CHAT) && gets(result, "hook", webhook));
    assert!(!delivery::as_sent(&result[0], "hook", webhook).content.expect("content").quiet);

    let mut notified = night(&runs, &settings("auto"), &[]);
    let entries = outbox(&mut notified);
    let text = CHAT.layout(&entries[0], false, &Origin::from_settings(&settings("auto"))).text(2_000, verbatim);
    for part in ["n1, n2 are rebooted and verified", "kernel 6.1 -> 6.2", "n3 skipped (WindowFull)"] {
        assert!(text.contains(part), "{text}");
    }
    assert!(gets(entries, "chat", CHAT));
    for other in [webhook, Subscription::Alerts(Severity::Warning), Subscription::Reports] {
        assert!(!gets(entries, "other", other), "{other:?}");
    }
    delivery::mark(&mut entries[0], "chat", &Attempt::Delivered(None), at("01:22:00"));

    let earlier = [notified];
    assert!(Night::untold(&runs, &earlier, at("01:23:00")).is_none());
    let mut last = at_close(&runs, &earlier);
    let entries = outbox(&mut last);
    assert!(!gets(entries, "chat", CHAT), "it has had the night");
    assert!(gets(entries, "chat that was down", CHAT) && gets(entries, "hook", webhook));
    assert!(gets(entries, "heartbeat", Subscription::Reports));

    let runs = vec![routine("n1"), routine("n2"), routine("n4")];
    let mut later = at_close(&runs, &earlier);
    assert!(gets(outbox(&mut later), "chat", CHAT), "it lacks a result");
}

#[test]
fn the_report_of_the_window_tells_the_results_unless_it_is_an_alert() {
    let now = at("05:01:00");
    let runs = [routine("n1")];
    assert!(Night::untold(&runs, &[at_close(&runs, &[])], now).is_none());

    let runs = [routine("n1"), request("n2", Some("KuredLockHeld"))];
    let earlier = [at_close(&runs, &[])];
    assert!(Night::untold(&runs, &earlier, now).is_some());
}

#[test]
fn a_stuck_request_is_named_and_its_alert_is_left_to_the_windows_report() {
    let runs = [routine("n1"), request("n2", Some("KuredLockHeld"))];
    let mut notified = night(&runs, &settings("auto"), &[]);
    let entry = &mut outbox(&mut notified)[0];
    let content = entry.content.clone().expect("content");
    assert!(!delivery::rings(entry) && content.attention.is_empty() && content.short.is_none(), "{entry:?}");
    assert!(entry.text.contains("n2 skipped (KuredLockHeld)"), "{entry:?}");

    delivery::mark(entry, "chat", &Attempt::Delivered(None), at("01:22:00"));
    assert!(gets(outbox(&mut at_close(&runs, &[notified])), "chat", CHAT));
}

#[test]
fn a_result_is_told_although_its_window_was_removed_or_its_report_was_left_empty() {
    let runs = [routine("n1")];
    let empty = Night::untold(&runs, &[], at("01:21:00")).expect("a result").new_report();
    let mut notified = night(&runs, &Settings::default(), std::slice::from_ref(&empty));
    assert_eq!(notified.metadata.name, empty.metadata.name);
    assert!(outbox(&mut notified)[0].text.starts_with("n1 is rebooted and verified"));
}

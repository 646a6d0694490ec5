//! Tests of which notification calls a receiver again.

use super::*;
use crate::config::Severity::{Critical, Warning};
use crate::testing::now;

fn alert(severity: Severity, objects: &[&str]) -> Notification {
    let problems = objects.iter().map(|object| ProblemKey::new("Down", object));
    Notification::new(MessageKind::Incident, severity, "down").needs_action(true).about(problems)
}

fn sent(notification: Notification, receivers: &[&str]) -> OutboxEntry {
    let delivered_to = receivers.iter().map(|name| (*name).to_owned()).collect();
    OutboxEntry { delivered_to, ..notification.into_entry(receivers.concat(), now()) }
}

#[test]
fn only_a_receiver_that_was_called_for_every_problem_is_spared() {
    let first = || sent(alert(Critical, &["a"]), &["chat", "phone"]);
    let recovery = sent(Notification::new(MessageKind::Incident, Severity::Info, "back").resolves([&first()]), &[]);
    let rows: [(&str, Vec<OutboxEntry>, &[&str], &str); 7] = [
        ("the same", vec![first()], &["a"], "chat phone"),
        ("one more", vec![first()], &["a", "b"], ""),
        ("unnamed", vec![first()], &[], ""),
        ("not delivered", vec![sent(alert(Critical, &["a"]), &[])], &["a"], ""),
        ("partly delivered", vec![first(), sent(alert(Critical, &["b"]), &["phone"])], &["a", "b"], "phone"),
        ("worse", vec![sent(alert(Warning, &["a"]), &["chat"])], &["a"], ""),
        ("it has returned", vec![first(), recovery], &["a"], ""),
    ];

    for (row, outbox, objects, expected) in rows {
        let content =
            alert(Critical, objects).unless_notified(&EarlierNotifications::default().and(&outbox), now()).content;
        assert_eq!((content.already_notified.join(" ").as_str(), content.reminder), (expected, false), "{row}");
    }
}

#[test]
fn a_recent_call_to_one_receiver_does_not_put_off_the_reminder_of_another() {
    let mut outbox = [["chat"], ["heartbeat"]].map(|receivers| sent(alert(Warning, &["a"]), &receivers));
    outbox[0].created_at = after(now(), -RECENT_SECONDS).into();

    let content = alert(Warning, &["a"]).unless_notified(&EarlierNotifications::default().and(&outbox), now()).content;
    assert_eq!((content.already_notified.concat().as_str(), content.reminder), ("heartbeat", true));
}

//! Tests of rendering, the bounds of an outbox, and the schedule of reminders.

use super::alerts::Repeat;
use super::*;
use crate::api::after;
use crate::api::migration::tests::decoded;
use crate::api::v1alpha1::open_entries;
use crate::config::Settings;

fn at(hours: i64) -> Timestamp {
    after(Timestamp::UNIX_EPOCH, hours * 3_600)
}

fn held() -> Notification {
    Notification::new(MessageKind::Held, Severity::Critical, "n1 is held")
        .line("no path; all others work")
        .next_step(NextStep::required("Fix it, then", crate::command!("maint resume n1-a")))
}

#[test]
fn the_text_contains_every_part() {
    assert_eq!(
        held().into_entry(String::new(), at(0)).text,
        "n1 is held\nAction needed\n- no path; all others work\n- fix it, then:\nmaint resume n1-a"
    );
}

#[test]
fn lines_are_sanitized_and_bounded() {
    let long = format!("{}10.0.0.1:10250", "x ".repeat(MAX_LINE_CHARS / 2 - 6));
    let notification = Notification::new(MessageKind::Held, Severity::Info, "a\nb\u{1b}[2J");
    let entry = notification.line(long).lines((1..=30).map(|n| n.to_string())).into_entry(String::new(), at(0));
    let content = entry.content.expect("content");
    assert_eq!(content.headline, "a\\nb\\u{1b}[2J");
    assert!(content.lines[0].ends_with('…') && !content.lines[0].contains("10.0"), "{}", content.lines[0]);
    assert_eq!(content.lines[MAX_LINES - 3..], ["13", "and 16 more", "30"]);
}

fn reminder_of(last: &OutboxEntry, settings: &Settings, hour: i64) -> Option<Notification> {
    Repeat::Since(at(0)).reminder(Some(last), || Notification::from_entry(last), settings, at(hour))
}

#[test]
fn a_year_of_reminders_fits_the_outbox_and_leaves_one_open() {
    let (mut outbox, mut hours) = (Vec::new(), Vec::new());
    Notification::new(MessageKind::Started, Severity::Info, "started").queue(&mut outbox, "u", at(0));
    Notification::new(MessageKind::Incident, Severity::Critical, "n2 failed").queue(&mut outbox, "u", at(0));
    held().explained(Explanation::default()).queue(&mut outbox, "u", at(0));
    for hour in 0..=365 * 24 {
        let last = outbox.last().expect("an entry").clone();
        if let Some(again) = reminder_of(&last, &Settings::default(), hour) {
            again.resolves([&last]).queue(&mut outbox, "u", at(hour));
            hours.push(hour);
        }
    }
    assert_eq!(hours[..6], [4, 8, 16, 32, 56, 80]);
    assert_eq!((outbox.len(), outbox[0].id.as_str()), (MAX_OUTBOX, "u/0/started"));
    let explained = outbox.iter().filter_map(|entry| entry.content.as_ref()?.explanation.as_ref());
    assert_eq!(explained.count(), 1, "only the latest reminder stores the fields");
    let open: Vec<&OutboxEntry> = open_entries(&outbox).collect();
    let last = format!("u/{}/held", hours.len() + 2);
    assert_eq!(open.iter().map(|entry| &entry.id).collect::<Vec<_>>(), ["u/1/incident", &last]);
    let expected = "n1 is held (reminder)\nAction needed\n- unresolved after 364d8h\n- no path; all others work\n";
    assert!(open[1].text.starts_with(expected), "{}", open[1].text);
}

#[test]
fn a_warning_is_repeated_daily_and_zero_disables_reminders() {
    let warning = Notification { severity: Severity::Warning, ..held() }.into_entry(String::new(), at(0));
    let mut settings = Settings::default();
    assert_eq!([23, 24].map(|hour| reminder_of(&warning, &settings, hour).is_some()), [false, true]);
    settings.monitor.reminder_seconds = 0;
    assert_eq!(reminder_of(&warning, &settings, 999), None);
}

#[test]
fn a_released_entry_is_restored_from_its_text() {
    let text = "GO: act on n1 now, then: maint done n1-a".to_owned();
    let go = Notification::new(MessageKind::Go, Severity::Info, "").into_entry(String::new(), at(0));
    let entry = OutboxEntry { text: text.clone(), content: None, ..go };
    let content = Notification::from_entry(&decoded(&[entry])[0]).expect("known").content;
    assert_eq!((content.headline, content.needs_action), (text, true));
}

#[test]
fn a_reminder_is_restored_with_or_without_its_field() {
    let mut entry = held().reminder(at(0), at(4)).into_entry(String::new(), at(4));
    assert_eq!(Notification::from_entry(&entry), Some(held()));
    entry.content.as_mut().expect("content").reminder = false;
    assert_eq!(Notification::from_entry(&decoded(&[entry])[0]), Some(held()));
    let long = Notification::new(MessageKind::Held, Severity::Critical, "x ".repeat(MAX_LINE_CHARS));
    assert!(is_reminder(&long.reminder(at(0), at(4)).into_entry(String::new(), at(4))), "its headline is cut");
}

#[test]
fn the_recovery_of_a_path_says_nothing_of_the_others() {
    let (recovered, other) = (["n1 -> n2".to_owned()], "n1 -> n3".to_owned());
    let headline = |broken: &[&String]| super::monitor::recovered_paths(&recovered, broken).content.headline;
    assert_eq!(headline(&[]), "the path n1 -> n2 recovered");
    assert_eq!(headline(&[&other]), "the path n1 -> n2 recovered, but 1 other is broken");
}

//! Tests the order of delivery, retries, filters and the marks in the outbox.

use super::*;
use crate::api::migration::tests::decoded;
use crate::api::v1alpha1::Content;
use crate::testing::now;

const ALL: Subscription = Subscription::Messages(Severity::Info);
const DELIVERED: Attempt = Attempt::Delivered(None);

fn later(seconds: i64) -> Timestamp {
    now() + SignedDuration::from_secs(seconds)
}

fn entry(id: &str, created: i64) -> OutboxEntry {
    OutboxEntry {
        id: id.to_owned(),
        kind: "started".to_owned(),
        severity: "info".to_owned(),
        created_at: Time::from(later(created)),
        ..OutboxEntry::default()
    }
}

fn marked(mut entry: OutboxEntry, results: &[(&str, Attempt, i64)]) -> OutboxEntry {
    for (receiver, attempt, at) in results {
        mark(&mut entry, receiver, attempt, later(*at));
    }
    entry
}

fn failed() -> Attempt {
    Attempt::Retry { retry_after_seconds: None, error: "status 503".to_owned() }
}

fn refused() -> Attempt {
    Attempt::Refused { error: "status 404, no_service".to_owned() }
}

#[test]
fn notifications_are_sent_in_order_and_retried() {
    const DAY: i64 = 86_400;
    let critical = |created| OutboxEntry { severity: "critical".to_owned(), ..entry("1", created) };
    let rows = [
        ("nothing", vec![], Next::Nothing),
        ("new", vec![entry("1", 0)], Next::Send(0)),
        ("delivered", vec![marked(entry("1", -5), &[("team", DELIVERED, 0)])], Next::Nothing),
        ("another got it", vec![marked(entry("1", -5), &[("other", DELIVERED, 0)])], Next::Send(0)),
        ("another failed", vec![marked(entry("1", -5), &[("other", failed(), 0)])], Next::Send(0)),
        ("failed just now", vec![marked(entry("1", -5), &[("team", failed(), 0)])], Next::Wait(later(5))),
        ("failed 5 s ago", vec![marked(entry("1", -9), &[("team", failed(), -5)])], Next::Send(0)),
        (
            "failed twice",
            vec![marked(entry("1", -9), &[("team", failed(), -6), ("team", failed(), 0)])],
            Next::Wait(later(30)),
        ),
        (
            "Retry-After exceeds the backoff",
            vec![marked(
                entry("1", -9),
                &[("team", Attempt::Retry { retry_after_seconds: Some(90), error: "429".to_owned() }, 0)],
            )],
            Next::Wait(later(90)),
        ),
        (
            "Retry-After of a week",
            vec![marked(
                entry("1", -9),
                &[("team", Attempt::Retry { retry_after_seconds: Some(7 * DAY), error: "429".to_owned() }, 0)],
            )],
            Next::Wait(later(3_600)),
        ),
        (
            "the first waits, the second waits behind it",
            vec![marked(entry("1", -9), &[("team", failed(), 0)]), entry("2", -1)],
            Next::Wait(later(5)),
        ),
        (
            "a newer notification triggers a retry, in order",
            vec![marked(entry("1", -9), &[("team", failed(), -2)]), entry("2", -1)],
            Next::Send(0),
        ),
        (
            "refused: the next one",
            vec![marked(entry("1", -9), &[("team", refused(), 0)]), entry("2", -1)],
            Next::Send(1),
        ),
        ("not attempted for a day, never delivered", vec![entry("1", -DAY), entry("2", 0)], Next::GiveUp(0)),
        ("one second less", vec![entry("1", 1 - DAY)], Next::Send(0)),
        ("critical: late is better than never", vec![critical(-7 * DAY)], Next::Send(0)),
        (
            "critical, but another got it: this receiver is new",
            vec![marked(critical(-7 * DAY), &[("other", DELIVERED, -7 * DAY)])],
            Next::Nothing,
        ),
        ("queued with a future timestamp", vec![entry("1", 500)], Next::Send(0)),
        ("an invalid time", vec![OutboxEntry { created_at: "soon".into(), ..entry("1", 0) }], Next::Send(0)),
    ];
    for (name, outbox, expected) in rows {
        assert_eq!(next(&outbox, "team", ALL, now()), expected, "{name}");
    }
}

#[test]
fn delivery_is_abandoned_after_a_day_of_failures() {
    let mut outbox = [entry("1", 0), entry("2", 0)];
    let (mut at, mut waits) = (now(), Vec::new());
    while next(&outbox, "team", ALL, at) != Next::GiveUp(1) {
        match next(&outbox, "team", ALL, at) {
            Next::Send(0) => mark(&mut outbox[0], "team", &failed(), at),
            Next::Wait(until) => {
                waits.push(until.duration_since(at).as_secs());
                at = until;
            }
            other => panic!("{other:?}"),
        }
        assert!(waits.len() < 100);
    }
    assert_eq!(waits[..6], [5, 30, 120, 600, 1_800, 1_800]);
    assert!((GIVE_UP_SECONDS..GIVE_UP_SECONDS + 1_800).contains(&waits.iter().sum()), "{waits:?}");
    assert_eq!(outbox[0].last_error, "team: abandoned after 24h: status 503");
    assert!(outbox[0].pending[0].given_up);
    assert_eq!(usize::try_from(outbox[0].attempts), Ok(waits.len() + 1));
}

#[test]
fn attempts_are_recorded() {
    let rows = [
        ("delivered", vec![("team", DELIVERED, 0)], "", 1, 0),
        ("failed", vec![("team", failed(), 0)], "team: status 503", 1, 1),
        ("failed, then delivered", vec![("team", failed(), 0), ("team", DELIVERED, 5)], "", 2, 0),
        ("one receiver fails", vec![("team", failed(), 0), ("other", DELIVERED, 5)], "team: status 503", 2, 1),
        ("refused", vec![("team", refused(), 0)], "team: abandoned: status 404, no_service", 1, 1),
        ("too old", vec![("team", Attempt::TooOld, 0)], "team: abandoned, not attempted within 24h", 0, 1),
    ];
    for (name, results, error, attempts, pending) in rows {
        let found = marked(entry("1", 0), &results);
        assert_eq!(
            (found.last_error.as_str(), found.attempts, found.pending.len()),
            (error, attempts, pending),
            "{name}"
        );
    }
    let both = marked(entry("1", 0), &[("team", failed(), 0), ("other", refused(), 0)]);
    assert_eq!(both.pending[0].last_error, "team: status 503");
    let long = Attempt::Refused { error: "x".repeat(5_000) };
    assert_eq!(marked(entry("1", 0), &[("team", long, 0)]).last_error.chars().count(), 200);
}

#[test]
fn merge_adds_unpersisted_results() {
    let read = marked(entry("1", 0), &[("team", failed(), 0)]);
    let twice = marked(read.clone(), &[("team", failed(), 6)]);
    let done = marked(read.clone(), &[("team", DELIVERED, 6)]);
    let rows = [
        ("a newer try", read.clone(), twice.clone(), 2),
        ("an older one", twice, read.clone(), 2),
        ("delivered meanwhile", read.clone(), done.clone(), 0),
        ("delivered already", done, read.clone(), 0),
        ("another message", read, marked(entry("2", 0), &[("team", DELIVERED, 0)]), 1),
    ];
    for (name, read, known, attempts) in rows {
        let mut outbox = [read];
        let (before, known) = (outbox.clone(), [known]);
        assert_eq!(merge(&mut outbox, &known), outbox != before, "{name}");
        assert!(!merge(&mut outbox, &known), "{name}: nothing is left to add");
        assert_eq!(outbox[0].pending.first().map_or(0, |pending| pending.attempts), attempts, "{name}");
    }
}

fn with(id: &str, kind: &str, severity: &str, content: Content) -> OutboxEntry {
    OutboxEntry { kind: kind.to_owned(), severity: severity.to_owned(), content: Some(content), ..entry(id, -60) }
}

fn held(id: &str) -> OutboxEntry {
    with(id, "held", "critical", Content { needs_action: true, ..Content::default() })
}

fn resolving(id: &str, kind: &str, problems: &[&str]) -> OutboxEntry {
    with(
        id,
        kind,
        "info",
        Content { resolves: problems.iter().map(ToString::to_string).collect(), ..Content::default() },
    )
}

/// The IDs that a working receiver gets, in order.
fn sent(mut outbox: Vec<OutboxEntry>, subscription: Subscription) -> Vec<String> {
    let mut sent = Vec::new();
    for _ in 0..=outbox.len() {
        match next(&outbox, "team", subscription, now()) {
            Next::Send(index) => {
                sent.push(outbox[index].id.clone());
                mark(&mut outbox[index], "team", &DELIVERED, now());
            }
            Next::Skip(index) => mark(&mut outbox[index], "team", &Attempt::Obsolete, now()),
            Next::Nothing => return sent,
            other => panic!("{other:?}"),
        }
    }
    panic!("the outbox does not settle");
}

#[test]
fn an_instruction_is_sent_only_while_it_is_valid() {
    let go = |expires_at: Time| with("go", "go", "info", Content { expires_at, ..Content::default() });
    let valid = || go(later(1).into());
    let released = || OutboxEntry { content: None, ..valid() };
    let rows: [(&str, Vec<OutboxEntry>, &[&str]); 9] = [
        ("valid", vec![valid()], &["go"]),
        ("expired", vec![go(now().into())], &[]),
        ("expired while it waited for a retry", vec![marked(go(now().into()), &[("team", failed(), -1)])], &[]),
        ("an invalid expiry", vec![go("soon".into())], &[]),
        ("followed by other news", vec![valid(), resolving("2", "incident", &[])], &["go", "2"]),
        ("resolved", vec![valid(), resolving("2", "incident", &["go"])], &["2"]),
        ("the run has ended", vec![valid(), resolving("2", "finished", &[])], &["2"]),
        ("stored by 0.1.0", decoded(&[released()]), &["go"]),
        ("stored by 0.1.0 and followed", decoded(&[released(), entry("2", 0)]), &["2"]),
    ];
    for (name, outbox, expected) in rows {
        assert_eq!(sent(outbox, ALL), expected, "{name}");
    }
}

#[test]
fn a_critical_notification_overtakes_a_failing_routine_one() {
    let failing = |entry| marked(entry, &[("team", failed(), 0)]);
    let (started, finished) = (entry("1", -60), resolving("4", "finished", &["3"]));
    assert_eq!(sent(vec![started.clone(), held("3")], ALL), ["1", "3"], "in order while nothing fails");
    let outbox = vec![failing(started.clone()), entry("2", -60), held("3"), finished];
    assert_eq!(sent(outbox, ALL), ["3", "4"], "what was overtaken never arrives");
    let outbox = [failing(started), failing(held("3")), held("4")];
    assert_eq!(next(&outbox, "team", ALL, now()), Next::Wait(later(5)), "critical ones stay in order");
}

#[test]
fn nothing_overtakes_the_news_that_a_run_is_held() {
    let failing = |entry| marked(entry, &[("team", failed(), -10)]);
    let on_hold = || OutboxEntry { severity: "warning".to_owned(), ..held("held") };
    let incident = || with("incident", "incident", "critical", Content::default());
    assert_eq!(sent(vec![failing(on_hold()), incident()], ALL), ["held", "incident"]);
    assert_eq!(sent(vec![failing(entry("1", -60)), on_hold(), incident()], ALL), ["held", "incident"]);
}

#[test]
fn a_new_receiver_gets_only_the_earlier_notifications_that_need_the_user() {
    let rows = [
        ("routine", vec![entry("1", -60)], ALL, true),
        ("queued since", vec![entry("1", 0)], ALL, false),
        ("it has failed, so it is retried", vec![marked(entry("1", -60), &[("team", failed(), -9)])], ALL, false),
        ("still held", vec![held("1")], ALL, false),
        ("no longer held", vec![held("1"), resolving("2", "finished", &["1"])], ALL, true),
        ("alerts", vec![entry("1", -60)], Subscription::Alerts(Severity::Info), false),
    ];
    for (name, outbox, subscription, expected) in rows {
        assert_eq!(is_history(&outbox, 0, "team", subscription, now()), expected, "{name}");
    }
}

#[test]
fn only_the_latest_reminder_is_sent() {
    let reminder = |id, of| OutboxEntry { severity: "critical".to_owned(), ..resolving(id, "held", &[of]) };
    let outbox = vec![held("1"), reminder("2", "1"), reminder("3", "2"), resolving("4", "held", &["3"])];
    assert_eq!(sent(outbox, ALL), ["3", "4"]);
}

#[test]
fn a_subscription_selects_notifications() {
    let outbox = vec![
        entry("started", -60),
        with("go", "go", "info", Content { needs_action: true, ..Content::default() }),
        held("held"),
        with("incident", "incident", "warning", Content::default()),
        resolving("resumed", "incident", &["held"]),
        resolving("report", "report", &[]),
    ];
    let rows: [(Subscription, &[&str]); 4] = [
        (Subscription::Messages(Severity::Warning), &["go", "held", "incident", "resumed"]),
        (Subscription::Messages(Severity::Critical), &["held", "resumed"]),
        (Subscription::Alerts(Severity::Critical), &["held", "incident", "resumed", "report"]),
        (Subscription::Reports, &["report"]),
    ];
    for (subscription, expected) in rows {
        assert_eq!(sent(outbox.clone(), subscription), expected, "{subscription:?}");
    }
}

#[test]
fn a_cluster_that_is_shut_down_sends_no_heartbeat() {
    let content = Content { reason: "ClusterShutDown".to_owned(), ..Content::default() };
    let outbox = vec![with("report", "report", "warning", content)];
    assert_eq!(sent(outbox.clone(), Subscription::Reports), [""; 0]);
    assert_eq!(sent(outbox, Subscription::Messages(Severity::Warning)), ["report"]);
}

#[test]
fn only_routine_messages_are_edited() {
    let shown = |entry, id: &str| marked(entry, &[("bot", Attempt::Delivered(Some(id.to_owned())), 0)]);
    let mut stored = [entry("1", 0)];
    assert!(merge(&mut stored, &[shown(entry("1", 0), "C1/1")]));
    let [started] = stored;
    let rows = [
        ("the first", vec![], entry("2", 0), None),
        ("routine after routine", vec![started.clone()], entry("2", 0), Some("C1/1")),
        ("a critical one rings", vec![started.clone()], held("2"), None),
        ("a critical one is not overwritten", vec![started, shown(held("2"), "C1/2")], entry("3", 0), None),
    ];
    for (name, mut outbox, entry, expected) in rows {
        outbox.push(entry.clone());
        assert_eq!(message_to_edit(&entry, &outbox, "bot"), expected, "{name}");
    }
}

#[test]
fn alerts_fire_while_their_problem_lasts() {
    let backed_out = with("9", "backed-out", "warning", Content::default());
    // The entry of each alert, and the seconds until it ends.
    let rows: [(&str, Vec<OutboxEntry>, bool, &[(&str, i64)]); 7] = [
        ("routine", vec![entry("1", 0)], true, &[]),
        ("held", vec![held("1")], true, &[("1", 86_400)]),
        ("a reminder is the same alert", vec![held("1"), held("2")], true, &[("2", 86_400)]),
        ("resolved", vec![held("1"), held("2"), resolving("3", "incident", &["1", "2"])], true, &[("2", -60)]),
        ("held again", vec![held("1"), resolving("2", "incident", &["1"]), held("3")], true, &[("3", 86_400)]),
        ("the run has ended", vec![held("1"), resolving("2", "finished", &[])], false, &[("1", -60)]),
        ("a run ends with a problem", vec![held("1"), backed_out], false, &[("9", 900), ("1", -60)]),
    ];
    for (name, outbox, open, expected) in rows {
        let found = alerts(&outbox, Severity::Warning, open, now());
        let ends: Vec<_> = found
            .iter()
            .map(|alert| (alert.entry.id.as_str(), alert.ends_at.duration_since(now()).as_secs()))
            .collect();
        assert_eq!(ends, expected, "{name}");
        assert!(found.iter().all(|alert| alert.starts_at <= alert.ends_at), "{name}");
    }
}

#[test]
fn resolutions_are_repeated_for_five_minutes_after_the_latest_change() {
    let expiring = |at| OutboxEntry {
        content: Some(Content { expires_at: Time::from(later(at)), ..Content::default() }),
        ..entry("1", -900)
    };
    let rows = [
        ("a recent notification", vec![entry("1", -900), entry("2", -100)], None, Some(200)),
        ("an old one", vec![entry("1", -300)], None, None),
        ("a late delivery", vec![entry("1", -900)], Some(-10), Some(290)),
        ("an instruction has expired", vec![expiring(-100)], None, Some(200)),
        ("an instruction is still valid", vec![expiring(600)], None, None),
        ("another leader's clock is ahead", vec![entry("1", 30)], None, Some(330)),
        ("a time in the far future", vec![entry("1", 86_400)], None, None),
    ];
    for (name, outbox, changed_at, expected) in rows {
        assert_eq!(repeat_until(&outbox, changed_at.map(later), now()), expected.map(later), "{name}");
    }
}

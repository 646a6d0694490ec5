//! Tests of the kured output at each step of a run with action `kured`.

use maint_core::api::Time;
use maint_core::api::v1alpha1::{FindingStatus, Intent, Sentinel, WithdrawnGrant};
use maint_core::report::Follow;
use maint_core::text::command::plain;

use super::*;
use crate::cli::output::details;
use crate::cli::output::testing::{at, maintenance};
use crate::cli::terminal::Style;

fn text(time: &str) -> Time {
    format!("2026-11-30T{time}Z").as_str().into()
}

/// A run with action `kured` that entered this phase at 01:20:00. kured's period is one minute.
fn by_kured(phase: &str, with: impl FnOnce(&mut MaintenanceStatus, &mut KuredStatus)) -> Maintenance {
    let mut run = maintenance(phase, |status| {
        let mut kured = KuredStatus { query_epoch: 1, period_seconds: 60, ..KuredStatus::default() };
        with(status, &mut kured);
        status.kured = Some(kured);
    });
    run.spec.action = "kured".into();
    run
}

fn granted(status: &mut MaintenanceStatus, _: &mut KuredStatus) {
    let (at, valid_until) = (text("01:21:00"), text("01:21:30"));
    status.intent = Some(Intent { boot_id: "b1".into(), at, valid_until });
}

fn closing(taken: bool, used: bool) -> impl FnOnce(&mut MaintenanceStatus, &mut KuredStatus) {
    move |status, kured| {
        status.message = "closing kured's grant".into();
        let taken_at = taken.then(|| text("01:21:40"));
        kured.closing = Some(WithdrawnGrant { taken_at, epoch: 2, pod: "p/0".into(), used });
    }
}

fn blocked(status: &mut MaintenanceStatus, _: &mut KuredStatus) {
    status.findings = vec![FindingStatus {
        gate: "attachments".into(),
        status: "block".into(),
        reason: "VolumeAttachmentStale".into(),
        message: "one is stale".into(),
        ..FindingStatus::default()
    }];
}

fn sentinel(_: &mut MaintenanceStatus, kured: &mut KuredStatus) {
    let (path, requested_at) = ("/var/run/reboot-required".to_owned(), text("01:20:40"));
    kured.sentinel = Some(Sentinel { path, requested_at, removed_at: Time::default() });
}

#[test]
fn live_line_shows_the_kured_wait_and_its_limit() {
    let follow = Follow::from_start(at("01:00:00"));
    let mut unknown = by_kured("Acting", |_, kured| kured.period_seconds = 0);
    let rows = vec![
        ("its query", by_kured("Acting", |_, _| {}), "Acting: waiting for kured's query (15s at most)"),
        ("a period that is not known yet", unknown.clone(), "Acting: waiting for kured's query"),
        ("with a sentinel", by_kured("Acting", sentinel), "Acting: waiting for kured's query (55s at most)"),
        ("a grant", by_kured("Acting", granted), "Acting: granted, kured reboots at its next check (1m15s at most)"),
        (
            "a gate",
            by_kured("Acting", blocked),
            "Acting: waiting for attachments (VolumeAttachmentStale): one is stale",
        ),
        ("withdrawn", by_kured("BackingOut", closing(true, false)), "BackingOut: closing kured's grant"),
        ("for another grant", by_kured("Acting", closing(false, true)), "Acting: closing kured's grant"),
        (
            "its lock",
            by_kured("Returning", |_, kured| kured.seen_lock = Some(text("01:21:20").to_string())),
            "Returning: kured holds its lock and is rebooting the node",
        ),
        ("draining", by_kured("Draining", |_, _| {}), "Draining"),
    ];
    for (row, run, expected) in rows {
        assert_eq!(follow.live(&run, at("01:20:45")), format!("+20m45s {expected}"), "{row}");
    }
    assert_eq!(
        follow.live(&by_kured("Acting", granted), at("01:22:30")),
        "+22m30s Acting: granted, kured reboots at its next check (30s overdue)"
    );
    unknown.spec.action = "pod".into();
    assert_eq!(follow.live(&unknown, at("01:20:45")), "+20m45s Acting", "other actions do not wait for kured");
}

#[test]
fn each_wait_is_printed_once() {
    let mut follow = Follow::from_start(at("01:00:00"));
    let steps = vec![
        (by_kured("Draining", |_, _| {}), vec![]),
        (by_kured("Acting", |_, _| {}), vec!["+20m45s Acting: waiting for kured's query (15s at most)"]),
        (by_kured("Acting", |_, _| {}), vec![]),
        (by_kured("Acting", granted), vec!["+20m45s Acting: granted, kured reboots at its next check (1m15s at most)"]),
        (by_kured("Acting", granted), vec![]),
        (by_kured("BackingOut", closing(true, false)), vec!["+20m45s BackingOut: closing kured's grant"]),
        (by_kured("BackingOut", closing(true, false)), vec![]),
    ];
    for (index, (run, expected)) in steps.into_iter().enumerate() {
        assert_eq!(follow.new_lines(&run, at("01:20:45")), expected, "step {index}");
    }
}

/// The `kured` section of the run's details, and the section with the operator's next steps.
fn sections(run: &Maintenance) -> (String, String) {
    let shown = details(run, Style::PLAIN, at("01:22:00"));
    let part = |title: &str| {
        let from = shown.split_once(&format!("\n{title}\n")).map_or("", |(_, rest)| rest);
        from.split("\n\n").next().unwrap_or_default().trim_end().to_owned()
    };
    (part("kured"), part("action required"))
}

#[test]
fn details_show_query_grant_lock_and_next_step() {
    let mut queried = by_kured("Acting", granted);
    let note = r#"{"at":"2026-11-30T01:20:58Z","answer":"no: granted to nobody yet","epoch":1,"source":"kured"}"#;
    queried.metadata.annotations = Some([("maint.dev/asked".to_owned(), note.to_owned())].into());
    let rows = vec![
        (
            "granted",
            queried,
            "  query   2026-11-30T01:20:58Z, response \"no: granted to nobody yet\"
  period  1m
  grant   since 2026-11-30T01:21:00Z, valid until 2026-11-30T01:21:30Z
  next    granted, kured reboots at its next check (0s at most)",
        ),
        (
            "committed",
            by_kured("Returning", |_, kured| (kured.seen_lock, kured.grants) = (Some(text("01:21:20").to_string()), 1)),
            "  period  1m
  grant   used once
  lock    taken by kured at 2026-11-30T01:21:20Z
  next    kured holds its lock and is rebooting the node",
        ),
        (
            "withdrawn",
            by_kured("BackingOut", closing(false, false)),
            "  period  1m
  grant   withdrawn, but kured may still act on it
  lock    not held by maint yet
  next    closing kured's grant",
        ),
        (
            "a sentinel",
            by_kured("Failed", sentinel),
            "  period    1m
  sentinel  /var/run/reboot-required, created at 2026-11-30T01:20:40Z; being removed",
        ),
    ];
    for (row, run, expected) in rows {
        assert_eq!(sections(&run).0, expected, "{row}");
    }
    let (kured, needs) = sections(&by_kured("Failed", closing(true, false)));
    assert_eq!(
        kured,
        "  period  1m
  grant   withdrawn, but kured may still act on it
  lock    held by maint since 2026-11-30T01:21:40Z, for 20s
  next    maint releases the lock once kured on worker2 queries again and is refused, its pod is replaced, or the node reboots"
    );
    assert!(
        plain(&needs)
            .contains("maint keeps kured's lock until it has denied kured's next query; see:\n    maint lock show"),
        "{needs}"
    );
}

#[test]
fn lock_is_shown_as_released_only_after_the_finalizer_is_removed() {
    let held = |phase: &str, finalizers: Option<Vec<String>>| {
        let mut run = by_kured(phase, |_, kured| kured.held_since = Some(text("01:20:10")));
        run.spec.action = "pod".into();
        run.metadata.finalizers = finalizers;
        sections(&run).0
    };
    let mine = || Some(vec!["maint.dev/put-back".to_owned()]);
    assert!(held("Draining", mine()).contains("held by maint since 2026-11-30T01:20:10Z"));
    assert!(
        held("Succeeded", mine()).contains("held by maint since 2026-11-30T01:20:10Z"),
        "the finalizer is still present"
    );
    assert!(held("Succeeded", None).contains("held by maint from 2026-11-30T01:20:10Z, released"));
}

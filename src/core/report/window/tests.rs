//! Tests for each possible result of a window.

use super::super::testing::{at, maintenance};
use super::*;
use crate::api::v1alpha1::{
    DowntimeStatus, NodeStatus, Roll, TimelineEntry, WaitStatus, WindowStatus, WorkloadDowntime,
};
use crate::api::{MessageKind, after};
use crate::config::Severity;
use crate::messages::Notification;
use crate::report::delivery::{self, Next, Subscription};

pub(super) fn span() -> WindowSpan {
    WindowSpan {
        occurrence: "nightly-2026-11-30".into(),
        starts_at: "2026-11-30T01:00:00Z".into(),
        ends_at: "2026-11-30T05:00:00Z".into(),
    }
}

/// Builds a run that started at `time` and has been in `phase` since 01:20.
pub(super) fn started_run(node: &str, time: &str, phase: &str, outcome: &str) -> Maintenance {
    let mut maintenance = maintenance(phase, |status| {
        status.outcome = outcome.into();
        "the cause; a detail".clone_into(&mut status.message);
        let (kernel_before, kernel_after) = ("6.1".into(), "6.2".into());
        status.node = Some(NodeStatus { kernel_before, kernel_after, ..NodeStatus::default() });
        status.timeline = vec![
            TimelineEntry { at: "2026-11-30T00:50:00Z".into(), phase: "Pending".into(), message: "asked".into() },
            TimelineEntry {
                at: format!("2026-11-30T{time}Z").as_str().into(),
                phase: "Cordoning".into(),
                message: "go".into(),
            },
        ];
    });
    maintenance.metadata.name = Some(format!("{node}-{}", &time[3..5]));
    node.clone_into(&mut maintenance.spec.node_name);
    maintenance
}

fn without_dns(mut maintenance: Maintenance) -> Maintenance {
    maintenance.status.get_or_insert_default().dns = Some(crate::report::testing::dns_outage());
    maintenance
}

pub(super) fn in_window(mut maintenance: Maintenance) -> Maintenance {
    let status = maintenance.status.get_or_insert_default();
    status.window = Some(WindowStatus { occurrence: span().occurrence, ends_at: span().ends_at });
    maintenance
}

fn was_held(mut maintenance: Maintenance) -> Maintenance {
    maintenance.status.get_or_insert_default().held_at = Some("2026-11-30T01:16:00Z".into());
    maintenance
}

/// A request that waited for `reason` in this window, or that was not evaluated.
pub(super) fn request(node: &str, reason: Option<&str>) -> Maintenance {
    let mut maintenance = maintenance("Pending", |status| {
        status.waited = reason.map(|reason| WaitStatus {
            occurrence: span().occurrence,
            ends_at: span().ends_at,
            reason: reason.into(),
            object: "Volume data".into(),
            message: "it blocks; and 1 more".into(),
            needs_action: reason == "KuredLockHeld",
            ..WaitStatus::default()
        });
    });
    maintenance.metadata.name = Some(format!("{node}-1"));
    maintenance.spec.trigger = "unattended".into();
    node.clone_into(&mut maintenance.spec.node_name);
    maintenance
}

pub(super) fn settings(mode: &str) -> Settings {
    let window = "{ name = 'nightly', days = ['mon'], start = '01:00', end = '05:00', zone = 'UTC' }";
    Settings::parse(&format!("mode = '{mode}'\nwindows = [{window}]"), "test").expect("settings")
}

fn report(mode: &str, maintenances: &[Maintenance]) -> MaintenanceReportStatus {
    let input = WindowInput { span: &span(), settings: &settings(mode), maintenances, term: 3, now: at("06:00:00") };
    let mut report = MaintenanceReport::default();
    report.metadata.uid = Some("u-9".into());
    window_report(&input, &report, &[], &Facts::default())
}

/// The verdict, the severity, the verdict line, the headline and the lines before the next window.
fn summary(mode: &str, maintenances: &[Maintenance]) -> Vec<String> {
    let status = report(mode, maintenances);
    let (entry, line) = (&status.outbox[0], status.message.trim_start_matches("nightly-2026-11-30: "));
    let content = entry.content.clone().expect("content");
    assert_eq!((entry.id.as_str(), status.next_window_at.as_str()), ("u-9/0/report", "2026-12-07T01:00:00Z"));
    assert!(content.lines.iter().any(|line| line == "next window: Mon 2026-12-07 01:00 UTC"), "{content:?}");
    let lines = content.lines.into_iter().take_while(|line| !line.starts_with("next window"));
    [format!("{} {}: {line}", status.verdict, entry.severity), content.headline].into_iter().chain(lines).collect()
}

#[test]
fn the_report_names_a_blackout_that_delays_the_next_window() {
    let text = "blackouts = [{ name = 'freeze', from = '12-05', to = '01-02', zone = 'UTC' }]";
    let settings =
        Settings { blackouts: Settings::parse(text, "test").expect("settings").blackouts, ..settings("auto") };
    let input = WindowInput { span: &span(), settings: &settings, maintenances: &[], term: 3, now: at("06:00:00") };
    let status = window_report(&input, &MaintenanceReport::default(), &[], &Facts::default());
    assert_eq!(status.next_window_at.as_str(), "2027-01-04T01:00:00Z");
    let lines = status.outbox[0].content.clone().expect("content").lines;
    assert!(
        lines.iter().any(|line| line == "next window: Mon 2027-01-04 01:00 UTC, after blackout freeze"),
        "{lines:?}"
    );
}

#[test]
fn a_window_that_ends_during_a_shutdown_needs_the_user() {
    let settings = settings("auto");
    let shutdown = serde_json::json!({"by": "anna", "since": at("00:00:00"), "boots": {}}).to_string();
    let control = serde_json::json!({"metadata": {"name": "maint-control", "namespace": "maint"}, "data": {"shutdown": shutdown}});
    let facts = Facts { config_maps: crate::testing::valid(&[control]), ..Facts::default() };

    let input = WindowInput { span: &span(), settings: &settings, maintenances: &[], term: 3, now: at("06:00:00") };
    let status = window_report(&input, &MaintenanceReport::default(), &[], &facts);
    let content = status.outbox[0].content.clone().expect("content");
    assert_eq!(
        (status.verdict.as_str(), content.headline.as_str()),
        ("attention", "window report: the cluster is shut down")
    );
    assert_eq!((content.reason.as_str(), content.needs_action), ("ClusterShutDown", true));
}

#[test]
fn the_report_adds_up_the_downtime_of_its_runs() {
    let measured = |node: &str, seconds: i64| {
        let web = WorkloadDowntime { namespace: "shop".into(), name: "web".into(), seconds, ..Default::default() };
        let mut run = started_run(node, "01:10:00", "Succeeded", "Proven");
        run.status.get_or_insert_default().downtime =
            Some(DowntimeStatus { complete: true, workloads: vec![web], workloads_left_out: 0 });
        run
    };
    let early = started_run("n3", "01:15:00", "Failed", "HandoverTimeout");
    let mut older = started_run("n3", "01:15:00", "Succeeded", "Proven");
    let drained = TimelineEntry { phase: "Draining".into(), ..TimelineEntry::default() };
    older.status.get_or_insert_default().timeline.push(drained);
    let rows = [
        (vec![measured("n1", 12), measured("n2", 9)], Some("time without a Ready pod: shop/web 21s")),
        (vec![measured("n1", 0), early], Some("no workload was down")),
        (vec![measured("n1", 0), older], None),
    ];
    for (runs, expected) in rows {
        let status = report("auto", &runs);
        let is_about_downtime = |part: &&str| part.contains("Ready pod") || part.contains("workload");
        assert_eq!(status.message.split("; ").find(is_about_downtime), expected);
        let content = status.outbox[0].content.clone().expect("content");
        assert_eq!(content.lines.iter().map(String::as_str).find(is_about_downtime), expected);
        assert_eq!(content.downtime, status.downtime.filter(|_| expected.is_some()));
    }
}

#[test]
fn a_window_without_runs_is_reported() {
    let earlier = [started_run("n1", "00:10:00", "Failed", "DrainDeadline")];
    // Whether a halt or the breaker stops reboots was not read.
    let expected = ["quiet info: no maintenance was requested", "window report: no reboot was requested"];
    assert_eq!(summary("auto", &earlier), expected);
    assert_eq!(summary("observe", &[])[0], "observed info: observe mode started no run; no maintenance was requested");
}

#[test]
fn a_new_problem_makes_the_report_a_warning() {
    let mut run = started_run("n1", "01:10:00", "Succeeded", "Proven");
    run.status.get_or_insert_default().regressions = vec![crate::api::v1alpha1::Regression {
        reason: "LonghornDetachedIncomplete".into(),
        message: "volume data lacks a replica".into(),
        needs: "a rebuild".into(),
        ..Default::default()
    }];
    let expected = [
        "done warning: 1 node maintained and verified (n1); 1 new problem",
        "window report: n1 verified",
        "new since the run of n1: volume data lacks a replica; needs a rebuild",
    ];
    let maintenances = [run];
    assert_eq!(summary("auto", &maintenances)[..3], expected);
    let content = report("auto", &maintenances).outbox.remove(0).content.expect("content");
    assert_eq!((content.needs_action, content.command.as_str()), (true, "maint explain LonghornDetachedIncomplete"));
}

#[test]
fn each_node_counts_once_with_its_last_run() {
    let maintenances = vec![
        started_run("n1", "01:05:00", "Failed", "DrainDeadline"),
        started_run("n1", "01:10:00", "Succeeded", "Proven"),
        without_dns(was_held(started_run("n2", "01:15:00", "Succeeded", "Proven"))),
    ];
    let expected = [
        "done info: 2 nodes maintained and verified (n1, n2)",
        "window report: n1, n2 verified",
        "n1 verified in 10m, kernel 6.1 -> 6.2",
        "n2 verified in 5m, was held, kernel 6.1 -> 6.2, NO DNS for 4s (unknown for 6s)",
    ];
    assert_eq!(summary("auto", &maintenances), expected);
}

#[test]
fn a_changed_kubelet_is_named() {
    let mut run = started_run("n1", "01:10:00", "Succeeded", "Proven");
    let node = run.status.get_or_insert_default().node.get_or_insert_default();
    (node.kubelet_before, node.kubelet_after) = ("v1.34.3".into(), "v1.34.4".into());
    assert_eq!(summary("auto", &[run])[2], "n1 verified in 10m, kernel 6.1 -> 6.2, kubelet v1.34.3 -> v1.34.4");
}

#[test]
fn only_a_verified_node_counts_as_done() {
    for (phase, outcome, expected) in [
        ("Succeeded", "AcceptedUnproven", "attention warning: 1 node not verified (n1)"),
        ("Cancelled", "AcceptedUnproven", "attention warning: 1 node not verified (n1)"),
        ("Cancelled", "Cancelled", "waiting info: 1 node cancelled (n1)"),
        ("Settling", "", "waiting info: 1 node in progress (n1)"),
    ] {
        assert_eq!(summary("auto", &[started_run("n1", "01:10:00", phase, outcome)])[0], expected);
    }
}

#[test]
fn a_run_held_since_an_earlier_window_comes_first_with_its_command() {
    let maintenances =
        [started_run("n1", "01:10:00", "Succeeded", "Proven"), started_run("n2", "00:10:00", "Held", "NodeNotBack")];
    assert_eq!(
        summary("auto", &maintenances)[1..3],
        ["window report: n2 held; n1 verified", "n2 held (NodeNotBack): the cause; a detail"]
    );
    let content = report("auto", &maintenances).outbox.remove(0).content.expect("content");
    assert_eq!((content.needs_action, &*content.command), (true, maintenances[1].next_steps()[0].command.line()));
}

#[test]
fn a_failed_run_is_the_cause_for_the_nodes_after_it() {
    let failed = in_window(started_run("n1", "01:15:00", "Failed", "DrainDeadline"));
    let maintenances =
        vec![failed, request("n1", None), request("n2", Some("WindowTooShort")), request("n3", Some("WindowStopped"))];
    let expected = [
        "attention warning: 1 node not maintained (n1); 2 nodes waiting (n2, n3)",
        "window report: n1 not maintained; n2, n3 waiting",
        "n1 not maintained (DrainDeadline): the cause; a detail",
        "n2, n3 skipped (WindowStopped): the run on n1 failed (DrainDeadline), so no other run started",
        "backlog: 3 nodes, oldest request 5h ago",
    ];
    assert_eq!(summary("auto", &maintenances), expected);
}

#[test]
fn a_failure_in_a_roll_is_the_cause_only_in_its_window() {
    for (failed_at, reason) in [("2026-11-30T01:20:00Z", "WindowStopped"), ("2026-11-30T05:10:00Z", "WindowTooShort")] {
        let mut failed = started_run("n1", "01:15:00", "Failed", "DrainDeadline");
        failed.spec.roll = Some(Roll { id: "a".to_owned(), position: 1, size: 2 });
        failed.status.get_or_insert_default().step_started_at = Some(failed_at.into());
        assert_eq!(report("auto", &[failed, request("n2", Some("WindowTooShort"))]).skipped[0].reason, reason);
    }
}

#[test]
fn a_shared_cause_is_listed_once_and_a_lasting_one_is_a_warning() {
    let mut yesterday = request("n4", Some("Halted"));
    yesterday.status.get_or_insert_default().waited.get_or_insert_default().ends_at = "2026-11-29T05:00:00Z".into();
    let maintenances =
        vec![request("n1", Some("Slow")), request("n2", Some("KuredLockHeld")), request("n3", Some("Slow")), yesterday];
    let expected = [
        "waiting warning: 4 nodes waiting (n1, n2, n3, n4)",
        "window report: n1, n2, n3, n4 waiting",
        "n2 skipped (KuredLockHeld): it blocks; and 1 more",
        "n4 skipped: maint did not evaluate the request while the window was open",
        "n1, n3 skipped (Slow): it blocks; and 1 more",
        "backlog: 4 nodes, oldest request 5h ago",
    ];
    assert_eq!(summary("auto", &maintenances), expected);
    assert!(report("auto", &maintenances).outbox[0].text.ends_with("\nmaint explain KuredLockHeld"));
}

#[test]
fn observe_mode_reports_what_would_have_started() {
    let expected = [
        "observed info: observe mode has held back requests since 2026-11-30T01:00:00Z; 1 node would have started (n1); 1 \
         node waiting (n3)",
        "window report: n1 would have started; n3 waiting",
        "n1 passed all gates, but the mode is observe",
    ];
    assert_eq!(summary("observe", &[request("n1", Some("ObserveMode")), request("n3", Some("Slow"))])[..3], expected);
}

#[test]
fn approve_mode_reports_what_was_not_approved() {
    let maintenances = [request("n1", Some("ApprovalRequired")), request("n3", Some("Slow"))];
    assert_eq!(summary("approve", &maintenances)[0], "waiting info: 2 nodes waiting (n1, n3)");
    assert!(report("approve", &maintenances).outbox[0].text.ends_with("\nmaint approve n1"));
}

#[test]
fn a_window_before_the_installation_is_not_covered() {
    let ran = in_window(started_run("n1", "01:15:00", "Succeeded", "Proven"));
    let rows = [
        ("04:00:00", vec![], true),
        ("05:30:00", vec![request("n1", None)], false),
        ("05:30:00", vec![request("n1", Some("Slow"))], true),
        ("05:30:00", vec![ran], true),
    ];
    for (since, maintenances, expected) in rows {
        let input = WindowInput {
            span: &span(),
            settings: &settings("auto"),
            maintenances: &maintenances,
            term: 3,
            now: at("06:00:00"),
        };
        assert_eq!(schedule::was_covered(&input, at(since)), expected, "{since} {maintenances:?}");
    }
}

#[test]
fn waits_for_runs_in_progress_but_not_for_held_runs() {
    let rows = [
        ("Settling", "01:10:00", false),
        ("BackingOut", "01:10:00", false),
        ("Held", "01:10:00", true),
        ("Succeeded", "01:10:00", true),
        ("Settling", "00:10:00", true),
        ("Pending", "01:10:00", true),
    ];
    for (phase, time, ready) in rows {
        let maintenances = [started_run("worker2", time, phase, "")];
        let span = span();
        let input = WindowInput {
            span: &span,
            settings: &settings("auto"),
            maintenances: &maintenances,
            term: 3,
            now: at("06:00:00"),
        };
        assert_eq!(is_ready_to_report(&input), ready, "{phase} since {time}");
    }
}

#[test]
#[ignore = "long"]
fn stays_small_with_thousands_of_requests() {
    let own_cause = |number| request(&format!("node-{number:04}"), Some(&format!("Reason{number}")));
    let status = report("auto", &(0..3000).map(own_cause).collect::<Vec<_>>());
    assert_eq!((status.backlog, status.skipped.len()), (3000, MAX_LISTED));
    let text = &status.outbox[0].text;
    assert!(text.starts_with("window report: 3000 waiting\n") && text.contains("\n- and 2992 more\n"), "{text}");
    let size = serde_json::to_string(&status).expect("JSON").len();
    assert!(size < 64 * 1024, "{size} bytes");
}

/// What a chat gets of nightly reports from a Monday on: a call (C), a reminder (R), a message (m), or nothing.
/// `runs` returns the Maintenances at a time. The chat is down on the first `outage` nights.
fn nights(count: i64, outage: i64, facts: &Facts, runs: impl Fn(i64, Timestamp) -> Vec<Maintenance>) -> String {
    let (settings, chat) = (settings("auto"), Subscription::Chat(Severity::Info));
    let (mut earlier, mut got) = (Vec::new(), String::new());
    for night in 0..count {
        let [starts, now] = ["01:00:00", "05:00:00"].map(|time| after(at(time), night * 86_400));
        let span = WindowSpan { occurrence: format!("n-{night}"), starts_at: starts.into(), ends_at: now.into() };
        let mut maintenances = runs(night, now);
        for waited in maintenances.iter_mut().filter_map(|run| run.status.as_mut()?.waited.as_mut()) {
            waited.ends_at = now.into();
        }

        let input = WindowInput { span: &span, settings: &settings, maintenances: &maintenances, term: 3, now };
        let mut report = schedule::new_report(&span);
        let status = window_report(&input, &report, &earlier, facts);
        let outbox = &mut report.status.insert(status).outbox;
        for machine in [Subscription::Messages(Severity::Info), Subscription::Reports] {
            assert_eq!(delivery::next(outbox, "chat", machine, now), Next::Send(0));
        }

        if night >= outage && delivery::next(outbox, "chat", chat, now) == Next::Send(0) {
            let shown = delivery::as_sent(&outbox[0], "chat", chat);
            let call = if crate::messages::is_reminder(&shown) { 'R' } else { 'C' };
            got.push(if delivery::rings(&shown) { call } else { 'm' });
            outbox[0].delivered_to.push("chat".to_owned());
        } else {
            got.push('-');
        }
        earlier.push(report);
    }
    got
}

#[test]
fn a_chat_gets_one_quiet_report_a_week() {
    assert_eq!(nights(9, 2, &Facts::default(), |_, _| Vec::new()), "--m----m-");
    assert_eq!(nights(365, 0, &Facts::default(), |_, _| Vec::new()).replace('-', ""), "m".repeat(53));
}

#[test]
fn a_lasting_blocker_calls_once_and_is_then_a_reminder() {
    let stuck = || request("n1", Some("KuredLockHeld"));
    assert_eq!(nights(5, 0, &Facts::default(), |_, _| vec![stuck()]), "CmR-R");
    assert_eq!(nights(3, 1, &Facts::default(), |_, _| vec![stuck()]), "-Cm");
    assert_eq!(nights(3, 0, &Facts::default(), |night, _| Vec::from_iter((night != 1).then(stuck))), "CmC");
}

#[test]
fn a_held_run_with_its_own_reminders_hides_no_other_problem() {
    let runs = |night, now| {
        let mut held = started_run("n1", "01:10:00", "Held", "NotSettled");
        let outbox = &mut held.status.get_or_insert_default().outbox;
        Notification::new(MessageKind::Held, Severity::Critical, "held").needs_action(true).queue(outbox, "u", now);
        outbox[0].delivered_to.push("chat".to_owned());

        let mut waiting = request("n2", Some("KuredLockHeld"));
        if night < 4 {
            waiting.status.get_or_insert_default().waited.get_or_insert_default().object = "Maintenance n1-10".into();
        }
        vec![held, waiting]
    };
    assert_eq!(nights(5, 0, &Facts::default(), runs), "-m--C");
}

#[test]
fn an_overdue_node_needs_the_user_whatever_blocks_it() {
    let mut waiting = request("worker2", Some("PackageManagerRunning"));
    waiting.metadata.creation_timestamp = Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(at("00:00:00")));
    let mut facts = crate::gates::testing::World::healthy().case().facts;
    facts.maintenances = crate::testing::valid(&[serde_json::json!(waiting)]);

    assert_eq!(nights(8, 0, &facts, |_, _| vec![waiting.clone()]), "mmmmmmmC");
}

#[test]
fn an_open_window_shows_its_night_so_far() {
    let night = [started_run("n1", "01:05:00", "Succeeded", "Proven"), request("n2", Some("WindowFull"))];
    let so_far = |maintenances, time| report_so_far(&settings("auto"), maintenances, &Facts::default(), at(time));

    let report = so_far(&night, "02:00:00").expect("a report");
    let status = report.status.expect("a status");
    assert_eq!((report.spec.window, status.verdict.as_str(), status.outbox.len()), (Some(span()), "waiting", 0));
    assert!(status.message.contains("1 node maintained and verified (n1); 1 node waiting (n2)"), "{}", status.message);
    assert!(status.message.ends_with("; the window is still open"), "{}", status.message);
    assert_eq!(status.skipped[0].reason, "WindowFull");

    assert!(so_far(&night, "05:00:00").is_none() && so_far(&[], "02:00:00").is_none());
}

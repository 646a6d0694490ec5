//! Tests of the warning before a window. The window is open daily from 02:00 to 04:00.

use super::*;
use crate::config::Mode;
use crate::preview::{Forecast, forecast};
use crate::run::{ExpectedRun, Turn};

const WARNING: &str = "worker2 cannot reboot in the next window";
const RESOLVED: &str = "resolved: the warning about worker2";

type Change = fn(&mut Evening);

/// A leader that polls once a minute. The forecasts are all as of [`now`], which is Monday 01:00.
struct Evening {
    leader: Leader,
    settings: Settings,
    /// Replaces the reason of the leading blockers.
    reason: Option<Reason>,
    forecasts: usize,
}

impl Evening {
    /// Starts at this hour, with a request for each of these nodes.
    fn at(hour: i64, nodes: &[&str]) -> Self {
        let text = "mode = 'auto'\nmax_nodes_per_window = 3\n\
            windows = [{ name = 'night', days = ['mon-sun'], start = '02:00', end = '04:00', zone = 'UTC' }]";
        let mut settings = Settings::parse(text, "test").expect("settings");
        (settings.action.pod.enabled, settings.monitor.post_check, settings.monitor.dns_seconds) = (true, false, 0);
        let mut leader = Leader::new();
        leader.seconds = (hour - 1) * 3_600;
        let request = |node: &&str| {
            json!({"metadata": {"name": format!("{node}-1"), "creationTimestamp": ago(60)},
                "spec": {"nodeName": node, "scope": "reboot", "action": "pod", "trigger": "unattended"}})
        };
        *leader.world.of(SourceId::Maintenances) = nodes.iter().map(request).collect();
        Self { leader, settings, reason: None, forecasts: 0 }
    }

    /// The same for `worker2`, which someone has cordoned.
    fn blocked_at(hour: i64) -> Self {
        let mut evening = Self::at(hour, &["worker2"]);
        evening.block(true);
        evening
    }

    fn block(&mut self, is_blocked: bool) {
        self.leader.node("worker2")["spec"]["unschedulable"] = json!(is_blocked);
    }

    fn hold(&mut self, until: Option<&str>) {
        let hold = json!({"by": "anna", "reason": "not tonight", "until": until});
        self.leader.node("worker2")["metadata"]["annotations"]["maint.dev/hold"] = json!(hold.to_string());
    }

    fn forecast(&mut self) -> Forecast {
        let mut forecast = forecast(&mut self.leader.world.case().facts, &self.settings, None, now());
        for blocker in forecast.nodes.iter_mut().filter_map(|node| node.blockers.first_mut()) {
            blocker.finding.reason = self.reason.unwrap_or(blocker.finding.reason);
        }
        forecast
    }

    /// Lets time pass, and returns the headlines of all notifications so far.
    fn pass(&mut self, minutes: i64) -> Vec<String> {
        let (facts, forecast) = (self.leader.world.case().facts, self.forecast());
        for _ in 0..minutes {
            let Leader { reports, memory, seconds, .. } = &mut self.leader;
            let now = now() + SignedDuration::from_secs(*seconds);
            let input = Input { facts: &facts, reports, settings: &self.settings, term: 1, now };
            let (step, mut next) = memory.step(&input);
            self.forecasts += usize::from(step.wants_forecast);
            let warned = step.wants_forecast.then(|| next.on_forecast(&input, &forecast)).flatten();
            (*memory, *seconds) = (next, *seconds + 60);
            let updates = step.reports.into_iter().chain(warned);
            for (mut report, status) in updates.filter(|(report, _)| report.spec.kind == "forecast") {
                (report.metadata.uid, report.status) = (report.metadata.name.clone(), Some(status));
                reports.retain(|other| other.metadata.name != report.metadata.name);
                reports.push(report);
            }
        }
        self.leader.notifications().iter().filter_map(|text| text.lines().next()).map(str::to_owned).collect()
    }
}

#[test]
fn a_lasting_blocker_is_reported_once_and_again_if_the_cause_changes() {
    let mut evening = Evening::blocked_at(12);
    assert!(evening.pass(15).is_empty(), "one forecast is not enough");
    assert_eq!(evening.pass(1), [WARNING]);
    let text = evening.leader.notifications()[0];
    assert!(
        ["Cause:", "cordon", "Tonight 02:00-04:00 UTC", "maint plan worker2"].iter().all(|part| text.contains(part)),
        "{text}"
    );
    let stored = evening.leader.reports.clone();
    evening.leader.memory = MonitorState::default();
    assert_eq!(evening.pass(26 * 60), [WARNING], "neither a new leader nor the next day repeats it");
    assert_eq!(evening.leader.reports, stored, "nothing is written");
    evening.reason = Some(Reason::PodWithoutController);
    assert_eq!(evening.pass(30), [WARNING, WARNING]);
    evening.reason = None;
    assert_eq!(evening.pass(30), [WARNING, WARNING], "the first cause is known");
    evening.block(false);
    assert_eq!(evening.pass(30), [WARNING, WARNING, RESOLVED]);
    assert!(evening.leader.open().is_empty());
}

#[test]
fn a_warning_ends_without_a_near_window() {
    let changes: [Change; 2] = [|evening| evening.block(false), |evening| evening.settings.mode = Mode::Observe];
    for change in changes {
        let mut evening = Evening::blocked_at(23);
        assert_eq!(evening.pass(5 * 60 + 30), [WARNING]);
        change(&mut evening);
        assert_eq!(evening.pass(30), [WARNING, RESOLVED], "at 05:00, after the window");
    }
}

#[test]
fn a_cause_that_comes_and_goes_is_reported_at_most_twice() {
    for (minutes, expected) in [(10, &[][..]), (30, &[WARNING, RESOLVED, WARNING][..])] {
        let mut evening = Evening::blocked_at(10);
        for round in 0..12 {
            evening.block(round % 2 == 0);
            evening.pass(minutes);
        }
        assert_eq!(evening.pass(0), expected);
        evening.leader.world.of(SourceId::Maintenances).clear();
        evening.pass(1);
        assert!(evening.leader.open().is_empty(), "the warning ends with the request");
    }
}

#[test]
fn what_a_user_chose_or_already_knows_is_not_reported() {
    let rows: [(&str, Change, usize); 8] = [
        ("a hold", |evening| evening.hold(None), 0),
        ("a skip", |evening| evening.hold(Some("2026-11-30T04:00:00Z")), 0),
        ("a hold that ends before the window", |evening| evening.hold(Some("2026-11-30T01:30:00Z")), 1),
        (
            "a halt",
            |evening| {
                let halt = json!({"by": "anna", "reason": "wait", "since": ago(5)});
                evening.leader.set_control(&json!({"halt": halt.to_string()}));
            },
            0,
        ),
        ("mode observe", |evening| evening.settings.mode = Mode::Observe, 0),
        ("the approval request names it", |evening| evening.settings.mode = Mode::Approve, 0),
        ("the breaker notifies", |evening| evening.reason = Some(Reason::BreakerOpen), 0),
        ("nothing blocks", |evening| evening.block(false), 0),
    ];
    for (name, change, expected) in rows {
        let mut evening = Evening::blocked_at(12);
        change(&mut evening);
        assert_eq!(evening.pass(30).len(), expected, "{name}");
    }
}

#[test]
fn what_cannot_be_read_resolves_nothing() {
    let mut evening = Evening::blocked_at(12);
    assert_eq!(evening.pass(20), [WARNING]);
    evening.block(false);
    *evening.leader.world.of(SourceId::Maintenances) = vec![json!({"metadata": {"name": "worker2-1"}, "spec": 5})];
    assert_eq!(evening.pass(40), [WARNING]);
}

#[test]
fn the_leader_forecasts_only_for_a_need_near_a_window_and_at_a_limited_rate() {
    let rows: [(&str, i64, Change, usize); 7] = [
        ("by day", 12, |_| {}, 6),
        ("in the night before the window", 23, |_| {}, 6),
        ("in the window", 2, |_| {}, 0),
        ("in the night after the window", 5, |_| {}, 0),
        ("no need", 12, |evening| evening.leader.world.of(SourceId::Maintenances).clear(), 0),
        ("a run", 12, |evening| evening.leader.run("Held", 10), 0),
        (
            "the window is days away",
            12,
            |evening| {
                let text = "windows = [{ name = 'w', days = ['fri'], start = '02:00', end = '04:00', zone = 'UTC' }]";
                evening.settings.windows = Settings::parse(text, "test").expect("settings").windows;
            },
            0,
        ),
    ];
    for (name, hour, change, expected) in rows {
        let mut evening = Evening::blocked_at(hour);
        change(&mut evening);
        evening.pass(60);
        assert_eq!(evening.forecasts, expected, "{name}");
    }
}

#[test]
fn an_approval_request_gets_its_turn_or_its_blocker_from_the_forecast() {
    let mut evening = Evening::at(1, &NODES);
    (evening.settings.mode, evening.settings.max_nodes_per_window) = (Mode::Approve, 2);
    let forecast = evening.forecast();
    let at = now() + SignedDuration::from_secs(3_600 + evening.settings.expected_duration_seconds);
    let second = ExpectedRun::Starts(Turn { at, before: vec!["worker1".to_owned()] });
    assert_eq!(expected_run(&forecast, "worker2"), Some(second));
    assert!(matches!(expected_run(&forecast, "worker3"), Some(ExpectedRun::LeftOut(why)) if why.contains("2 nodes")));
    evening.block(true);
    let blocked = expected_run(&evening.forecast(), "worker2");
    assert!(matches!(blocked, Some(ExpectedRun::Blocked(found)) if found.reason == Reason::TargetCordonedByOther));
}

#[test]
fn the_headline_names_the_end_of_adjacent_windows() {
    let window = |name: &str, start: &str, end: &str| {
        format!("{{ name = '{name}', days = ['mon-sun'], start = '{start}', end = '{end}', zone = 'UTC' }}")
    };
    let rows = [(("02:00", "04:00", "06:00"), "Tonight 02:00-06:00 UTC: "), (("00:00", "12:00", "00:00"), "Now: ")];
    for ((start, middle, end), expected) in rows {
        let text = format!("mode = 'auto'\nwindows = [{}, {}]", window("a", start, middle), window("b", middle, end));
        let mut evening = Evening::at(1, &["worker2"]);
        evening.settings.windows = Settings::parse(&text, "test").expect("settings").windows;
        let headline = evening.forecast().headline;
        assert!(headline.starts_with(expected), "{headline}");
    }
}

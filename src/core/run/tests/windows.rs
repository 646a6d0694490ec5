//! Windows and modes restrict only unattended runs, and only until commit.

use jiff::Timestamp;

use super::simulation::Simulation;
use super::table::*;
use super::world::{Pods, Scene, TARGET, later};
use crate::api::Phase::{Acting, Draining, Pending};
use crate::api::v1alpha1::{MaintenanceSpec, Override};
use crate::config::{Mode, Settings};

/// A daily window in UTC. All simulations start at 01:00.
pub(super) fn window(scene: &mut Scene, start: &str, end: &str) {
    let all = r#"["mon", "tue", "wed", "thu", "fri", "sat", "sun"]"#;
    let text = format!(
        "expected_duration_seconds = 60\nwindows = [{{ name = \"night\", days = {all}, start = \"{start}\", \
         end = \"{end}\", zone = \"UTC\" }}]"
    );
    let parsed = Settings::parse(&text, "f").expect("settings");
    // Shorter than a configuration file allows, because the simulation has deadlines of one minute.
    (scene.settings.windows, scene.settings.expected_duration_seconds) = (parsed.windows, 30);
}

/// The window closes one minute after the simulation starts.
fn closes(scene: &mut Scene) {
    window(scene, "00:30", "01:01");
}

pub(super) fn closes_and_pods_stay(scene: &mut Scene) {
    closes(scene);
    pods_stay(scene);
}

/// A window that is open until 05:00, and a blackout.
fn blackout(scene: &mut Scene, from: &str, to: &str) {
    window(scene, "00:30", "05:00");
    let text = format!("blackouts = [{{ name = 'freeze', from = '11-30 {from}', to = '11-30 {to}', zone = 'UTC' }}]");
    scene.settings.blackouts = Settings::parse(&text, "f").expect("settings").blackouts;
}

fn no_windows(sim: &mut Simulation) {
    sim.scene.settings.windows.clear();
}

fn observes(sim: &mut Simulation) {
    sim.scene.settings.mode = Mode::Observe;
}

fn a_day(sim: &mut Simulation) {
    sim.scene.now = later(sim.scene.now, 86_400);
}

fn window_overridden() -> MaintenanceSpec {
    let gate_override = Override { gate: "window".into(), reason: "agreed by phone".into(), by: "anna".into() };
    MaintenanceSpec { overrides: vec![gate_override], ..reboot() }
}

const WINDOWS: &[Row] = &[
    case("the hard stop while pods are evicted").setup(closes_and_pods_stay).rolls_back("WindowClosed").says(
        "worker2 was not maintained: the window closed\n- Cause: window night-2026-11-30 closed Mon \
             2026-11-30 01:01 UTC.\n- Effect: worker2 is schedulable",
    ),
    case("the hard stop while a program is waited for")
        .spec(unclaimed)
        .setup(closes)
        .rolls_back("WindowClosed")
        .says("window night-2026-11-30 closed"),
    case("the hard stop while the cordon cannot be written")
        .setup(|scene| {
            closes(scene);
            scene.cluster.writes_fail = true;
        })
        .rolls_back("WindowClosed")
        .effects("add-finalizer remove-finalizer")
        .says("window night-2026-11-30 closed"),
    case("a halt does not move it")
        .setup(closes_and_pods_stay)
        .events(&[(Draining, 1, halt), (Draining, 8, unhalt)])
        .rolls_back("WindowClosed")
        .says("window night-2026-11-30 closed"),
    case("the next night is another one")
        .setup(closes_and_pods_stay)
        .events(&[(Draining, 1, a_day)])
        .rolls_back("WindowClosed")
        .says("window night-2026-11-30 closed"),
    case("after commit it continues")
        .setup(|scene| {
            closes(scene);
            scene.cluster.away_for = Some(70);
        })
        .succeeds()
        .says(" and verified"),
    case("a manual run ignores the window")
        .spec(manual)
        .setup(|scene| {
            closes(scene);
            scene.cluster.pods = Pods::GoAfter(70);
        })
        .succeeds()
        .says(" and verified"),
    case("a manual run needs no window")
        .spec(manual)
        .setup(|scene| {
            scene.settings.windows.clear();
            scene.settings.mode = Mode::Observe;
        })
        .succeeds()
        .says(" and verified"),
    case("outside it waits")
        .setup(|scene| window(scene, "22:00", "00:30"))
        .stays_pending()
        .says("waits: window (OutsideWindow): no window is open since night closed Mon 2026-11-30 00:30 UTC"),
    case("it opens").setup(|scene| window(scene, "01:02", "02:00")).succeeds().says(" and verified"),
    case("a blackout is a hard stop")
        .setup(|scene| {
            blackout(scene, "01:01", "02:00");
            pods_stay(scene);
        })
        .rolls_back("WindowClosed")
        .says("blackout freeze lasts until Mon 2026-11-30 02:00 UTC and has closed window night-2026-11-30"),
    case("in a blackout it waits")
        .setup(|scene| blackout(scene, "00:00", "23:00"))
        .stays_pending()
        .says("waits: window (OutsideWindow): blackout freeze lasts until"),
    case("the blackout ends").setup(|scene| blackout(scene, "00:00", "01:02")).succeeds().says(" and verified"),
    case("no room left")
        .setup(|scene| {
            closes(scene);
            scene.settings.expected_duration_seconds = 61;
        })
        .events(&[(Pending, 3, |_| {})])
        .stays_pending()
        .says("waits: window (OutsideWindow)"),
    case("no window")
        .setup(|scene| scene.settings.windows.clear())
        .stays_pending()
        .says("waits: window (NoWindowConfigured)"),
    case("observe")
        .setup(|scene| scene.settings.mode = Mode::Observe)
        .stays_pending()
        .says("waits: control (ObserveMode): mode is observe"),
    case("an operator overrides the window")
        .spec(window_overridden)
        .setup(|scene| window(scene, "22:00", "00:30"))
        .succeeds()
        .messages("started:info finished:warning")
        .says("gate window overridden by anna: agreed by phone"),
    case("the hard stop is frozen")
        .setup(|scene| scene.cluster.pods = Pods::GoAfter(20))
        .events(&[(Draining, 1, no_windows)])
        .succeeds()
        .says(" and verified"),
    case("mode observe does not stop a committed run")
        .events(&[(crate::api::Phase::Returning, 1, observes)])
        .succeeds()
        .says(" and verified"),
    case("an operator command takes precedence")
        .spec(unclaimed)
        .setup(closes)
        .events(&[(Acting, 1, |sim| {
            a_minute(sim);
            cancel(sim);
        })])
        .is_cancelled("Cancelled")
        .says("cancelled by anna"),
    case("what was claimed in time counts")
        .spec(unclaimed)
        .setup(closes)
        .events(&[(Acting, 2, |sim| {
            claim(sim);
            report_done(sim);
            sim.scene.start_action();
            a_minute(sim);
        })])
        .succeeds()
        .effects("add-finalizer cordon evict uncordon mark-proven remove-finalizer")
        .says(" and verified"),
];

#[test]
fn windows_and_modes() {
    check(WINDOWS);
}

#[test]
fn an_unattended_run_freezes_its_window_and_a_manual_one_has_none() {
    let frozen = |spec: MaintenanceSpec| {
        let mut sim = Simulation::new(spec);
        closes(&mut sim.scene);
        sim.run_until(Draining, 1);
        sim.status().window
    };
    let window = frozen(reboot()).expect("a window");
    assert_eq!((window.occurrence.as_str(), window.ends_at.as_str()), ("night-2026-11-30", "2026-11-30T01:01:00Z"));
    assert_eq!(frozen(manual()), None);
}

#[test]
fn request_outside_a_window_is_polled_every_ten_minutes_and_when_one_opens() {
    let at = |time: &str| format!("2026-11-30T{time}Z").parse::<Timestamp>().expect("a time");
    let mut sim = Simulation::new(reboot());
    window(&mut sim.scene, "01:25", "02:00");
    sim.scene.cordon(TARGET, false, "nobody");
    let mut polls = Vec::new();
    while sim.phase() == Pending && polls.len() < 10 {
        polls.push(sim.scene.now);
        sim.advance();
    }
    let expected = ["01:00:00", "01:10:00", "01:20:00", "01:25:00"].map(at);
    assert_eq!(polls[..4], expected, "{polls:?}");
}

#[test]
fn blocked_request_is_polled_every_30s_or_every_10s_if_manual() {
    for (row, spec, expected) in [("unattended", reboot(), 30), ("by hand", manual(), 10)] {
        let mut sim = Simulation::new(spec);
        window(&mut sim.scene, "00:30", "02:00");
        sim.scene.cordon("worker3", true, "kubectl");
        let polls: Vec<Timestamp> = (0..4)
            .map(|_| {
                let now = sim.scene.now;
                sim.advance();
                now
            })
            .collect();
        assert_eq!(sim.phase(), Pending, "{row}");
        assert!(sim.status().message.starts_with("waits: "), "{row}: {}", sim.status().message);
        for pair in polls.windows(2) {
            assert_eq!(pair[1].duration_since(pair[0]).as_secs(), expected, "{row}: {polls:?}");
        }
    }
}

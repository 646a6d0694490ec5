//! Mode `approve`. All simulations start on Monday at 01:00, and the window is open daily from 02:00 to 04:00.

use serde_json::json;

use super::simulation::{Simulation, spec};
use super::world::TARGET;
use crate::api::Phase;
use crate::api::v1alpha1::{OperatorCommand, open_entries};
use crate::config::{Mode, Settings};

/// A time as `DAY HH:MM`, where day 0 is the Monday of the start.
fn time(text: &str) -> String {
    let (day, clock) = text.split_once(' ').expect("a day and a time");
    let date = ["2026-11-30", "2026-12-01", "2026-12-02", "2026-12-03"][day.parse::<usize>().expect("a day")];
    format!("{date}T{clock}:00Z")
}

fn request() -> Simulation {
    let mut sim = Simulation::new(spec("reboot", "pod"));
    let text = "windows = [{ name = 'night', days = ['mon-sun'], start = '02:00', end = '04:00', zone = 'UTC' }]";
    sim.scene.settings.windows = Settings::parse(text, "test").expect("settings").windows;
    sim.scene.settings.mode = Mode::Approve;
    sim
}

/// Evaluates the request a few times from this time on, and returns whether it has started.
fn starts_at(sim: &mut Simulation, at: &str) -> bool {
    let now = time(at).parse().expect("a time");
    for _ in 0..3 {
        sim.scene.now = now;
        sim.advance();
    }
    sim.phase() != Phase::Pending
}

fn approve(sim: &mut Simulation, at: &str) {
    let command = OperatorCommand { by: "anna".into(), at: at.into(), ..OperatorCommand::default() };
    sim.edit_spec(|spec| spec.approved = Some(command));
}

#[test]
fn the_notification_carries_the_plan_and_the_approved_run_succeeds() {
    let mut sim = request();
    assert!(!starts_at(&mut sim, "0 01:00"));
    let text = sim.status().outbox.remove(0).text;
    for part in [
        "worker2 needs your approval\nAction needed\n- reboot with action pod, requested by anna: kernel\n",
        "- window night, Mon 2026-11-30 02:00 UTC to Mon 04:00 UTC\n- strategy drain: worker2 has 2 pods to evict",
        "- evicts shop/web-0, shop/web-1\n",
        "\nmaint approve worker2-1",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
    approve(&mut sim, &time("0 01:30"));
    assert!(!starts_at(&mut sim, "0 01:30"), "the window still applies");
    assert!(starts_at(&mut sim, "0 02:00"));
    sim.run();
    assert_eq!(sim.messages(), "approval:warning approval:info started:info finished:info", "{}", sim.describe());
}

#[test]
fn maint_asks_once_per_window_and_by_day() {
    let mut sim = request();
    let rows = [
        ("0 01:00", 1),
        ("0 02:00", 1),
        ("0 03:45", 1),
        ("0 08:59", 1),
        ("0 09:00", 2),
        ("1 02:30", 2),
        ("1 12:00", 3),
    ];
    for (at, expected) in rows {
        assert!(!starts_at(&mut sim, at), "{at}");
        assert_eq!(sim.status().outbox.len(), expected, "{at}");
        sim.scene.term += 1;
    }
    assert_eq!(open_entries(&sim.status().outbox).count(), 1);
    assert!(sim.status().blocked_since.is_some(), "the queue skips it");
}

#[test]
fn an_approval_is_for_one_window() {
    // The approval's time, when the leader reads it, when the gates pass, and whether the run starts then.
    let rows = [
        ("the open window", time("0 02:10"), "0 02:10", "0 02:20", true),
        ("the next window", time("0 12:00"), "0 12:00", "1 02:00", true),
        ("too late for the open one", time("0 03:45"), "0 03:45", "1 02:00", true),
        ("not the one after", time("0 01:00"), "0 01:00", "1 02:00", false),
        ("read after its window", time("0 01:00"), "0 12:00", "1 02:00", false),
        ("dated in the future", time("3 01:00"), "0 01:00", "0 02:00", true),
        ("which does not extend it", time("3 01:00"), "0 01:00", "3 02:00", false),
        ("an invalid time", "tonight".to_owned(), "0 01:00", "0 02:00", false),
    ];
    for (name, given, read, passes, expected) in rows {
        let mut sim = request();
        sim.scene.cluster.broken_path = true;
        approve(&mut sim, &given);
        assert!(!starts_at(&mut sim, read), "{name}: the gates still run");
        sim.scene.cluster.broken_path = false;
        assert_eq!(starts_at(&mut sim, passes), expected, "{name}: {}", sim.describe());
    }
}

#[test]
fn an_approval_lapses_with_its_boot_or_when_it_is_removed() {
    let changes: [fn(&mut Simulation); 2] = [
        |sim| sim.scene.find(TARGET).expect("the node")["status"]["nodeInfo"]["bootID"] = json!("another"),
        |sim| sim.edit_spec(|spec| spec.approved = None),
    ];
    for change in changes {
        let mut sim = request();
        approve(&mut sim, &time("0 01:00"));
        assert!(!starts_at(&mut sim, "0 01:00") && sim.status().outbox.is_empty());
        change(&mut sim);
        assert!(!starts_at(&mut sim, "0 02:00"));
        assert_eq!(sim.messages(), "approval:warning");
        approve(&mut sim, &time("0 02:05"));
        assert!(starts_at(&mut sim, "0 02:05"), "{}", sim.describe());
    }
}

#[test]
fn after_a_failed_run_maint_asks_by_day_for_the_next_window() {
    let mut sim = request();
    sim.scene.others = vec![json!({
        "metadata": {"name": "earlier"}, "spec": {"nodeName": TARGET},
        "status": {"phase": "Failed", "window": {"opening": "night-2026-11-30"}},
    })];
    assert!(!starts_at(&mut sim, "0 02:30") && sim.status().outbox.is_empty());
    assert!(!starts_at(&mut sim, "0 09:00") && sim.status().outbox[0].text.contains("Tue 2026-12-01 02:00"));
}

#[test]
fn manual_runs_and_mode_auto_need_no_approval() {
    let mut manual = request();
    manual.edit_spec(|spec| spec.trigger = "manual".into());
    assert!(starts_at(&mut manual, "0 01:00"));
    let mut auto = request();
    assert!(!starts_at(&mut auto, "0 01:00"));
    auto.scene.settings.mode = Mode::Auto;
    assert!(starts_at(&mut auto, "0 02:00"));
    assert_eq!(auto.messages(), "approval:warning approval:info started:info");
}
